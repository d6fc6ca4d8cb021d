/** Turns the cart's lines of one shop into an order. */

import type { VNode } from "preact";
import { costOf } from "wmall";
import { useState } from "preact/hooks";
import type { MallCharges, MallChoices, MallConversion, MallDeliveryMethod, MallShop } from "wmall/generated";
import { sealAddress, type SealedAddress } from "wmall";
import { newReference, type Session } from "../session.js";
import { Await, Field, Form, Page, Row, useLoad, useSession, type Values } from "../ui.js";
import { Notice, money, t } from "../words.js";
import { cart, change, type Line } from "./cart.js";
import { Confirm, Heading, PayWith } from "./payments.js";
import type { Payment } from "./pending.js";
import { acceptKeptInvitation } from "./rewards.js";
import { nameOf, offerOf, priceOf, type Offer } from "./shop.js";

interface Basket {
  lines: Line[];
  offers: Offer[];
  name: string;
  shop: MallShop;
  methods: MallDeliveryMethod[];
  days: number;
  reference: string;
}

function inCart(merchant: string): Line[] {
  const lines = cart().filter((line) => line.merchant === merchant);
  if (lines.length === 0) throw new Notice(t("Your cart is empty."));
  return lines;
}

/** Returns a shop's delivery methods, with the fees in POINT at the current exchange rate. */
async function deliveryMethods({ chain }: Session, merchant: string): Promise<Basket["methods"]> {
  const listed = await chain.shopCurrency(merchant);
  const { methods } = await chain.shopPolicy(merchant, { inShopCurrency: !!listed });
  if (!listed) return methods;

  const cost = (amount: bigint): bigint => costOf(amount, listed, chain.now());
  return methods.map((one) => ({ ...one, fee: cost(one.fee), free_from: one.free_from && cost(one.free_from) }));
}

async function read(session: Session, merchant: string): Promise<Basket> {
  const lines = inCart(merchant);
  const [name, shop, methods, offers] = await Promise.all([
    session.name(merchant),
    session.chain.shop(merchant),
    deliveryMethods(session, merchant),
    Promise.all(lines.map(({ product }) => offerOf(session, product))),
    // An invitation must not keep anyone from buying.
    acceptKeptInvitation(session).catch(() => undefined),
  ]);
  if (shop.terms.address_bucket && !session.config.has_store)
    throw new Notice(t("This service cannot pass on delivery addresses."));
  lines.forEach(({ sku, quantity }, index) => {
    const { variants, product } = offers[index];
    const left = variants.find((one) => one.sku === sku)?.available ?? 0;
    if (left < quantity) throw new Notice(t("{0}: only {1} left.", product.details.name, left));
  });
  const days = Math.min(...offers.map(({ product }) => product.details.return_days));
  return { lines, offers, name, shop, methods, days, reference: newReference() };
}

export function ChargeRows({ charges }: { charges: MallCharges }): VNode {
  return (
    <>
      {charges.discount > 0n && (
        <Row title={t("Coupon")} note={charges.coupon}>
          −{money(charges.discount)}
        </Row>
      )}
      {charges.method && (
        <Row title={charges.fulfilment === "pickup" ? t("Pick-up") : t("Delivery")} note={charges.method}>
          {money(charges.delivery_fee)}
        </Row>
      )}
    </>
  );
}

function Review({ basket: { lines, offers, name, shop, methods, days, reference } }: { basket: Basket }): VNode {
  const session = useSession();
  const { merchant } = shop;
  const [address, setAddress] = useState("");
  const [choices, setChoices] = useState<MallChoices>({ method: methods[0]?.name ?? "", coupon: "" });
  const units = lines.map(({ sku, quantity }): [string, number] => [sku, quantity]);
  const quote = useLoad(() => session.chain.quoteOrder(merchant, units, choices), [choices]);
  const applyCoupon = async ({ coupon }: Values): Promise<void> => {
    await session.chain.quoteOrder(merchant, units, { ...choices, coupon });
    setChoices((latest) => ({ ...latest, coupon }));
  };
  const payment = (total: bigint, convert: MallConversion[], sealed?: SealedAddress): Payment => {
    const purchase = {
      merchant,
      lines: lines.map(({ sku, quantity }) => ({ sku, quantity })),
      referrer: lines.findLast(({ referrer }) => referrer)?.referrer ?? null,
      max_total: total,
      min_return_days: days,
      convert,
      address: sealed?.digest ?? null,
      reference,
    };
    return {
      action: { mall: { checkout: { purchase, choices } } },
      reference,
      title: name,
      amount: money(total),
      address: sealed?.data,
    };
  };
  const complete = async (total: bigint, convert: MallConversion[], values: Values): Promise<Payment> => {
    const sealed = values.address === undefined ? undefined : await sealAddress(shop, session.key.address, values.address);
    const final = payment(total, convert, sealed);
    await session.chain.simulate(session.key, final.action);
    // Another tab may have ordered them meanwhile.
    inCart(merchant);
    lines.forEach((line) => change(line, -line.quantity));
    return { ...final, lines };
  };
  return (
    <>
      <Heading name={name} amount={quote.value ? money(quote.value.total) : "…"} />
      {methods.length > 1 && quote.value?.fulfilment !== "service" && (
        <div onChange={({ target }) => setChoices({ ...choices, method: (target as HTMLSelectElement).value })}>
          <Field
            name="method"
            label={t("Delivery")}
            options={methods.map((one) => [one.name, `${one.name} · ${money(one.fee)}`])}
          />
        </div>
      )}
      <details>
        <summary>{t("I have a coupon")}</summary>
        <Form isMinor button={t("Apply")} submit={applyCoupon}>
          <Field name="coupon" isOptional label={t("Coupon")} />
        </Form>
      </details>
      <Await of={quote}>
        {(charges) => (
          <>
            <div class="card list">
              {lines.map((line, index) => (
                <Row title={nameOf(offers[index], line.sku)} note={`× ${line.quantity}`}>
                  {money(priceOf(offers[index], line))}
                </Row>
              ))}
              <ChargeRows charges={charges} />
            </div>
            <PayWith total={charges.total} merchant={merchant}>
              {(convert) => (
                <Confirm
                  button={t("Place order")}
                  payment={payment(charges.total, convert)}
                  complete={(values) => complete(charges.total, convert, values)}
                >
                  {shop.terms.address_bucket && charges.fulfilment === "shipping" && (
                    <div onChange={({ target }) => setAddress((target as HTMLTextAreaElement).value)}>
                      <Field
                        name="address"
                        kind="lines"
                        value={address}
                        label={t("Name, phone and delivery address")}
                        hint={t("Only the shop can read it.")}
                      />
                    </div>
                  )}
                  <p class="hint">{t("Your payment is held until the order is complete. Refunds arrive as POINT.")}</p>
                </Confirm>
              )}
            </PayWith>
          </>
        )}
      </Await>
    </>
  );
}

export function Checkout({ params: { merchant } }: { params: Values }): VNode {
  const session = useSession();
  return (
    <Page title={t("Checkout")} back="#cart">
      <Await of={useLoad(() => read(session, merchant))}>{(basket) => <Review basket={basket} />}</Await>
    </Page>
  );
}
