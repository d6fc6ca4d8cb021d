//! The chain's head with its validators, and the list of blocks.

use serde_json::json;
use wmall_chain_api::{ChainApiClient, StatusView};
use wmall_pages::{Block, Cell, Document};
use wmall_proto::health::span;
use wmall_runtime::clock::now_ms;

use super::path::ROWS;
use crate::cells::{self, badge, count, none};
use crate::error::Result;
use crate::http::Params;
use crate::names::short;
use crate::site::Visit;

const RECENT: u64 = 8;

pub(super) fn stage(is_final: bool) -> Cell {
    if is_final { badge("final", "stable") } else { badge("ordered", "warning") }
}

/// Returns the table of up to `rows` blocks that end with `last`, and the link to older ones.
async fn table(visit: &Visit<'_>, last: u64, rows: u64) -> Result<[Block; 2]> {
    let first = last.saturating_sub(rows - 1).max(1);
    let blocks = visit.rpc.blocks(first, (last + 1 - first) as u32).await?;
    let rows = blocks.iter().rev().map(|block| {
        let hash = Cell::new(short(&block.hash.to_string()), block.hash.to_string()).class("id");
        [
            cells::block(block.height),
            cells::time(block.time_ms),
            hash,
            stage(block.is_final),
            count(block.transactions.len() as u64),
        ]
    });
    let older = (first > 1).then(|| ("older", format!("/blocks?before={first}")));
    let columns = ["height", "time", "hash", "stage", "transactions"];
    Ok([
        Block::table(("blocks", "The chain has no blocks yet."), columns, rows),
        Block::Links(older.into_iter().collect()),
    ])
}

fn validator((address, status): (String, Option<StatusView>)) -> [Cell; 5] {
    let Some(status) = status else {
        return [Cell::text(address), badge("not responding", "danger"), none(), none(), none()];
    };
    let grade = match status.state.as_str() {
        "active" | "watching" => "stable",
        "diverged" | "forked" => "danger",
        _ => "warning",
    };
    let connected =
        Cell::new(format!("{} of {}", status.connected, status.validators), status.connected).class("number");
    [
        Cell::text(&status.name),
        badge(&status.state, grade),
        count(status.final_height),
        count(status.persisted_height),
        connected,
    ]
}

pub(super) async fn head(visit: &Visit<'_>) -> Result<Document> {
    let status = &visit.status;
    let age = now_ms().saturating_sub(status.block_time_ms);
    let lag = if visit.lag == 0 { "up to date".into() } else { format!("{} blocks behind", visit.lag) };
    let figures = vec![
        ("final_height", if status.final_height == 0 { count(0) } else { cells::block(status.final_height) }),
        ("last_block", Cell::new(format!("{} ago", span(age)), status.block_time_ms)),
        ("this_view", Cell::new(lag, json!({ "lag_blocks": visit.lag, "validator": status.name }))),
        (
            "validators_connected",
            Cell::new(format!("{} of {}", status.connected, status.validators), status.connected),
        ),
        ("epoch", count(status.epoch)),
        ("waiting_transactions", count(status.pool)),
    ];
    let columns = ["validator", "state", "final_height", "archived_height", "connected"];
    let validators = visit.site.statuses().into_iter().map(validator);
    let validators =
        Block::table(("validators", "The validators have not responded yet."), columns, validators);
    Ok(Document::new("Chain")
        .live()
        .section("", [Block::Figures(figures), Block::Facts(vec![("chain_id", cells::id(status.chain))])])
        .section("Recent blocks", table(visit, status.height, RECENT).await?)
        .section("Validators", [validators]))
}

pub(super) async fn blocks(visit: &Visit<'_>, query: &Params) -> Result<Document> {
    let last =
        query.optional::<u64>("before")?.unwrap_or(u64::MAX).saturating_sub(1).min(visit.status.height);
    Ok(Document::new("Blocks").section("", table(visit, last, ROWS as u64).await?))
}
