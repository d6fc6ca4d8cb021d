/** Finds a sale by its receipt, and undoes its payment and its points together. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { TillSale } from "wmall";
import { CREDIT, REDEEMED, receiptOf, salesOf, statedAmountOf } from "wmall/takings";
import { DAY_MS } from "../days.js";
import { quantity } from "../session.js";
import { save } from "../storage.js";
import { Await, Field, Form, List, Outcome, Page, Row, link, useLoad, type Values } from "../ui.js";
import { Notice, POINT_DECIMALS, editable, explain, t, time, typedOrZero } from "../words.js";
import { amountOf, typedUnitsOf } from "./charge.js";
import { queueName, queuedAwards } from "./queue.js";
import { useShop, type Shop } from "./shop.js";

const RECENT_SALES = 20;
/** A search goes back further only while it has found nothing. */
const SEARCH_DAYS = [1, 7, 31, 366];

/** What is left to refund of a sale: units of its bill, of its redemption, and of its award. */
interface Refundable {
  paid: bigint;
  redeemed: bigint;
  awarded: bigint;
  /** The units of points that earlier refunds have given back. */
  givenBack: bigint;
}

async function search({ till }: Shop, { receipt, days: minDays = "0", exact, at }: Values): Promise<TillSale[]> {
  if (!receipt) return salesOf((await till.closeDay(till.chain.now() - DAY_MS)).entries).slice(0, RECENT_SALES);

  const isChosen = ({ reference, timeMs }: TillSale): boolean =>
    (!exact || reference === receipt) && (!at || timeMs === Number(at));
  for (const days of SEARCH_DAYS.filter((one) => one >= Number(minDays))) {
    const sales = (await till.findSales(receipt, till.chain.now() - days * DAY_MS)).filter(isChosen);
    if (sales.length > 0) return sales;
  }
  return [];
}

async function refundable({ till: { chain, program } }: Shop, { reference, bill, redeemed }: TillSale): Promise<Refundable> {
  const entry = (name: string): Promise<{ reversible: string | null } | null> =>
    chain.query("points", { entry: { merchant: program.merchant, reference: name } }) as ReturnType<typeof entry>;
  const payment = bill && (await chain.billPayment(bill));
  const paymentRefund = payment && (await entry(CREDIT + payment.transaction));
  const redemptionRefund = redeemed > 0n ? await entry(CREDIT + reference + REDEEMED) : null;

  return {
    paid: bill && payment && !paymentRefund ? bill.units : 0n,
    redeemed: redemptionRefund ? 0n : redeemed,
    awarded: BigInt((await entry(reference))?.reversible ?? 0),
    givenBack: BigInt(paymentRefund?.reversible ?? 0) + BigInt(redemptionRefund?.reversible ?? 0),
  };
}

interface SaleProps {
  sale: TillSale;
  /** Whether the sale was paid twice, so that the customer keeps its points. */
  stands: boolean;
}

function RefundForm({ sale: { reference, bill }, stands, left }: SaleProps & { left: Refundable }): VNode {
  const shop = useShop();
  const { till, points } = shop;
  const [done, setDone] = useState<VNode[]>();
  const decimals = bill?.in_points ? points.decimals : POINT_DECIMALS;
  const toTakeBack = stands ? 0n : left.awarded;

  // Each step has a fixed reference, so pressing the button again completes an interrupted refund.
  const submit = async (values: Values): Promise<void> => {
    // A part of a foreign amount returns the same part of the POINT that was paid, whatever today's rate is.
    const typed = typedOrZero(values.paid, decimals);
    const paid = bill ? (typed * bill.units) / (typedUnitsOf(bill) || 1n) : typed;
    const awarded = typedOrZero(values.awarded, points.decimals);
    if (paid > left.paid || awarded > left.awarded) throw new Notice(t("A refund cannot exceed its payment."));
    if (paid + awarded === 0n && !values.redeemed) throw new Notice(t("Enter an amount above 0, such as 12.50."));

    // An award that the till still holds must not follow its own refund.
    const unsent = queuedAwards(till).find((award) => award.reference === reference);
    if (unsent && !unsent.problem) throw new Notice(t("Awards waiting for a connection: {0}", 1));
    if (unsent && paid === left.paid && !stands) save(queueName(unsent), null);

    const lines: string[] = [];
    try {
      if (bill && paid > 0n) {
        const isNew = await till.refundPayment(bill, paid);
        lines.push(
          isNew
            ? t("{0} returned as our points", amountOf(shop, paid === bill.units ? bill : { ...bill, reference: "", units: paid }))
            : t("The payment was refunded before."),
        );
      }
      if (values.redeemed) {
        await till.refundRedemption(reference);
        lines.push(t("{0} returned to the card", quantity(points, left.redeemed)));
      }
      if (awarded > 0n) {
        await till.refund(`${reference}#left-${left.awarded}`.slice(-128), reference, awarded);
        lines.push(t("{0} taken back", quantity(points, awarded)));
      }
    } catch (error) {
      throw lines.length > 0
        ? new Notice(t("Done so far: {0}. The rest is not done: {1}", lines.join("; "), explain(error)))
        : error;
    }

    setDone(lines.map((line) => <p>{line}</p>));
  };

  if (done)
    return (
      <Outcome kind="done" title={t("Refunded")}>
        {done}
      </Outcome>
    );
  if (left.paid + left.redeemed + left.awarded === 0n) return <p class="card empty">{t("Nothing is left to refund.")}</p>;
  return (
    <Form button={t("Confirm")} submit={submit}>
      {bill && left.paid > 0n && (
        <Field
          name="paid"
          kind="amount"
          label={[t("Give back"), statedAmountOf(bill)?.currency].filter(Boolean).join(" · ")}
          value={editable(typedUnitsOf(bill), decimals)}
          hint={t("The customer gets the value in our points. A payment is refunded once.")}
        />
      )}
      {left.redeemed > 0n && (
        <label class="row">
          <input type="checkbox" name="redeemed" defaultChecked />
          {t("Return {0} to the card", quantity(points, left.redeemed))}
        </label>
      )}
      {left.awarded > 0n && (
        <Field name="awarded" kind="amount" label={t("Points to take back")} value={editable(toTakeBack, points.decimals)} />
      )}
      <p class="hint">{t("For a partial refund, lower the figures. Give back any cash or card payment yourself.")}</p>
    </Form>
  );
}

function Sale({ sale, stands }: SaleProps): VNode {
  const shop = useShop();
  const { reference, timeMs, bill, awarded } = sale;
  const remaining = useLoad(() => refundable(shop, sale));
  const givenBack = remaining.value?.givenBack ?? 0n;
  const takenBack = awarded - (remaining.value?.awarded ?? awarded);

  return (
    <>
      <div class="card list">
        <Row title={time(timeMs, shop.settings.time_zone)} note={reference} />
        {bill && <Row title={t("Amount paid")}>{amountOf(shop, bill)}</Row>}
        {awarded > 0n && <Row title={t("Points awarded")}>{quantity(shop.points, awarded)}</Row>}
        {givenBack > 0n && <Row title={t("Given back as points")}>{quantity(shop.points, givenBack)}</Row>}
        {takenBack > 0n && <Row title={t("Points taken back")}>{quantity(shop.points, takenBack)}</Row>}
      </div>
      <Await of={remaining}>{(left) => <RefundForm sale={sale} stands={stands} left={left} />}</Await>
    </>
  );
}

export function Refund({ params }: { params: Values }): VNode {
  const { receipt = "", days = "0" } = params;
  const shop = useShop();
  const found = useLoad(() => search(shop, params));
  const row = ({ reference, timeMs, bill, awarded, redeemed }: TillSale): VNode => (
    <Row
      href={link("sales", { receipt: reference, days, exact: "1", at: String(timeMs) })}
      title={receiptOf(reference)}
      note={time(timeMs, shop.settings.time_zone)}
    >
      {bill ? amountOf(shop, bill) : quantity(shop.points, awarded || redeemed)}
    </Row>
  );

  return (
    <Page title={t("Refund")} back={receipt && "#sales"}>
      {!receipt && (
        <Form button={t("Find the sale")} submit={(values) => location.assign(link("sales", values))}>
          <Field name="receipt" label={t("Receipt number")} />
        </Form>
      )}
      <Await of={found}>
        {(sales) =>
          receipt && sales.length === 1 ? (
            <Sale sale={sales[0]} stands={!!params.stands} />
          ) : (
            <List empty={t("No sale was found.")}>{sales.map(row)}</List>
          )
        }
      </Await>
      {receipt && days === "0" && (
        <a class="button quiet" href={link("sales", { receipt: receiptOf(receipt), days: "366" })}>
          {t("Other sales with this number")}
        </a>
      )}
      {found.value?.length === 0 && receipt && (
        <a class="button" href={link("refund", { sale: receipt })}>
          {t("Enter the details by hand")}
        </a>
      )}
    </Page>
  );
}
