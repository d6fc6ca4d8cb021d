//! The chain's head with its validators, and the list of blocks.

use serde_json::json;
use wmall_chain_api::{BlockView, ChainApiClient, StatusView};
use wmall_ledger::TransactionId;
use wmall_pages::{Block, Cell, Document};
use wmall_proto::health::span;
use wmall_runtime::clock::now_ms;

use super::block::{finality_badge, transaction_summary_rows};
use super::path::ROWS_PER_PAGE;
use crate::cells::{self, badge, count_cell, empty_cell};
use crate::error::Result;
use crate::http::Params;
use crate::language::{tr, translate_and_fill};
use crate::names::shorten_id;
use crate::site::Visit;

const RECENT_ROWS_SHOWN: usize = 8;
/// Maximum number of blocks that one page reads to find those with transactions.
const MAX_SCANNED_BLOCKS: usize = 400;

/// Reads blocks backwards from the height `last`, until at least `wanted` of them have transactions
/// or `MAX_SCANNED_BLOCKS` are read. Returns them newest first, including the empty blocks.
async fn newest_blocks(visit: &Visit<'_>, mut last: u64, wanted: usize) -> Result<Vec<BlockView>> {
    let mut all = Vec::<BlockView>::new();
    while last > 0
        && all.len() < MAX_SCANNED_BLOCKS
        && all
            .iter()
            .filter(|block| !block.transactions.is_empty())
            .count()
            < wanted
    {
        let count = last.min(all.len().max(wanted).min(100) as u64);
        last -= count;
        let page = visit.rpc.blocks(last + 1, count as u32).await?;
        if page.is_empty() {
            break;
        }
        all.extend(page.into_iter().rev());
    }
    Ok(all)
}

/// Returns a table of blocks, and the link to older blocks. Each item of `runs` becomes one row,
/// and is either one block or several consecutive empty blocks.
fn blocks_table<'a>(runs: impl Iterator<Item = &'a [BlockView]>) -> [Block; 2] {
    let mut first = 0;
    let rows = Vec::from_iter(runs.map(|run| {
        let block = &run[0];
        first = run[run.len() - 1].height;
        let hash = match run.len() {
            1 => Cell::new(shorten_id(&block.hash.to_string()), block.hash.to_string()).class("id"),
            count => Cell::text(tr!("{} empty blocks", count)),
        };
        [
            cells::block_cell(block.height),
            cells::time_cell(block.time_ms),
            hash,
            finality_badge(block.is_final),
            count_cell(block.transactions.len() as u64),
        ]
    }));

    let older = (first > 1).then(|| ("older", format!("/blocks?before={first}")));
    let columns = ["height", "time", "hash", "stage", "transactions"];
    [
        Block::table(("blocks", "The chain has no blocks yet."), columns, rows),
        Block::Links(older.into_iter().collect()),
    ]
}

/// Adds the table of blocks. The HTML folds consecutive empty blocks into one row; the JSON lists
/// every block.
fn add_blocks_section(page: Document, title: &str, all: &[BlockView], rows: usize) -> Document {
    let folded =
        all.chunk_by(|one, other| one.transactions.is_empty() && other.transactions.is_empty());
    blocks_table(all.chunks(1).take(rows)).into_iter().fold(
        page.section(title, blocks_table(folded.take(rows))),
        Document::with_data,
    )
}

async fn recent_transactions(visit: &Visit<'_>, blocks: &[BlockView]) -> Block {
    let mut rows = Vec::new();
    for block in blocks {
        let ids = block
            .transactions
            .iter()
            .rev()
            .take(RECENT_ROWS_SHOWN - rows.len())
            .map(|id| TransactionId(id.0));
        let found = transaction_summary_rows(visit, block, ids.collect())
            .await
            .into_iter();
        rows.extend(found.map(|[id, summary]| {
            [
                id,
                summary,
                cells::block_cell(block.height),
                cells::time_cell(block.time_ms),
            ]
        }));
    }

    Block::table(
        ("transactions", "The recent blocks have no transactions."),
        ["id", "summary", "block", "time"],
        rows,
    )
}

fn validator_row((address, status): (String, Option<StatusView>)) -> [Cell; 5] {
    let Some(status) = status else {
        return [
            Cell::text(address),
            badge("not responding", "danger"),
            empty_cell(),
            empty_cell(),
            empty_cell(),
        ];
    };

    let grade = match status.state.as_str() {
        "active" | "watching" => "stable",
        "diverged" | "forked" => "danger",
        _ => "warning",
    };
    let connected = Cell::new(
        tr!("{} of {}", status.connected, status.validators),
        status.connected,
    )
    .class("number");
    [
        Cell::text(&status.name),
        badge(&status.state, grade),
        count_cell(status.final_height),
        count_cell(status.persisted_height),
        connected,
    ]
}

pub(super) async fn overview_page(visit: &Visit<'_>) -> Result<Document> {
    let status = &visit.status;
    let age = now_ms().saturating_sub(status.block_time_ms);
    let age = span(age);
    let age = age.split_once(' ').map_or(age.clone(), |(count, unit)| {
        translate_and_fill(&format!("{{}} {unit}"), &[count.into()])
    });
    let lag = if visit.lag == 0 {
        tr!("up to date")
    } else {
        tr!("{} blocks behind", visit.lag)
    };

    let figures = vec![
        (
            "final_height",
            if status.final_height == 0 {
                count_cell(0)
            } else {
                cells::block_cell(status.final_height)
            },
        ),
        (
            "last_block",
            Cell::new(tr!("{} ago", age), status.block_time_ms),
        ),
        (
            "this_view",
            Cell::new(
                lag,
                json!({ "lag_blocks": visit.lag, "validator": status.name }),
            ),
        ),
        (
            "validators_connected",
            Cell::new(
                tr!("{} of {}", status.connected, status.validators),
                status.connected,
            ),
        ),
        ("epoch", count_cell(status.epoch)),
        ("waiting_transactions", count_cell(status.pool)),
    ];

    let columns = [
        "validator",
        "state",
        "final_height",
        "archived_height",
        "connected",
    ];
    let validators = visit
        .site
        .validator_statuses()
        .into_iter()
        .map(validator_row);
    let validators = Block::table(
        ("validators", "The validators have not responded yet."),
        columns,
        validators,
    );

    let blocks = newest_blocks(visit, status.height, RECENT_ROWS_SHOWN).await?;
    let page = Document::new("Chain")
        .live()
        .section(
            "",
            [
                Block::Figures(figures),
                Block::Facts(vec![("chain_id", cells::id_cell(status.chain))]),
            ],
        )
        .section(
            "Recent transactions",
            [recent_transactions(visit, &blocks).await],
        );
    Ok(
        add_blocks_section(page, "Recent blocks", &blocks, RECENT_ROWS_SHOWN)
            .section("Validators", [validators]),
    )
}

pub(super) async fn block_list_page(visit: &Visit<'_>, query: &Params) -> Result<Document> {
    let last = query
        .parse_optional::<u64>("before")?
        .unwrap_or(u64::MAX)
        .saturating_sub(1)
        .min(visit.status.height);
    Ok(add_blocks_section(
        Document::new("Blocks"),
        "",
        &newest_blocks(visit, last, ROWS_PER_PAGE).await?,
        ROWS_PER_PAGE,
    ))
}
