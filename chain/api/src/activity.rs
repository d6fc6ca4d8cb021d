//! Parameter and result types of `chain_activity`, which lists transactions newest first, with running balances.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_chain_base::{Bytes, Hex};
use wmall_ledger::json::{Decimal, MaybeDecimal};

use crate::views::PlaceView;

/// Selects the history that `chain_activity` lists: an account's transactions, the changes to an
/// asset's supply, or the changes to its exchange rate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Feed {
    /// The transactions and scheduled actions that concern this account, with its balances.
    Account(Hex),
    /// The transactions and scheduled actions that issued or burnt this asset, or moved it into or
    /// out of the basket of assets that back POINT. The running balance in each entry is the
    /// asset's total supply.
    Supply(u32),
    /// The transactions that set this asset's exchange rate or its exchange fee mode.
    Rates(u32),
}

/// Whether a balance rose or fell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// The balance rose.
    In,
    /// The balance fell.
    Out,
}

/// Selects entries of a feed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ActivityFilter {
    /// Only entries before this position: the `next` of the previous page, or index 0 of a block.
    pub before: Option<PlaceView>,
    /// Only entries in this block or a later one.
    pub from_height: u64,
    /// Only entries that changed the balance of this asset.
    pub asset: Option<u32>,
    /// Only entries that changed a balance in this direction.
    pub direction: Option<Direction>,
}

/// The net effect of one transaction on one balance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ChangeView {
    /// Id of the asset.
    pub asset: u32,
    /// Whether the balance rose or fell.
    pub direction: Direction,
    /// The size of the change, in the asset's smallest unit.
    #[serde(with = "Decimal")]
    pub units: u64,
    /// The balance after the transaction. Null if the validator's transaction index has not caught
    /// up with the chain, or if the feed has more than a million newer entries.
    #[serde(with = "MaybeDecimal")]
    pub balance: Option<u64>,
}

impl ChangeView {
    /// Describes a change by `units`, which is negative for a debit.
    pub fn new(asset: u32, units: i128, balance: Option<u64>) -> Self {
        let direction = if units < 0 {
            Direction::Out
        } else {
            Direction::In
        };
        Self {
            asset,
            direction,
            units: units.unsigned_abs() as u64,
            balance,
        }
    }
}

/// A final transaction or scheduled action in a feed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ActivityEntry {
    /// Height of its block.
    pub height: u64,
    /// Block time, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The encoded `wmall_ledger::Transaction`. Null for a scheduled action, and if the token's role may see only its
    /// own part of the receipt.
    pub transaction: Option<Bytes>,
    /// The encoded `wmall_ledger::Receipt`.
    pub receipt: Bytes,
    /// The balances that changed. Blocks of protocol 1 do not record them.
    pub changes: Vec<ChangeView>,
}

/// One page of a feed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ActivityView {
    /// The entries, newest first.
    pub entries: Vec<ActivityEntry>,
    /// The value of `before` for the next page, which may be empty. Null on the last page.
    pub next: Option<PlaceView>,
    /// The first block in this validator's index. Older entries are not listed.
    pub first_indexed: u64,
}
