/** Finds the shop that has approved this till, and shows its screens. */

import { equalBytes } from "@noble/curves/utils.js";
import type { VNode } from "preact";
import { MemberSecret, Till } from "wmall";
import type { Session } from "../session.js";
import { load, save } from "../storage.js";
import { Await, Code, Copy, Page, Router, useLoad, useSession, type Screens, type Tab } from "../ui.js";
import { unseal } from "../vault.js";
import { t } from "../words.js";
import { BillScreen, Charge } from "./charge.js";
import { Day } from "./day.js";
import { Award, Members, Refund } from "./points.js";
import { ShopContext, type Shop } from "./shared.js";

const SCREENS: Screens = { "": Charge, bill: BillScreen, award: Award, members: Members, refund: Refund, day: Day };
const TABS: Tab[] = [
  ["", "code", t("Charge")],
  ["award", "gift", t("Award")],
  ["members", "person", t("Members")],
  ["refund", "undo", t("Refund")],
  ["day", "receipt", t("Today")],
];

const employers = async (session: Session): Promise<string[]> =>
  (await session.query<{ merchants: string[] }>("members", { offices: session.key.address })).merchants;

/** Any merchant can put any account on its staff, so the cashier confirms the shop. */
function Approval({ onChoice }: { onChoice: () => void }): VNode {
  const session = useSession();
  const shops = useLoad(
    async () => Promise.all((await employers(session)).map(async (id) => [id, await session.name(id)])),
    [],
    2000,
  );
  const choose = (merchant: string): void => {
    if (load("merchant") !== merchant) {
      save("days", null);
      save("opened", new Date(session.chain.now()).setHours(0, 0, 0, 0));
    }
    save("merchant", merchant);
    onChoice();
  };
  return (
    <Page title={t("Set up this till")}>
      <Await of={shops}>
        {(all) =>
          all.map(([id, name]) => (
            <button class="primary" onClick={() => choose(id)}>
              {t("Work for {0}", name)}
            </button>
          ))
        }
      </Await>
      <p>{t("Ask the shop's owner to add this address as staff, with the right “till”.")}</p>
      <div class="card centre">
        <Code text={session.key.address} />
        <Copy text={session.key.address} />
      </div>
    </Page>
  );
}

async function open(session: Session): Promise<Omit<Shop, "reopen"> | null> {
  const merchant = load<string>("merchant");
  if (!merchant || !(await employers(session)).includes(merchant)) return null;
  const points = await session.pointsOf(merchant);
  const sealed = load<Uint8Array>("secret");
  const secret = sealed ? MemberSecret.parse(await unseal(session.seed, sealed)) : undefined;
  const till = await Till.open(session.chain, session.key, points.asset, secret);
  return { till, points, secret: secret && equalBytes(secret.fingerprint, till.program.fingerprint) ? secret : undefined };
}

export function TillApp(): VNode {
  const session = useSession();
  const shop = useLoad(() => open(session));
  if (shop.value === null) return <Approval onChoice={shop.reload} />;
  if (!shop.value)
    return (
      <Page title={document.title}>
        <Await of={shop}>{() => null}</Await>
      </Page>
    );
  return (
    <ShopContext.Provider value={{ ...shop.value, reopen: shop.reload }}>
      <Router screens={SCREENS} tabs={TABS} />
    </ShopContext.Provider>
  );
}
