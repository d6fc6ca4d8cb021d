/** The customer's orders, their steps, and returns. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { MallCharges, MallLine, MallOrder, MallOrderState, MallStep } from "wmall/generated";
import type { Session } from "../session.js";
import { Await, Field, Form, List, Page, Row, link, useLoad, useSession, type Values } from "../ui.js";
import { Notice, money, t, time } from "../words.js";
import { ChargeRows } from "./checkout.js";
import { act } from "./payments.js";
import { Photo, Stepper, nameOf, offerOf, type Offer } from "./shop.js";

export const PAGE = 24;
export const STATES: Record<MallOrderState, string> = {
  placed: t("Waiting for the shop"),
  accepted: t("Being prepared"),
  shipped: t("On its way"),
  received: t("Delivered"),
  returning: t("Return under way"),
  disputed: t("With an arbiter"),
  closed: t("Complete"),
  returned: t("Returned"),
  rejected: t("Declined by the shop"),
  cancelled: t("Cancelled"),
  expired: t("Expired and refunded"),
};
export const NO_PERSONAL_DATA = t("It cannot be deleted, so leave out personal details.");

export type Item = MallLine & { offer: Offer };

const productOf = (session: Session, id: number): Promise<Offer> => session.once(`product ${id}`, () => offerOf(session, id));

async function read(
  session: Session,
  id: string,
): Promise<{ order: MallOrder; shop: string; items: Item[]; charges: MallCharges | null }> {
  const [order, lines] = await session.chain.mallOrder(BigInt(id));
  const items = await Promise.all(lines.map(async (line) => ({ ...line, offer: await productOf(session, line.product) })));
  const charges = await session.once(`charges ${id}`, () => session.chain.tableEntry("mall.charges", BigInt(id)));
  return { order, items, charges, shop: await session.name(order.merchant) };
}

export function Orders({ params, aside }: { params: Values; aside?: VNode }): VNode {
  const session = useSession();
  const party = session.account;
  const isShop = party !== session.key.address;
  const before = params.before ? Number(params.before) : null;
  const query = isShop
    ? { orders: { merchant: party, only_open: !params.all, before } }
    : { purchases: { buyer: party, before } };
  const page = useLoad(
    async () => {
      const all = await session.query<{ id: number; merchant: string; state: MallOrderState; total: string }[]>("mall", query);
      const rows = all.map(async ({ id, merchant, state, total }) => {
        const { lines } = await session.once(`order ${id}`, () =>
          session.query<{ lines: { product: number; sku: string }[] }>("mall", { order: { id, party } }),
        );
        const offer = await productOf(session, lines[0].product);
        const title = nameOf(offer, lines[0].sku) + (lines.length > 1 ? ` +${lines.length - 1}` : "");
        return (
          <Row
            href={link("order", { id: String(id) })}
            lead={<Photo offer={offer} />}
            title={title}
            note={`${isShop ? t("Order {0}", id) : await session.name(merchant)} · ${STATES[state]}`}
          >
            {money(BigInt(total))}
          </Row>
        );
      });
      return { rows: await Promise.all(rows), last: all.at(PAGE - 1) };
    },
    [],
    15_000,
  );
  return (
    <Page title={t("Orders")} aside={aside}>
      <Await of={page}>
        {({ rows, last }) => (
          <>
            <List empty={t("Nothing yet.")}>{rows}</List>
            {last && (
              <a class="button" href={link("orders", { ...params, before: String(last.id) })}>
                {t("Show more")}
              </a>
            )}
          </>
        )}
      </Await>
    </Page>
  );
}

export interface StepProps {
  order: MallOrder;
  items: Item[];
  onStep: () => void;
}

function BuyerSteps({ order: { id, state, delivery }, items, onStep }: StepProps): VNode {
  const session = useSession();
  const [isForgotten, setForgotten] = useState(false);
  const take = (step: MallStep): Promise<void> => act(session, { mall: { update: { order: id, step } } }).then(onStep);
  const unrated = items.filter(({ stars }) => stars === null);
  const hasGoods = state === "shipped" || state === "received";
  return (
    <>
      {state === "placed" && <Form isMinor button={t("Cancel order")} submit={() => take("cancel")} />}
      {state === "shipped" && <Form button={t("It has arrived")} submit={() => take("receive")} />}
      {state === "received" && (
        <a class="button" href={link("return", { id: String(id) })}>
          {t("Return items")}
        </a>
      )}
      {state === "returning" && <Form isMinor button={t("Keep the items after all")} submit={() => take("withdraw_return")} />}
      {state === "closed" && unrated.length > 0 && (
        <Form button={t("Rate it")} submit={({ sku, stars }) => take({ rate: { sku, stars: Number(stars) } })}>
          <Field name="sku" label={t("Product")} options={unrated.map(({ sku, offer }) => [sku, nameOf(offer, sku)])} />
          <Field
            name="stars"
            label={t("Your rating")}
            options={[5, 4, 3, 2, 1].map((stars) => [String(stars), "★".repeat(stars)])}
          />
        </Form>
      )}
      {hasGoods && (
        <>
          <details>
            <summary>{t("Everything is fine")}</summary>
            <Form button={t("Complete the order")} submit={() => take("close")}>
              <p>{t("The shop is paid now, and you give up any return or complaint.")}</p>
            </Form>
          </details>
          <details>
            <summary>{t("Report a problem")}</summary>
            <Form button={t("Ask an arbiter")} submit={({ reason }) => take({ dispute: { reason } })}>
              <Field name="reason" label={t("Reason")} hint={NO_PERSONAL_DATA} />
            </Form>
          </details>
        </>
      )}
      {delivery &&
        state !== "placed" &&
        state !== "accepted" &&
        (isForgotten ? (
          <p class="hint">{t("Your address is deleted.")}</p>
        ) : (
          <Form
            isMinor
            button={t("Delete my address")}
            submit={() => session.explorer.storeAddress(id, null).then(() => setForgotten(true))}
          />
        ))}
    </>
  );
}

export function Order({ params: { id }, Steps = BuyerSteps }: { params: Values; Steps?: (props: StepProps) => VNode }): VNode {
  const session = useSession();
  const found = useLoad(() => read(session, id), [], 4000);
  const note = ({ quantity, returned, returning }: Item): string =>
    [`× ${quantity}`, returning && t("{0} being returned", returning), returned && t("{0} returned", returned)]
      .filter(Boolean)
      .join(" · ");
  return (
    <Page title={t("Order {0}", id)} back="#orders">
      <Await of={found}>
        {({ order, shop, items, charges }) => (
          <>
            <div class="hero">
              <p>{shop}</p>
              <h2>
                {order.state === "shipped" && charges && charges.fulfilment !== "shipping"
                  ? t("Handed over")
                  : STATES[order.state]}
              </h2>
              {order.deadline_ms !== null && <p>{t("This step ends by {0}", time(order.deadline_ms))}</p>}
            </div>
            <div class="card list">
              {items.map((item) => (
                <Row
                  href={link("product", { id: String(item.product) })}
                  lead={<Photo offer={item.offer} />}
                  title={nameOf(item.offer, item.sku)}
                  note={note(item)}
                >
                  {money(item.price * BigInt(item.quantity))}
                </Row>
              ))}
              {charges && <ChargeRows charges={charges} />}
              <Row title={t("Total")}>
                <strong>{money(order.total)}</strong>
              </Row>
              {order.refunded > 0n && (
                <Row title={t("Refunded")}>
                  <strong class="credit">{money(order.refunded)}</strong>
                </Row>
              )}
            </div>
            <Steps key={order.state} order={order} items={items} onStep={found.reload} />
            {session.mailbox && (
              <a class="button" href={link("thread", { order: id })}>
                {order.buyer === session.account ? t("Write to the shop") : t("Write to the customer")}
              </a>
            )}
            <div class="card list">
              {order.history.map((step) => (
                <Row title={STATES[step.state]} note={step.note}>
                  <small>{time(step.at_ms)}</small>
                </Row>
              ))}
            </div>
          </>
        )}
      </Await>
    </Page>
  );
}

export function Return({ params: { id } }: { params: Values }): VNode {
  const session = useSession();
  const [chosen, setChosen] = useState(new Map<string, number>());
  const lines = [...chosen].map(([sku, quantity]) => ({ sku, quantity })).filter(({ quantity }) => quantity > 0);
  const return_value = { order: Number(id), buyer: session.key.address, lines };
  const refund = useLoad(() => session.chain.queryIfKnown("mall", { return_value }), [chosen]).value;

  const submit = async ({ reason }: Values): Promise<void> => {
    // The ledger takes an empty list for everything.
    if (lines.length === 0) throw new Notice(t("Choose what you send back."));
    await act(session, { mall: { update: { order: BigInt(id), step: { return: { lines, reason } } } } });
    location.replace(link("order", { id }));
  };
  return (
    <Page title={t("Return items")} back={link("order", { id })}>
      <Await of={useLoad(() => read(session, id))}>
        {({ items }) => (
          <Form button={t("Confirm")} submit={submit}>
            <div class="card list">
              {items
                .filter((item) => item.returned < item.quantity)
                .map(({ offer, sku, price, quantity, returned }) => (
                  <Row lead={<Photo offer={offer} />} title={nameOf(offer, sku)} note={money(price)}>
                    <Stepper
                      value={chosen.get(sku) ?? 0}
                      max={quantity - returned}
                      onChange={(value) => setChosen(new Map(chosen).set(sku, value))}
                    />
                  </Row>
                ))}
              <Row title={t("Refund once they arrive")}>
                <strong>{typeof refund === "string" ? money(BigInt(refund)) : "…"}</strong>
              </Row>
            </div>
            <Field name="reason" isOptional label={t("Reason")} hint={NO_PERSONAL_DATA} />
          </Form>
        )}
      </Await>
    </Page>
  );
}
