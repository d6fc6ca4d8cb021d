/** Asks for a payment, and watches each bill until it is paid or has expired. */

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { codeLink, type Bill } from "wmall";
import { sleep } from "wmall/rpc";
import { newReference, quantity } from "../session.js";
import { load, names, save } from "../storage.js";
import { Alert, Code, Field, Form, Outcome, Page, Row, link, useEvent, useLoad, type Values } from "../ui.js";
import { Notice, POINT_DECIMALS, money, t, time, typedAmount } from "../words.js";
import { checkedReference, receiptNumber, useShop, type Shop } from "./shared.js";

interface Shown {
  bill: Bill;
  state: "waiting" | "done" | "failed";
  payer?: string;
}

const STATES = { waiting: t("Waiting for payment"), done: t("Paid"), failed: t("Expired without payment") };
const amountOf = ({ points }: Shop, { units, in_points }: Bill): string => (in_points ? quantity(points, units) : money(units));
const KEPT_RECEIPTS = 2000;
const paidReceipts = (): string[] => load("receipts") ?? [];
const watched = new Set<string>();

async function watch({ till }: Shop, name: string): Promise<void> {
  if (watched.has(name)) return;
  watched.add(name);
  for (let shown = load<Shown>(name); shown?.state === "waiting"; shown = load(name)) {
    const { bill } = shown;
    await till.awaitPayment(bill).then(
      (paid) => {
        if (paid) save("receipts", [...paidReceipts(), bill.reference].slice(-KEPT_RECEIPTS));
        save(name, { bill, state: paid ? "done" : "failed", payer: paid?.payer });
      },
      () => sleep(3000),
    );
  }
  watched.delete(name);
}

function useBills(shop: Shop): [string, Shown][] {
  useEvent("storage");
  useEffect(() => names("bill.").forEach((name) => void watch(shop, name)), []);
  return names("bill.").map((name) => [name, load(name) as Shown]);
}

export function Charge(): VNode {
  const shop = useShop();
  const [number] = useState(receiptNumber);
  const earlier = useBills(shop).filter(([, { state }]) => state !== "failed");
  const submit = async ({ amount, kind, reference }: Values): Promise<void> => {
    const inPoints = kind === "points";
    const bill = shop.till.bill(
      checkedReference(reference),
      typedAmount(amount, inPoints ? shop.points.decimals : POINT_DECIMALS),
      { inPoints },
    );
    if (earlier.some(([, shown]) => shown.state === "waiting" && shown.bill.reference === reference))
      throw new Notice(t("The first code for this receipt can still be paid until it expires. Use another number."));
    // An earlier customer's payment must not pass for this one.
    if (paidReceipts().includes(reference) || (await shop.till.chain.billPayment(bill)))
      throw new Notice(t("This receipt number was used for something else."));
    names("bill.")
      .filter((name) => load<Shown>(name)?.state === "failed")
      .forEach((name) => save(name, null));
    const name = `bill.${Date.now()}-${newReference()}`;
    save(name, { bill, state: "waiting" } satisfies Shown);
    location.assign(link("bill", { name }));
  };
  return (
    <Page title={shop.points.name}>
      <Form button={t("Show code")} submit={submit}>
        <Field name="amount" kind="amount" label={t("Amount")} />
        <Field
          name="kind"
          label={t("The customer pays")}
          options={[
            ["money", t("POINT, with any shop's points")],
            ["points", t("Our own points")],
          ]}
        />
        <Field name="reference" label={t("Receipt number")} value={number} />
      </Form>
      {earlier.length > 0 && (
        <div class="card list attention">
          {earlier.map(([name, { bill, state }]) => (
            <Row href={link("bill", { name })} title={STATES[state]} note={bill.reference}>
              {amountOf(shop, bill)}
            </Row>
          ))}
        </div>
      )}
    </Page>
  );
}

export function BillScreen({ params: { name } }: { params: Values }): VNode {
  const shop = useShop();
  const shown = new Map(useBills(shop)).get(name);
  const connection = useLoad(() => shop.till.chain.hasPassed(0), [], 5000);
  useEffect(
    () => () => {
      if (shown && load<Shown>(name)?.state !== "waiting") save(name, null);
    },
    [],
  );
  if (!shown) return <Charge />;
  const { bill, state, payer } = shown;
  const amount = (
    <>
      <strong class="figure">{amountOf(shop, bill)}</strong>
      <small>{bill.reference}</small>
    </>
  );
  return (
    <Page title={shop.points.name}>
      {state === "waiting" ? (
        <div class="card centre">
          {amount}
          <Code text={codeLink(location.origin, shop.till.chain.chainId, bill)} />
          <h2>{STATES.waiting}</h2>
          <p class="hint">{t("The code can be paid until {0}.", time(bill.untilMs))}</p>
          <Alert error={connection.error} />
        </div>
      ) : (
        <Outcome kind={state} title={STATES[state]}>
          {amount}
        </Outcome>
      )}
      <a class={state === "waiting" ? "button" : "button primary"} href="#">
        {t("Next customer")}
      </a>
      {payer && (
        <a class="button" href={link("award", { customer: payer, reference: bill.reference })}>
          {t("Award points")}
        </a>
      )}
    </Page>
  );
}
