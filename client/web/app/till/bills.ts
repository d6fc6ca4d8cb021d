/** Follows each bill until it is paid, cancelled or expired, across reloads and lost connections. */

import type { Bill, Till, WmallError } from "wmall";
import type { BillsPayment } from "wmall/generated";
import { sleep } from "wmall/rpc";
import { receiptOf, statedAmountOf } from "wmall/sales";
import { newReference } from "../session.js";
import { load, names, save } from "../storage.js";
import { enqueueCash } from "./cash.js";
import { rememberReference } from "./references.js";
import type { Shop } from "./shop.js";

const KEPT_RECEIPTS = 2000;
/** How soon a bill's watcher notices a cancellation. */
const WATCH_MS = 1000;

export interface KeptBill {
  bill: Bill;
  state: "waiting" | "done" | "failed";
  payer?: string;
  /** The amount of the whole sale, if the bill is only a part of it. */
  total?: bigint;
  /** Whether the chain can note the rest of that sale as cash. */
  notesCash?: boolean;
  /** Whether the cashier has given the bill up. It can still be paid while its state is `waiting`. */
  isCancelled?: boolean;
}

export const keptBills = (): [string, KeptBill][] => names("bill.").map((name) => [name, load(name) as KeptBill]);
export const paidReceipts = (): string[] => load("receipts") ?? [];
export const cancelBill = (name: string): void => save(name, { ...load<KeptBill>(name), isCancelled: true });

function finish(till: Till, name: string, paid: BillsPayment | null): void {
  const kept = load<KeptBill>(name);
  if (!kept) return;

  if (paid) {
    const { bill, total, notesCash, isCancelled } = kept;
    const { units = bill.units, currency = null } = statedAmountOf(bill) ?? {};
    save("receipts", [...paidReceipts(), receiptOf(bill.reference)].slice(-KEPT_RECEIPTS));
    rememberReference(bill.reference, till.chain.now(), bill.in_points ? {} : { paid: units });
    if (total && notesCash && !isCancelled) enqueueCash(till, { sale: bill.reference, units: total - units, currency });
  }
  save(name, { ...kept, state: paid ? "done" : "failed", payer: paid?.payer });
}

const watched = new Set<string>();

async function watch(till: Till, name: string): Promise<void> {
  if (watched.has(name)) return;
  watched.add(name);

  // If the ledger cannot cancel, as before protocol 5, the bill is watched until it expires.
  let canCancel = true;
  for (let kept = load<KeptBill>(name); kept?.state === "waiting"; kept = load(name)) {
    const isCancelling: boolean = !!kept.isCancelled && canCancel && till.chain.now() < kept.bill.untilMs;
    try {
      finish(
        till,
        name,
        await (isCancelling ? till.cancel(kept.bill) : till.awaitPayment(kept.bill, AbortSignal.timeout(WATCH_MS))),
      );
    } catch (error) {
      const { result, code } = error as WmallError;
      if (isCancelling && (result !== undefined || code === "refused")) canCancel = false;
      if (!(error instanceof DOMException)) await sleep(2000);
    }
  }

  watched.delete(name);
}

export function watchBills(till: Till): void {
  names("bill.").forEach((name) => void watch(till, name));
}

/** Stores a new bill, starts to watch it, and returns its name. */
export function keepBill({ till, hasStaffRefunds }: Shop, bill: Bill, total?: bigint): string {
  for (const [name, { state }] of keptBills()) if (state === "failed") save(name, null);

  const name = `bill.${Date.now()}-${newReference()}`;
  save(name, { bill, total, notesCash: hasStaffRefunds, state: "waiting" } satisfies KeptBill);
  watchBills(till);
  return name;
}
