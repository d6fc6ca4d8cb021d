/** The shop's takings on a calendar day. */

import type { ComponentChildren, VNode } from "preact";
import { takingsOf, type SaleMovement } from "wmall";
import { movementsOf, receiptOf } from "wmall/sales";
import { addDays, dateAt, startOf } from "../days.js";
import { Await, List, Page, Row, link, route, useLoad, type Values } from "../ui.js";
import { t, time } from "../words.js";
import { QueuedAwards } from "./award.js";
import { Limits } from "./limits.js";
import { Shifts } from "./shifts.js";
import { useShop, type Shop } from "./shop.js";
import { MOVEMENTS, TakingsRows, movementAmount } from "./takings.js";

const SHOWN_MOVEMENTS = 200;

/** Returns the reference of a movement's sale. Points that were given as a refund name only the payment's transaction. */
async function saleOf({ till }: Shop, { kind, sale }: SaleMovement): Promise<string> {
  if (kind !== "credited" || !/^[0-9a-f]{64}$/.test(sale)) return sale;
  return movementsOf(await till.chain.transaction(sale), till.program.merchant)[0]?.sale ?? "";
}

function Movement({ movement }: { movement: SaleMovement }): VNode {
  const shop = useShop();
  const { kind, timeMs, till } = movement;
  const sale = useLoad(() => saleOf(shop, movement), [movement.sale]).value ?? "";
  const note = [time(timeMs, shop.settings.time_zone), receiptOf(sale), till && t("Till {0}", till)];

  return (
    <Row href={sale && link("sales", { receipt: sale, exact: "1" })} title={MOVEMENTS[kind]} note={note.filter(Boolean).join(" · ")}>
      {movementAmount(shop, movement)}
    </Row>
  );
}

/** Returns what all tills have done from `fromMs` until before `untilMs`. */
export async function readPeriod({ till }: Shop, fromMs: number, untilMs: number): Promise<{ movements: SaleMovement[]; isComplete: boolean }> {
  const { movements, isComplete } = await till.readSales(fromMs - 1);
  return { movements: movements.filter(({ timeMs }) => timeMs < untilMs), isComplete };
}

export function PeriodTotals({ movements, isComplete }: Awaited<ReturnType<typeof readPeriod>>): VNode {
  return (
    <>
      {!isComplete && <p class="alert">{t("The oldest entries may be missing.")}</p>}
      <h2>{t("All tills")}</h2>
      <div class="card list">
        <TakingsRows takings={takingsOf(movements)} />
      </div>
    </>
  );
}

/** What all tills have done from the shop's midnight to the next. The children follow the totals, also without a connection. */
export function DayTakings({
  day,
  children,
}: {
  day?: string;
  children: (fromMs: number, untilMs: number) => ComponentChildren;
}): VNode {
  const shop = useShop();
  const { till, settings } = shop;
  const today = dateAt(till.chain.now(), settings.time_zone);
  const date = day && Date.parse(day) ? day : today;
  const fromMs = startOf(date, settings.time_zone);
  const untilMs = startOf(addDays(date, 1), settings.time_zone);

  const report = useLoad(() => readPeriod(shop, fromMs, untilMs), [fromMs], date === today ? 30_000 : 0);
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
      <Await of={report}>{(period) => <PeriodTotals {...period} />}</Await>
      {children(fromMs, untilMs)}
      {date === today && <Limits />}
      {report.value && (
        <List empty={t("Nothing yet.")}>
          {report.value.movements.slice(0, SHOWN_MOVEMENTS).map((movement) => (
            <Movement movement={movement} />
          ))}
        </List>
      )}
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
      <DayTakings day={params.day}>{() => <Shifts />}</DayTakings>
    </Page>
  );
}
