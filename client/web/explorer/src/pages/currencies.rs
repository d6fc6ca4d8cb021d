//! The sections of POINT's page on exchange rates and on gateways' foreign funds.

use wmall_chain_runtime::currencies::{RATE_DECIMALS, ReportedCurrency};
use wmall_chain_runtime::queries;
use wmall_chain_runtime::reserve::ForeignGateway;
use wmall_pages::{Block, Cell, Document};
use wmall_runtime::clock::now_ms;

use crate::cells::{self, badge, empty_cell, point_amount_cell};
use crate::error::Result;
use crate::names::format_with_separators;
use crate::site::Visit;

fn exchange_rate_row(ReportedCurrency { listed, .. }: &ReportedCurrency) -> [Cell; 6] {
    let code = Cell::text(&listed.currency.code);
    let Some(rate) = listed.rate else {
        let [price, bid, ask, until] = [(); 4].map(|()| empty_cell());
        return [code, badge("stale", "danger"), price, bid, ask, until];
    };

    let state = if rate.is_stale(now_ms()) {
        badge("stale", "danger")
    } else {
        badge("valid", "stable")
    };
    let [price, bid, ask] = [rate.price, rate.bid, rate.ask].map(|price| {
        let shown = format_with_separators(price / 10_000, RATE_DECIMALS - 4);
        Cell::new(shown, price.to_string()).class("number")
    });
    [
        code,
        state,
        price,
        bid,
        ask,
        cells::time_cell(rate.until_ms),
    ]
}

fn foreign_funds_row(visit: &Visit<'_>, gateway: &ForeignGateway) -> [Cell; 5] {
    let currencies = &visit.names.currencies;
    let in_use = currencies.foreign.iter().map(|one| &one.listed);
    let listed = (in_use.chain(&currencies.retired))
        .find(|listed| listed.currency.code == gateway.funds.currency);
    let currency = listed.map(|listed| &listed.currency);
    let rate = listed.and_then(|listed| listed.rate);

    [
        visit.names.account_cell(&gateway.account),
        if gateway.gap > 0 {
            badge("underbacked", "danger")
        } else if gateway.value > 0 && rate.is_none_or(|rate| rate.is_stale(now_ms())) {
            badge("stale", "danger")
        } else {
            badge("covered", "stable")
        },
        currency.map_or_else(empty_cell, |currency| {
            cells::money_cell(Some(currency), gateway.funds.held)
        }),
        point_amount_cell(gateway.value),
        point_amount_cell(gateway.gap),
    ]
}

/// Adds nothing until a foreign currency is listed.
pub(super) async fn add_currency_sections(visit: &Visit<'_>, page: Document) -> Result<Document> {
    let listed = &visit.names.currencies.foreign;
    if listed.is_empty() && visit.names.currencies.retired.is_empty() {
        return Ok(page);
    }

    let gateways = visit.query(queries::ForeignGateways {}).await?;
    let funds = Block::table(
        ("foreign_funds", "No gateway holds a foreign currency."),
        ["gateway", "state", "funds", "value", "gap"],
        gateways.iter().map(|one| foreign_funds_row(visit, one)),
    );
    let rates = Block::table(
        ("exchange_rates", ""),
        [
            "currency",
            "state",
            "rate",
            "bid_rate",
            "ask_rate",
            "rate_valid_until",
        ],
        listed.iter().map(exchange_rate_row),
    );

    Ok(page
        .section("Foreign funds", [funds])
        .section("Exchange rates", [rates]))
}
