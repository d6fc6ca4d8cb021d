/** The owner's first screen: what needs attention, and the day's takings. */

import type { VNode } from "preact";
import { DAY_MS, midnightMinute } from "../days.js";
import type { Session } from "../session.js";
import { load, names } from "../storage.js";
import { DayTakings } from "../till/day.js";
import { useShop, type Shop } from "../till/shop.js";
import { Await, Page, Row, useLoad, useSession, type Values } from "../ui.js";
import { PAGE } from "../wallet/orders.js";
import { money, t, time } from "../words.js";
import { postedPrices } from "./points.js";
import { staffOf, type Unconfirmed } from "./shared.js";

const RENEW_RATE_WITHIN_MS = 14 * DAY_MS;
const MAX_ORDER_PAGES = 200;

interface ListedOrder {
  id: number;
  state: string;
  total: string;
  refunded: string;
  payout: unknown;
  history: { at_ms: number }[];
}

/** Lists the shop's orders that were placed from a time on, newest first. */
async function ordersSince(session: Session, fromMs: number, only_open: boolean): Promise<ListedOrder[]> {
  const all: ListedOrder[] = [];
  for (let pages = 0; all.length === pages * PAGE && pages < MAX_ORDER_PAGES; pages++) {
    const orders = { merchant: session.account, only_open, before: all.at(-1)?.id ?? null };
    const page = await session.query<ListedOrder[]>("mall", { orders });
    all.push(...page.filter(({ history }) => history[0].at_ms >= fromMs));
  }
  return all;
}

async function reminders(session: Session, { settings, hasStaffRefunds }: Shop): Promise<VNode[]> {
  const [staff, refundLimits, prices, deposit, open] = await Promise.all([
    staffOf(session, session.account, "all_staff"),
    staffOf(session, session.account, "refund_limits"),
    postedPrices(session, session.account),
    session.query<{ cover_by_ms: number | null } | null>("settlement", { deposit: session.account }),
    ordersSince(session, 0, true),
  ]);
  const rateEndMs = Number(prices.at(-1)?.until_ms ?? session.chain.now());
  const waiting = open.filter(({ state }) => ["placed", "accepted", "returning"].includes(state)).length;

  const unconfirmed = names("unconfirmed.").map((name) => load(name) as Unconfirmed);
  const rows = unconfirmed.map(({ link, question }) => <Row href={link} title={t("An interrupted entry")} note={question} />);
  if (rateEndMs < session.chain.now() + RENEW_RATE_WITHIN_MS)
    rows.push(
      <Row
        href="#points"
        title={t("Renew the rate")}
        note={t("Your points cannot be converted after {0}.", time(rateEndMs, settings.time_zone))}
      />,
    );
  if (deposit?.cover_by_ms)
    rows.push(
      <Row
        href="#main-key"
        title={t("Top up the deposit")}
        note={t("You cannot award points after {0}.", time(deposit.cover_by_ms, settings.time_zone))}
      />,
    );
  if (settings.amount_per_point === 0n) rows.push(<Row href="#points" title={t("Set the earning rule")} />);
  else if (settings.day_start_minute !== midnightMinute(session.chain.now(), settings.time_zone))
    rows.push(<Row href="#points" title={t("Save the rule")} note={t("The clocks have changed, so daily limits do not end at midnight.")} />);
  if (hasStaffRefunds && staff.filter(({ right }) => right === "till").length > refundLimits.length)
    rows.push(<Row href="#tills" title={t("Set the tills' limit for refunds")} note={t("A till without one cannot refund a wallet's payment.")} />);
  if (waiting > 0) rows.push(<Row href="#orders" title={t("Orders that wait for you: {0}", waiting)} />);
  return rows;
}

/** Returns what remains, after refunds, of each order that was placed in a period. */
async function netAmounts(session: Session, fromMs: number, untilMs: number): Promise<bigint[]> {
  const amounts = [];
  for (const { id, total, refunded, payout, history } of await ordersSince(session, fromMs, false)) {
    if (history[0].at_ms >= untilMs) continue;

    const late = payout ? await session.chain.tableEntry("mall.late-refunds", BigInt(id)) : null;
    amounts.push(BigInt(total) - BigInt(refunded) - (late?.units ?? 0n));
  }
  return amounts;
}

function OnlineTakings({ fromMs, untilMs }: { fromMs: number; untilMs: number }): VNode {
  const session = useSession();
  const placed = useLoad(() => netAmounts(session, fromMs, untilMs), [fromMs], 60_000);
  return (
    <Await of={placed}>
      {(all) => (
        <div class="card list">
          <Row title={t("Online orders: {0}", all.length)} note={t("Less their returns")}>
            <strong>{money(all.reduce((sum, amount) => sum + amount, 0n))}</strong>
          </Row>
        </div>
      )}
    </Await>
  );
}

export function Today({ params }: { params: Values }): VNode {
  const session = useSession();
  const shop = useShop();
  const rows = useLoad(() => reminders(session, shop), [shop.settings.amount_per_point], 60_000).value ?? [];
  return (
    <Page title={shop.points.name}>
      {rows.length > 0 && <div class="card list attention">{rows}</div>}
      <DayTakings day={params.day}>{(fromMs, untilMs) => <OnlineTakings fromMs={fromMs} untilMs={untilMs} />}</DayTakings>
    </Page>
  );
}
