/** Approves and removes tills, and hands them the member secret. */

import type { VNode } from "preact";
import type { Action, MemberSecret } from "wmall";
import { tillIdOf } from "wmall/sales";
import { AddressField } from "../scanner.js";
import { typedAddress } from "../session.js";
import { LoadSecret, useShop } from "../till/shop.js";
import { pointsAmount } from "../till/takings.js";
import { Await, Code, Details, Field, List, Page, Row, useLoad, useSession, type Ask, type Values } from "../ui.js";
import { Notice, POINT_DECIMALS, editable, inCurrency, money, number, t, typedAmount, typedOrZero } from "../words.js";
import { ActionForm, staffOf } from "./shared.js";

const PROPOSED_REFUNDS = "1000";

function TillLimitsLeft({ account }: { account: string }): VNode | null {
  const session = useSession();
  const shop = useShop();
  const limits_left = { merchant: session.account, account, at_ms: session.chain.now() };
  const read = (): Promise<Values | null> => session.chain.queryIfKnown("members", { limits_left }) as Promise<Values | null>;
  const left = useLoad(read, [], 10_000).value;

  return left ? (
    <div>
      <Row title={t("Points left today")}>{pointsAmount(shop, BigInt(left.points))}</Row>
      {shop.hasStaffRefunds && <Row title={t("Refunds left today")}>{money(BigInt(left.amount))}</Row>}
    </div>
  ) : null;
}

function ShareSecret({ secret }: { secret: MemberSecret }): VNode {
  const text = new TextDecoder().decode(secret.toFile());
  return (
    <>
      <p>{t("A till scans this under Cards. It reveals the balance of any member number, so show it to nobody else.")}</p>
      <Code text={text} />
      <a class="button" download="member.secret" href={`data:application/octet-stream,${encodeURIComponent(text)}`}>
        {t("Save it as a file")}
      </a>
    </>
  );
}

export function Tills(): VNode {
  const session = useSession();
  const merchant = session.account;
  const { points, secret, hasStaffRefunds } = useShop();
  const tills = useLoad(async () => {
    const [staff, refunds] = await Promise.all([staffOf(session, merchant, "all_staff"), staffOf(session, merchant, "refund_limits")]);
    const refundsOf = (till: string): string | undefined => refunds.find(({ account }) => account === till)?.daily_limit;
    return staff.filter(({ right }) => right === "till").map((till) => ({ ...till, daily_refunds: refundsOf(till.account) }));
  });
  const own = useLoad(() => staffOf(session, merchant, "managers")).value?.find(({ account }) => account === session.key.address);
  const limitHint =
    own &&
    t("Your daily key and its tills can move {0} points a day together.", number(BigInt(own.daily_limit), points.decimals));

  const setLimits = (account: string, limit: string, refunds?: string): Action => {
    const daily_points = typedAmount(limit, points.decimals);
    return hasStaffRefunds
      ? { members: { approve_till: { merchant, account, daily_points, daily_refunds: typedOrZero(refunds, POINT_DECIMALS) } } }
      : { members: { set_till: { merchant, account, daily_limit: daily_points } } };
  };
  const approve = ({ account, limit, refunds }: Values): Action => {
    if (account.includes("#")) throw new Notice(t("This is not a till's code."));
    return setLimits(typedAddress(account), limit, refunds);
  };
  const refundsField = (name: string, units?: string): VNode | false =>
    hasStaffRefunds && (
      <Field name={name} kind="amount" label={inCurrency(t("Refunds per day"))} value={units ? editable(BigInt(units)) : PROPOSED_REFUNDS} />
    );
  const remove = (account: string, ask: Ask): Action => {
    ask(t("Till {0} stops working at once. Continue?", tillIdOf(account)));
    return { members: { set_till: { merchant, account, daily_limit: null } } };
  };

  return (
    <Page title={t("Tills")} back="#more">
      <Await of={tills}>
        {(all) => (
          <List empty={t("No till is approved yet.")}>
            {all.map(({ account, daily_limit, daily_refunds }) => (
              <Details key={account} title={t("Till {0}", tillIdOf(account))}>
                <code>{account}</code>
                <TillLimitsLeft account={account} />
                <ActionForm isMinor button={t("Save")} action={({ changed, changedRefunds }) => setLimits(account, changed, changedRefunds)}>
                  <Field
                    name="changed"
                    kind="amount"
                    label={t("Points per day")}
                    value={editable(BigInt(daily_limit), points.decimals)}
                  />
                  {refundsField("changedRefunds", daily_refunds)}
                </ActionForm>
                <ActionForm isMinor button={t("Remove")} action={(_, ask) => remove(account, ask)} onDone={tills.reload} />
              </Details>
            ))}
          </List>
        )}
      </Await>
      <ActionForm button={t("Approve the till")} action={approve} onDone={tills.reload}>
        <AddressField
          name="account"
          label={t("The till's code")}
          hint={t("Open {0} on the till to get it.", `${location.origin}/app/till`)}
        />
        <Field name="limit" kind="amount" label={t("Points per day")} value="10000" hint={limitHint} />
        {refundsField("refunds")}
      </ActionForm>
      <Details title={t("The shop's member secret")}>{secret ? <ShareSecret secret={secret} /> : <LoadSecret />}</Details>
    </Page>
  );
}
