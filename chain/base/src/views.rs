//! Results of the RPC methods that the store's commands call too.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::encoded::{Bytes, Hex};

/// Diagnostics of a validator, for `wmall support bundle`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReportView {
    /// The effective settings, one per line.
    pub settings: String,
    /// Metrics in the Prometheus text format.
    pub metrics: String,
    /// The most recent log lines.
    pub log: String,
}

/// A block's header and transaction ids.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BlockView {
    /// Height of the block.
    pub height: u64,
    /// Hash of the block.
    pub hash: Hex,
    /// The encoded header, from which the hash can be recomputed as described in docs/formats.md.
    pub header: Bytes,
    /// Hash of the previous block.
    pub parent: Hex,
    /// Epoch of the block.
    pub epoch: u64,
    /// Block time, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Whether the block is final, that is, covered by a stable checkpoint.
    pub is_final: bool,
    /// Ids of the receipts: those of the executed transactions in order, then those of scheduled actions.
    pub transactions: Vec<Hex>,
}
