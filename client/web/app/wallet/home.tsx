/** The wallet's first screen. */

import type { VNode } from "preact";
import { useMayBeEvicted } from "../backup.js";
import type { Session } from "../session.js";
import { load } from "../storage.js";
import { Avatar, Await, Form, Links, List, Page, Row, useLoad, useSession, type Tab } from "../ui.js";
import { POINT_DECIMALS, money, number, t } from "../words.js";
import { Activity } from "./activity.js";
import { protection } from "./guardians.js";
import { PendingList, act } from "./payments.js";

const ACTIONS: Tab[] = [
  ["give", "gift", t("Give")],
  ["convert", "swap", t("Convert")],
  ["withdraw", "bank", t("Withdraw")],
  ["code", "code", t("My code")],
];

/** Lists the awards that wait for a return period, at the shops that the wallet holds points of or has recently used. */
async function awaited(session: Session): Promise<VNode[]> {
  const account = session.key.address;
  const [{ entries }, balances] = await Promise.all([session.chain.activity(account), session.chain.balances(account)]);
  const recorded = entries
    .flatMap(({ events }) => events)
    .flatMap((event) => ("points" in event && "recorded" in event.points ? [event.points.recorded] : []));
  const rows = [...new Set([...recorded, ...balances].map(({ asset }) => asset))].map(async (asset) => {
    const units = BigInt(await session.query<string>("points", { pending: { asset, account } }));
    const { name, decimals } = await session.points(asset);
    return units > 0n
      ? [
          <Row lead={<Avatar name={name} />} title={name} note={t("Available after the return period")}>
            {number(units, decimals)}
          </Row>,
        ]
      : [];
  });
  return (await Promise.all(rows)).flat();
}

export function Home(): VNode {
  const session = useSession();
  const holdings = useLoad(() => session.holdings(), [], 5000);
  const guarded = useLoad(() => protection(session), [], 60_000);
  const version = holdings.value?.map(({ asset, units }) => `${asset} ${units}`).join();
  const later = useLoad(async () => (version === undefined ? [] : awaited(session)), [version]).value ?? [];
  const backupReason = useMayBeEvicted()
    ? t(
        "This browser may delete your only key after a week without a visit. Write down your phrase, and then add this page to the home screen.",
      )
    : t("Keep your points if you lose this phone.");
  const total = holdings.value?.reduce((sum, { worth }) => sum + worth, 0n);
  return (
    <Page title={t("My points")}>
      {!!guarded.value?.requests.length && (
        <Form button={t("Keep my key")} submit={() => act(session, { recovery: "object" }).then(guarded.reload)}>
          <p class="alert">{t("Someone has asked to move your wallet to another device. Object unless that was you.")}</p>
        </Form>
      )}
      <div class="hero">
        <p>{t("Your points are worth")}</p>
        <strong class="figure">
          {total === undefined ? "…" : number(total - (total % 100n), POINT_DECIMALS)} <small>POINT</small>
        </strong>
        <div class="actions">
          <Links tabs={ACTIONS} />
        </div>
      </div>
      <PendingList />
      <Await of={holdings}>
        {(all) => (
          <>
            <List empty={t("No points yet. Scan the code on a receipt to collect some.")}>
              {[
                ...all.map(({ name, units, decimals, merchant, worth }) => (
                  <Row lead={<Avatar name={name} />} title={name} note={merchant ? t("Worth {0}", money(worth)) : ""}>
                    <strong>{number(units, decimals)}</strong>
                  </Row>
                )),
                ...later,
              ]}
            </List>
            {all.length + later.length > 0 && !load("has-backup") && guarded.value?.guardians.accounts.length === 0 && (
              <div class="card list attention">
                <Row href="#phrase" title={t("Back up your wallet")} note={backupReason} />
              </div>
            )}
            <h2>{t("Activity")}</h2>
            <Activity key={version} />
          </>
        )}
      </Await>
    </Page>
  );
}
