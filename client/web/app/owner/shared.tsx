/** What the owner's screens share: a form that sends an action, and the explorer's calls for managers. */

import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import type { Action, WmallError } from "wmall";
import { read } from "wmall/explorer";
import { addressOf, newReference, type Session } from "../session.js";
import { load } from "../storage.js";
import { Form, useSession, type Ask, type Values } from "../ui.js";
import { unseal } from "../vault.js";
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

export async function staffOf(session: Session, merchant: string, query: "managers" | "all_staff"): Promise<Staff[]> {
  const all = (await session.chain.queryIfKnown("members", { [query]: merchant })) as Staff[] | null;
  return (all ?? []).map((staff) => ({ ...staff, account: addressOf(staff.account) }));
}

export async function addressSecret({ seed }: Session): Promise<Uint8Array | undefined> {
  const sealed = load<Uint8Array>("address-secret");
  return sealed ? unseal(seed, sealed) : undefined;
}

/** Posts to a path below the explorer's `/app/`. The explorer words invalid input in the reader's language. */
export function post<T>({ explorer }: Session, path: string, body: BodyInit): Promise<T> {
  const request = { method: "POST", body, signal: AbortSignal.timeout(CALL_TIMEOUT_MS) };
  return read<T>(explorer.fetch(`${location.origin}/app/${path}`, request)).catch((error: WmallError) => {
    throw ["invalid", "invalid_file"].includes(error.code) ? new Notice(error.message) : error;
  });
}

interface ActionFormProps {
  button: string;
  isMinor?: boolean;
  /** `reference` stays the same until the action has succeeded, so a retry counts once. */
  action: (values: Values, ask: Ask, reference: string) => Action | Promise<Action>;
  onDone?: () => unknown;
  children?: ComponentChildren;
}

/** A form that sends one action with the session's key. */
export function ActionForm({ action, onDone, children, ...looks }: ActionFormProps): VNode {
  const session = useSession();
  const [reference, setReference] = useState(newReference);
  const [isDone, setDone] = useState(false);

  const submit = async (values: Values, ask: Ask): Promise<void> => {
    setDone(false);
    await act(session, await action(values, ask, reference)).catch((error: WmallError) => {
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
    <Form {...looks} submit={submit}>
      {children}
      {isDone && (
        <p class="credit" role="status">
          {t("Saved")}
        </p>
      )}
    </Form>
  );
}
