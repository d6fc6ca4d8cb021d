/** Refunds a sale that the validators' index no longer lists, from its typed details. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Executed, WmallError } from "wmall";
import { quantity } from "../session.js";
import { Field, Form, Outcome, Page, link, type Ask, type Values } from "../ui.js";
import { Notice, POINT_DECIMALS, inCurrency, t, typedAmount } from "../words.js";
import { refundBill } from "./refund-form.js";
import { referencesOf } from "./references.js";
import { EntryForm, Recorded } from "./shared.js";
import { useShop } from "./shop.js";

/** Returns the reference of the sale that this till has recorded under a receipt number, or else the number itself. */
function referenceOfSale(receipt: string, ask?: Ask): string {
  const known = referencesOf(receipt);
  if (known.length <= 1) return known[0] ?? receipt;

  if (!known.includes(receipt))
    throw new Notice(t("Several sales match. Enter one of these, listed newest first: {0}", known.join(", ")));
  ask?.(t("These sales have the same number, listed newest first: {0}. Do you mean {1}?", known.join(", "), receipt));
  return receipt;
}

/** With `kind`, refunds a paid bill. Otherwise takes back the points of a sale. */
export function RefundByHand({ params }: { params: Values }): VNode {
  const shop = useShop();
  const { till, points } = shop;
  const [credited, setCredited] = useState<VNode>();
  const outcome = (title: string, done: Executed): VNode => {
    const moved = done.events.flatMap((event) =>
      "points" in event && "recorded" in event.points ? [quantity(points, event.points.recorded.units)] : [],
    );
    return <Recorded isRepeat={done.isRepeat} title={title} amount={moved[0] ?? ""} />;
  };
  const checkSale = async (values: Values, ask: Ask): Promise<Values> => {
    referenceOfSale(values.sale, ask);
    return values;
  };
  const reverse = async ({ sale, amount, reference }: Values): Promise<VNode> => {
    const units = amount ? typedAmount(amount, points.decimals) : null;
    return outcome(t("Taken back"), await till.refund(reference, referenceOfSale(sale), units));
  };
  const show = (done: Executed | null): void => {
    if (!done) throw new Notice(t("This payment was refunded before. To give more, award points."));
    const isPending = !done.isRepeat && !done.events.some((event) => "ledger" in event && "issue" in event.ledger);
    setCredited(
      <>
        {outcome(t("Refunded"), done)}
        <p class="hint">{t("If the sale has earned points, take them back separately.")}</p>
        {isPending && <p class="hint">{t("The points wait for the return period, or repay an earlier refund.")}</p>}
      </>,
    );
  };
  // The ledger knows a bill in a foreign currency only by its POINT.
  const withUnit = (label: string): string => (params.kind === "points" ? `${label} (${t("Points")})` : inCurrency(label));
  // What was left of each bill at the first attempt. It keeps a retry from refunding twice.
  const [leftAtFirst] = useState(() => new Map<string, bigint>());
  const credit = async ({ sale, paid, amount }: Values): Promise<void> => {
    const in_points = params.kind === "points";
    const [units, refunded] = [paid, amount || paid].map((text) =>
      typedAmount(text, in_points ? points.decimals : POINT_DECIMALS),
    );
    if (refunded > units) throw new Notice(t("A refund cannot exceed its payment."));

    const bills = [...new Set([sale, ...referencesOf(sale)])].map((reference) => ({
      merchant: till.program.merchant,
      reference,
      units,
      in_points,
    }));
    const payments = await Promise.all(bills.map((bill) => till.chain.billPayment(bill)));
    const found = bills.filter((_, index) => payments[index]);
    if (found.length === 0) throw new Notice(t("No payment has this receipt number and amount."));
    if (found.length > 1 && !payments[0])
      throw new Notice(
        t(
          "Several payments match. Enter one of these, listed newest first: {0}",
          found.map(({ reference }) => reference).join(", "),
        ),
      );

    const [bill] = found;
    const name = `${bill.reference} ${units}`;
    const left = leftAtFirst.get(name) ?? units - ((shop.hasStaffRefunds && (await till.refundedOf(bill))) || 0n);
    leftAtFirst.set(name, left);
    if (left === 0n) throw new Notice(t("Nothing is left to refund."));

    const line = await refundBill(shop, bill, amount ? refunded : left, left);
    setCredited(
      <Outcome kind="done" title={t("Refunded")}>
        <p>{line}</p>
        <p class="hint">{t("If the sale has earned points, take them back separately.")}</p>
      </Outcome>,
    );
  };
  const kinds = [
    ["", t("An award")],
    ["money", t("A payment")],
    ["points", t("A wallet's redemption")],
    ["card", t("A card's redemption")],
  ];
  const sale = <Field name="sale" label={t("Receipt number of the sale")} value={params.sale} />;
  return (
    <Page title={t("Refund")} back="#sales">
      <div class="chips">
        {kinds.map(([kind, label]) => (
          <a class="chip" aria-current={kind === (params.kind ?? "")} href={link("refund", { kind, sale: params.sale ?? "" })}>
            {label}
          </a>
        ))}
      </div>
      {credited ??
        (params.kind === "card" ? (
          <Form
            button={t("Confirm")}
            submit={(values, ask) =>
              till.refundRedemption(referenceOfSale(values.sale, ask)).then(
                (done) => show(done.isRepeat ? null : done),
                (error: WmallError) => {
                  throw error.code === "not_found" ? new Notice(t("The shop has no points for this receipt number.")) : error;
                },
              )
            }
          >
            {sale}
          </Form>
        ) : params.kind ? (
          <Form button={t("Confirm")} submit={credit}>
            {sale}
            <Field name="paid" kind="amount" label={withUnit(t("Amount paid"))} value={params.paid} />
            <Field
              name="amount"
              kind="amount"
              isOptional
              label={withUnit(t("Refund only"))}
              hint={shop.hasStaffRefunds ? undefined : t("The customer gets the value in our points. A payment is refunded once.")}
            />
          </Form>
        ) : (
          <EntryForm name="refund" button={t("Confirm")} check={checkSale} submit={reverse}>
            {sale}
            <Field
              name="amount"
              kind="amount"
              isOptional
              label={t("Points")}
              hint={t("Leave it empty to take back all of the sale's points.")}
            />
          </EntryForm>
        ))}
    </Page>
  );
}
