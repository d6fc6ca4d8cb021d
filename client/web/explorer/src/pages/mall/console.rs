//! A shop's console: its terms, catalogue, orders and bids.

use wmall_chain_runtime::mall::{Auction, Offer, Query, STAKE, Shop, Target};
use wmall_ledger::AccountId;
use wmall_pages::{Block, Cell, Document, Field};
use wmall_runtime::clock::now_ms;

use super::frame::{self, merchant_form_links, new_shop_console_page, rating_cell, shop_path};
use super::orders::orders_table;
use crate::cells::{self, badge, count_cell, point_amount_cell, user_text_cell};
use crate::error::{Result, translate_as_sentence};
use crate::http::Params;
use crate::language::tr;
use crate::pages::path::ROWS_PER_PAGE;
use crate::site::Visit;

pub(super) async fn shop_overview_page(
    visit: &Visit<'_>,
    merchant: AccountId,
    query: &Params,
) -> Result<Document> {
    let page = new_shop_console_page(visit, &merchant, "Shop")?;
    // These forms act on the shop of the account that signs them. Show them only to the merchant
    // itself, and not to its staff.
    let owner_forms = |all: &[&'static str]| {
        merchant_form_links(
            visit,
            &merchant,
            if visit.viewer.accounts.first() == Some(&merchant) {
                all
            } else {
                &[]
            },
        )
    };

    let Some(Shop {
        is_open,
        stake,
        terms,
        ratings,
        ..
    }) = visit.query_mall(Query::Shop(merchant)).await?
    else {
        return Ok(page.section(
            "",
            [
                Block::text("The merchant has not opened a shop."),
                owner_forms(&["open_shop"]),
            ],
        ));
    };

    let required = visit.site.chain.parameter(&STAKE).await?;
    let state = match is_open {
        true if stake < required => badge("stake too low", "warning"),
        true => badge("open", "stable"),
        false => badge("closed", "warning"),
    };

    let mut facts = vec![
        ("storefront", frame::shop_cell(visit, &merchant)),
        (
            "referral_commission",
            Cell::text(crate::words::format_bps_as_percent(
                terms.referral_bps.into(),
            )),
        ),
        (
            "earned_per_point",
            Cell::text(visit.names.format_points(&merchant, terms.earn)),
        ),
        ("address_bucket", user_text_cell(&terms.address_bucket)),
    ];
    if visit.has_protocol_4() {
        facts.push(frame::credit_rating_fact(
            visit.query_mall(Query::ShopRating(merchant)).await?,
        ));
        facts.push((
            "monthly_statements",
            cells::link_cell(
                "Advertising, reports and rewards",
                format!("/rewards?account={}", merchant.address()),
            ),
        ));
    }

    let head = [
        Block::Figures(vec![
            ("state", state),
            ("stake", point_amount_cell(stake)),
            ("rating", rating_cell(ratings)),
        ]),
        Block::Facts(facts),
        owner_forms(match (is_open, visit.names.currencies.foreign.is_empty()) {
            (true, true) => &["change_terms", "close_shop"],
            (true, false) => &["change_terms", "choose_currency", "close_shop"],
            (false, true) => &["open_shop", "withdraw_stake"],
            (false, false) => &["open_shop", "choose_currency", "withdraw_stake"],
        }),
    ];

    let open = orders_table(
        visit,
        Query::Orders {
            merchant,
            only_open: true,
            before: None,
        },
        &shop_path(&merchant),
        query,
    )
    .await?;
    Ok(page.live().section("", head).section("Open orders", open))
}

pub(super) async fn shop_orders_page(
    visit: &Visit<'_>,
    merchant: AccountId,
    query: &Params,
) -> Result<Document> {
    let page = new_shop_console_page(visit, &merchant, "Orders")?;
    let path = format!("{}/orders", shop_path(&merchant));
    Ok(page.live().section(
        "",
        orders_table(
            visit,
            Query::Orders {
                merchant,
                only_open: false,
                before: None,
            },
            &path,
            query,
        )
        .await?,
    ))
}

pub(super) async fn catalogue_page(
    visit: &Visit<'_>,
    merchant: AccountId,
    query: &Params,
) -> Result<Document> {
    let page = new_shop_console_page(visit, &merchant, "Catalogue")?;
    let from = query.parse_optional("from")?.unwrap_or(0);
    let prices = visit.site.chain.price_list(merchant).await?;
    let all: Vec<Offer> = visit
        .query_mall(prices.query(Query::Catalogue {
            merchant,
            from,
            at_ms: now_ms(),
        }))
        .await?;

    let rows = all.iter().take(ROWS_PER_PAGE).flat_map(
        |Offer {
             product, variants, ..
         }| {
            variants.iter().map(|variant| {
                let stock = variant.stock.unwrap_or_default();
                let [available, reserved, sold] =
                    [stock.available, stock.reserved, stock.sold].map(count_cell);
                let code = user_text_cell(&product.details.code);
                let name = frame::product_cell(product.id, &product.details.name);
                [
                    user_text_cell(&variant.sku),
                    code,
                    name,
                    user_text_cell(&variant.name),
                    cells::money_cell(prices.currency(), variant.price),
                    available,
                    reserved,
                    sold,
                ]
            })
        },
    );
    let columns = [
        "sku",
        "product",
        "name",
        "variant",
        "price",
        "available",
        "reserved",
        "sold",
    ];
    let more = all.get(ROWS_PER_PAGE).map(|next| {
        (
            "more",
            format!(
                "{}/catalogue?from={}",
                shop_path(&merchant),
                next.product.id
            ),
        )
    });

    let blocks = [
        merchant_form_links(
            visit,
            &merchant,
            &["list_product", "upload_catalogue", "change_stock", "delist"],
        ),
        Block::table(("variants", "Nothing is listed here."), columns, rows),
        Block::Links(more.into_iter().collect()),
    ];
    Ok(page.section("", blocks))
}

fn bids_table(
    visit: &Visit<'_>,
    labels: (&'static str, &'static str),
    all: &[Auction],
    only: Option<AccountId>,
) -> Block {
    let wmall = |units| {
        visit
            .names
            .wmall_asset_id()
            .map_or_else(cells::empty_cell, |asset| {
                visit.names.amount_cell(asset, units)
            })
    };

    let rows = all.iter().flat_map(|auction| {
        let shown = auction
            .bids
            .iter()
            .enumerate()
            .filter(|(_, bid)| only.is_none_or(|only| only == bid.merchant));
        shown.map(|(place, bid)| {
            let (state, price) = match auction.is_decided {
                true => (badge("running", "stable"), wmall(bid.price)),
                false if place < auction.places.into() => {
                    (badge("leading", "stable"), cells::empty_cell())
                }
                false => (badge("outbid", "danger"), cells::empty_cell()),
            };
            let target = user_text_cell(match &auction.target {
                Target::Keyword(text) => tr!("The keyword {}", format!("{text:?}")),
                other => translate_as_sentence(&other.to_string())
                    .trim_end_matches(['.', '。'])
                    .into(),
            });
            let bidder = visit.names.name_or_address(&bid.merchant);
            [
                target,
                cells::time_cell(auction.from_ms),
                frame::product_cell(bid.product, &bidder),
                wmall(bid.units),
                price,
                state,
            ]
        })
    });

    Block::table(
        labels,
        ["target", "starts", "bidder", "bid", "price", "state"],
        rows,
    )
}

pub(super) async fn advertising_page(
    visit: &Visit<'_>,
    merchant: AccountId,
    query: &Params,
) -> Result<Document> {
    let page = new_shop_console_page(visit, &merchant, "Advertising")?;
    let target = query
        .parse_optional("keyword")?
        .map_or(Target::Banner, Target::Keyword);
    let own: Vec<_> = visit.query_mall(Query::Bids(merchant)).await?;
    let all: Vec<_> = visit.query_mall(Query::Auctions(target)).await?;

    let about = Block::text(
        "Banners and keywords are auctioned one period ahead. Each winner pays the next-highest bid.",
    );
    let keyword = Field::new("text", "keyword", "Keyword, or none for the banners").optional();
    let filter = query.filter_form(
        format!("{}/ads", shop_path(&merchant)),
        [keyword],
        "Show bids",
    );
    Ok(page
        .section(
            "Your bids",
            [
                about,
                merchant_form_links(visit, &merchant, &["bid"]),
                bids_table(visit, ("bids", "You have no bids."), &own, Some(merchant)),
            ],
        )
        .section(
            "All bids",
            [
                filter,
                bids_table(visit, ("all_bids", "There are no bids."), &all, None),
            ],
        ))
}
