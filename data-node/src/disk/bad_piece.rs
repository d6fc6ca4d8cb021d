//! The rule by which a piece that can't be read, or has rotted, stays or goes.

use wmall_kv::StoreError;

use super::index::{IndexReader, PieceLocation, PieceState};
use super::stats::DiskStats;

/// Whether a bad piece stays until another takes its place: its chunk is committed, or may be. It can be the
/// last one, and a disk may read a sector at a later try. An index that was built anew knows of no commit
/// before the metadata nodes have been asked about all pieces.
pub(super) fn must_stay(
    located: &PieceLocation,
    reader: &IndexReader,
    stats: &DiskStats,
) -> Result<bool, StoreError> {
    Ok(located.state != PieceState::Staged || stats.walking() || reader.feed()?.is_none())
}
