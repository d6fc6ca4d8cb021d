//! The console's pages for delivery and promotions, the inventory, and the customers.

use wmall_chain_runtime::Part;
use wmall_chain_runtime::currencies::Currency;
use wmall_chain_runtime::mall::{
    Discount, Fulfilment, IssuedCoupon, LocalStock, MAX_BATCH, Movement, Offer, PAGE_SIZE, Policy,
    Query, ShopCustomer, StockRecord,
};
use wmall_ledger::AccountId;
use wmall_pages::{Block, Cell, Document, Field, show_time};
use wmall_runtime::clock::now_ms;

use super::frame::{merchant_form_links, new_shop_console_page, shop_path, stock_location_cell};
use crate::cells::{
    self, badge, count_cell, money_cell, point_amount_cell, user_text_cell, variant_label,
};
use crate::error::Result;
use crate::http::Params;
use crate::language::tr;
use crate::pages::path::ROWS_PER_PAGE;
use crate::site::Visit;

pub(super) fn delivery_methods_table(policy: &Policy, currency: Option<&Currency>) -> Block {
    let rows = policy.methods.iter().map(|one| {
        let kind = if one.is_pickup {
            Fulfilment::Pickup
        } else {
            Fulfilment::Shipping
        };
        [
            user_text_cell(&one.name),
            user_text_cell(variant_label(kind)),
            money_cell(currency, one.fee),
            one.free_from
                .map_or_else(cells::empty_cell, |least| money_cell(currency, least)),
            stock_location_cell(&one.location),
        ]
    });

    Block::table(
        ("methods", "Delivery is free."),
        [
            "delivery",
            "fulfilment",
            "delivery_fee",
            "free_from",
            "location",
        ],
        rows,
    )
}

/// Returns a row for `Block::Facts` that says whom a shop sells to: anyone, or only verified
/// buyers.
pub(super) async fn eligible_buyers_fact(
    visit: &Visit<'_>,
    policy: &Policy,
) -> Result<(&'static str, Cell)> {
    let Some(wanted) = &policy.verification else {
        return Ok(("sells_to", user_text_cell(tr!("Anyone"))));
    };

    let terms = visit.site.chain.purpose(&wanted.purpose).await?.terms;
    Ok((
        "sells_to",
        user_text_cell(tr!(
            "Buyers that {} has verified, until {} UTC",
            visit.names.name_or_address(&terms.issuer),
            show_time(terms.until_ms)
        )),
    ))
}

/// Returns a link to the rest of a list, starting after the item `after`. The block is empty if
/// `after` is `None`.
fn next_page_link(
    merchant: &AccountId,
    page: &str,
    query: &Params,
    after: Option<String>,
) -> Block {
    let path = format!("{}/{page}", shop_path(merchant));
    Block::Links(
        after
            .map(|after| ("more", query.url(&path, &[("after", &after)])))
            .into_iter()
            .collect(),
    )
}

pub(super) async fn delivery_and_promotions_page(
    visit: &Visit<'_>,
    merchant: AccountId,
    query: &Params,
) -> Result<Document> {
    let page = new_shop_console_page(visit, &merchant, "Delivery and promotions")?;
    let prices = visit.site.chain.price_list(merchant).await?;
    let currency = prices.currency();
    let policy: Policy = visit
        .query_mall(prices.query(Query::Policy(merchant)))
        .await?;
    let coupons: Vec<IssuedCoupon> = visit
        .query_mall(prices.query(Query::Coupons {
            merchant,
            after: query.parse_optional("after")?,
        }))
        .await?;

    let rows = coupons
        .iter()
        .take(ROWS_PER_PAGE)
        .map(|IssuedCoupon { coupon, uses, .. }| {
            let [max_uses, per_buyer] = [coupon.max_uses, coupon.per_buyer].map(|limit| {
                limit.map_or_else(cells::empty_cell, |limit| count_cell(limit.into()))
            });
            let from = if coupon.from_ms == 0 {
                cells::empty_cell()
            } else {
                cells::time_cell(coupon.from_ms)
            };
            [
                user_text_cell(&coupon.code),
                match (coupon.discount, currency) {
                    (Discount::Amount(units), Some(_)) => money_cell(currency, units),
                    (discount, _) => user_text_cell(Part::from(discount)),
                },
                money_cell(currency, coupon.min_total),
                from,
                cells::time_cell(coupon.until_ms),
                count_cell((*uses).into()),
                max_uses,
                per_buyer,
            ]
        });
    let columns = [
        "coupon",
        "discount",
        "minimum",
        "starts",
        "until",
        "uses",
        "maximum_uses",
        "uses_per_buyer",
    ];

    let facts = vec![
        eligible_buyers_fact(visit, &policy).await?,
        (
            "second_level",
            Cell::text(crate::words::format_bps_as_percent(
                policy.second_level_bps.into(),
            )),
        ),
    ];
    Ok(page
        .section(
            "Delivery",
            [
                delivery_methods_table(&policy, currency),
                merchant_form_links(
                    visit,
                    &merchant,
                    &[
                        "set_delivery_method",
                        "remove_delivery_method",
                        "mark_service",
                    ],
                ),
            ],
        )
        .section(
            "Promotions",
            [
                merchant_form_links(
                    visit,
                    &merchant,
                    &["set_sale_price", "issue_coupon", "end_coupon"],
                ),
                Block::table(("coupons", "There are no coupons."), columns, rows),
                next_page_link(
                    &merchant,
                    "selling",
                    query,
                    coupons
                        .get(ROWS_PER_PAGE)
                        .map(|_| coupons[ROWS_PER_PAGE - 1].coupon.code.clone()),
                ),
            ],
        )
        .section(
            "Conditions",
            [
                Block::Facts(facts),
                merchant_form_links(visit, &merchant, &["change_conditions"]),
            ],
        ))
}

pub(super) async fn inventory_page(
    visit: &Visit<'_>,
    merchant: AccountId,
    query: &Params,
) -> Result<Document> {
    let page = new_shop_console_page(visit, &merchant, "Inventory")?;
    let only_sku: Option<String> = query.parse_optional("sku")?;

    let first: Vec<Offer> = visit
        .query_mall(Query::Catalogue {
            merchant,
            from: 0,
            at_ms: now_ms(),
        })
        .await?;
    let skus = only_sku.clone().map_or_else(
        || {
            first
                .into_iter()
                .flat_map(|offer| offer.product.skus)
                .take(ROWS_PER_PAGE)
                .collect()
        },
        |sku| vec![sku],
    );
    let levels: Vec<LocalStock> = visit
        .query_mall(Query::Inventory { merchant, skus })
        .await?;
    let levels = levels.iter().map(|one| {
        [
            user_text_cell(&one.sku),
            stock_location_cell(&one.location),
            count_cell(one.stock.available),
            count_cell(one.stock.reserved),
            count_cell(one.stock.sold),
        ]
    });

    let records: Vec<StockRecord> = visit
        .query_mall(Query::StockRecords {
            merchant,
            before: query.parse_optional("after")?,
        })
        .await?;
    let rows = records.iter().flat_map(|record| {
        let kind = match &record.movement {
            Movement::Receipt => tr!("Goods received"),
            Movement::Count => tr!("Stock count"),
            Movement::WriteOff => tr!("Write off"),
            Movement::MoveTo(to) if to.is_empty() => tr!("Moved to {}", tr!("Main stock")),
            Movement::MoveTo(to) => tr!("Moved to {}", to),
        };
        let lines = record
            .lines
            .iter()
            .filter(|line| only_sku.iter().all(|sku| *sku == line.sku))
            .take(MAX_BATCH);
        lines.map(move |line| {
            [
                cells::time_cell(record.at_ms),
                user_text_cell(&kind),
                stock_location_cell(&record.location),
                user_text_cell(&line.sku),
                count_cell(line.quantity.into()),
                count_cell(line.before),
                visit.names.account_cell(&record.by),
                user_text_cell(&record.reference),
            ]
        })
    });
    let columns = [
        "time",
        "change",
        "location",
        "sku",
        "quantity",
        "on_hand_before",
        "account",
        "reference",
    ];

    let sku =
        Field::new("text", "sku", "SKU").hint("Without one, this shows the first 25 variants.");
    Ok(page
        .section(
            "",
            [
                merchant_form_links(visit, &merchant, &["record_stock", "set_locations"]),
                query.filter_form(format!("{}/inventory", shop_path(&merchant)), [sku], "Show"),
                Block::table(
                    ("stock", "Nothing is listed here."),
                    ["sku", "location", "available", "reserved", "sold"],
                    levels,
                ),
            ],
        )
        .section(
            "Stock records",
            [
                Block::table(("records", "Nothing is listed here."), columns, rows),
                next_page_link(
                    &merchant,
                    "inventory",
                    query,
                    records
                        .get(PAGE_SIZE - 1)
                        .map(|last| last.number.to_string()),
                ),
            ],
        ))
}

pub(super) async fn customers_page(
    visit: &Visit<'_>,
    merchant: AccountId,
    query: &Params,
) -> Result<Document> {
    let page = new_shop_console_page(visit, &merchant, "Customers")?;
    let all: Vec<ShopCustomer> = match query.parse_optional("buyer")? {
        Some(buyer) => visit
            .query_mall::<Option<_>>(Query::Customer { merchant, buyer })
            .await?
            .into_iter()
            .collect(),
        None => {
            visit
                .query_mall(Query::Customers {
                    merchant,
                    after: query.parse_optional("after")?,
                })
                .await?
        }
    };

    let rows = all.iter().take(ROWS_PER_PAGE).map(|one| {
        let buyer = one.account.address();
        let link = |text, href| {
            if visit.can_sign {
                cells::link_cell(text, href)
            } else {
                cells::empty_cell()
            }
        };
        let form = format!(
            "/do/block_customer?merchant={}&buyer={buyer}&is_blocked={}",
            merchant.address(),
            !one.is_blocked
        );
        [
            visit.names.account_cell(&one.account),
            count_cell(one.orders),
            point_amount_cell(one.spent),
            cells::order_cell(one.last_order),
            count_cell(one.score),
            if one.is_blocked {
                badge("blocked", "danger")
            } else {
                cells::empty_cell()
            },
            link("Write", format!("/messages?with={buyer}")),
            link(
                if one.is_blocked {
                    "Unblock orders"
                } else {
                    "Block orders"
                },
                form,
            ),
        ]
    });

    let columns = [
        "buyer",
        "orders",
        "spent",
        "last_order",
        "credit_rating",
        "state",
        "messages",
        "change",
    ];
    Ok(page.section(
        "",
        [
            query.filter_form(
                format!("{}/customers", shop_path(&merchant)),
                [Field::new("text", "buyer", "Address")],
                "Show",
            ),
            Block::table(("customers", "Nobody has ordered yet."), columns, rows),
            next_page_link(
                &merchant,
                "customers",
                query,
                all.get(ROWS_PER_PAGE)
                    .map(|_| all[ROWS_PER_PAGE - 1].account.address()),
            ),
        ],
    ))
}
