//! Decides whether a corrupt or unreadable piece is kept or discarded.

use wmall_kv::StoreError;

use super::index::{IndexReader, PieceLocation, PieceState};
use super::stats::DiskStats;

/// Returns whether a bad piece must be kept until it is replaced, because its chunk is or may be committed.
///
/// The piece could be the last one left, and an unreadable sector may be readable on a later attempt. A
/// rebuilt index knows of no commits until all its pieces have been reconciled with the metadata nodes, so
/// until then every piece is kept.
pub(super) fn must_keep_bad_piece(
    located: &PieceLocation,
    reader: &IndexReader,
    stats: &DiskStats,
) -> Result<bool, StoreError> {
    Ok(located.state != PieceState::Staged
        || stats.is_reconciling()
        || reader.feed_position_and_epoch()?.is_none())
}
