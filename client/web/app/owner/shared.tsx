/** What the owner's screens share: a form that sends an action, and the explorer's calls for managers. */

import { equalBytes } from "@noble/curves/utils.js";
import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import type { Action, Currency, WmallError } from "wmall";
import { read } from "wmall/explorer";
import { addressOf, newReference, type Session } from "../session.js";
import { load, save } from "../storage.js";
import { Form, Row, useEvent, useSession, type Ask, type Values } from "../ui.js";
import { seal, unseal } from "../vault.js";
import { act } from "../wallet/payments.js";
import { Notice, t } from "../words.js";

const CALL_TIMEOUT_MS = 60_000;
export const PRICE_DECIMALS = 8;

/** A staff key as the ledger's queries report it. */
export interface Staff {
  account: string;
  right: string;
  daily_limit: string;
}

export async function staffOf(session: Session, merchant: string, query: "managers" | "all_staff" | "refund_limits"): Promise<Staff[]> {
  const all = (await session.chain.queryIfKnown("members", { [query]: merchant })) as Staff[] | null;
  return (all ?? []).map((staff) => ({ ...staff, account: addressOf(staff.account) }));
}

/** Runs a query for the shop's prices or coupons, which come in the shop's own currency. */
export function queryPrices<T>(session: Session, currency: Currency | undefined, query: object): Promise<T> {
  return session.query("mall", currency ? { in_shop_currency: query } : query);
}

/** Returns the shop's address secrets that this device has been given. Open orders can need older ones. */
export function addressSecrets({ seed }: Session): Promise<Uint8Array[]> {
  return Promise.all((load<Uint8Array[]>("address-secrets") ?? []).map((sealed) => unseal(seed, sealed)));
}

export async function keepAddressSecret(session: Session, secret: Uint8Array): Promise<void> {
  const others = (await addressSecrets(session)).filter((other) => !equalBytes(other, secret));
  save("address-secrets", await Promise.all([secret, ...others].map((one) => seal(session.seed, one))));
}

/** Posts to a path below the explorer's `/app/`. The explorer words invalid input in the reader's language. */
export function post<T>({ explorer }: Session, path: string, body: BodyInit): Promise<T> {
  const request = { method: "POST", body, signal: AbortSignal.timeout(CALL_TIMEOUT_MS) };
  return read<T>(explorer.fetch(`${location.origin}/app/${path}`, request)).catch((error: WmallError) => {
    throw ["invalid", "invalid_file"].includes(error.code) ? new Notice(error.message) : error;
  });
}

/** An action whose outcome is unknown, with the question that the owner has agreed to. */
export interface Unconfirmed {
  action: Action;
  question: string;
  /** The screen that can finish it. */
  link: string;
}

export const unconfirmedName = ({ key }: Session, form?: string): string => `unconfirmed.${key.address}.${form}`;

interface ActionFormProps {
  button: string;
  isMinor?: boolean;
  /** `reference` stays the same until the action has succeeded, so a retry counts once. */
  action: (values: Values, ask: Ask, reference: string) => Action | Promise<Action>;
  /** For a payment: the name under which the device keeps the action until its outcome is known. */
  keepAs?: string;
  onDone?: () => unknown;
  children?: ComponentChildren;
}

/** A form that sends one action with the session's key. */
export function ActionForm({ action, keepAs, onDone, children, ...looks }: ActionFormProps): VNode {
  const session = useSession();
  const [reference, setReference] = useState(newReference);
  const [isDone, setDone] = useState(false);
  const [isSending, setSending] = useState(false);
  useEvent("storage");

  const name = unconfirmedName(session, keepAs);
  const send = async (wanted: Unconfirmed): Promise<void> => {
    const isRetry = !!load(name);
    if (keepAs) save(name, wanted);
    setSending(!isRetry);

    try {
      await act(session, wanted.action);
      save(name, null);
    } catch (error) {
      const { result, inDoubtUntilMs } = error as WmallError;
      if (result !== undefined || !(isRetry || inDoubtUntilMs)) save(name, null);
      throw error;
    } finally {
      setSending(false);
    }
  };

  const unconfirmed = isSending ? null : load<Unconfirmed>(name);
  const submit = async (values: Values, ask: Ask): Promise<void> => {
    setDone(false);
    let question = "";
    const wanted = unconfirmed?.action ?? (await action(values, (text) => ask((question = text)), reference));

    await send(unconfirmed ?? { action: wanted, question, link: location.hash }).catch((error: WmallError) => {
      if (error.inDoubtUntilMs) throw new Notice(t("Not confirmed yet. Press the button again: it counts only once."));
      throw error.resultName === "out_of_bounds"
        ? new Notice(t("A text is too long, or a value is not allowed. Check the hints."))
        : error;
    });

    await onDone?.();
    setReference(newReference());
    setDone(true);
  };

  return (
    <Form {...looks} button={unconfirmed ? t("Finish") : looks.button} submit={submit}>
      {unconfirmed ? (
        <div class="card list attention" ref={(box) => box?.closest("details")?.setAttribute("open", "")}>
          <Row title={t("An interrupted entry")} note={unconfirmed.question} />
        </div>
      ) : (
        children
      )}
      {isDone && (
        <p class="credit" role="status">
          {t("Saved")}
        </p>
      )}
    </Form>
  );
}
