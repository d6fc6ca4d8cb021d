//! The tabs and the cells that the mall's pages share.

use serde_json::json;
use wmall_chain_runtime::Audience;
use wmall_chain_runtime::mall::Ratings;
use wmall_chain_runtime::members::Role;
use wmall_ledger::AccountId;
use wmall_pages::{Cell, Document};

use crate::error::Result;
use crate::language::tr;
use crate::site::Visit;

/// Starts a page for buyers.
pub(crate) fn start(visit: &Visit<'_>, title: impl Into<String>) -> Document {
    let is_merchant = |account: &&AccountId| {
        visit.names.members.get(account).is_some_and(|member| member.roles.contains(&Role::Merchant))
    };
    let tabs = [
        Some(("Storefront", "/mall".into())),
        visit.can_sign.then(|| ("Cart and wish list", "/cart".into())),
        visit.viewer.accounts.first().map(|_| ("Your orders", "/orders".into())),
        visit.viewer.accounts.iter().find(is_merchant).map(|merchant| ("Your shop", shop_path(merchant))),
        visit.viewer.may_see(Audience::Governance).then(|| ("Disputes", "/orders/disputed".into())),
    ];
    Document::new(title).tabs(tabs.into_iter().flatten().collect())
}

pub(super) fn shop_path(merchant: &AccountId) -> String {
    format!("/shops/{}", merchant.address())
}

/// Starts a page of a shop's console, if the caller may see it.
pub(super) fn console(visit: &Visit<'_>, merchant: &AccountId, title: &str) -> Result<Document> {
    visit.require(Audience::Account(*merchant))?;
    let tabs = [
        ("Shop", ""),
        ("Catalogue", "/catalogue"),
        ("Orders", "/orders"),
        ("Advertising", "/ads"),
        ("Sales", "/sales"),
        ("Market reports", "/reports"),
    ];
    let tabs = tabs.map(|(label, path)| (label, format!("{}{path}", shop_path(merchant))));
    Ok(Document::new(tr!("{0} of {1}", crate::language::word(title), visit.names.who(merchant)))
        .tabs(tabs.into()))
}

/// A merchant, linked to its products.
pub(super) fn shop(visit: &Visit<'_>, merchant: &AccountId) -> Cell {
    visit.names.account_cell(merchant).link(format!("/mall?shop={}", merchant.address()))
}

pub(crate) fn product(id: u32, text: &str) -> Cell {
    crate::cells::words(text).link(format!("/mall/products/{id}"))
}

pub(super) fn rating(ratings: Ratings) -> Cell {
    let text = match ratings.count {
        0 => tr!("No ratings"),
        count => tr!("{} of 5 stars ({})", format!("{:.1}", ratings.stars as f64 / count as f64), count),
    };
    Cell::new(text, json!(ratings))
}
