/** What the till's screens share: the shop, and a form whose entry counts once. */

import { createContext, type ComponentChildren, type VNode } from "preact";
import { useContext, useState } from "preact/hooks";
import { WmallError, type MemberSecret, type Till } from "../../src/index.js";
import { newReference, type Points } from "../session.js";
import { load, save } from "../storage.js";
import { Field, Form, Outcome, type Values } from "../ui.js";
import { Notice, t } from "../words.js";

export interface Shop {
  till: Till;
  points: Points;
  secret?: MemberSecret;
  reopen(): void;
}

export const ShopContext = createContext<Shop>(null as never);
export const useShop = (): Shop => useContext(ShopContext);

/** Returns a receipt number that a cashier can read out and type, such as `261231-4F09A1C2`. */
export function receiptNumber(): string {
  return `${new Date().toLocaleDateString("sv").slice(2).replaceAll("-", "")}-${newReference().slice(0, 8).toUpperCase()}`;
}

export function checkedReference(text: string): string {
  if (!text || new TextEncoder().encode(text).length > 128 || /\p{Cc}/u.test(text))
    throw new Notice(t("Enter a shorter receipt number, on one line."));
  return text;
}

export function typedMember({ secret }: Shop, text: string): string {
  if (!secret) throw new Notice(t("Load the shop's member secret first, under Members."));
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

/** Keeps its receipt number, also across reloads, until the ledger has given a result for it. */
export function EntryForm({
  name,
  button,
  reference,
  submit,
  children,
}: {
  name: string;
  button: string;
  reference?: string;
  submit: (values: Values) => Promise<VNode>;
  children: ComponentChildren;
}): VNode {
  const draft = `draft.${name}`;
  const [number, setNumber] = useState(() => reference ?? load<string>(draft) ?? receiptNumber());
  const [outcome, setOutcome] = useState<VNode>();
  const run = async (values: Values): Promise<void> => {
    save(draft, checkedReference(values.reference));
    try {
      setOutcome(await submit(values));
      setNumber(receiptNumber());
      save(draft, null);
    } catch (error) {
      if (error instanceof WmallError && error.inDoubtUntilMs)
        throw new Notice(t("Not confirmed yet. Press the button again: it counts only once."));
      if (error instanceof WmallError && error.result !== undefined) save(draft, null);
      throw error;
    }
  };
  if (outcome)
    return (
      <>
        {outcome}
        <a class="button primary" href={location.hash.split("?")[0]} onClick={() => setOutcome(undefined)}>
          {t("Next customer")}
        </a>
      </>
    );
  return (
    <Form button={button} submit={run}>
      {children}
      <Field name="reference" label={t("Receipt number")} value={number} />
    </Form>
  );
}
