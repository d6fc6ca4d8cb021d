/** What the till's screens share: checks of what the cashier types, and a form whose entry counts once. */

import type { ComponentChildren, VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { WmallError } from "wmall";
import { receiptOf } from "wmall/sales";
import { newReference, quantity } from "../session.js";
import { load, names, save } from "../storage.js";
import { Field, Form, Outcome, Row, type Ask, type Values } from "../ui.js";
import { Notice, POINT_DECIMALS, moneyIn, t, typedAmount } from "../words.js";
import type { Shop } from "./shop.js";

/** Without an earning rule, the till judges points as if 0.10 POINT earned one. */
const ASSUMED_AMOUNT_PER_POINT = 1000n;

/** Reads an amount of money or of the shop's points, and asks if it exceeds the shop's usual sale. */
export function plausibleAmount({ till, points, settings, currency }: Shop, text: string, inPoints: boolean, ask: Ask): bigint {
  const units = typedAmount(text, inPoints ? points.decimals : POINT_DECIMALS);
  const usualPoints = till.pointsFor(settings.usual_max_amount, settings.amount_per_point || ASSUMED_AMOUNT_PER_POINT);

  if (units > (inPoints ? usualPoints : settings.usual_max_amount)) {
    ask(t("{0} is more than usual. Is it right?", inPoints ? quantity(points, units) : moneyIn(currency, units)));
  }
  return units;
}

/** Returns a receipt number that a cashier can read out and type, such as `261231-4F09A1C2`. */
export function receiptNumber(): string {
  return `${new Date().toLocaleDateString("sv").slice(2).replaceAll("-", "")}-${newReference().slice(0, 8).toUpperCase()}`;
}

export function checkedReference(text: string, maxBytes = 100): string {
  if (!text || new TextEncoder().encode(receiptOf(text)).length > maxBytes || /\p{Cc}/u.test(text))
    throw new Notice(t("Enter a shorter receipt number, on one line."));
  return text;
}

export function typedMember({ secret }: Shop, text: string): string {
  if (!secret) throw new Notice(t("Load the shop's member secret first, under Cards."));
  // A Chinese keyboard can type full-width digits.
  return text.replace(/[０-９]/g, (digit) => digit.normalize("NFKC"));
}

export function Recorded({ isRepeat, title, amount }: { isRepeat: boolean; title: string; amount: string }): VNode {
  return (
    <Outcome kind="done" title={isRepeat ? t("Already recorded") : title}>
      <strong class="figure">{amount}</strong>
    </Outcome>
  );
}

/** Keeps each entry, also across reloads, until the cashier has seen its outcome and moved on. */
export function EntryForm({
  name,
  button,
  reference,
  check,
  submit,
  children,
}: {
  name: string;
  button: string;
  reference?: string;
  /** Asks about a new entry, and returns the values to record. */
  check?: (values: Values, ask: Ask) => Promise<Values>;
  submit: (values: Values) => Promise<VNode>;
  children: ComponentChildren;
}): VNode {
  const drafts = `draft.${name}/`;
  const [number, setNumber] = useState(() => reference ?? receiptNumber());
  const [outcome, setOutcome] = useState<{ draft: string; view: VNode }>();
  useEffect(() => () => outcome && save(outcome.draft, null), [outcome]);
  const run = async (values: Values): Promise<void> => {
    const draft = drafts + checkedReference(values.reference);
    const earlier = load<Values>(draft);
    if (earlier && JSON.stringify(earlier) !== JSON.stringify(values))
      throw new Notice(t("This receipt number was used for something else."));
    save(draft, values);
    try {
      setOutcome({ draft, view: await submit(values) });
      setNumber(receiptNumber());
    } catch (error) {
      if (error instanceof WmallError && error.inDoubtUntilMs)
        throw new Notice(t("Not confirmed yet. Press the button again: it counts only once."));
      if (!earlier || (error instanceof WmallError && error.result !== undefined)) save(draft, null);
      throw error;
    }
  };
  const [unfinished, setUnfinished] = useState(() => names(drafts).map((draft) => load(draft) as Values));
  const finish = (values: Values): Promise<void> =>
    run(values).then(() => setUnfinished(unfinished.filter((other) => other !== values)));
  if (outcome)
    return (
      <>
        {outcome.view}
        <a class="button primary" href={location.hash.split("?")[0]} onClick={() => setOutcome(undefined)}>
          {t("Next customer")}
        </a>
      </>
    );
  return (
    <>
      {unfinished.map((values) => (
        <div key={values.reference} class="card list attention">
          <Form isMinor button={t("Finish")} submit={() => finish(values)}>
            <Row title={t("An interrupted entry")} note={`${receiptOf(values.reference)} ${values.customer ?? receiptOf(values.sale ?? "")}`}>
              {values.amount}
            </Row>
          </Form>
        </div>
      ))}
      <Form
        button={button}
        submit={async (values, ask) => run(load(drafts + values.reference) ? values : ((await check?.(values, ask)) ?? values))}
      >
        {children}
        <Field
          name="reference"
          label={name === "refund" ? t("New number for this refund") : t("Receipt number")}
          value={number}
        />
      </Form>
    </>
  );
}
