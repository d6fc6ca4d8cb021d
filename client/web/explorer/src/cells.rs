//! The table cells that several pages use. A cell has a text, an optional link and a JSON value.

use serde::Serialize;
use serde_json::{Value, json};
use wmall_chain_api::show_amount;
use wmall_chain_runtime::currencies::Currency;
use wmall_chain_runtime::point::POINT_DECIMALS;
use wmall_ledger::{AccountId, AssetId, TransactionId};
use wmall_pages::{Cell, show_time};

use crate::language::{tr, translate_text};
use crate::names::{self, NameDirectory, format_with_separators, shorten_id};

pub(crate) fn empty_cell() -> Cell {
    Cell::new("", Value::Null)
}

pub(crate) fn count_cell(number: u64) -> Cell {
    Cell::new(format_with_separators(number, 0), number).class("number")
}

/// Returns a table cell for a time. Its JSON value is in milliseconds since the Unix epoch.
pub(crate) fn time_cell(ms: u64) -> Cell {
    Cell::new(show_time(ms), ms).class("time")
}

pub(crate) fn block_cell(height: u64) -> Cell {
    Cell::new(format_with_separators(height, 0), height).link(format!("/blocks/{height}"))
}

pub(crate) fn id_cell(text: impl ToString) -> Cell {
    Cell::text(text).class("id")
}

pub(crate) fn transaction_cell(id: TransactionId) -> Cell {
    Cell::new(shorten_id(&id.to_string()), id.to_string())
        .class("id")
        .link(format!("/transactions/{id}"))
}

/// Returns a table cell for the number of a mall order.
pub(crate) fn order_cell(id: u64) -> Cell {
    Cell::new(tr!("Order {}", id), id).link(format!("/orders/{id}"))
}

/// Returns a cell for text that users have written. The browser may break it within a word, since
/// it can be one long word.
pub(crate) fn user_text_cell(text: impl ToString) -> Cell {
    Cell::text(text).class("words")
}

/// Returns a cell that shows `text` as a coloured badge. `grade` selects the colour: `stable`,
/// `warning`, or any other value for danger.
pub(crate) fn badge(text: &str, grade: &str) -> Cell {
    Cell::text(translate_text(text)).class(match grade {
        "stable" => "badge stable",
        "warning" => "badge warning",
        _ => "badge danger",
    })
}

pub(crate) fn link_cell(text: &str, href: String) -> Cell {
    Cell::new(translate_text(text), href.clone()).link(href)
}

/// Returns a variant's JSON name for display: translated, and with spaces for underscores.
pub(crate) fn variant_label(variant: impl Serialize) -> String {
    translate_text(
        &json!(variant)
            .as_str()
            .unwrap_or_default()
            .replace('_', " "),
    )
    .into()
}

fn amount_json(symbol: &str, units: i128, decimals: u8) -> Value {
    let amount = show_amount(units.unsigned_abs() as u64, decimals);
    json!({ "asset": symbol, "units": units.to_string(), "amount": format!("{}{amount}", if units < 0 { "-" } else { "" }) })
}

/// Returns a table cell for an amount of POINT.
pub(crate) fn point_amount_cell(units: impl Into<i128>) -> Cell {
    let units = units.into();
    let text = format!(
        "{}{}",
        if units < 0 { "−" } else { "" },
        names::format_point_amount(units.unsigned_abs() as u64)
    );
    Cell::new(text, amount_json("POINT", units, POINT_DECIMALS)).class("number")
}

/// Returns a table cell for an amount of a foreign currency or, without one, of POINT.
pub(crate) fn money_cell(currency: Option<&Currency>, units: u64) -> Cell {
    let Some(currency) = currency else {
        return point_amount_cell(units);
    };

    let value = amount_json(&currency.code, units.into(), POINT_DECIMALS);
    Cell::new(crate::money::format_money(currency, units), value).class("number")
}

pub(crate) fn account_path(account: &AccountId) -> String {
    format!("/accounts/{}", account.address())
}

impl NameDirectory {
    pub(crate) fn amount_cell(&self, asset: AssetId, units: u64) -> Cell {
        Cell::new(
            self.format_amount(asset, units),
            amount_json(
                &self.symbol_or_id(asset),
                units.into(),
                self.decimals(asset),
            ),
        )
        .class("number")
    }

    /// Returns a table cell for a balance change: a credit, or a debit if `units` is negative.
    pub(crate) fn balance_change_cell(&self, asset: AssetId, units: i128) -> Cell {
        let (sign, class) = if units < 0 {
            ('−', "number")
        } else {
            ('+', "number stable")
        };
        let text = format!(
            "{sign}{}",
            self.format_amount(asset, units.unsigned_abs() as u64)
        );
        Cell::new(
            text,
            amount_json(&self.symbol_or_id(asset), units, self.decimals(asset)),
        )
        .class(class)
    }

    pub(crate) fn asset_cell(&self, asset: AssetId) -> Cell {
        Cell::text(self.symbol_or_id(asset)).link(format!("/assets/{}", self.symbol_or_id(asset)))
    }

    /// Returns a table cell that names an account. It has no link, because the visitor might not be
    /// allowed to see the account's page.
    pub(crate) fn account_cell(&self, account: &AccountId) -> Cell {
        let value = json!({ "address": account.address(), "name": self.account_name(account) });
        Cell::new(self.name_or_address(account), value).class(
            if self.account_name(account).is_some() {
                "words"
            } else {
                "id"
            },
        )
    }
}
