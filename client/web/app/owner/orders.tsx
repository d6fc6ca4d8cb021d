/** The shop's steps for an order: accepting, shipping and refunding it. */

import { x25519 } from "@noble/curves/ed25519.js";
import { equalBytes } from "@noble/curves/utils.js";
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { openAddress, type Action } from "wmall";
import type { MallOrder, MallStep } from "wmall/generated";
import { parseSecret } from "wmall/keys";
import type { Session } from "../session.js";
import { load } from "../storage.js";
import { useShop } from "../till/shop.js";
import { Await, Details, Field, FileField, Form, Row, smallFile, useLoad, useSession, type Ask, type Values } from "../ui.js";
import { NO_PERSONAL_DATA, Order, Orders, type StepProps } from "../wallet/orders.js";
import { Notice, POINT_DECIMALS, editable, money, t, typedAmount } from "../words.js";
import { ActionForm, addressSecrets, keepAddressSecret, unconfirmedName } from "./shared.js";

/** For a manager that was appointed without the main key on this device. */
export function LoadAddressSecret({ onDone }: { onDone?: () => void }): VNode {
  const session = useSession();
  const { reopen } = useShop();
  const [files, setFiles] = useState<File[]>([]);

  const submit = async (_: Values, ask: Ask): Promise<void> => {
    const { terms } = await session.chain.shop(session.account);
    const [secret] = await smallFile(files)
      .then((file) => parseSecret(file, "wmall address secret 1", ""))
      .catch(() => []);
    if (!secret) throw new Notice(t("This file is not an address secret."));
    if (!equalBytes(x25519.getPublicKey(secret), terms.address_key))
      ask(t("This is not the shop's current address secret. Keep it for older orders?"));

    await keepAddressSecret(session, secret);
    reopen();
    onDone?.();
  };

  return (
    <Form isMinor button={t("Use this file")} submit={submit}>
      <FileField
        name="secret"
        label={t("The shop's address secret")}
        hint={t("It opens addresses and messages. Entering the main key once also provides it.")}
        onFiles={setFiles}
      />
    </Form>
  );
}

function Address({ order }: { order: MallOrder }): VNode {
  const session = useSession();
  const address = useLoad(
    async () => {
      if (!session.mailbox) throw new Notice(t("This service cannot pass on delivery addresses."));

      const data = await session.mailbox.address(Number(order.id));
      if (!data) return t("The address is not stored. Ask the customer for it.");

      const secrets = await addressSecrets(session);
      return Promise.any(secrets.map((secret) => openAddress(order, data, secret))).catch(() => null);
    },
    [],
    10_000,
  );

  return (
    <Await of={address}>
      {(text) => (text === null ? <LoadAddressSecret onDone={address.reload} /> : <p class="card prose">{text}</p>)}
    </Await>
  );
}

function Restock(): VNode {
  return (
    <label class="row">
      <input type="checkbox" name="restock" defaultChecked />
      {t("Put the goods back on sale")}
    </label>
  );
}

const refundName = ({ id }: MallOrder): string => `refund-${id}`;

/** An interrupted refund can be finished even if it has left nothing to refund. */
const isRefundUnconfirmed = (session: Session, order: MallOrder): boolean => !!load(unconfirmedName(session, refundName(order)));

function RefundForm({ order, onStep }: Omit<StepProps, "items">): VNode {
  const session = useSession();
  const late = useLoad(async () => (await session.chain.tableEntry("mall.late-refunds", order.id))?.units ?? 0n);
  const left = order.total - order.refunded - (late.value ?? 0n);
  const hint = order.payout
    ? t("The order is complete, so the daily key's own account pays this. Fund it under Main key.")
    : undefined;

  const refund = ({ amount }: Values, ask: Ask, reference: string): Action => {
    const units = typedAmount(amount, POINT_DECIMALS);
    ask(t("Give {0} back to the customer?", money(units)));

    // A refund without an amount also ends the order, and frees its unshipped goods.
    const restock = ["placed", "accepted"].includes(order.state);
    return {
      mall: { refund: { order: order.id, refund: { lines: [], units: units === left ? null : units, restock, reference } } },
    };
  };
  const onDone = (): void => {
    late.reload();
    onStep();
  };

  return (
    <>
      {!!late.value && <Row title={t("Refunded after completion")}>{money(late.value)}</Row>}
      {(left > 0n || isRefundUnconfirmed(session, order)) && (
        <Details title={t("Refund without a return")}>
          <ActionForm
            key={String(left)}
            isMinor
            button={t("Give back")}
            action={refund}
            keepAs={refundName(order)}
            onDone={onDone}
          >
            <Field name="amount" kind="amount" label={t("Amount in POINT")} value={editable(left)} hint={hint} />
          </ActionForm>
        </Details>
      )}
    </>
  );
}

function ShopSteps({ order, items, onStep }: StepProps): VNode {
  const { id, state, delivery, payout, deadline_ms } = order;
  const isUnshipped = state === "placed" || state === "accepted";
  const hasReturn = items.some(({ returning }) => returning > 0);
  const isRefundable = isRefundUnconfirmed(useSession(), order) || (!hasReturn && (payout || deadline_ms !== null));
  const reason = <Field name="reason" label={t("Reason")} hint={NO_PERSONAL_DATA} />;
  const form = (button: string, step: (values: Values) => MallStep, fields?: VNode): VNode => (
    <ActionForm button={button} action={(values) => ({ mall: { update: { order: id, step: step(values) } } })} onDone={onStep}>
      {fields}
    </ActionForm>
  );

  return (
    <>
      {delivery && (isUnshipped || state === "shipped") && <Address order={order} />}
      {state === "placed" && form(t("Accept the order"), () => "accept")}
      {state === "accepted" &&
        form(
          t("Mark as shipped"),
          ({ tracking }) => ({ ship: { tracking } }),
          <Field name="tracking" isOptional label={t("Tracking number")} hint={NO_PERSONAL_DATA} />,
        )}
      {hasReturn && form(t("Refund the return"), ({ restock }) => ({ refund: { restock: !!restock } }), <Restock />)}
      {isUnshipped && (
        <Details title={t("Decline the order")}>
          {form(t("Confirm"), (values) => ({ reject: { reason: values.reason } }), reason)}
        </Details>
      )}
      {state === "returning" && (
        <Details title={t("Report a problem")}>
          {form(t("Ask an arbiter"), (values) => ({ dispute: { reason: values.reason } }), reason)}
        </Details>
      )}
      {isRefundable && <RefundForm order={order} onStep={onStep} />}
    </>
  );
}

export function ShopOrder({ params }: { params: Values }): VNode {
  return <Order params={params} Steps={ShopSteps} />;
}

export function ShopOrders({ params }: { params: Values }): VNode {
  const other = (
    <a class="chip" href={params.all ? "#orders" : "#orders?all=1"}>
      {params.all ? t("Only open ones") : t("Show all")}
    </a>
  );
  return <Orders params={params} aside={other} />;
}
