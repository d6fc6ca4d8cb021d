/**
 * Takes each confirmed payment to its outcome, across reloads and lost connections.
 *
 * A payment is stored before it is signed. It has a reference or a bill, so sending it again cannot pay twice. It counts
 * as failed only when no earlier attempt can still execute.
 */

import { WmallError, type Action, type Executed } from "wmall";
import { sleep } from "wmall/rpc";
import { SEND_TIMEOUT_MS, newReference, type Session } from "../session.js";
import { load, names, save } from "../storage.js";
import { explain, t } from "../words.js";
import { change as changeCart, type Line } from "./cart.js";

/** After this time a payment is no longer signed again, because its payer may have paid in another way. */
const RETRY_MS = 10 * 60_000;
/** The longest time from the start of an attempt until its transactions have expired. */
const ATTEMPT_MS = SEND_TIMEOUT_MS + 240_000;
/** These failures would equally stop any earlier attempt. */
const CONCLUSIVE = ["bill_paid", "bill_expired", "bill_cancelled", "reference_used"];

export interface Payment {
  action: Action;
  /** The reference in the action, unless it pays a bill. */
  reference?: string;
  title: string;
  amount: string;
  /** The sealed delivery address of an order, until the explorer has stored it. */
  address?: Uint8Array;
  /** What returns to the cart if an order fails. */
  lines?: Line[];
}

export interface Pending extends Payment {
  state: "waiting" | "done" | "failed";
  retryUntilMs: number;
  inDoubtUntilMs: number;
  /** Set when the customer gives up a bill. Its payment is not sent again, and the ledger is asked to cancel it. */
  isCancelled?: boolean;
  order?: bigint;
  /** Why the payment has failed, or why its address is not stored yet. */
  problem?: string;
}

export const pendingNames = (): string[] => names("payment.");

/** Returns the proven success of any attempt. */
async function findSuccess(session: Session, { action, reference }: Payment): Promise<Pick<Executed, "events"> | null> {
  const { chain, key } = session;
  if ("bills" in action)
    return (await chain.billPayment(action.bills.pay.bill, key.address))?.payer === key.address ? { events: [] } : null;
  const first = await session.query<{ transaction: string } | null>("payments", {
    reference: { sender: key.address, reference },
  });
  const done = first && (await chain.transaction(first.transaction));
  const hasReference = JSON.stringify(done?.action ?? null, (_, value: unknown) =>
    typeof value === "bigint" ? 0 : value,
  ).includes(`"reference":${JSON.stringify(reference)}`);
  if (done && (done.result !== 0 || done.sender !== key.address || !hasReference))
    throw new WmallError("corrupt", "the reference names another transaction");
  return done;
}

async function advance(
  session: Session,
  pending: Pending,
  update: (change: Partial<Pending>) => void,
  isGivenUp: () => boolean,
): Promise<void> {
  const { chain, key } = session;
  const wasSent = pending.inDoubtUntilMs > 0;
  const mayRetry = chain.now() < pending.retryUntilMs;
  const isOver = !mayRetry && (!wasSent || (await chain.hasPassed(pending.inDoubtUntilMs)));
  let done = wasSent ? await findSuccess(session, pending) : null;
  if (!done && pending.isCancelled && "bills" in pending.action) {
    // If the cancellation fails, as before protocol 5, the earlier attempts still expire.
    const isCancelled = isOver || (await chain.cancelBill(key, pending.action.bills.pay.bill));
    return isCancelled ? update({ state: "failed", problem: t("This bill was cancelled.") }) : undefined;
  }

  if (!done && mayRetry && !isGivenUp()) {
    update({ inDoubtUntilMs: chain.now() + ATTEMPT_MS });
    try {
      const sent = await chain.execute(key, pending.action);
      done = sent.isRepeat ? null : sent;
    } catch (error) {
      const { result, resultName = "" } = error as WmallError;
      if (result === undefined) return update({ problem: (error as WmallError).code === "refused" ? explain(error) : undefined });
      const state = !wasSent || CONCLUSIVE.includes(resultName) ? "failed" : "waiting";
      return update({ state, problem: explain(error), retryUntilMs: 0 });
    }
  }
  if (done) update({ state: "done", problem: undefined, order: done.events.find((event) => "mall" in event)?.mall.order.order });
  else if (isOver) update({ state: "failed", problem: pending.problem ?? t("It could not be sent in time.") });
}

/** One tab at a time works on a payment. */
function follow(session: Session, name: string): void {
  const update = (change: Partial<Pending>): void => save(name, { ...load<Pending>(name), ...change });
  const isGivenUp = (): boolean => !!load<Pending>(name)?.isCancelled;
  const step = async (): Promise<boolean> => {
    const pending = load<Pending>(name);
    if (pending?.state === "waiting") await advance(session, pending, update, isGivenUp).catch(() => undefined);
    const { state, address, order } = load<Pending>(name) ?? {};
    if (pending?.state === "waiting" && state === "failed") pending.lines?.forEach((line) => changeCart(line, line.quantity));
    if (state !== "done" || !address || !order) return state === "waiting";
    await session.explorer.storeAddress(order, address).then(
      () => update({ address: undefined, problem: undefined }),
      (error: unknown) => update({ problem: t("The shop has not received your address yet. {0}", explain(error)) }),
    );
    return true;
  };
  void (async () => {
    while (!session.isClosed && (await navigator.locks.request(name, step))) await sleep(2000);
  })();
}

/** Gives up a bill's payment. This needs no connection. */
export function cancel(name: string): void {
  save(name, { ...load<Pending>(name), isCancelled: true, retryUntilMs: 0 });
}

export function resume(session: Session): void {
  pendingNames().forEach((name) => follow(session, name));
}

/** Stores a payment and starts to send it. Returns its name. */
export function begin(session: Session, payment: Payment): string {
  const name = `payment.${Date.now()}-${newReference()}`;
  save(name, { ...payment, state: "waiting", retryUntilMs: session.chain.now() + RETRY_MS, inDoubtUntilMs: 0 } satisfies Pending);
  follow(session, name);
  return name;
}
