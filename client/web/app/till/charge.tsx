/** Asks for the payment of a sale, or of a part of it. */

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { codeLink } from "wmall";
import type { BillsBill } from "wmall/generated";
import { receiptOf, statedAmountOf } from "wmall/sales";
import { billAmount, quantity } from "../session.js";
import { load, save } from "../storage.js";
import {
  Alert,
  Code,
  Field,
  Form,
  Outcome,
  Page,
  Row,
  link,
  useEvent,
  useLoad,
  useSession,
  type Ask,
  type Values,
} from "../ui.js";
import { Notice, POINT_DECIMALS, editable, inCurrency, money, moneyIn, t, time, typedAmount } from "../words.js";
import { QueuedAwards } from "./award.js";
import { cancelBill, keepBill, keptBills, paidReceipts, type KeptBill } from "./bills.js";
import { Keypad } from "./keypad.js";
import { checkedReference, plausibleAmount, receiptNumber } from "./shared.js";
import { employers, useShop, type Shop } from "./shop.js";

const STATES = { waiting: t("Waiting for payment"), done: t("Paid"), failed: t("Expired without payment") };
const CANCELLED_STATES = { waiting: t("Cancelling"), done: t("Paid before it was cancelled"), failed: t("Cancelled") };

const titleOf = ({ state, isCancelled }: KeptBill): string => (isCancelled ? CANCELLED_STATES : STATES)[state];
/** Leaves room in a bill's reference for its amount in a foreign currency. */
const MAX_FOREIGN_RECEIPT_BYTES = 80;

/** Returns a bill's amount in the unit in which the cashier has typed it. */
export const typedUnitsOf = (bill: BillsBill): bigint => statedAmountOf(bill)?.units ?? bill.units;

export function amountOf({ points, currency }: Shop, bill: BillsBill): string {
  if (bill.in_points) return quantity(points, bill.units);
  return currency && statedAmountOf(bill)?.currency === currency.code ? moneyIn(currency, typedUnitsOf(bill)) : billAmount(bill);
}

export function Charge({ params }: { params: Values }): VNode {
  const shop = useShop();
  const [number] = useState(() => params.receipt ?? receiptNumber());
  useEvent("storage");
  const earlier = keptBills().filter(([, { state }]) => state !== "failed");

  const submit = async ({ amount, part, kind, reference }: Values, ask: Ask): Promise<void> => {
    const inPoints = kind === "points";
    const isSplit = part !== "";
    if (isSplit && inPoints)
      throw new Notice(t("To split a sale, charge it in POINT. The customer's points of this shop are used first."));

    const total = plausibleAmount(shop, amount, inPoints, ask);
    const units = isSplit ? typedAmount(part, POINT_DECIMALS) : total;
    if (units > total) throw new Notice(t("The part cannot exceed the amount."));

    const isOpen = ([, { state, bill }]: [string, KeptBill]): boolean =>
      state === "waiting" && receiptOf(bill.reference) === reference;
    if (keptBills().some(isOpen)) throw new Notice(t("The first code for this receipt can still be paid. Cancel it first."));
    if (paidReceipts().includes(reference)) ask(t("Receipt {0} was paid before. Is this another sale?", reference));

    const bill =
      shop.currency && !inPoints
        ? await shop.till.newBillInShopCurrency(checkedReference(receiptOf(reference), MAX_FOREIGN_RECEIPT_BYTES), units)
        : shop.till.newBill(checkedReference(receiptOf(reference)), units, { inPoints });
    if (!inPoints && statedAmountOf(bill)?.currency !== shop.currency?.code)
      throw new Notice(t("The shop has changed its currency. Reload this page."));

    location.assign(link("bill", { name: keepBill(shop, bill, units < total ? total : undefined) }));
  };

  return (
    <Page title={shop.points.name}>
      {earlier.length > 0 && (
        <div class="card list attention">
          {earlier.map(([name, kept]) => (
            <Row href={link("bill", { name })} title={titleOf(kept)} note={receiptOf(kept.bill.reference)}>
              {amountOf(shop, kept.bill)}
            </Row>
          ))}
        </div>
      )}
      <QueuedAwards />
      <Form button={t("Show code")} submit={submit}>
        <Keypad>
          <Field name="amount" kind="keypad" label={inCurrency(t("Sale amount"), shop.currency)} value={params.amount} />
          <Field name="part" kind="keypad" isOptional label={t("Part by wallet")} />
        </Keypad>
        <div class="pair">
          <Field
            name="kind"
            label={t("The customer pays")}
            options={[
              ["money", t("Money")],
              ["points", t("Our own points")],
            ]}
          />
          <Field name="reference" label={t("Receipt number")} value={number} />
        </div>
      </Form>
    </Page>
  );
}

function OpenBill({ name, kept: { bill, total } }: { name: string; kept: KeptBill }): VNode {
  const shop = useShop();
  const session = useSession();

  // A till that was removed cannot see payments, so it must stop showing codes.
  const checkApproval = async (): Promise<void> => {
    if (!(await employers(session)).includes(bill.merchant)) shop.reopen();
  };
  const connection = useLoad(checkApproval, [], 2000);

  return (
    <>
      <div class="card centre">
        <strong class="figure">{amountOf(shop, bill)}</strong>
        <small>
          {receiptOf(bill.reference)}
          {total !== undefined && ` · ${t("Part of {0}", moneyIn(shop.currency, total))}`}
        </small>
        <Code text={codeLink(location.origin, shop.till.chain.chainId, bill)} />
        <h2>{STATES.waiting}</h2>
        <p class="hint">{t("The code can be paid until {0}.", time(bill.untilMs, shop.settings.time_zone))}</p>
        <Alert error={connection.error} />
      </div>
      <button onClick={() => cancelBill(name)}>{t("Cancel or split")}</button>
    </>
  );
}

function BillOutcome({ kept }: { kept: KeptBill }): VNode {
  const shop = useShop();
  const { bill, state, payer = "", total = typedUnitsOf(bill), isCancelled } = kept;
  const rest = total - typedUnitsOf(bill);
  const { reference } = bill;
  const amount = bill.in_points ? "" : editable(total);
  return (
    <>
      <Outcome kind={state} title={titleOf(kept)}>
        <strong class="figure">{amountOf(shop, bill)}</strong>
        <small>
          {receiptOf(reference)}
          {statedAmountOf(bill) && ` · ${money(bill.units)}`}
        </small>
        {state === "waiting" && (
          <p>{t("It can still be paid until the ledger confirms. If that happens, it appears under Charge.")}</p>
        )}
        {state === "done" && rest > 0n && (
          <h2 class="card attention">{t("Collect the other {0} in cash or by card.", moneyIn(shop.currency, rest))}</h2>
        )}
      </Outcome>
      {state === "done" && isCancelled && (
        <a class="button" href={link("sales", { receipt: reference, exact: "1", stands: "1" })}>
          {t("Refund it, if the customer has also paid another way")}
        </a>
      )}
      <a class="button primary" href="#">
        {t("Next customer")}
      </a>
      {state === "failed" && amount && (
        <a class="button" href={link("", { amount, receipt: receiptOf(reference) })}>
          {t("Split or change the amount")}
        </a>
      )}
      <a class="button" href={link("award", { customer: payer, reference, total: amount })}>
        {t("Award points")}
      </a>
    </>
  );
}

export function BillScreen({ params: { name } }: { params: Values }): VNode {
  useEvent("storage");
  const kept = new Map(keptBills()).get(name);

  // A code that leaves the screen is cancelled, so that nobody pays for a sale that was given up.
  useEffect(
    () => () => {
      if (!kept) return;
      if (load<KeptBill>(name)?.state === "waiting") cancelBill(name);
      else save(name, null);
    },
    [],
  );

  const { points } = useShop();
  if (!kept) return <Charge params={{}} />;
  return (
    <Page title={points.name}>
      {kept.state === "waiting" && !kept.isCancelled ? <OpenBill name={name} kept={kept} /> : <BillOutcome kept={kept} />}
    </Page>
  );
}
