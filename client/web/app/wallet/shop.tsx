/** The storefront, a product, and the cart. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Currency } from "wmall";
import { addressOf, type Session } from "../session.js";
import { cart, change, type Line } from "./cart.js";
import { Await, Field, Form, Icon, Page, Row, link, useEvent, useLoad, useSession, type Values } from "../ui.js";
import { Notice, money, moneyIn, t, time, typedAmount } from "../words.js";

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

export const lowestPrice = ({ variants }: Offer, currency?: Currency): string =>
  moneyIn(currency, variants.map(({ price }) => BigInt(price)).sort((one, other) => Number(one - other))[0] ?? 0n);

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
      src={`/mall/products/${product.id}/images/${index}?${product.details.images[index].slice(0, 8)}`}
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

export function ProductSearch({ page, text }: { page: string; text?: string }): VNode {
  return (
    <div class="inline">
      <Form button={t("Search")} submit={({ q }) => location.assign(link(page, { q }))}>
        <input type="search" name="q" defaultValue={text} placeholder={t("Search products")} aria-label={t("Search products")} />
      </Form>
    </div>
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
      <ProductSearch page="shop" text={params.q} />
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

function Sales({ offer }: { offer: Offer }): VNode {
  const session = useSession();
  const pricing = { merchant: offer.product.merchant, skus: offer.variants.map(({ sku }) => sku) };
  const all = useLoad(() =>
    session.query<({ list_price: string; sale: { until_ms: number } | null } | null)[]>("mall", { pricing }),
  );
  const lines = offer.variants.map(({ name, price }, index) => {
    const { list_price = price, sale } = all.value?.[index] ?? {};
    if (!sale || list_price === price) return null;
    return (
      <small>
        {name} <s>{money(BigInt(list_price))}</s> {t("On sale until {0}", time(sale.until_ms))}
      </small>
    );
  });
  return <>{lines}</>;
}

/** The shop's rating and conversation, and the goods that are often bought with a product. */
function Related({ offer: { product }, shop }: { offer: Offer; shop: string }): VNode {
  const session = useSession();
  const rating = useLoad(() => session.chain.creditRating(product.merchant, "shop")).value;
  const together = useLoad(async () =>
    Promise.all((await session.explorer.boughtTogether(product.id)).map((id) => offerOf(session, id))),
  );
  const others = (together.value ?? []).filter(({ is_for_sale }) => is_for_sale);
  return (
    <>
      <div class="card list">
        <Row title={shop} note={rating && t("Credit rating: {0} of 100", rating.score)} />
        {session.mailbox && <Row href={link("thread", { with: addressOf(product.merchant) })} title={t("Write to the shop")} />}
      </div>
      {others.length > 0 && <h2>{t("Often bought together")}</h2>}
      <div class="tiles">
        {others.map((other) => (
          <a class="card" href={link("product", { id: String(other.product.id) })}>
            <Photo offer={other} />
            <span>{other.product.details.name}</span>
            <strong class="credit">{lowestPrice(other)}</strong>
          </a>
        ))}
      </div>
    </>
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
        {({ offer, shop }) => {
          const { details, ratings, merchant } = offer.product;
          const options = offer.variants
            .filter(({ available }) => offer.is_for_sale && available > 0)
            .map(({ sku, name, price }): [string, string] => [sku, `${name || details.name} · ${money(BigInt(price))}`]);
          return (
            <>
              <Photo offer={offer} />
              <h2>{details.name}</h2>
              <strong class="figure credit">{lowestPrice(offer)}</strong>
              <Sales offer={offer} />
              <small>
                {ratings.count > 0 && `★ ${(ratings.stars / ratings.count).toFixed(1)} (${ratings.count}) · `}
                {t("Returns within {0} days", details.return_days)}
              </small>
              {options.length === 0 ? (
                <p class="alert">{t("Sold out")}</p>
              ) : (
                <Form button={t("Add to cart")} submit={(values) => add(merchant, values)}>
                  <div hidden={offer.variants.length === 1}>
                    <Field name="sku" label={t("Variant")} options={options} />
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
              <Related offer={offer} shop={shop} />
            </>
          );
        }}
      </Await>
    </Page>
  );
}

export function priceOf({ variants }: Offer, { sku, quantity }: Line): bigint {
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
            <Row title={t("Total")} note={t("Before delivery and coupons")}>
              <strong>{money(lines.reduce((sum, line, index) => sum + priceOf(offers[index], line), 0n))}</strong>
            </Row>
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
      <button type="button" aria-label={t("One fewer")} onClick={() => set(value - 1)}>
        −
      </button>
      <input
        inputMode="numeric"
        aria-label={t("Quantity")}
        value={value}
        onChange={({ currentTarget }) => set(Number(currentTarget.value))}
      />
      <button type="button" aria-label={t("One more")} onClick={() => set(value + 1)}>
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
