/** The review of a payment, the choice of its points, and its outcome. */

import type { ComponentChildren, VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { MallConversion } from "wmall/generated";
import type { Action } from "wmall";
import { quantity, type Session } from "../session.js";
import { load, names, save } from "../storage.js";
import { Alert, Avatar, Await, Form, Outcome, Page, Row, link, useEvent, useLoad, useSession, type Values } from "../ui.js";
import { Notice, money, number, t } from "../words.js";
import { begin, cancel, pendingNames, type Payment, type Pending } from "./pending.js";

const STATES = { waiting: t("Waiting for confirmation"), done: t("Done"), failed: t("Nothing was paid") };
const titleOf = ({ isCancelled }: Pending, state: Pending["state"]): string =>
  isCancelled && state === "waiting" ? t("Cancelling") : STATES[state];
const isOpen = ({ state, address }: Pending): boolean => state === "waiting" || (state === "done" && address !== undefined);

/** Executes an action that moves no funds of the wallet, or that is safe to repeat. */
export async function act({ chain, key }: Session, action: Action): Promise<void> {
  await chain.simulate(key, action);
  await chain.execute(key, action);
}

export function Heading({ name, title = name, amount }: { name: string; title?: string; amount: string }): VNode {
  return (
    <div class="card centre">
      <Avatar name={name} />
      <p>{title}</p>
      <strong class="figure">{amount}</strong>
    </div>
  );
}

/** The button that pays. It appears once a simulation has passed, with any fee. */
export function Confirm({
  payment,
  button,
  complete,
  children,
}: {
  payment: Payment;
  button: string;
  complete?: (values: Values) => Promise<Payment>;
  children?: ComponentChildren;
}): VNode {
  const session = useSession();
  const fee = useLoad(async () => {
    const units = await session.chain.simulate(session.key, payment.action);
    return units > 0n ? quantity(await session.points((await session.chain.feeAsset()) ?? 0), units) : "";
  });
  const submit = async (values: Values): Promise<void> => {
    location.replace(link("payment", { name: begin(session, (await complete?.(values)) ?? payment) }));
  };
  return (
    <Await of={fee}>
      {(text) => (
        <Form button={button} submit={submit}>
          {children}
          {text && <Row title={t("Network fee")}>{text}</Row>}
        </Form>
      )}
    </Await>
  );
}

/** Shows which points raise `total`, and lets the customer keep some. */
export function PayWith({
  total,
  merchant,
  isAtTill,
  children,
}: {
  isAtTill?: boolean;
  total: bigint;
  merchant: string;
  children: (convert: MallConversion[]) => VNode;
}): VNode {
  const session = useSession();
  const [without, setWithout] = useState<string[]>([]);
  const plan = useLoad(
    () => Promise.all([session.holdings(), session.chain.funding(session.key, total, { first: merchant, without })]),
    [total, without],
  );
  const toggle = (shop: string): void =>
    setWithout(without.includes(shop) ? without.filter((other) => other !== shop) : [...without, shop]);
  return (
    <Await of={plan}>
      {([holdings, { convert, rest }]) => {
        const missing = rest - (holdings.find(({ isMoney }) => isMoney)?.units ?? 0n);
        const covered = total - missing - ((total - missing) % 100n);
        const rows = holdings.map(({ merchant: shop, name, decimals, units }) => {
          const sale = convert.find((one) => one.merchant === shop);
          return (
            shop &&
            (sale || without.includes(shop)) && (
              <label class="row">
                <input type="checkbox" checked={!!sale} onChange={() => toggle(shop)} />
                <span class="what">
                  {name}
                  <small>{t("{0} of your {1} points", number(sale?.units ?? 0n, decimals), number(units, decimals))}</small>
                </span>
                <span class="end">{money(sale?.limit ?? 0n)}</span>
              </label>
            )
          );
        });
        return (
          <>
            <h2>{t("Pay with")}</h2>
            <div class="card list">
              {rows}
              {rest > 0n && <Row title={t("POINT balance")}>{money(missing > 0n ? rest - missing : rest)}</Row>}
            </div>
            {missing > 0n ? <Alert error={new Notice(t("You need {0} more.", money(missing)))} /> : children(convert)}
            {isAtTill && missing > 0n && covered > 0n && (
              <p class="card attention">{t("You can pay {0} with points. Ask the cashier to split the sale.", money(covered))}</p>
            )}
          </>
        );
      }}
    </Await>
  );
}

export function PendingList(): VNode | null {
  useEvent("storage");
  const rows = pendingNames().map((name) => {
    const pending = load<Pending>(name);
    return (
      pending && (
        <Row
          title={pending.title}
          note={pending.problem ?? (pending.order ? t("Order placed") : titleOf(pending, pending.state))}
          href={link("payment", { name })}
        >
          {pending.amount}
        </Row>
      )
    );
  });
  rows.push(
    ...names("voucher.").map((name) => <Row title={t("Collect points")} note={t("Try again")} href={load(name) ?? "#"} />),
  );
  return rows.length ? <div class="card list attention">{rows}</div> : null;
}

export function PaymentScreen({ params: { name } }: { params: Values }): VNode {
  useEvent("storage");
  const read = (): Pending | null => (pendingNames().includes(name) ? load(name) : null);
  const pending = read();
  // The outcome is forgotten once the customer has seen it and moved on.
  useEffect(
    () => () => {
      const last = read();
      if (last && !isOpen(last) && !location.hash.includes(name)) save(name, null);
    },
    [],
  );
  const state = pending && isOpen(pending) ? "waiting" : pending?.state;
  return (
    <Page title={t("Payment")}>
      {pending && state && (
        <Outcome kind={state} title={titleOf(pending, state)}>
          <strong class="figure">{pending.amount}</strong>
          <p>{pending.title}</p>
          {pending.problem && <p>{pending.problem}</p>}
          {pending.isCancelled && state === "done" && (
            <p class="alert">{t("It was paid before it could be cancelled. Ask the shop for a refund.")}</p>
          )}
          {pending.isCancelled && state === "waiting" && (
            <p class="hint">{t("It will not be sent again. Pay another way once the till says Cancelled.")}</p>
          )}
          {!pending.isCancelled && state === "waiting" && (
            <p class="hint">{t("Do not pay again. It is paid only once, even if you lose the connection.")}</p>
          )}
        </Outcome>
      )}
      {pending?.state === "waiting" && "bills" in pending.action && !pending.isCancelled && (
        <button onClick={() => cancel(name)}>{t("Cancel and pay another way")}</button>
      )}
      {pending?.order && (
        <a class="button primary" href={link("order", { id: String(pending.order) })}>
          {t("View order")}
        </a>
      )}
      <a class="button" href="#">
        {t("Back to wallet")}
      </a>
    </Page>
  );
}
