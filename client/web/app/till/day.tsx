/** The shop's takings on a calendar day, and the shifts of this till. */

import type { ComponentChildren, VNode } from "preact";
import type { TillEntry, TillKind, TillReport } from "wmall";
import { CREDIT, entriesOf, receiptOf, totalsOf } from "wmall/takings";
import { addDays, dateAt, startOf } from "../days.js";
import { load, save } from "../storage.js";
import { Await, Form, List, Page, Row, link, route, useEvent, useLoad, type Ask, type Values } from "../ui.js";
import { money, number, t, time } from "../words.js";
import { QueuedAwards } from "./award.js";
import { keptBills } from "./bills.js";
import { queuedAwards } from "./queue.js";
import { useShop, type Shop } from "./shop.js";

const SHOWN_ENTRIES = 200;
const KEPT_SHIFTS = 31;
const KINDS: Record<TillKind, string> = {
  paid: t("Payments received"),
  awarded: t("Points awarded"),
  redeemed: t("Points redeemed"),
  reversed: t("Points taken back"),
  credited: t("Points given as refunds"),
};

type Shift = Pick<TillReport, "totals" | "untilMs"> & { closedMs: number };

const show = ({ points }: Shop, kind: string, units: bigint): string =>
  kind === "paid" ? money(units) : number(units, points.decimals);

function Totals({ totals }: Pick<TillReport, "totals">): VNode {
  const shop = useShop();
  return (
    <>
      {Object.entries(totals).map(([kind, units]) => (
        <Row title={KINDS[kind as TillKind]}>
          <strong>{show(shop, kind, units)}</strong>
        </Row>
      ))}
    </>
  );
}

/** Returns the reference of the sale that a refund belongs to. The refund of a payment names only its transaction. */
async function refundedSale({ till }: Shop, refund: string): Promise<string> {
  if (!refund.startsWith(CREDIT)) return refund.replace(/#left-\d+$/, "");

  const sale = refund.slice(CREDIT.length);
  if (!/^[0-9a-f]{64}$/.test(sale)) return sale;
  return entriesOf(await till.chain.transaction(sale), till.program.merchant)[0]?.reference ?? "";
}

function Entry({ entry: { kind, reference, units, timeMs, till } }: { entry: TillEntry }): VNode {
  const shop = useShop();
  const isSale = kind !== "credited" && kind !== "reversed";
  const sale = useLoad(async () => (isSale ? reference : refundedSale(shop, reference)), [reference]).value ?? "";
  const note = [time(timeMs, shop.settings.time_zone), receiptOf(isSale ? reference : sale), till && t("Till {0}", till)];
  return (
    <Row
      href={isSale ? link("sales", { receipt: reference, exact: "1" }) : undefined}
      title={KINDS[kind]}
      note={note.filter(Boolean).join(" · ")}
    >
      {show(shop, kind, units)}
    </Row>
  );
}

/** What all tills have done from the shop's midnight to the next. The children follow the totals. */
export function Takings({
  day,
  children,
}: {
  day?: string;
  children: (fromMs: number, untilMs: number) => ComponentChildren;
}): VNode {
  const { till, settings } = useShop();
  const today = dateAt(till.chain.now(), settings.time_zone);
  const date = day && Date.parse(day) ? day : today;
  const fromMs = startOf(date, settings.time_zone);
  const untilMs = startOf(addDays(date, 1), settings.time_zone);

  const report = useLoad(
    async () => {
      const { entries, isComplete } = await till.closeDay(fromMs - 1);
      return { entries: entries.filter(({ timeMs }) => timeMs < untilMs), isComplete };
    },
    [fromMs],
    date === today ? 30_000 : 0,
  );
  const dates = [-1, 0, 1].map((days) => addDays(date, days)).filter((one) => one <= today);

  return (
    <>
      <div class="chips">
        {dates.map((one) => (
          <a class="chip" aria-current={one === date} href={link(route()[0], { day: one })}>
            {one === today ? t("Today") : one}
          </a>
        ))}
      </div>
      <Await of={report}>
        {({ entries, isComplete }) => (
          <>
            {!isComplete && <p class="alert">{t("The oldest entries may be missing.")}</p>}
            <h2>{t("All tills")}</h2>
            <div class="card list">
              <Totals totals={totalsOf(entries)} />
            </div>
            {children(fromMs, untilMs)}
            <List empty={t("Nothing yet.")}>
              {entries.slice(0, SHOWN_ENTRIES).map((entry) => (
                <Entry entry={entry} />
              ))}
            </List>
          </>
        )}
      </Await>
    </>
  );
}

function Shifts(): VNode {
  const { till, settings } = useShop();
  useEvent("storage");
  const closed = load<Shift[]>("days") ?? [];

  const close = async (_: Values, ask: Ask): Promise<void> => {
    const unfinished = queuedAwards(till).length + keptBills().filter(([, { state }]) => state === "waiting").length;
    if (unfinished > 0) ask(t("Unfinished bills and awards: {0}. They will count in the next shift. End this one?", unfinished));

    const { entries, untilMs, isComplete } = await till.closeDay(closed[0]?.untilMs ?? load<number>("opened") ?? 0);
    if (!isComplete) ask(t("The oldest entries may be missing."));

    const totals = totalsOf(entries.filter((entry) => entry.till === till.id));
    save("days", [{ totals, untilMs, closedMs: till.chain.now() }, ...closed].slice(0, KEPT_SHIFTS));
  };

  return (
    <>
      <h2>{t("Till {0}", till.id)}</h2>
      <Form button={t("End the shift")} submit={close} />
      {closed.map(({ totals, closedMs }, index) => (
        <details key={closedMs} class="card list" open={index === 0}>
          <summary>{t("Closed on {0}", time(closedMs, settings.time_zone))}</summary>
          <Totals totals={totals} />
        </details>
      ))}
      <button onClick={() => print()}>{t("Print")}</button>
    </>
  );
}

export function Day({ params }: { params: Values }): VNode {
  return (
    <Page
      title={t("Takings")}
      aside={
        <button class="quiet" onClick={() => location.reload()}>
          {t("Lock")}
        </button>
      }
    >
      <QueuedAwards />
      <Takings day={params.day}>{() => <Shifts />}</Takings>
    </Page>
  );
}
