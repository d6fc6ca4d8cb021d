/** The shifts of this till, which the device keeps, so that they show without a connection. */

import type { VNode } from "preact";
import { takingsOf, type Takings, type TillReport } from "wmall";
import { noMoney } from "wmall/sales";
import { load, save } from "../storage.js";
import { Form, useEvent, useLoad, type Ask, type Values } from "../ui.js";
import { t, time } from "../words.js";
import { keptBills } from "./bills.js";
import { queuedCashCount } from "./cash.js";
import { queuedAwards } from "./queue.js";
import { useShop, type Shop } from "./shop.js";
import { TakingsRows } from "./takings.js";

const KEPT_SHIFTS = 31;
const REFRESH_MS = 30_000;

/** Release 0.4.0 and earlier keep only a shift's `totals`. */
type ClosedShift = { untilMs: number; closedMs: number } & ({ takings: Takings } | Pick<TillReport, "totals">);

interface OpenShift {
  takings: Takings;
  readMs: number;
  untilMs: number;
  isComplete: boolean;
}

const closedShifts = (): ClosedShift[] => load("days") ?? [];
const startOfShift = (): number => closedShifts()[0]?.untilMs ?? load<number>("opened") ?? 0;

function takingsOfShift(shift: ClosedShift): Takings {
  if ("takings" in shift) return shift.takings;

  const { paid, awarded, reversed, redeemed, credited } = shift.totals;
  const money = { ...noMoney(null), wallet: paid, total: paid, net: paid };
  return { money: [money], points: { awarded, reversed, redeemed, restored: 0n, credited } };
}

async function readOpenShift({ till }: Shop): Promise<OpenShift> {
  const sinceMs = startOfShift();
  const { movements, untilMs, isComplete } = await till.readSales(sinceMs);
  const takings = takingsOf(movements.filter((movement) => movement.till === till.id));

  // The cashier may have ended the shift during the read.
  const shift = { takings, untilMs, isComplete, readMs: till.chain.now() };
  if (sinceMs === startOfShift()) save("shift", shift);
  return shift;
}

export function Shifts(): VNode {
  const shop = useShop();
  const { till, settings } = shop;
  useEvent("storage");
  const { error } = useLoad(() => readOpenShift(shop), [], REFRESH_MS);
  const open = load<OpenShift>("shift");

  const close = async (_: Values, ask: Ask): Promise<void> => {
    const bills = keptBills().filter(([, { state }]) => state === "waiting");
    const unfinished = queuedAwards(till).length + queuedCashCount(till) + bills.length;
    if (unfinished > 0) ask(t("Unfinished bills and awards: {0}. They will count in the next shift. End this one?", unfinished));

    const { takings, untilMs, isComplete, readMs } = await readOpenShift(shop);
    if (!isComplete) ask(t("The oldest entries may be missing."));

    save("days", [{ takings, untilMs, closedMs: readMs }, ...closedShifts()].slice(0, KEPT_SHIFTS));
    save("shift", { takings: takingsOf([]), untilMs, isComplete: true, readMs });
  };

  return (
    <>
      <h2>{t("This shift at till {0}", till.id)}</h2>
      {open && (
        <div class="card list">
          <TakingsRows takings={open.takings} />
        </div>
      )}
      {open && !!error && <p class="hint">{t("As of {0}", time(open.readMs, settings.time_zone))}</p>}
      <Form isMinor button={t("End the shift")} submit={close} />
      {closedShifts().map((shift, index) => (
        <details key={shift.closedMs} class="card list" open={index === 0}>
          <summary>{t("Closed on {0}", time(shift.closedMs, settings.time_zone))}</summary>
          <TakingsRows takings={takingsOfShift(shift)} />
        </details>
      ))}
      <button onClick={() => print()}>{t("Print")}</button>
    </>
  );
}
