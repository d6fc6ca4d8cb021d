/** Remembers the ledger's references for this till's receipt numbers. */

import { receiptOf } from "wmall/takings";
import { load, save } from "../storage.js";

const KEPT_REFERENCES = 2000;

const kept = (): { reference: string; timeMs: number }[] => load("references") ?? [];

export function rememberReference(reference: string, timeMs: number): void {
  const others = kept().filter((other) => other.reference !== reference);
  save("references", [{ reference, timeMs }, ...others].slice(0, KEPT_REFERENCES));
}

/** Returns the references of the paid bills and the awards with this receipt number, newest first. */
export function referencesOf(receipt: string, sinceMs = 0): string[] {
  return kept()
    .filter(({ reference, timeMs }) => timeMs >= sinceMs && receiptOf(reference) === receipt)
    .map(({ reference }) => reference);
}
