//! The tabs and the cells that the mall's pages share.

use serde_json::json;
use wmall_chain_runtime::Audience;
use wmall_chain_runtime::mall::{CreditRating, Ratings};
use wmall_chain_runtime::members::Role;
use wmall_ledger::AccountId;
use wmall_pages::{Block, Cell, Document};

use crate::error::Result;
use crate::language::tr;
use crate::site::Visit;

/// Creates the base document for a mall page that buyers use. The caller adds the sections.
pub(crate) fn new_buyer_page(visit: &Visit<'_>, title: impl Into<String>) -> Document {
    let is_merchant = |account: &&AccountId| {
        visit
            .names
            .members
            .get(account)
            .is_some_and(|member| member.roles.contains(&Role::Merchant))
    };
    let tabs = [
        Some(("Storefront", "/mall".into())),
        visit
            .can_sign
            .then(|| ("Cart and wish list", "/cart".into())),
        visit
            .viewer
            .accounts
            .first()
            .map(|_| ("Your orders", "/orders".into())),
        visit
            .viewer
            .accounts
            .iter()
            .find(is_merchant)
            .map(|merchant| ("Your shop", shop_path(merchant))),
        (visit.can_sign && visit.has_protocol_4()).then(|| ("Messages", "/messages".into())),
        visit
            .has_protocol_4()
            .then(|| ("Invitations and rewards", "/rewards".into())),
        (visit.has_protocol_4() && viewer_member(visit).is_some())
            .then(|| ("Data providers", "/providers".into())),
        visit
            .viewer
            .may_see(Audience::Governance)
            .then(|| ("Disputes", "/orders/disputed".into())),
    ];
    Document::new(title).tabs(tabs.into_iter().flatten().collect())
}

pub(super) fn shop_path(merchant: &AccountId) -> String {
    format!("/shops/{}", merchant.address())
}

/// Creates the base document for one of a shop's management pages. Fails if the visitor may not see
/// them.
pub(super) fn new_shop_console_page(
    visit: &Visit<'_>,
    merchant: &AccountId,
    title: &str,
) -> Result<Document> {
    visit.check_viewer_may_see(Audience::Account(*merchant))?;

    let tabs = [
        ("Shop", ""),
        ("Catalogue", "/catalogue"),
        ("Orders", "/orders"),
        ("Advertising", "/ads"),
        ("Sales", "/sales"),
        ("Market reports", "/reports"),
    ];
    let protocol_4_tabs = [
        ("Delivery and promotions", "/selling"),
        ("Inventory", "/inventory"),
        ("Customers", "/customers"),
        ("Insights", "/insights"),
    ];
    let tabs = tabs
        .into_iter()
        .chain(
            protocol_4_tabs
                .into_iter()
                .filter(|_| visit.has_protocol_4()),
        )
        .map(|(label, path)| (label, format!("{}{path}", shop_path(merchant))));

    Ok(Document::new(tr!(
        "{0} of {1}",
        crate::language::translate_text(title),
        visit.names.name_or_address(merchant)
    ))
    .tabs(tabs.collect()))
}

/// Returns a cell with a merchant's name that links to its products.
pub(super) fn shop_cell(visit: &Visit<'_>, merchant: &AccountId) -> Cell {
    visit
        .names
        .account_cell(merchant)
        .link(format!("/mall?shop={}", merchant.address()))
}

pub(crate) fn product_cell(id: u32, text: &str) -> Cell {
    crate::cells::user_text_cell(text).link(format!("/mall/products/{id}"))
}

pub(super) fn rating_cell(ratings: Ratings) -> Cell {
    let text = match ratings.count {
        0 => tr!("No ratings"),
        count => tr!(
            "{} of 5 stars ({})",
            format!("{:.1}", ratings.stars as f64 / count as f64),
            count
        ),
    };
    Cell::new(text, json!(ratings))
}

/// Returns the first consortium member among the accounts that the visitor owns or works for as
/// staff.
pub(super) fn viewer_member(visit: &Visit<'_>) -> Option<AccountId> {
    visit
        .viewer
        .accounts
        .iter()
        .copied()
        .find(|account| visit.names.members.contains_key(account))
}

pub(super) fn merchant_form_links(
    visit: &Visit<'_>,
    merchant: &AccountId,
    all: &[&'static str],
) -> Block {
    visit.form_links(all, &format!("?merchant={}", merchant.address()))
}

pub(super) fn credit_rating_fact(rating: CreditRating) -> (&'static str, Cell) {
    let CreditRating { score, conduct, .. } = rating;
    let text = tr!(
        "{} of 100 (good orders: {}, lost disputes: {})",
        score,
        conduct.closed,
        conduct.lost_disputes
    );
    ("credit_rating", Cell::new(text, json!(rating)))
}

/// Returns the cell of a stock location. An empty name means the main stock.
pub(super) fn stock_location_cell(name: &str) -> Cell {
    Cell::new(
        if name.is_empty() {
            tr!("Main stock")
        } else {
            name.into()
        },
        name,
    )
    .class("words")
}
