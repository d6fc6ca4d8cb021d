/** The storefront, a product, and the cart with its checkout. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { MallConversion } from "../../src/generated.js";
import { sealAddress, type SealedAddress } from "../../src/index.js";
import { addressOf, newReference, type Session } from "../session.js";
import { cart, change, type Line } from "./cart.js";
import { Await, Field, Form, Icon, Page, Row, link, useEvent, useLoad, useSession, type Values } from "../ui.js";
import { Notice, money, t, typedAmount } from "../words.js";
import { Confirm, Heading, PayWith } from "./payments.js";
import type { Payment } from "./pending.js";

/** A product as the mall's queries report it. */
export interface Offer {
  product: {
    id: number;
    merchant: string;
    details: {
      name: string;
      images: string[];
      description: string | null;
      return_days: number;
      attributes: { name: string; value: string }[];
    };
    ratings: { count: number; stars: number };
  };
  variants: { sku: string; name: string; price: string; available: number }[];
  is_for_sale: boolean;
  bid: string | null;
}

const lowestPrice = ({ variants }: Offer): string =>
  money(variants.map(({ price }) => BigInt(price)).sort((one, other) => Number(one - other))[0] ?? 0n);

export async function offerOf(session: Session, id: number): Promise<Offer> {
  const offer = await session.query<Offer | null>("mall", { product: { id, at_ms: session.chain.now() } });
  if (!offer) throw new Notice(t("No product matches."));
  return offer;
}

export function nameOf({ product, variants }: Offer, sku: string): string {
  return [product.details.name, variants.find((one) => one.sku === sku)?.name].filter(Boolean).join(" · ");
}

export function Photo({ offer: { product }, index = 0 }: { offer: Offer; index?: number }): VNode {
  const [isBroken, setBroken] = useState(false);
  if (isBroken || index >= product.details.images.length)
    return (
      <span class="photo">
        <Icon name="shop" />
      </span>
    );
  return (
    <img
      class="photo"
      src={`/mall/products/${product.id}/images/${index}`}
      alt=""
      loading="lazy"
      onError={() => setBroken(true)}
    />
  );
}

function CartLink(): VNode {
  return (
    <a class="chip" href="#cart">
      {t(
        "Cart ({0})",
        cart().reduce((sum, { quantity }) => sum + quantity, 0),
      )}
    </a>
  );
}

export function Storefront({ params }: { params: Values }): VNode {
  const session = useSession();
  const categories =
    useLoad(() => session.once("categories", () => session.query<{ name: string }[]>("mall", "categories"))).value ?? [];
  const results = useLoad(async () => {
    const page = (await session.chain.search(params.q, {
      category: params.category,
      from: params.from ? Number(params.from) : undefined,
    })) as { offers: Offer[]; next: number | null };
    return { ...page, shops: await Promise.all(page.offers.map(({ product }) => session.name(product.merchant))) };
  });
  return (
    <Page title={t("Shops")} aside={<CartLink />}>
      <div class="inline">
        <Form button={t("Search")} submit={({ q }) => location.assign(link("shop", { q }))}>
          <input
            type="search"
            name="q"
            defaultValue={params.q}
            placeholder={t("Search products")}
            aria-label={t("Search products")}
          />
        </Form>
      </div>
      <div class="chips">
        {categories.map(({ name }) => (
          <a
            class="chip"
            aria-current={name === params.category}
            href={name === params.category ? "#shop" : link("shop", { category: name })}
          >
            {name}
          </a>
        ))}
      </div>
      <Await of={results}>
        {({ offers, next, shops }) => (
          <>
            {offers.length === 0 && <p class="card empty">{t("No product matches.")}</p>}
            <div class="tiles">
              {offers.map((offer, index) => (
                <a class="card" href={link("product", { id: String(offer.product.id) })}>
                  <Photo offer={offer} />
                  <span>{offer.product.details.name}</span>
                  <small>
                    {shops[index]}
                    {offer.bid && ` · ${t("Advertisement")}`}
                  </small>
                  <strong class="credit">
                    {offer.variants.some(({ available }) => available > 0) ? lowestPrice(offer) : t("Sold out")}
                  </strong>
                </a>
              ))}
            </div>
            {next !== null && (
              <a class="button" href={link("shop", { ...params, from: String(next) })}>
                {t("Show more")}
              </a>
            )}
          </>
        )}
      </Await>
    </Page>
  );
}

export function Product({ params }: { params: Values }): VNode {
  const session = useSession();
  const id = Number(params.id);
  const found = useLoad(async () => {
    const offer = await offerOf(session, id);
    return { offer, shop: await session.name(offer.product.merchant) };
  });
  const file = found.value?.offer.product.details.description;
  const description: unknown = useLoad(async () => file && (await fetch(`/app/descriptions/${id}`)).json(), [file]).value;
  const add = (merchant: string, { sku, quantity }: Values): void => {
    const referrer = params.ref && params.ref !== session.key.address ? addressOf(params.ref) : null;
    change(
      { merchant: addressOf(merchant), product: id, sku, quantity: 0, referrer },
      Math.min(Number(typedAmount(quantity, 0)), 1e6),
    );
    location.assign("#cart");
  };
  return (
    <Page title={found.value?.shop ?? t("Shops")} back="#shop" aside={<CartLink />}>
      <Await of={found}>
        {({ offer }) => {
          const { details, ratings, merchant } = offer.product;
          const options = offer.variants
            .filter(({ available }) => offer.is_for_sale && available > 0)
            .map(({ sku, name, price }): [string, string] => [sku, `${name || details.name} · ${money(BigInt(price))}`]);
          return (
            <>
              <Photo offer={offer} />
              <h2>{details.name}</h2>
              <strong class="figure credit">{lowestPrice(offer)}</strong>
              <small>
                {ratings.count > 0 && `★ ${(ratings.stars / ratings.count).toFixed(1)} (${ratings.count}) · `}
                {t("Returns within {0} days", details.return_days)}
              </small>
              {options.length === 0 ? (
                <p class="alert">{t("Sold out")}</p>
              ) : (
                <Form button={t("Add to cart")} submit={(values) => add(merchant, values)}>
                  <div hidden={offer.variants.length === 1}>
                    <Field name="sku" label={t("Option")} options={options} />
                  </div>
                  <Field name="quantity" label={t("Quantity")} kind="amount" value="1" />
                </Form>
              )}
              {typeof description === "string" && <p class="card prose">{description}</p>}
              {details.attributes.length > 0 && (
                <div class="card list">
                  {details.attributes.map(({ name, value }) => (
                    <Row title={name}>{value}</Row>
                  ))}
                </div>
              )}
              {details.images.slice(1).map((_, index) => (
                <Photo offer={offer} index={index + 1} />
              ))}
            </>
          );
        }}
      </Await>
    </Page>
  );
}

function priceOf({ variants }: Offer, { sku, quantity }: Line): bigint {
  return BigInt(variants.find((one) => one.sku === sku)?.price ?? 0) * BigInt(quantity);
}

function ShopCart({ merchant, lines }: { merchant: string; lines: Line[] }): VNode {
  const session = useSession();
  const found = useLoad(
    () => Promise.all([session.name(merchant), Promise.all(lines.map(({ product }) => offerOf(session, product)))]),
    [lines.map(({ product }) => product).join()],
  );
  return (
    <Await of={found}>
      {([shop, offers]) => (
        <>
          <h2>{shop}</h2>
          <div class="card list">
            {lines.map((line, index) => (
              <Row
                lead={<Photo offer={offers[index]} />}
                title={nameOf(offers[index], line.sku)}
                note={priceOf(offers[index], line) ? money(priceOf(offers[index], line)) : t("Sold out")}
              >
                <Stepper value={line.quantity} onChange={(value) => change(line, value - line.quantity)} />
              </Row>
            ))}
          </div>
          <a class="button primary" href={link("checkout", { merchant })}>
            {t("Check out")}
          </a>
        </>
      )}
    </Await>
  );
}

export function Stepper({
  value,
  max = 1e6,
  onChange,
}: {
  value: number;
  max?: number;
  onChange: (value: number) => void;
}): VNode {
  const set = (wanted: number): void => onChange(Math.max(0, Math.min(max, Math.floor(wanted) || 0)));
  return (
    <span class="stepper">
      <button type="button" aria-label={t("Fewer")} onClick={() => set(value - 1)}>
        −
      </button>
      <input
        inputMode="numeric"
        aria-label={t("Quantity")}
        value={value}
        onChange={({ currentTarget }) => set(Number(currentTarget.value))}
      />
      <button type="button" aria-label={t("More")} onClick={() => set(value + 1)}>
        +
      </button>
    </span>
  );
}

export function Cart(): VNode {
  useEvent("storage");
  const shops = [...new Set(cart().map(({ merchant }) => merchant))];
  return (
    <Page title={t("Cart")} back="#shop">
      {shops.length === 0 && <p class="card empty">{t("Your cart is empty.")}</p>}
      {shops.map((shop) => (
        <ShopCart key={shop} merchant={shop} lines={cart().filter(({ merchant }) => merchant === shop)} />
      ))}
    </Page>
  );
}

export function Checkout({ params: { merchant } }: { params: Values }): VNode {
  const session = useSession();
  const inCart = (): Line[] => {
    const lines = cart().filter((line) => line.merchant === merchant);
    if (lines.length === 0) throw new Notice(t("Your cart is empty."));
    return lines;
  };
  const [address, setAddress] = useState("");
  const found = useLoad(async () => {
    const lines = inCart();
    const [name, shop, offers] = await Promise.all([
      session.name(merchant),
      session.chain.shop(merchant),
      Promise.all(lines.map(({ product }) => offerOf(session, product))),
    ]);
    if (shop.terms.address_bucket && !session.hasStore) throw new Notice(t("This service cannot pass on delivery addresses."));
    lines.forEach(({ sku, quantity }, index) => {
      const { variants, product } = offers[index];
      const left = variants.find((one) => one.sku === sku)?.available ?? 0;
      if (left < quantity) throw new Notice(t("{0}: only {1} left.", product.details.name, left));
    });
    const total = lines.reduce((sum, line, index) => sum + priceOf(offers[index], line), 0n);
    return {
      lines,
      name,
      shop,
      total,
      days: Math.min(...offers.map(({ product }) => product.details.return_days)),
      reference: newReference(),
    };
  });
  return (
    <Page title={t("Checkout")} back="#cart">
      <Await of={found}>
        {({ lines, name, shop, total, days, reference }) => {
          const payment = (convert: MallConversion[], sealed?: SealedAddress): Payment => {
            const goods = {
              merchant,
              lines: lines.map(({ sku, quantity }) => ({ sku, quantity })),
              referrer: lines.findLast(({ referrer }) => referrer)?.referrer ?? null,
            };
            const place = {
              ...goods,
              max_total: total,
              min_return_days: days,
              convert,
              address: sealed?.digest ?? null,
              reference,
            };
            return { action: { mall: { place } }, reference, title: name, amount: money(total), address: sealed?.data };
          };
          const complete = async (convert: MallConversion[], values: Values): Promise<Payment> => {
            const final = payment(
              convert,
              values.address === undefined ? undefined : await sealAddress(shop, session.key.address, values.address),
            );
            await session.chain.simulate(session.key, final.action);
            // Another tab may have ordered them meanwhile.
            inCart();
            lines.forEach((line) => change(line, -line.quantity));
            return { ...final, lines };
          };
          return (
            <>
              <Heading name={name} amount={money(total)} />
              <PayWith total={total} merchant={merchant}>
                {(convert) => (
                  <Confirm button={t("Place order")} payment={payment(convert)} complete={(values) => complete(convert, values)}>
                    {shop.terms.address_bucket && (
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
          );
        }}
      </Await>
    </Page>
  );
}
