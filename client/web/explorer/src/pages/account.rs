//! An account's balances and history.

use wmall_chain_api::{ActivityFilter, ChainApiClient};
use wmall_chain_runtime::Audience;
use wmall_chain_runtime::exchange::{Price, Rate};
use wmall_chain_runtime::market::Book;
use wmall_chain_runtime::point::BPS;
use wmall_chain_runtime::queries;
use wmall_chain_runtime::wmall::WMALL_DECIMALS;
use wmall_ledger::{AccountId, AssetId};
use wmall_pages::{Block, Document, Field};

use super::asset::value_of_points;
use super::history;
use super::path::ROWS_PER_PAGE;
use crate::cells::{self, account_path};
use crate::error::Result;
use crate::http::Params;
use crate::language::tr;
use crate::site::Visit;

/// Maximum number of an account's balances for which one page looks up an exchange rate, to show
/// their value in POINT.
const MAX_RATE_LOOKUPS_PER_PAGE: usize = 100;

/// An account's balances as of a final block.
pub(crate) struct Balances {
    pub(crate) assets: Vec<AssetId>,
    /// The total value of POINT and of the balances that have a rate, in units of POINT.
    pub(crate) total: u64,
    pub(crate) blocks: Vec<Block>,
}

pub(crate) async fn load_balances(
    visit: &Visit<'_>,
    account: AccountId,
    query: &Params,
) -> Result<Balances> {
    let view = visit
        .rpc
        .account(account.into(), query.parse_optional("after")?)
        .await?;
    let names = &visit.names;
    let path = account_path(&account);

    let mut rows = Vec::new();
    let mut total = 0u64;
    let mut assets = Vec::new();
    for (at, holding) in view.holdings.iter().enumerate() {
        let asset = AssetId(holding.asset);
        let worth = match names
            .points_program_of(asset)
            .filter(|_| at < MAX_RATE_LOOKUPS_PER_PAGE)
        {
            _ if names.point_asset_id() == Some(asset) => Some(holding.balance),
            _ if names.wmall_asset_id() == Some(asset) => {
                let book: Book = visit.query(queries::OrderBook { asset }).await?;
                book.auctions.last().and_then(|last| {
                    Price::new(last.price, WMALL_DECIMALS, BPS).proceeds(holding.balance)
                })
            }
            Some(program) => {
                let rate: Option<Rate> = visit
                    .query(queries::Rate {
                        merchant: program.merchant,
                    })
                    .await?;
                rate.and_then(|rate| value_of_points(&rate, program, holding.balance))
            }
            None => None,
        };

        total = total.saturating_add(worth.unwrap_or(0));
        assets.push(asset);
        rows.push([
            names.asset_cell(asset),
            cells::user_text_cell(&holding.name),
            names.amount_cell(asset, holding.balance),
            worth.map_or_else(cells::empty_cell, cells::point_amount_cell),
            cells::link_cell("File", format!("{path}/proof?asset={asset}")),
        ]);
    }

    let table = Block::table(
        ("balances", "This account has no balances yet."),
        ["asset", "name", "balance", "value", "proof"],
        rows,
    );
    let more = view
        .next
        .map(|after| Block::Links(vec![("more_balances", format!("{path}?after={after}"))]));
    let limit = (assets.len() > MAX_RATE_LOOKUPS_PER_PAGE).then(|| {
        Block::text(tr!(
            "Only the first {} balances are valued.",
            MAX_RATE_LOOKUPS_PER_PAGE
        ))
    });
    Ok(Balances {
        assets,
        total,
        blocks: [table].into_iter().chain(limit).chain(more).collect(),
    })
}

/// Returns the table of an account's newest transactions.
pub(crate) async fn recent_transactions_table(
    visit: &Visit<'_>,
    account: AccountId,
    rows: u32,
) -> Result<Vec<Block>> {
    Ok(
        history::history_table(visit, account, ActivityFilter::default(), rows)
            .await?
            .0,
    )
}

/// Returns the labels and paths of a merchant's pages. Any other account has none.
pub(super) fn merchant_tabs(visit: &Visit<'_>, account: &AccountId) -> Vec<(&'static str, String)> {
    let Some(program) = visit.names.programs.get(account) else {
        return Vec::new();
    };

    let path = format!("/merchants/{}", account.address());
    let tabs = [
        ("Overview", path.clone()),
        ("Account", account_path(account)),
        ("Statements", format!("{path}/statements")),
        ("Staff", format!("{path}/staff")),
        (
            "Public page",
            format!("/assets/{}", visit.names.symbol_or_id(program.asset)),
        ),
    ];
    tabs.into_iter()
        .chain(
            visit
                .has_mall()
                .then(|| ("Shop", format!("/shops/{}", account.address()))),
        )
        .collect()
}

pub(super) async fn account_page(
    visit: &Visit<'_>,
    account: AccountId,
    query: &Params,
) -> Result<Document> {
    visit.check_viewer_may_see(Audience::Account(account))?;

    let balances = load_balances(visit, account, query).await?;
    let path = account_path(&account);
    let (table, next) = history::history_table(
        visit,
        account,
        history::parse_activity_filter(visit, query).await?,
        ROWS_PER_PAGE as u32,
    )
    .await?;

    let assets = balances.assets.iter().map(|asset| {
        (
            visit.names.symbol_or_id(*asset),
            visit.names.symbol_or_id(*asset),
        )
    });
    let fields = [
        Field::select(
            "asset",
            "Asset",
            [(String::new(), "All".into())].into_iter().chain(assets),
        ),
        Field::select(
            "direction",
            "Direction",
            [("", "Both"), ("in", "In"), ("out", "Out")],
        ),
        Field::new("date", "from", "First day"),
        Field::new("date", "to", "Last day"),
    ];

    let links = [
        (!query.text("before").is_empty()).then(|| ("newest", query.url(&path, &[("before", "")]))),
        next.map(|before| ("older", query.url(&path, &[("before", &before)]))),
        Some((
            "export_csv",
            query.url(
                &format!("{path}/history.csv"),
                &[("before", ""), ("format", "")],
            ),
        )),
    ];
    let history = [
        vec![query.filter_form(&path, fields, "Filter")],
        table,
        vec![Block::Links(links.into_iter().flatten().collect())],
    ]
    .concat();

    let facts = vec![
        ("address", cells::id_cell(account.address())),
        ("total_value", cells::point_amount_cell(balances.total)),
    ];
    Ok(Document::new(
        visit
            .names
            .account_name(&account)
            .map_or("Account".into(), |name| tr!("Account of {}", name)),
    )
    .tabs(merchant_tabs(visit, &account))
    .section("", [Block::Facts(facts)])
    .section("Balances", balances.blocks)
    .section("History", history))
}
