/** Keeps the cash part of each sale on the device until the ledger has noted it. */

import type { Till, WmallError } from "wmall";
import { load, names, save } from "../storage.js";
import { isConnectionError } from "../words.js";

const MAX_QUEUED_NOTES = 1000;

interface CashNote {
  sale: string;
  units: bigint;
  currency: string | null;
}

const prefixOf = (till: Till): string => `cash.${till.program.merchant}.`;
export const queuedCashCount = (till: Till): number => names(prefixOf(till)).length;

async function drain(till: Till): Promise<void> {
  for (const name of names(prefixOf(till))) {
    const { sale, units, currency } = load(name) as CashNote;
    try {
      await till.noteCash(`cash:${sale}`.slice(-128), sale, units, { currency });
    } catch (error) {
      // A sale has one cash part. After any other rejection, such as an unpaid fee, the note stays for a later attempt.
      if (isConnectionError(error) || !["reference_used", "out_of_bounds"].includes((error as WmallError).resultName ?? "")) return;
    }
    save(name, null);
  }
}

/** Sends the notes that wait, unless this or another tab is doing so. */
export function sendQueuedCash(till: Till): void {
  void navigator.locks.request("cash", { ifAvailable: true }, (lock) => lock && drain(till));
}

/** Adds the part of a sale that was paid in cash or by card. A sale's first note counts. */
export function enqueueCash(till: Till, note: CashNote): void {
  const name = prefixOf(till) + note.sale;
  if (note.units <= 0n || load(name) || queuedCashCount(till) >= MAX_QUEUED_NOTES) return;

  save(name, note);
  sendQueuedCash(till);
}
