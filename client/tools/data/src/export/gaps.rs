//! Gaps, which arise when the export of a chain does not end at the block from which the successor
//! chain starts.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_chain_api::Hex;

/// How an export differs from the history that a successor has inherited.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum GapKind {
    /// The export has not read these blocks.
    Missing,
    /// The export has read these blocks, but the successor starts before them.
    Undone,
}

/// A range of an earlier chain's blocks on which the export and the successor chain disagree.
/// Either the export lacks these blocks, or it has them and the successor has discarded them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ExportGap {
    /// The earlier chain's id.
    pub chain: Hex,
    /// Whether the blocks are missing from the export or were undone by the successor.
    pub kind: GapKind,
    /// The first block.
    pub first_height: u64,
    /// The last block. It is known only for the direct predecessor.
    pub last_height: Option<u64>,
}

/// Returns the blocks of an earlier chain that the export lacks, or that the successor chain has
/// discarded. `complete` is the last fully exported height, and `begun` the last partly exported
/// one. `inherited` is the height from which the successor starts, if known.
pub(super) fn find_export_gaps(
    chain: Hex,
    (complete, begun): (u64, u64),
    inherited: Option<u64>,
) -> Vec<ExportGap> {
    let mut gaps = Vec::new();
    if inherited.is_none_or(|last| complete < last) {
        gaps.push(ExportGap {
            chain,
            kind: GapKind::Missing,
            first_height: complete + 1,
            last_height: inherited,
        });
    }

    if let Some(last) = inherited.filter(|last| begun > *last) {
        gaps.push(ExportGap {
            chain,
            kind: GapKind::Undone,
            first_height: last + 1,
            last_height: Some(begun),
        });
    }

    gaps
}
