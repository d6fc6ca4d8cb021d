/** Keeps each award on the device until the ledger has it. Its reference makes a retry harmless. */

import type { Till } from "wmall";
import { load, names, save } from "../storage.js";
import { Notice, explain, isConnectionError, t } from "../words.js";

const MAX_QUEUED_AWARDS = 1000;

export interface QueuedAward {
  merchant: string;
  reference: string;
  units: bigint;
  /** Null for a voucher. */
  to: { member: string } | { account: string } | null;
  /** Whether an attempt has found no connection. */
  isDelayed?: boolean;
  /** Why the award was rejected. It then waits for the cashier. */
  problem?: string;
}

export const queueName = ({ merchant, reference }: QueuedAward): string => `award.${merchant}.${reference}`;
export const queuedAwards = (till: Till): QueuedAward[] =>
  names(`award.${till.program.merchant}.`).map((name) => load(name) as QueuedAward);

function update(award: QueuedAward, change: Partial<QueuedAward>): void {
  const current = load<QueuedAward>(queueName(award));
  if (current) save(queueName(award), { ...current, ...change });
}

async function drain(till: Till): Promise<void> {
  const next = (): QueuedAward | undefined => queuedAwards(till).find(({ problem }) => !problem);
  for (let award = next(); award; award = next()) {
    const { reference, units, to } = award;
    try {
      await (to ? till.award(reference, units, to) : till.voucher(reference, units));
      save(queueName(award), null);
    } catch (error) {
      if (isConnectionError(error)) {
        for (const waiting of queuedAwards(till)) if (!waiting.isDelayed) update(waiting, { isDelayed: true });
        return;
      }
      update(award, { problem: explain(error) });
    }
  }
}

/** Sends the awards that wait, unless this or another tab is doing so. */
export function sendQueuedAwards(till: Till): void {
  void navigator.locks.request("awards", { ifAvailable: true }, (lock) => lock && drain(till));
}

/** Adds an award, or replaces one that the ledger has rejected. */
export function enqueue(till: Till, award: QueuedAward): void {
  const earlier = load<QueuedAward>(queueName(award));
  const isSame = earlier?.units === award.units && JSON.stringify(earlier.to) === JSON.stringify(award.to);
  if (earlier && !earlier.problem && !isSame) throw new Notice(t("This receipt number was used for something else."));
  if (!earlier && queuedAwards(till).length >= MAX_QUEUED_AWARDS)
    throw new Notice(t("Too many awards are waiting. Restore the connection first."));

  save(queueName(award), { ...award, problem: undefined });
  sendQueuedAwards(till);
}
