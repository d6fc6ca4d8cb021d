//! Index entries: the location, state and retention timestamp of a piece.

use wmall_journal::{Journal, Position};
use wmall_proto::UploadId;
use wmall_proto::chunk::Shard;
use wmall_proto::feed::PoolChunk;
use wmall_proto::lease::OpenLeases;

use crate::disk::piece::{PieceHeader, header_length};

/// The state of a piece on its disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PieceState {
    /// Stored, but its chunk is not known to be committed, or has been deleted.
    Staged,
    /// Its chunk is committed.
    Live,
    /// Deleted; its tombstone is not durable yet.
    Trash,
}

/// Journal location and attributes of a stored piece.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PieceLocation {
    pub(crate) position: Position,
    pub(crate) length: u32,
    pub(crate) slot: u8,
    /// Shard details; `None` for a replica.
    pub(crate) shard: Option<Shard>,
    /// Replica set version under which a shard was written; 0 for a replica, which is valid in any slot.
    pub(crate) row_version: u64,
    pub(crate) state: PieceState,
}

impl PieceLocation {
    /// Returns whether the piece can serve `slot`. A replica can serve any slot, a shard only its own.
    pub(crate) fn can_serve_slot(&self, slot: u8) -> bool {
        self.shard.is_none() || self.slot == slot
    }

    /// Returns whether this shard supersedes an incoming one, which is for another slot and an older replica
    /// set version. This happens when a slot moves during a slow write.
    pub(super) fn supersedes(&self, header: &PieceHeader) -> bool {
        self.shard.is_some() && self.slot != header.slot && self.row_version > header.row_version
    }

    /// Returns whether this piece has the digest and shard details given in `header`.
    pub(crate) fn matches_header(&self, header: &PieceHeader) -> bool {
        self.digest(&header.key()) == header.digest() && self.shard == header.shard
    }

    /// Returns the offset of the piece's data within its segment.
    pub(crate) fn payload_offset(&self) -> u64 {
        Journal::payload_offset(self.position, header_length(self.shard.as_ref()))
    }

    /// Returns the expected digest of the piece's data.
    pub(crate) fn digest(&self, key: &PoolChunk) -> [u8; 32] {
        self.shard.map_or(key.chunk.0, |s| s.digest)
    }

    pub(crate) fn record_bytes(&self) -> u64 {
        Journal::record_bytes(header_length(self.shard.as_ref()), self.length as usize)
    }
}

/// A piece's location and retention timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct IndexEntry {
    pub(crate) location: PieceLocation,
    /// Retention timestamp: the latest start of any upload that got a receipt for the piece, in milliseconds
    /// since the Unix epoch. The piece is kept until the upload fence passes it.
    pub(crate) held_until_ms: u64,
    /// Set if leased uploads hold the piece, which may then be deleted before the upload fence.
    pub(crate) leased: Option<LeasedHolders>,
}

/// Tells the leased uploads that hold a piece from the others, in a fixed size.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LeasedHolders {
    /// The leased uploads started between this time and the retention timestamp.
    pub(crate) first_ms: u64,
    /// The latest start of any other upload.
    pub(crate) others_until_ms: u64,
}

impl IndexEntry {
    /// Retains the piece for one more upload. An untracked lease counts as no lease, which is always safe.
    pub(super) fn held_for(self, upload: UploadId, tracks_leases: bool) -> Self {
        let start_ms = upload.started_ms();
        let leased = match (self.leased, tracks_leases && upload.is_leased()) {
            (None, false) => None,
            (None, true) => Some(LeasedHolders {
                first_ms: start_ms,
                others_until_ms: self.held_until_ms,
            }),
            (Some(known), true) => Some(LeasedHolders {
                first_ms: known.first_ms.min(start_ms),
                ..known
            }),
            (Some(known), false) => Some(LeasedHolders {
                others_until_ms: known.others_until_ms.max(start_ms),
                ..known
            }),
        };

        Self {
            held_until_ms: self.held_until_ms.max(start_ms),
            leased,
            ..self
        }
    }

    /// Returns whether an upload that got a receipt for the piece may still commit.
    pub(super) fn is_held(&self, fenced_before_ms: u64, leases: Option<&OpenLeases>) -> bool {
        if self.held_until_ms < fenced_before_ms {
            return false;
        }

        self.leased.zip(leases).is_none_or(|(holders, leases)| {
            let starts = holders.first_ms.max(fenced_before_ms)..=self.held_until_ms;
            holders.others_until_ms >= fenced_before_ms || leases.may_commit(starts)
        })
    }
}
