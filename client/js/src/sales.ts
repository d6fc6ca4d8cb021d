/** One record per sale: what was paid by wallet and in cash, what was refunded, and the points. */

import { parseAmount } from "./amounts.js";
import { MONEY_DECIMALS } from "./currencies.js";
import type { BillsBill, PointsEntry } from "./generated.js";
import type { Executed } from "./receipts.js";

/**
 * What follows a receipt's number: the amount of a bill in a foreign currency, such as `[SGD 12.50]`, and then the end of
 * the till's address and ten hexadecimal digits, which make the reference unique.
 */
const SALE_SUFFIX = /(?:\[(?<currency>[A-Z]{3}) (?<amount>\d{1,14}(?:\.\d{1,4})?)\])?#(?<till>[a-z0-9]{4})[0-9a-f]{10}$/;
/** Starts the reference of an award that gives points back. */
export const CREDIT = "credit:";
/** Leaves the reference itself to an award on the same receipt. */
export const REDEEMED = "#redeemed";
/** Precedes the units that earlier refunds of a card's redemption have given back. */
export const AFTER = "#after-";

export const tillIdOf = (address: string): string => address.slice(-4);

/** Returns the number that the shop gave to a sale's receipt. */
export const receiptOf = (reference: string): string => reference.replace(SALE_SUFFIX, "");

/** Returns the amount that a till states for a bill in a foreign currency. The ledger knows only the bill's POINT. */
export function statedAmountOf({ reference }: BillsBill): { currency: string; text: string; units: bigint } | null {
  const { currency, amount } = SALE_SUFFIX.exec(reference)?.groups ?? {};
  return currency ? { currency, text: amount, units: parseAmount(amount, MONEY_DECIMALS) } : null;
}

/** Returns a part of a bill in the unit in which the till has stated the bill, to the nearest coin. */
export function statedPartOf(bill: BillsBill, units: bigint): bigint {
  const stated = statedAmountOf(bill);
  if (!stated) return units;

  const coin = 10n ** BigInt(MONEY_DECIMALS - (stated.text.split(".")[1]?.length ?? 0));
  return ((2n * units * stated.units + bill.units * coin) / (2n * bill.units * coin)) * coin;
}

/** Amounts of one currency, in units of 0.0001. `cash` includes cards. */
export interface SaleMoney {
  /** The code of a foreign currency, or null for POINT. */
  currency: string | null;
  /** `wallet` plus `cash`. */
  total: bigint;
  wallet: bigint;
  cash: bigint;
  walletRefunded: bigint;
  cashRefunded: bigint;
  /** `total` less both refunds. */
  net: bigint;
}

/** Units of the shop's points. */
export interface SalePoints {
  awarded: bigint;
  /** Awarded points that were taken back. */
  reversed: bigint;
  /** Points that the customer paid with, from a card or a wallet. */
  redeemed: bigint;
  /** Redeemed points that were given back. */
  restored: bigint;
  /** Points that were given instead of money by `Till.refundPayment`. */
  credited: bigint;
}

const MONEY_KINDS = ["wallet", "cash", "walletRefunded", "cashRefunded"] as const;
type MoneyKind = (typeof MONEY_KINDS)[number];

/** One change of a sale. Later releases may add kinds. */
export interface SaleMovement {
  kind: MoneyKind | keyof SalePoints;
  /** The sale's reference. For `credited`, it is the id of the transaction that paid the bill. */
  sale: string;
  /** The reference of the bill, the note or the entry itself. */
  reference: string;
  /** Units of `currency` for money, and of the shop's points otherwise. */
  units: bigint;
  currency: string | null;
  timeMs: number;
  /** The bill that is paid or refunded. */
  bill?: BillsBill;
  /** The `id` of the till, unless a bill does not name it. */
  till?: string;
}

/** The sums of some movements. */
export interface Takings {
  /** An entry for each currency that occurs. */
  money: SaleMoney[];
  points: SalePoints;
}

/** What the tills have recorded under one reference. */
export interface SaleRecord extends Takings {
  reference: string;
  timeMs: number;
  /** The bill that a wallet has paid. */
  bill?: BillsBill;
}

/** What all tills of a shop have done, newest first. */
export interface SalesReport extends Takings {
  movements: SaleMovement[];
  /** The `sinceMs` of the next report. */
  untilMs: number;
  /** False if the validator's index may lack the start of the period. */
  isComplete: boolean;
}

type Change = Omit<SaleMovement, "timeMs" | "till">;

export const isMoney = (kind: SaleMovement["kind"]): kind is MoneyKind => (MONEY_KINDS as readonly string[]).includes(kind);

function changeOfBill(bill: BillsBill, kind: Change["kind"], units: bigint): Change {
  const { reference } = bill;
  const currency = bill.in_points ? null : (statedAmountOf(bill)?.currency ?? null);
  return { kind, sale: reference, reference, units: currency ? statedPartOf(bill, units) : units, currency, bill };
}

function changeOfEntry({ reference, change }: PointsEntry, units: bigint): Change {
  const receipt = reference.endsWith(REDEEMED) ? reference.slice(0, -REDEEMED.length) : reference;
  const of = (kind: Change["kind"], sale = receipt): Change => ({ kind, sale, reference: receipt, units, currency: null });

  if ("redeem" in change) return of("redeemed");
  if ("reverse" in change) return of("reversed", change.reverse.sale);
  if (!("award" in change)) return of("reversed");
  if (!reference.startsWith(CREDIT)) return of("awarded");

  const refunded = receipt.slice(CREDIT.length);
  return receipt === reference ? of("credited", refunded) : of("restored", refunded.replace(RegExp(`${AFTER}\\d+$`), ""));
}

function changesOf({ action, events, result, isRepeat }: Executed, merchant: string): Change[] {
  if (!action || result !== 0 || isRepeat) return [];
  const outcomes = events.flatMap((event) => ("points" in event ? [event.points] : []));

  if ("bills" in action && action.bills.pay.bill.merchant === merchant) {
    const { bill } = action.bills.pay;
    return [changeOfBill(bill, bill.in_points ? "redeemed" : "wallet", bill.units)];
  }

  const mall = "mall" in action && typeof action.mall === "object" ? action.mall : undefined;
  if (mall && "refund_bill" in mall && mall.refund_bill.bill.merchant === merchant) {
    const { bill } = mall.refund_bill;
    const restored = outcomes.flatMap((outcome) => ("recorded" in outcome ? [outcome.recorded.units] : []));
    const paid = events.flatMap((event) => ("ledger" in event && "transfer" in event.ledger ? [event.ledger.transfer.units] : []));
    return (bill.in_points ? restored : paid).map((units) => changeOfBill(bill, bill.in_points ? "restored" : "walletRefunded", units));
  }
  if (mall && "note_cash" in mall && mall.note_cash.merchant === merchant) {
    const { sale, reference, units, currency, is_refund } = mall.note_cash;
    return [{ kind: is_refund ? "cashRefunded" : "cash", sale, reference, units, currency }];
  }

  const act = "points" in action ? action.points : undefined;
  if (act && "redeem" in act && act.redeem.merchant === merchant) {
    const { reference, units } = act.redeem;
    return [{ kind: "redeemed", sale: reference, reference, units, currency: null }];
  }
  if (!act || !("record" in act) || act.record.merchant !== merchant) return [];
  return act.record.entries.flatMap((entry, index) => {
    const outcome = outcomes[index];
    return "recorded" in outcome ? [changeOfEntry(entry, outcome.recorded.units)] : [];
  });
}

/** Returns what a transaction has changed about a merchant's sales. */
export function movementsOf(done: Executed, merchant: string): SaleMovement[] {
  // A customer sends a bill's payment, so only the bill's reference names the till.
  const isPayment = !!done.action && "bills" in done.action;
  return changesOf(done, merchant).map((change) => ({
    ...change,
    timeMs: done.timeMs,
    till: isPayment ? SALE_SUFFIX.exec(change.reference)?.groups?.till : tillIdOf(done.sender ?? ""),
  }));
}

export function noMoney(currency: string | null): SaleMoney {
  return { currency, total: 0n, wallet: 0n, cash: 0n, walletRefunded: 0n, cashRefunded: 0n, net: 0n };
}

export function takingsOf(movements: SaleMovement[]): Takings {
  const money = new Map<string | null, SaleMoney>();
  const points = { awarded: 0n, reversed: 0n, redeemed: 0n, restored: 0n, credited: 0n };

  for (const { kind, units, currency } of movements) {
    if (!isMoney(kind)) {
      points[kind] += units;
      continue;
    }

    const sum = money.get(currency) ?? noMoney(currency);
    sum[kind] += units;
    sum.total = sum.wallet + sum.cash;
    sum.net = sum.total - sum.walletRefunded - sum.cashRefunded;
    money.set(currency, sum);
  }
  return { money: [...money.values()], points };
}

const REFUND_KINDS: SaleMovement["kind"][] = ["walletRefunded", "cashRefunded", "reversed", "restored", "credited"];

/** Groups movements into sales. Both are ordered newest first. A refund of an earlier sale is left out. */
export function recordsOf(movements: SaleMovement[]): SaleRecord[] {
  const groups: SaleMovement[][] = [];
  const byReference = new Map<string, SaleMovement[][]>();
  const billOf = (group: SaleMovement[]): BillsBill | undefined => group.find(({ bill }) => bill)?.bill;

  for (const movement of movements.toReversed()) {
    // Bills with different amounts can share a reference.
    const { bill, sale } = movement;
    const isSameSale = (group: SaleMovement[]): boolean => {
      const other = billOf(group);
      return !bill || !other || (other.units === bill.units && other.in_points === bill.in_points);
    };

    const known = byReference.get(sale) ?? [];
    const group = known.findLast(isSameSale);
    if (group) group.push(movement);
    if (group || REFUND_KINDS.includes(movement.kind)) continue;

    groups.push([movement]);
    byReference.set(sale, [...known, groups[groups.length - 1]]);
  }

  return groups
    .toReversed()
    .map((group) => ({ reference: group[0].sale, timeMs: group[0].timeMs, bill: billOf(group), ...takingsOf(group) }));
}
