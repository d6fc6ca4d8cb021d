/** Refunds a sale, or a part of it: its payments and its points together. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { LimitsLeft, SaleRecord, WmallError } from "wmall";
import type { BillsBill } from "wmall/generated";
import { CREDIT, statedAmountOf, statedPartOf } from "wmall/sales";
import { quantity } from "../session.js";
import { save } from "../storage.js";
import { Field, Form, Outcome, type Values } from "../ui.js";
import { Notice, POINT_DECIMALS, editable, explain, isConnectionError, money, pointUnit, t, typedOrZero } from "../words.js";
import { typedUnitsOf } from "./charge.js";
import { queueName, queuedAwards } from "./queue.js";
import { useShop, type Shop } from "./shop.js";
import { pointsAmount, saleAmount } from "./takings.js";

/** The parts of a sale, in the units that the cashier types: its bill, its cash, its card's redemption, and its award. */
type Parts = Record<"paid" | "cash" | "redeemed" | "awarded", bigint>;

/** What is left to refund of a sale. */
export interface Refundable extends Parts {
  /** What is left of the bill, in the ledger's units. */
  billUnits: bigint;
  /** The points that earlier refunds have returned to the card. */
  restored: bigint;
  limits: LimitsLeft | null;
}

/** Before protocol 6, a payment is refunded once, as points. */
async function leftOfBill({ till, hasStaffRefunds }: Shop, bill: BillsBill): Promise<bigint> {
  if (hasStaffRefunds) return bill.units - ((await till.refundedOf(bill)) ?? bill.units);

  const payment = await till.chain.billPayment(bill);
  const entry = { merchant: bill.merchant, reference: CREDIT + payment?.transaction };
  return payment && !(await till.chain.query("points", { entry })) ? bill.units : 0n;
}

export async function refundable(shop: Shop, { reference, bill, money: sums, points }: SaleRecord): Promise<Refundable> {
  const { till } = shop;
  const onCard = points.redeemed - (bill?.in_points ? bill.units : 0n);
  const [billUnits, restored, awarded, limits] = await Promise.all([
    bill ? leftOfBill(shop, bill) : 0n,
    onCard > 0n ? till.restoredPoints(reference) : 0n,
    till.awardLeft(reference),
    till.limitsLeft(),
  ]);

  const cash = sums.reduce((sum, one) => sum + one.cash - one.cashRefunded, 0n);
  const paid = bill ? statedPartOf(bill, billUnits) : 0n;
  return { paid, cash: cash > 0n ? cash : 0n, redeemed: onCard - restored, awarded: awarded ?? 0n, billUnits, restored, limits };
}

/** Refunds units of a bill, and returns what to tell the cashier. `left` makes each part's reference unique. */
export async function refundBill(shop: Shop, bill: BillsBill, units: bigint, left: bigint): Promise<string> {
  const { till, points, hasStaffRefunds } = shop;
  const amount = bill.in_points ? quantity(points, units) : money(units);
  if (!hasStaffRefunds)
    return (await till.refundPayment(bill, units)) ? t("{0} returned as our points", amount) : t("The payment was refunded before.");

  const { isRepeat } = await till.refundBill(`${bill.reference}#${bill.units}-${left}`.slice(-128), bill, units).catch((error: WmallError) => {
    if (error.resultName !== "daily_limit" || bill.in_points) throw error;
    throw new Notice(t("This exceeds today's limit for refunds. The owner can refund it, or raise the limit."));
  });
  if (isRepeat) return t("The payment was refunded before.");

  const stated = statedAmountOf(bill);
  const both = stated && `${saleAmount(shop, stated.currency, statedPartOf(bill, units))} (${amount})`;
  return t("{0} returned to the wallet", both ?? amount);
}

const cashCurrencyOf = ({ money: sums }: SaleRecord): string | null => sums.find(({ cash }) => cash > 0n)?.currency ?? null;

/** Returns the steps of a refund. Each has a fixed reference, so pressing the button again completes an interrupted one. */
function stepsOf(shop: Shop, sale: SaleRecord, left: Refundable, wanted: Parts): (() => Promise<string>)[] {
  const { till, points } = shop;
  const { reference, bill } = sale;
  const steps = [];

  if (bill && wanted.paid > 0n) {
    // A part of a foreign amount returns the same part of the POINT that was paid, whatever today's rate is.
    const units = wanted.paid === left.paid ? left.billUnits : (wanted.paid * bill.units) / (typedUnitsOf(bill) || 1n);
    steps.push(() => refundBill(shop, bill, units, left.billUnits));
  }
  if (wanted.redeemed > 0n)
    steps.push(async () => {
      await till.refundRedemption(reference, { units: wanted.redeemed, after: left.restored });
      return t("{0} returned to the card", quantity(points, wanted.redeemed));
    });
  if (wanted.awarded > 0n)
    steps.push(async () => {
      await till.refund(`${reference}#left-${left.awarded}`.slice(-128), reference, wanted.awarded);
      return t("{0} taken back", quantity(points, wanted.awarded));
    });
  if (wanted.cash > 0n)
    steps.push(async () => {
      const currency = cashCurrencyOf(sale);
      await till.noteCash(`${reference}#cash-${left.cash}`.slice(-128), reference, wanted.cash, { currency, isRefund: true });
      return t("Give back {0} in cash or by card.", saleAmount(shop, currency, wanted.cash));
    });
  return steps;
}

interface RefundFormProps {
  sale: SaleRecord;
  left: Refundable;
  /** Whether the sale was paid twice, so that the customer keeps the goods and the points. */
  stands: boolean;
  onDone: () => void;
}

export function RefundForm({ sale, left, stands, onDone }: RefundFormProps): VNode {
  const shop = useShop();
  const { till, points } = shop;
  const { reference, bill } = sale;
  const [done, setDone] = useState<string[]>();
  const billDecimals = bill?.in_points ? points.decimals : POINT_DECIMALS;

  const read = (values: Values): Parts => ({
    paid: typedOrZero(values.paid, billDecimals),
    cash: typedOrZero(values.cash, POINT_DECIMALS),
    redeemed: typedOrZero(values.redeemed, points.decimals),
    awarded: typedOrZero(values.awarded, points.decimals),
  });

  const submit = async (values: Values): Promise<void> => {
    const wanted = read(values);
    if (Object.entries(wanted).some(([part, units]) => units > left[part as keyof Parts]))
      throw new Notice(t("A refund cannot exceed its payment."));
    if (Object.values(wanted).every((units) => units === 0n)) throw new Notice(t("Enter an amount above 0, such as 12.50."));

    // The money must not leave if the points cannot follow.
    const movedPoints = wanted.redeemed + wanted.awarded + (bill?.in_points ? wanted.paid : 0n);
    if (left.limits && movedPoints > left.limits.points)
      throw new Notice(t("This exceeds what is left of the daily limit of this device or its manager."));

    // An award that the till still holds must not follow its own refund.
    const unsent = queuedAwards(till).find((award) => award.reference === reference);
    if (unsent && !unsent.problem) throw new Notice(t("Awards waiting for a connection: {0}", 1));
    if (unsent && wanted.paid === left.paid && !stands) save(queueName(unsent), null);

    const lines: string[] = [];
    try {
      for (const step of stepsOf(shop, sale, left, wanted)) lines.push(await step());
    } catch (error) {
      const cause = isConnectionError(error) ? new Notice(t("Not confirmed yet. Press the button again: it counts only once.")) : error;
      throw lines.length > 0 ? new Notice(t("Done so far: {0}. The rest is not done: {1}", lines.join("; "), explain(cause))) : cause;
    }

    setDone(lines);
    onDone();
  };

  // The points follow the share of the money that is given back, until the cashier types them.
  const [hasTypedPoints, setTypedPoints] = useState(stands);
  const fillPoints = ({ target }: Event): void => {
    const { form, name } = target as HTMLInputElement;
    const paidMoney = (parts: Parts): bigint => (bill?.in_points ? 0n : parts.paid) + parts.cash;
    if (name === "awarded") setTypedPoints(true);
    if (!form || name === "awarded" || hasTypedPoints || paidMoney(left) === 0n) return;

    try {
      const typed = read({ ...(Object.fromEntries(new FormData(form)) as Values), awarded: "" });
      const share = (left.awarded * paidMoney(typed)) / paidMoney(left);
      if (share <= left.awarded) Object.assign(form.elements.namedItem("awarded") ?? {}, { value: editable(share, points.decimals) });
    } catch {
      // The amount is still being typed.
    }
  };

  if (done)
    return (
      <Outcome kind="done" title={t("Refunded")}>
        {done.map((line) => (
          <p>{line}</p>
        ))}
      </Outcome>
    );
  if (left.paid + left.cash + left.redeemed + left.awarded === 0n) return <p class="card empty">{t("Nothing is left to refund.")}</p>;

  const unitOf = (code: string | null): string => code ?? pointUnit();
  const billUnit = bill?.in_points ? t("Points") : unitOf((bill && statedAmountOf(bill)?.currency) ?? null);
  const field = (name: keyof Parts, label: string, decimals: number, hint?: string): VNode | false =>
    left[name] > 0n && (
      <Field name={name} kind="amount" label={label} hint={hint} value={editable(stands && name !== "paid" ? 0n : left[name], decimals)} />
    );

  const { limits } = left;
  const refundsLeft = limits && (bill?.in_points ? pointsAmount(shop, limits.points) : money(limits.amount));
  const walletHint = shop.hasStaffRefunds
    ? (refundsLeft ?? undefined) && `${t("Refunds left today")}: ${refundsLeft}`
    : t("The customer gets the value in our points. A payment is refunded once.");

  return (
    <Form button={t("Confirm")} submit={submit}>
      <div class="stack" onInput={fillPoints}>
        {field("paid", `${t("Back to the wallet")} (${billUnit})`, billDecimals, walletHint)}
        {field("cash", `${t("Back in cash or by card")} (${unitOf(cashCurrencyOf(sale))})`, POINT_DECIMALS)}
        {field("redeemed", t("Points to return to the card"), points.decimals)}
        {field("awarded", t("Points to take back"), points.decimals)}
      </div>
      <p class="hint">{t("For a partial refund, lower the figures.")}</p>
    </Form>
  );
}
