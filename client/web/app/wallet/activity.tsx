/** The wallet's history, and the proof of one entry. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Executed } from "wmall";
import { CREDIT } from "wmall/sales";
import { quantity, type Session } from "../session.js";
import { Await, List, Outcome, Page, Row, link, useLoad, useSession, type Values } from "../ui.js";
import { t, time } from "../words.js";

/** Returns the net change of each of the account's balances. */
function changes({ events }: Executed, account: string): [number, bigint][] {
  const sums = new Map<number, bigint>();
  for (const event of events.filter((one) => "ledger" in one)) {
    const [{ asset, units, from, to }] = Object.values(event.ledger) as {
      asset?: number;
      units: bigint;
      from?: string;
      to?: string;
    }[];
    if (asset !== undefined)
      sums.set(asset, (sums.get(asset) ?? 0n) + (to === account ? units : 0n) - (from === account ? units : 0n));
  }
  return [...sums].filter(([, units]) => units !== 0n);
}

async function titleOf(session: Session, { action, sender }: Executed, isCredit: boolean): Promise<string> {
  if (action && "bills" in action) return t("Paid at {0}", await session.name(action.bills.pay.bill.merchant));
  if (action && "exchange" in action) return t("Converted");
  if (action && "mall" in action && typeof action.mall === "object" && "refund_bill" in action.mall) return t("Refund");
  if (action && "mall" in action) return isCredit ? t("From an order") : t("Order placed");
  if (action && "reserve" in action && !isCredit) return t("Withdrawal");
  if (action && "payments" in action && "transfer" in action.payments) {
    return isCredit
      ? t("From {0}", await session.name(sender ?? ""))
      : t("To {0}", await session.name(action.payments.transfer.to));
  }
  const entries = action && "points" in action && "record" in action.points ? action.points.record.entries : [];
  if (isCredit) return entries[0]?.reference.startsWith(CREDIT) ? t("Refunded") : t("Received");
  return sender === session.key.address ? t("Points spent") : t("Taken back after a refund");
}

async function describe(session: Session, done: Executed): Promise<{ title: string; amounts: VNode[] }> {
  const all = changes(done, session.key.address);
  const amounts = all.map(async ([asset, units]) => (
    <span class={units > 0n ? "credit" : ""}>{quantity(await session.points(asset), units, true)}</span>
  ));
  return {
    title: await titleOf(
      session,
      done,
      all.every(([, units]) => units > 0n),
    ),
    amounts: await Promise.all(amounts),
  };
}

/** A page of the history, which can add the next one below itself. */
export function Activity({ before = null }: { before?: object | null }): VNode {
  const session = useSession();
  const [isExtended, setExtended] = useState(false);
  const page = useLoad(async () => {
    const { entries, next } = await session.chain.activity(session.key.address, before, 12);
    const rows = entries
      .filter((done) => changes(done, session.key.address).length > 0)
      .map(async (done) => {
        const { title, amounts } = await describe(session, done);
        return (
          <Row title={title} note={time(done.timeMs)} href={done.action ? link("receipt", { id: done.id }) : undefined}>
            {amounts}
          </Row>
        );
      });
    return { rows: await Promise.all(rows), next };
  });
  return (
    <Await of={page}>
      {({ rows, next }) => (
        <>
          <List empty={t("Nothing yet.")}>{rows}</List>
          {next &&
            (isExtended ? <Activity before={next} /> : <button onClick={() => setExtended(true)}>{t("Show more")}</button>)}
        </>
      )}
    </Await>
  );
}

export function Receipt({ params }: { params: Values }): VNode {
  const session = useSession();
  const proven = useLoad(async () => {
    const done = await session.chain.transaction(params.id);
    return { ...done, ...(await describe(session, done)) };
  });
  return (
    <Page title={t("Receipt")} back="#">
      <Await of={proven}>
        {({ title, amounts, timeMs, id, result }) => (
          <Outcome kind={result ? "failed" : "done"} title={result ? t("Nothing was paid") : title}>
            {amounts}
            <p class="hint">
              {time(timeMs)} · {t("Verified on this device")}
            </p>
            <code>{id}</code>
          </Outcome>
        )}
      </Await>
    </Page>
  );
}
