/** Gives each sale a reference of its own, and remembers the references of this till's receipt numbers. */

import { receiptOf } from "wmall/sales";
import { MINUTE_MS, dateAt, startOf } from "../days.js";
import { load, save } from "../storage.js";
import type { Shop } from "./shop.js";

const KEPT_REFERENCES = 2000;
/** A sale that starts before midnight keeps its reference for this long. */
const SALE_DURATION_MS = 60 * MINUTE_MS;

interface KeptReference {
  reference: string;
  timeMs: number;
  isAwarded?: boolean;
  /** The amount that a wallet has paid, in the shop's currency. */
  paid?: bigint;
}

const kept = (): KeptReference[] => load("references") ?? [];

const keptOf = (receipt: string, sinceMs: number): KeptReference[] =>
  kept().filter(({ reference, timeMs }) => timeMs >= sinceMs && receiptOf(reference) === receipt);

export function rememberReference(reference: string, timeMs: number, facts: Pick<KeptReference, "isAwarded" | "paid"> = {}): void {
  const earlier = kept().find((one) => one.reference === reference);
  const others = kept().filter((other) => other.reference !== reference);
  save("references", [{ ...earlier, ...facts, reference, timeMs }, ...others].slice(0, KEPT_REFERENCES));
}

export const paidByWallet = (reference: string): bigint => kept().find((one) => one.reference === reference)?.paid ?? 0n;

/** Returns the references of the paid bills, awards and redemptions with this receipt number, newest first. */
export const referencesOf = (receipt: string): string[] => keptOf(receipt, 0).map(({ reference }) => reference);

interface SaleReference {
  /** Differs from the reference of every other sale of the shop. */
  unique: string;
  /** Whether the sale already had this reference. */
  isKnown: boolean;
  /** Whether the receipt number has earned points today under another reference. */
  isAwardedElsewhere: boolean;
}

/** Tills can have equal receipt numbers, and can start them again each day. On one till and day, a number is one sale. */
export function saleReference({ till, settings }: Shop, typed: string): SaleReference {
  const nowMs = till.chain.now();
  const today = dateAt(nowMs, settings.time_zone);
  const earlier = keptOf(receiptOf(typed), Math.min(startOf(today, settings.time_zone), nowMs - SALE_DURATION_MS));

  const known = receiptOf(typed) === typed ? earlier.at(0)?.reference : typed;
  const unique = known ?? `${typed}#${till.id}00${today.replaceAll("-", "")}`;
  const isAwardedElsewhere = earlier.some(({ reference, isAwarded }) => isAwarded && reference !== unique);
  return { unique, isKnown: !!known, isAwardedElsewhere };
}
