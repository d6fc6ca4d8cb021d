//! Lists the pieces on a disk. Used only to rebuild lost metadata.

use std::sync::Arc;

use wmall_manifest::{begins_block, may_be_block};
use wmall_proto::feed::PoolChunk;
use wmall_proto::rpc::{HeldPiece, PieceCheck, PiecePage};
use wmall_proto::{ErrorCode, RpcError};

use crate::disk::{DiskStore, PieceLocation, PieceState};

/// Maximum number of pieces per page.
const PIECES_PER_PAGE: usize = 1024;
/// Number of leading bytes needed to recognize a manifest block.
const MANIFEST_PREFIX_BYTES: usize = 16;

/// Returns a page of the pieces on the node's disk at index `disk`. Blocking: reads the start of each piece
/// whose length could be that of a manifest block.
pub(crate) fn list_pieces(
    disks: &[Arc<DiskStore>],
    disk: u32,
    after: Option<&PoolChunk>,
) -> Result<PiecePage, RpcError> {
    let store = disks
        .get(disk as usize)
        .ok_or_else(|| RpcError::not_found(format!("disk number {disk}")))?;
    let failed = |e: &dyn std::fmt::Display| {
        RpcError::new(
            ErrorCode::Corrupt,
            format!("cannot read the index of disk {}: {e}", store.name),
        )
    };
    let keys = store
        .list_pieces(after, PIECES_PER_PAGE)
        .map_err(|e| failed(&e))?;
    let next = keys
        .last()
        .copied()
        .filter(|_| keys.len() == PIECES_PER_PAGE);

    let mut pieces = Vec::with_capacity(keys.len());
    for key in keys {
        // Skip trash, which is about to be deleted.
        let Some(located) = store.locate(&key)? else {
            continue;
        };
        pieces.push(HeldPiece {
            key,
            length: located.length,
            slot: located.slot,
            shard: located.shard,
            committed: located.state == PieceState::Live,
            block: may_hold_manifest_block(store, &key, &located),
        });
    }

    let incarnation = store.superblock.incarnation;
    Ok(PiecePage {
        incarnation,
        pieces,
        next,
        disks: disks.len() as u32,
    })
}

/// Returns whether a piece may belong to a manifest block, judging by its first bytes.
///
/// An unreadable replica gives false, since other replicas can be checked. In an erasure-coded
/// chunk only the first shard has the identifying bytes. If that shard is corrupt, or too short to
/// hold them, the result is therefore true.
fn may_hold_manifest_block(store: &DiskStore, key: &PoolChunk, located: &PieceLocation) -> bool {
    let chunk_length = located.shard.map_or(located.length, |s| s.chunk_length);
    if !may_be_block(chunk_length) || !located.can_serve_slot(0) {
        return false;
    }

    let begins = || {
        store
            .read(located, 0, MANIFEST_PREFIX_BYTES)
            .is_ok_and(|bytes| begins_block(&bytes))
    };
    let short = (located.length as usize) < MANIFEST_PREFIX_BYTES;
    let doubtful = || {
        located.shard.is_some()
            && (short || !matches!(store.check_piece(key), Ok(PieceCheck::Good)))
    };
    begins() || doubtful()
}
