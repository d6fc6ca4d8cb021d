/** The gross totals of `Till.closeDay`, which know neither cash nor refunds in POINT. sales.ts has the whole record. */

import type { BillsBill } from "./generated.js";
import type { SaleMovement } from "./sales.js";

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

const KINDS: Partial<Record<SaleMovement["kind"], TillKind>> = {
  wallet: "paid",
  awarded: "awarded",
  redeemed: "redeemed",
  reversed: "reversed",
  restored: "credited",
  credited: "credited",
};

export function entriesOf(movements: SaleMovement[]): TillEntry[] {
  return movements.flatMap(({ kind: movement, reference, units, timeMs, bill, till }): TillEntry[] => {
    const kind = KINDS[movement];
    if (!kind) return [];
    return [bill && kind !== "credited" ? { kind, reference, units: bill.units, timeMs, bill, till } : { kind, reference, units, timeMs, till }];
  });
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
