//! The storefront with its search, and a product's page.

use std::time::Duration;

use serde_json::json;
use wmall_chain_runtime::mall::{
    Category, FileHash, Offer, OfferedVariant, Policy, Query, Results, Search, Shop,
};
use wmall_client::Source;
use wmall_pages::{Block, Card, Cell, Document, Field, Form};
use wmall_proto::FileId;
use wmall_runtime::clock::now_ms;
use wmall_till::{MAX_DESCRIPTION_BYTES, MAX_IMAGE_BYTES, image_type};

use super::frame::{self, new_buyer_page, rating_cell};
use crate::cells::{self, badge, count_cell, user_text_cell};
use crate::error::{Result, not_found};
use crate::http::{Params, Reply};
use crate::language::{protect_from_translation, tr};
use crate::names::format_point_amount;
use crate::site::Visit;

/// The timeout for reading a description or an image from the store. After it, the page is shown
/// without that file.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);

/// Copies the `ref` query parameter, which names the buyer's referrer, so that links can pass it on
/// to the next page.
fn referral_params(query: &Params) -> Params {
    Params([("ref".into(), query.text("ref").into())].into())
}

pub(crate) fn product_cards(
    visit: &Visit<'_>,
    labels: (&'static str, &'static str),
    offers: &[Offer],
    query: &Params,
) -> Block {
    let card = |Offer {
                    product,
                    variants,
                    bid,
                    is_for_sale,
                }: &Offer| {
        let path = format!("/mall/products/{}", product.id);
        let name = Cell::new(
            &product.details.name,
            json!({ "id": product.id, "name": product.details.name }),
        );

        let mut facts = vec![(
            "product",
            name.class("words")
                .link(referral_params(query).url(&path, &[])),
        )];
        facts.extend(
            variants
                .iter()
                .map(|variant| variant.price)
                .min()
                .map(|price| ("lowest_price", cells::point_amount_cell(price))),
        );
        facts.extend([
            ("shop", frame::shop_cell(visit, &product.merchant)),
            ("rating", rating_cell(product.ratings)),
        ]);
        facts.extend(bid.map(|_| {
            (
                "paid_place",
                Cell::new(tr!("Advertisement"), true).class("badge warning"),
            )
        }));
        let is_available = *is_for_sale && variants.iter().any(|variant| variant.available > 0);
        facts.extend((!is_available).then(|| ("availability", badge("sold out", "danger"))));

        let has_image = visit.site.store.is_some() && !product.details.images.is_empty();
        Card {
            image: has_image.then(|| format!("{path}/images/0")),
            facts,
        }
    };

    Block::Cards {
        key: labels.0,
        empty: labels.1,
        cards: offers.iter().map(card).collect(),
    }
}

pub(super) async fn storefront_page(visit: &Visit<'_>, query: &Params) -> Result<Document> {
    let search = Search {
        text: query.text("words").into(),
        category: query.parse_optional("category")?,
        merchant: query.parse_optional("shop")?,
        from: query.parse_optional("from")?,
        at_ms: now_ms(),
    };
    let is_front = search
        == Search {
            at_ms: search.at_ms,
            ..Search::default()
        };
    let title = search.merchant.map_or("Mall".into(), |merchant| {
        protect_from_translation(&visit.names.name_or_address(&merchant))
    });

    let Results { offers, next } = visit.query_mall(Query::Search(search)).await?;
    let categories: Vec<Category> = visit.query_mall(Query::Categories).await?;
    let banners: Vec<Offer> = if is_front {
        visit.query_mall(Query::Banners { at_ms: now_ms() }).await?
    } else {
        Vec::new()
    };

    let options = categories
        .iter()
        .map(|Category { name, products }| (name.clone(), format!("{name} ({products})")));
    let fields = [
        Field::new("search", "words", "Product").optional(),
        Field::select(
            "category",
            "Category",
            [(String::new(), "All".into())].into_iter().chain(options),
        ),
        Field::new("hidden", "shop", ""),
        Field::new("hidden", "ref", ""),
    ];
    let more = next.map(|from| ("more", query.url("/mall", &[("from", &from.to_string())])));

    let mut page = new_buyer_page(visit, title)
        .section("", [query.filter_form("/mall", fields, "Find products")]);
    if !banners.is_empty() {
        page = page.section(
            "Featured",
            [product_cards(visit, ("banners", ""), &banners, query)],
        );
    }
    let order = Block::text(
        "Products are ranked by rating. Advertisements come first, ranked by bid times rating.",
    );
    Ok(page.section(
        "Products",
        [
            product_cards(visit, ("products", "No product matches."), &offers, query),
            Block::Links(more.into_iter().collect()),
            order,
        ],
    ))
}

pub(crate) async fn fetch_offer(visit: &Visit<'_>, id: u32) -> Result<Offer> {
    let found: Option<Offer> = visit
        .query_mall(Query::Product {
            id,
            at_ms: now_ms(),
        })
        .await?;
    found.ok_or_else(|| not_found("there is no such product").with_hint("Search the storefront."))
}

async fn read_from_store(
    visit: &Visit<'_>,
    FileHash(id): FileHash,
    max_bytes: u64,
) -> Option<Vec<u8>> {
    let source = Source::File(FileId(id));
    tokio::time::timeout(
        STORE_TIMEOUT,
        visit.site.store.as_ref()?.read(&source, max_bytes),
    )
    .await
    .ok()?
    .ok()
}

pub(super) async fn product_image(visit: &Visit<'_>, product: u32, index: usize) -> Result<Reply> {
    let missing =
        || not_found("the store has no such image").with_hint("The merchant can import it again.");
    let id = *fetch_offer(visit, product)
        .await?
        .product
        .details
        .images
        .get(index)
        .ok_or_else(missing)?;
    let bytes = read_from_store(visit, id, MAX_IMAGE_BYTES)
        .await
        .ok_or_else(missing)?;
    Ok(Reply::Image(image_type(&bytes).ok_or_else(missing)?, bytes))
}

pub(crate) async fn description_text(visit: &Visit<'_>, id: FileHash) -> Option<String> {
    String::from_utf8(read_from_store(visit, id, MAX_DESCRIPTION_BYTES).await?).ok()
}

async fn description_blocks(visit: &Visit<'_>, id: FileHash) -> Vec<Block> {
    let text = description_text(visit, id).await;
    let text = text.unwrap_or_else(|| tr!("The description cannot be read from the store now."));
    let paragraphs = text
        .lines()
        .filter(|line| !line.trim().is_empty())
        .map(protect_from_translation)
        .map(Block::Text);
    paragraphs
        .chain([Block::Facts(vec![(
            "description_cid",
            cells::id_cell(FileId(id.0)),
        )])])
        .collect()
}

/// Returns the cart and wish list forms, or directs a caller that cannot sign to a wallet.
fn purchase_blocks(
    visit: &Visit<'_>,
    Offer {
        product,
        variants,
        is_for_sale,
        ..
    }: &Offer,
    query: &Params,
) -> Vec<Block> {
    if !visit.can_sign && visit.supports_phone_wallet() {
        let product = product.id.to_string();
        return vec![Block::Links(vec![(
            "buy_in_your_wallet",
            referral_params(query).url("/app/#product", &[("id", &product)]),
        )])];
    }
    if !visit.can_sign {
        return vec![Block::text(
            "To buy this product, open the same page in your wallet: wmall wallet open.",
        )];
    }

    let hidden = |name, value: &str| Field::new("hidden", name, "").value(value);
    let id = hidden("product", &product.id.to_string());
    let label = |one: &OfferedVariant| {
        format!(
            "{}, {}",
            if one.name.is_empty() {
                &one.sku
            } else {
                &one.name
            },
            format_point_amount(one.price)
        )
    };

    let available = Vec::from_iter(
        variants
            .iter()
            .filter(|one| *is_for_sale && one.available > 0)
            .map(|one| (&one.sku, label(one))),
    );
    let add = match available.is_empty() {
        true => Block::Notice("This product cannot be ordered now.".into()),
        false => {
            let quantity = Field::new("decimal", "quantity", "Quantity").value(1);
            let fields = [
                id.clone(),
                hidden("ref", query.text("ref")),
                Field::select("sku", "Variant", available),
                quantity,
            ];
            Block::Form(Form::post("/cart/add", fields, "Add to cart"))
        }
    };

    vec![
        add,
        Block::Form(Form::post("/cart/wish", [id], "Add to wish list")),
    ]
}

pub(super) async fn product_page(visit: &Visit<'_>, id: u32, query: &Params) -> Result<Document> {
    let offer = fetch_offer(visit, id).await?;
    let product = &offer.product;
    let details = &offer.product.details;

    let path = format!("/mall/products/{id}");
    let category = Params::default().url("/mall", &[("category", &details.category)]);
    let mut facts = vec![
        ("shop", frame::shop_cell(visit, &product.merchant)),
        ("category", user_text_cell(&details.category).link(category)),
        ("rating", rating_cell(product.ratings)),
        (
            "return_period",
            Cell::new(tr!("{} days", details.return_days), details.return_days),
        ),
    ];

    if let Some(Shop { terms, ratings, .. }) =
        visit.query_mall(Query::Shop(product.merchant)).await?
    {
        facts.push(("shop_rating", rating_cell(ratings)));
        facts.extend((terms.earn > 0).then(|| {
            (
                "earned_per_point",
                Cell::text(visit.names.format_points(&product.merchant, terms.earn)),
            )
        }));
        let own = visit
            .viewer
            .accounts
            .first()
            .filter(|_| terms.referral_bps > 0);
        let text = tr!(
            "Earn {} of each order through this link",
            crate::words::format_bps_as_percent(terms.referral_bps.into())
        );
        facts.extend(own.map(|own| {
            (
                "referral",
                cells::link_cell(&text, format!("{path}?ref={}", own.address())),
            )
        }));
    }

    let images = (0..details.images.len())
        .filter(|_| visit.site.store.is_some())
        .map(|index| format!("{path}/images/{index}"));
    let mut about = vec![
        Block::Images(details.name.clone(), images.collect()),
        Block::Facts(facts),
    ];
    let attributes = details
        .attributes
        .iter()
        .map(|one| [user_text_cell(&one.name), user_text_cell(&one.value)]);
    about.extend(
        (!details.attributes.is_empty())
            .then(|| Block::table(("attributes", ""), ["attribute", "value"], attributes)),
    );

    let pricing = visit
        .site
        .chain
        .pricing(product.merchant, product.skus.clone())
        .await?;
    let variants = offer.variants.iter().zip(pricing).map(|(one, pricing)| {
        let sale = pricing.and_then(|pricing| {
            Some(tr!(
                "{} after {} UTC",
                format_point_amount(pricing.list_price),
                wmall_pages::show_time(pricing.sale_at(now_ms())?.until_ms)
            ))
        });
        let service = pricing
            .filter(|pricing| pricing.is_service)
            .map(|_| tr!("A service, with no delivery"));
        let note = user_text_cell(Vec::from_iter(sale.into_iter().chain(service)).join("; "));
        let limit = one
            .limit
            .map_or_else(cells::empty_cell, |limit| count_cell(limit.into()));
        [
            user_text_cell(&one.sku),
            user_text_cell(&one.name),
            cells::point_amount_cell(one.price),
            count_cell(one.available),
            limit,
            note,
        ]
    });
    let variants = Block::table(
        ("variants", "The merchant has delisted this product."),
        [
            "sku",
            "variant",
            "price",
            "available",
            "limit_per_buyer",
            "note",
        ],
        variants,
    );

    let mut page = new_buyer_page(visit, protect_from_translation(&details.name))
        .half("", about)
        .half("Buy", purchase_blocks(visit, &offer, query))
        .section("Variants", [variants]);
    if let Some(id) = details.description {
        page = page.section("Description", description_blocks(visit, id).await);
    }
    if visit.has_protocol_4() {
        page = page.section("Shop", shop_terms_blocks(visit, product.merchant).await?);
    }

    let ids = visit.site.bought_together(product).await;
    let mut others =
        futures_util::future::try_join_all(ids.into_iter().map(|id| self::fetch_offer(visit, id)))
            .await?;
    others.retain(|other| other.is_for_sale);
    Ok(if others.is_empty() {
        page
    } else {
        page.section(
            "Often bought together",
            [product_cards(
                visit,
                ("bought_together", ""),
                &others,
                query,
            )],
        )
    })
}

async fn shop_terms_blocks(
    visit: &Visit<'_>,
    merchant: wmall_ledger::AccountId,
) -> Result<[Block; 3]> {
    let policy: Policy = visit.query_mall(Query::Policy(merchant)).await?;
    let facts = vec![
        frame::credit_rating_fact(visit.query_mall(Query::ShopRating(merchant)).await?),
        super::selling::eligible_buyers_fact(visit, &policy).await?,
    ];
    let write = visit.can_sign.then(|| {
        (
            "write_to_the_shop",
            format!("/messages?with={}", merchant.address()),
        )
    });
    Ok([
        Block::Facts(facts),
        super::selling::delivery_methods_table(&policy, None),
        Block::Links(write.into_iter().collect()),
    ])
}
