/** Reads a shop's transactions as its tills' entries, and groups those into sales. */

import { parseAmount } from "./amounts.js";
import { MONEY_DECIMALS } from "./currencies.js";
import type { BillsBill } from "./generated.js";
import type { Executed } from "./receipts.js";

/**
 * What follows a receipt's number: the amount of a bill in a foreign currency, such as `[SGD 12.50]`, and then the end of
 * the till's address and ten hexadecimal digits, which make the reference unique.
 */
const SALE_SUFFIX = /(?:\[(?<currency>[A-Z]{3}) (?<amount>\d{1,14}(?:\.\d{1,4})?)\])?#(?<till>[a-z0-9]{4})[0-9a-f]{10}$/;
export const CREDIT = "credit:";
/** Leaves the reference itself to an award on the same receipt. */
export const REDEEMED = "#redeemed";

/** `paid` is in units of POINT, and the others in units of the shop's points. `credited` are refunds of bills. */
export type TillKind = "paid" | "awarded" | "redeemed" | "reversed" | "credited";

export interface TillEntry {
  kind: TillKind;
  reference: string;
  units: bigint;
  timeMs: number;
  /** The bill, if a wallet has paid one. */
  bill?: BillsBill;
  /** The `id` of the till, unless a bill does not name it. */
  till?: string;
}

/** What all tills of a shop have done, newest first. */
export interface TillReport {
  totals: Record<TillKind, bigint>;
  entries: TillEntry[];
  /** The `sinceMs` of the next report. */
  untilMs: number;
  /** False if the validator's index may lack the start of the period. */
  isComplete: boolean;
}

function changesOf({ action, events, timeMs, result, isRepeat }: Executed, merchant: string): TillEntry[] {
  if (!action || result !== 0 || isRepeat) return [];
  if ("bills" in action && action.bills.pay.bill.merchant === merchant) {
    const { bill } = action.bills.pay;
    return [{ kind: bill.in_points ? "redeemed" : "paid", reference: bill.reference, units: bill.units, timeMs, bill }];
  }
  if ("mall" in action && typeof action.mall === "object" && "refund_bill" in action.mall) {
    const { bill } = action.mall.refund_bill;
    const issued = events.flatMap((event) => ("ledger" in event && "issue" in event.ledger ? [event.ledger.issue.units] : []));
    return bill.merchant === merchant && bill.in_points ? issued.map((units) => ({ kind: "credited", reference: bill.reference, units, timeMs })) : [];
  }
  const act = "points" in action ? action.points : undefined;
  if (act && "redeem" in act && act.redeem.merchant === merchant) {
    return [{ kind: "redeemed", reference: act.redeem.reference, units: act.redeem.units, timeMs }];
  }
  if (!act || !("record" in act) || act.record.merchant !== merchant) return [];
  const outcomes = events.flatMap((event) => ("points" in event ? [event.points] : []));
  return act.record.entries.flatMap(({ reference, change }, index): TillEntry[] => {
    const outcome = outcomes[index];
    const kind =
      "award" in change ? (reference.startsWith(CREDIT) ? "credited" : "awarded") : "redeem" in change ? "redeemed" : "reversed";
    const receipt = reference.endsWith(REDEEMED) ? reference.slice(0, -REDEEMED.length) : reference;
    return "recorded" in outcome ? [{ kind, reference: receipt, units: outcome.recorded.units, timeMs }] : [];
  });
}

/** What a till has recorded under one reference. */
export interface TillSale {
  reference: string;
  timeMs: number;
  /** The bill that a wallet has paid. */
  bill?: BillsBill;
  /** The units of points that were redeemed from a card. */
  redeemed: bigint;
  awarded: bigint;
}

export const tillIdOf = (address: string): string => address.slice(-4);

/** Returns the number that the shop gave to a sale's receipt. */
export const receiptOf = (reference: string): string => reference.replace(SALE_SUFFIX, "");

/** Returns the amount that a till states for a bill in a foreign currency. The ledger knows only the bill's POINT. */
export function statedAmountOf({ reference }: BillsBill): { currency: string; text: string; units: bigint } | null {
  const { currency, amount } = SALE_SUFFIX.exec(reference)?.groups ?? {};
  return currency ? { currency, text: amount, units: parseAmount(amount, MONEY_DECIMALS) } : null;
}

export function entriesOf(done: Executed, merchant: string): TillEntry[] {
  return changesOf(done, merchant).map((entry) => ({
    ...entry,
    till: entry.bill ? SALE_SUFFIX.exec(entry.reference)?.groups?.till : tillIdOf(done.sender ?? ""),
  }));
}

export function totalsOf(entries: TillEntry[]): TillReport["totals"] {
  const totals = { paid: 0n, awarded: 0n, redeemed: 0n, reversed: 0n, credited: 0n };
  entries.forEach(({ kind, units }) => (totals[kind] += units));
  return totals;
}

/** Groups entries into sales. Both are ordered newest first. */
export function salesOf(entries: TillEntry[]): TillSale[] {
  const sales: TillSale[] = [];
  const byReference = new Map<string, TillSale>();
  for (const { kind, reference, units, timeMs, bill } of entries) {
    if (kind === "reversed" || kind === "credited") continue;

    // Bills with different amounts can share a reference.
    let sale = byReference.get(reference);
    if (!sale || (bill && sale.bill)) {
      sale = { reference, timeMs, redeemed: 0n, awarded: 0n };
      sales.push(sale);
      byReference.set(reference, sale);
    }

    if (bill) sale.bill = bill;
    else if (kind !== "paid") sale[kind] += units;
  }

  return sales;
}
