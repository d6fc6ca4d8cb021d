//! The market of WMALL or of a merchant's points: its prices, its order book, and the caller's orders.

use serde_json::json;
use wmall_chain_runtime::exchange::PRICE_DECIMALS;
use wmall_chain_runtime::market::{Book, Level, Order, Side, TreasuryQuote};
use wmall_chain_runtime::queries;
use wmall_pages::{Block, Cell, Document, Plot, Shape};
use wmall_runtime::clock::now_ms;

use super::shares::new_equity_page;
use crate::cells::{self, variant_label};
use crate::error::{Result, not_found};
use crate::language::{tr, translate_text};
use crate::pages::asset::{price_cell, require_asset};
use crate::pages::path::ROWS_PER_PAGE;
use crate::site::Visit;

fn price_chart(book: &Book) -> Block {
    let Some(first) = book.auctions.first() else {
        return Block::text("No auction has traded yet.");
    };

    let scale = 10f64.powi(PRICE_DECIMALS.into());
    let series = vec![(
        translate_text("price"),
        book.auctions
            .iter()
            .map(|one| (one.time_ms, one.price as f64 / scale))
            .collect(),
    )];
    Block::Chart(Plot {
        key: "prices",
        unit: "POINT".into(),
        shape: Shape::Steps,
        span_ms: (first.time_ms, now_ms()),
        series,
    })
}

async fn own_orders_table(visit: &Visit<'_>) -> Result<Block> {
    let Some(account) = visit.viewer.accounts.first() else {
        return Ok(Block::text("Sign in to see your orders."));
    };

    let all: Vec<Order> = visit
        .query(queries::MarketOrders { account: *account })
        .await?;
    let rows = all.iter().map(
        |Order {
             id,
             terms,
             until_ms,
             ..
         }| {
            let order = Cell::new(
                tr!(
                    "{}Order {}",
                    if visit.can_sign {
                        translate_text("Cancel ")
                    } else {
                        ""
                    },
                    id
                ),
                id.to_string(),
            );
            [
                if visit.can_sign {
                    order.link(format!("/do/cancel_order?order={id}"))
                } else {
                    order
                },
                Cell::text(variant_label(terms.side)),
                visit.names.amount_cell(terms.asset, terms.units),
                price_cell(terms.price),
                cells::time_cell(*until_ms),
            ]
        },
    );

    Ok(Block::table(
        ("orders", "You have no open orders."),
        ["order", "side", "left", "limit", "expires"],
        rows,
    ))
}

/// Shows the prices at which the treasury sells and buys WMALL. A price is omitted once the
/// treasury has reached today's limit for that direction.
async fn treasury_quotes(visit: &Visit<'_>) -> Result<Vec<Block>> {
    let mut facts = Vec::new();
    for (key, side) in [
        ("treasury_sells_at", Side::Buy),
        ("treasury_buys_at", Side::Sell),
    ] {
        let quote: TreasuryQuote = visit
            .query(queries::TreasuryQuote {
                side,
                at_ms: now_ms(),
            })
            .await?;
        facts.extend(
            quote
                .price
                .filter(|_| quote.left_today > 0)
                .map(|price| (key, price_cell(price))),
        );
    }

    Ok(if facts.is_empty() {
        Vec::new()
    } else {
        vec![
            Block::Facts(facts),
            visit.form_links(&["trade_with_treasury"], ""),
        ]
    })
}

/// Returns the market page of the named asset, or of WMALL if there is no name.
pub(crate) async fn market_page(visit: &Visit<'_>, name: Option<&str>) -> Result<Document> {
    let names = &visit.names;
    let asset = name
        .map(|name| require_asset(visit, name))
        .transpose()?
        .map(|asset| asset.id)
        .or(names.wmall_asset_id());
    let asset = asset
        .filter(|asset| visit.has_market_for(*asset))
        .ok_or_else(|| not_found("there is no market for this asset"))?;

    let book: Book = visit.query(queries::OrderBook { asset }).await?;
    let key = names.symbol_or_id(asset);
    let price = |price: Option<u64>| price.map_or(Cell::new("–", json!(null)), price_cell);
    let figures = vec![
        (
            "last_price",
            price(book.auctions.last().map(|last| last.price)),
        ),
        ("best_bid", price(book.bids.first().map(|best| best.price))),
        ("best_ask", price(book.asks.first().map(|best| best.price))),
    ];
    let levels = |labels, all: &[Level]| {
        let rows = all.iter().take(ROWS_PER_PAGE).map(|level| {
            [
                price_cell(level.price),
                names.amount_cell(asset, level.units),
            ]
        });
        Block::table(labels, ["price", "amount"], rows)
    };

    let about = Block::text(
        "Orders trade in periodic auctions, all at one price. The order of arrival does not matter.",
    );
    let offer = if names.wmall_asset_id() == Some(asset) {
        treasury_quotes(visit).await?
    } else {
        Vec::new()
    };
    let head = [
        Block::Figures(figures),
        about,
        visit.form_links(&["buy", "sell"], &format!("?asset={key}")),
    ];

    let title = tr!("Market of {}", key);
    Ok(if names.wmall_asset_id().is_some() {
        new_equity_page(title)
    } else {
        Document::new(title)
    }
    .live()
    .section("", head.into_iter().chain(offer))
    .section("Price", [price_chart(&book)])
    .half("Bids", [levels(("bids", "No bids."), &book.bids)])
    .half("Asks", [levels(("asks", "No asks."), &book.asks)])
    .section("Your orders", [own_orders_table(visit).await?]))
}
