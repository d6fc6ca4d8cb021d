/** The shop's catalogue, and the form of one product. */

import { hex } from "@scure/base";
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Action, Currency } from "wmall";
import type { MallDetails, MallVariant } from "wmall/generated";
import { DEFAULT_RETURN_DAYS, MAX_IMAGE_BYTES } from "wmall/rules";
import { priceAction } from "wmall/currencies";
import { newReference, type Session } from "../session.js";
import { useShop } from "../till/shop.js";
import { Await, Field, FileField, List, Page, Row, link, useLoad, useSession, type Ask, type Values } from "../ui.js";
import { Photo, ProductSearch, lowestPrice, type Offer } from "../wallet/shop.js";
import { Notice, POINT_DECIMALS, editable, inCurrency, t, typedAmount, typedOrZero } from "../words.js";
import { ActionForm, post, queryPrices } from "./shared.js";

const PHOTO_PIXELS = 1280;
const SHORT_TEXT_HINT = t("Up to 32 characters.");

/** A variant, with its price and stock as the form first shows them. */
interface ShownVariant {
  sku: string;
  name: string;
  limit: number | null;
  price?: string;
  stock?: string;
}

interface Draft {
  details: MallDetails;
  variants: ShownVariant[];
  description: string;
  offer?: Offer;
}

type OwnOffer = Offer & { variants: { limit: number | null; stock: { available: number; reserved: number } }[] };

const newVariant = (): ShownVariant => ({ sku: newReference().slice(0, 8).toUpperCase(), name: "", limit: null });
const catalogueFrom = (session: Session, from: number, currency?: Currency): Promise<OwnOffer[]> =>
  queryPrices(session, currency, { catalogue: { merchant: session.account, from, at_ms: session.chain.now() } });

async function readDraft(session: Session, id: number, currency?: Currency): Promise<Draft> {
  if (!id) {
    const variant = newVariant();
    const details = {
      code: variant.sku,
      name: "",
      category: "",
      attributes: [],
      return_days: DEFAULT_RETURN_DAYS,
      description: null,
      images: [],
    };
    return { details, variants: [variant], description: "" };
  }

  const [[offer], product] = await Promise.all([
    catalogueFrom(session, id),
    session.chain.tableEntry("mall.products", BigInt(id)),
  ]);
  if (offer?.product.id !== id || !product) throw new Notice(t("No product matches."));

  const skus = offer.variants.map(({ sku }) => sku);
  const pricing = await queryPrices<{ list_price: string }[]>(session, currency, { pricing: { merchant: session.account, skus } });
  const variants = skus.map((sku, index) => {
    const { name, limit, stock } = offer.variants[index];
    return {
      sku,
      name,
      limit,
      price: editable(BigInt(pricing[index].list_price)),
      stock: String(stock.available + stock.reserved),
    };
  });

  const text: unknown = product.details.description && (await (await fetch(`/app/descriptions/${id}`)).json());
  return {
    details: product.details,
    variants: variants.length ? variants : [newVariant()],
    description: typeof text === "string" ? text.trim() : "",
    offer,
  };
}

/** Returns a photo as a small, upright JPEG. Drawing it anew also drops the place where it was taken. */
async function shrink(photo: File): Promise<Blob> {
  const unreadable = new Notice(t("{0} is not a photo that this browser can read.", photo.name));
  const image = await createImageBitmap(photo).catch(() => Promise.reject(unreadable));

  const scale = Math.min(1, PHOTO_PIXELS / Math.max(image.width, image.height));
  const width = Math.ceil(image.width * scale);
  const height = Math.ceil(image.height * scale);
  const canvas = Object.assign(document.createElement("canvas"), { width, height });
  const context = canvas.getContext("2d");
  if (!context) throw unreadable;

  context.fillStyle = "white";
  context.fillRect(0, 0, width, height);
  context.drawImage(image, 0, 0, width, height);

  const jpeg = await new Promise<Blob | null>((resolve) => canvas.toBlob(resolve, "image/jpeg", 0.85));
  if (!jpeg || jpeg.size > MAX_IMAGE_BYTES) throw unreadable;
  return jpeg;
}

/** An unchanged price or stock is not sent, so that the form cannot undo the sales made while it was open. */
function typedVariant({ sku, limit, ...shown }: ShownVariant, index: number, values: Values): MallVariant {
  const price = values[`price${index}`];
  const stock = values[`stock${index}`];
  return {
    sku,
    limit,
    name: values[`option${index}`] ?? "",
    price: price === shown.price ? null : typedAmount(price, POINT_DECIMALS),
    stock: stock === shown.stock ? null : Number(typedOrZero(stock, 0)),
  };
}

function ProductForm({ draft, currency }: { draft: Draft; currency?: Currency }): VNode {
  const session = useSession();
  const merchant = session.account;
  const [variants, setVariants] = useState(draft.variants);
  const [photos, setPhotos] = useState<File[]>([]);
  const listed = draft.offer?.variants.map(({ sku }) => sku) ?? [];
  const store = async (file: BodyInit): Promise<Uint8Array> => hex.decode(await post(session, `shops/${merchant}/files`, file));

  const list = async (values: Values): Promise<Action> => {
    const details = {
      ...draft.details,
      name: values.name,
      category: values.category,
      return_days: Number(typedOrZero(values.days, 0)),
    };
    const products = [{ details, variants: variants.map((one, index) => typedVariant(one, index, values)) }];

    if (values.description !== draft.description)
      details.description = values.description ? await store(values.description) : null;
    if (photos.length > 0) details.images = [];
    for (const photo of photos) details.images.push(await store(await shrink(photo)));
    return priceAction(merchant, currency?.code ?? null, { products });
  };
  const delist = (_: Values, ask: Ask): Action => {
    ask(t("Customers will no longer see this product. Continue?"));
    return { mall: { delist: { merchant, skus: listed } } };
  };
  const priceLabel = currency ? inCurrency(t("Price"), currency) : t("Price in POINT");
  const leave = (): void => location.assign("#goods");

  return (
    <>
      {draft.offer && <Photo offer={draft.offer} />}
      <ActionForm button={t("Save")} action={list} onDone={leave}>
        <FileField
          name="photos"
          isOptional
          accept="image/*"
          label={t("Photos")}
          hint={t("Up to four. They replace the earlier ones.")}
          onFiles={setPhotos}
        />
        <Field
          name="name"
          label={t("Name")}
          value={draft.details.name}
          hint={t("Up to 128 characters.")}
        />
        <Field name="category" label={t("Category")} value={draft.details.category} hint={SHORT_TEXT_HINT} />
        {variants.map(({ sku, name, price, stock }, index) => (
          <div key={sku} class="card stack">
            {(name || variants.length > 1) && (
              <Field name={`option${index}`} label={t("Variant")} value={name} hint={SHORT_TEXT_HINT} />
            )}
            <div class="pair">
              <Field name={`price${index}`} kind="amount" label={priceLabel} value={price} />
              <Field name={`stock${index}`} kind="amount" label={t("Units on hand")} value={stock} />
            </div>
          </div>
        ))}
        <button type="button" class="quiet" onClick={() => setVariants([...variants, newVariant()])}>
          {t("Add a size or colour")}
        </button>
        {variants.length > draft.variants.length && (
          <button type="button" class="quiet" onClick={() => setVariants(variants.slice(0, -1))}>
            {t("Remove the last one")}
          </button>
        )}
        <Field name="description" kind="lines" isOptional label={t("Description")} value={draft.description} />
        <Field name="days" label={t("Days for returns")} value={String(draft.details.return_days)} />
      </ActionForm>
      {listed.length > 0 && <ActionForm isMinor button={t("Take off sale")} action={delist} onDone={leave} />}
    </>
  );
}

export function EditProduct({ params }: { params: Values }): VNode {
  const session = useSession();
  const { currency } = useShop();
  const found = useLoad(() => readDraft(session, Number(params.id), currency), [currency?.code]);

  return (
    <Page title={t("Product")} back="#goods">
      <Await of={found}>{(draft) => <ProductForm draft={draft} currency={currency} />}</Await>
    </Page>
  );
}

interface GoodsPage {
  offers: Offer[];
  /** The `from` of the next page. */
  next: number | null;
}

/** Returns a page of the catalogue, or of the goods on sale that match the text `q`. */
async function goodsPage(session: Session, { q, from }: Values, currency?: Currency): Promise<GoodsPage> {
  if (q) return (await session.chain.search(q, { merchant: session.account, from: from ? Number(from) : undefined })) as GoodsPage;

  const offers = await catalogueFrom(session, Number(from ?? 0), currency);
  const [next] = offers.length ? await catalogueFrom(session, offers[offers.length - 1].product.id + 1) : [];
  return { offers, next: next?.product.id ?? null };
}

export function Goods({ params }: { params: Values }): VNode {
  const session = useSession();
  const { q = "" } = params;
  const { currency } = useShop();
  const page = useLoad(
    async () => ({
      ...(await goodsPage(session, params, currency)),
      shop: await session.chain.tableEntry("mall.shops", session.account),
    }),
    [currency?.code],
  );
  // A search reports POINT.
  const priceOf = (offer: Offer): string => lowestPrice(offer, q ? undefined : currency);
  const stockOf = ({ variants }: Offer): string =>
    variants.length
      ? t(
          "{0} available",
          variants.reduce((sum, { available }) => sum + available, 0),
        )
      : t("Off sale");

  return (
    <Page title={t("Goods")}>
      <ProductSearch page="goods" text={q} />
      <Await of={page}>
        {({ offers, next, shop }) => (
          <>
            {shop?.is_open || (shop && currency) ? (
              <a class="button primary" href="#product">
                {t("Add a product")}
              </a>
            ) : (
              <a class="card attention" href="#main-key">
                {t("Open the online shop first, under Main key.")}
              </a>
            )}
            <List empty={q ? t("No product matches.") : t("Nothing yet.")}>
              {offers.map((offer) => (
                <Row
                  href={link("product", { id: String(offer.product.id) })}
                  lead={<Photo offer={offer} />}
                  title={offer.product.details.name}
                  note={stockOf(offer)}
                >
                  {offer.variants.length > 0 && priceOf(offer)}
                </Row>
              ))}
            </List>
            {next !== null && (
              <a class="button" href={link("goods", { q, from: String(next) })}>
                {t("Show more")}
              </a>
            )}
          </>
        )}
      </Await>
    </Page>
  );
}
