//! Accounts for every byte that the responding disks use.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_placement::PoolNeed;
use wmall_proto::PoolId;
use wmall_proto::insight::{ChunkKeepReason, KeptChunks};

/// A category of used disk space.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ByteKind {
    /// One copy of the chunks of current objects and pinned files.
    Live,
    /// The extra replicas and parity shards of the chunks of current objects and pinned files.
    Redundancy,
    /// Noncurrent versions of objects. The bytes of this kind, and of all kinds below, include
    /// replicas and parity.
    OldVersions,
    /// Removed objects in their undelete period.
    Removed,
    /// The committed parts of unfinished uploads.
    Staged,
    /// Chunks without a reference, in their grace period.
    AwaitingDeletion,
    /// Pieces that are on a disk but not listed in the metadata. They belong to uploads in
    /// progress, to deleted chunks, or to slots that have moved to another disk.
    Unlisted,
    /// Deleted pieces in segment files, and the record headers and unused ends of full segments.
    AwaitingCompaction,
    /// Pieces that are counted under another kind, but that no responding disk stores. The number
    /// of bytes is negative, so that the total matches what the disks report.
    Missing,
}

impl ByteKind {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Live => "live",
            Self::Redundancy => "redundancy",
            Self::OldVersions => "old_versions",
            Self::Removed => "removed",
            Self::Staged => "staged",
            Self::AwaitingDeletion => "awaiting_deletion",
            Self::Unlisted => "unlisted",
            Self::AwaitingCompaction => "awaiting_compaction",
            Self::Missing => "missing",
        }
    }
}

/// The disk space of one kind of data.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ByteAccount {
    /// What the bytes are.
    pub kind: ByteKind,
    /// Disk space in bytes.
    pub bytes: i64,
    /// When the last of these bytes are deleted, in milliseconds since the Unix epoch. Null if no timer decides that.
    pub deleted_by_ms: Option<u64>,
}

/// The figures from which used disk space is broken down by `ByteKind`.
pub struct DiskSpaceFigures<'a> {
    pub pools: &'a [(PoolId, PoolNeed)],
    pub kept: &'a KeptChunks,
    /// Total size of the stored pieces, as reported by the responding disks. `dead_bytes` is the
    /// rest of their used space, mostly deleted pieces that await compaction.
    pub piece_bytes: u64,
    pub dead_bytes: u64,
    pub condemned_grace_ms: u64,
    /// The time by which every upload that is now in progress will have expired, so that its
    /// uncommitted pieces can be deleted. `None` while deletion is suspended.
    pub fenced_by_ms: Option<u64>,
}

impl DiskSpaceFigures<'_> {
    /// Sums the disk space of the chunks that are kept for `reason`, across all pools.
    fn space_of_kept_chunks(&self, kind: ByteKind, reason: ChunkKeepReason) -> ByteAccount {
        let mut account = ByteAccount {
            kind,
            bytes: 0,
            deleted_by_ms: None,
        };
        for (id, pool) in self.pools {
            if let Some(kept) = self.kept.get(&(*id, reason)) {
                account.bytes += pool.scheme.stored_bytes(kept.bytes) as i64;
                account.deleted_by_ms = account
                    .deleted_by_ms
                    .max(Some(kept.until_ms.saturating_add(self.condemned_grace_ms)));
            }
        }

        account
            .deleted_by_ms
            .take_if(|_| reason == ChunkKeepReason::OldVersion || self.fenced_by_ms.is_none());
        account
    }

    /// Returns one account per `ByteKind`. The accounts add up to `piece_bytes` plus `dead_bytes`.
    pub fn breakdown_by_kind(&self) -> Vec<ByteAccount> {
        let plain = |kind, bytes| ByteAccount {
            kind,
            bytes,
            deleted_by_ms: None,
        };

        let mut live = 0;
        let mut redundancy = 0;
        for (id, pool) in self.pools {
            let kept = self.kept.iter().filter(|((pool_id, _), _)| pool_id == id);
            let bytes = pool
                .bytes
                .saturating_sub(kept.map(|(_, kept)| kept.bytes).sum());
            live += bytes as i64;
            redundancy += (pool.scheme.stored_bytes(bytes) - bytes) as i64;
        }

        let mut all = vec![
            plain(ByteKind::Live, live),
            plain(ByteKind::Redundancy, redundancy),
            self.space_of_kept_chunks(ByteKind::OldVersions, ChunkKeepReason::OldVersion),
            self.space_of_kept_chunks(ByteKind::Removed, ChunkKeepReason::Undelete),
            self.space_of_kept_chunks(ByteKind::Staged, ChunkKeepReason::Upload),
            self.space_of_kept_chunks(ByteKind::AwaitingDeletion, ChunkKeepReason::Deletion),
        ];

        let [pieces, dead] = [self.piece_bytes, self.dead_bytes]
            .map(|bytes| i64::try_from(bytes).unwrap_or(i64::MAX));
        let surplus = pieces - all.iter().map(|account| account.bytes).sum::<i64>();

        all.extend([
            ByteAccount {
                kind: ByteKind::Unlisted,
                bytes: surplus.max(0),
                deleted_by_ms: self.fenced_by_ms.filter(|_| surplus > 0),
            },
            plain(ByteKind::AwaitingCompaction, dead),
            plain(ByteKind::Missing, surplus.min(0)),
        ]);
        all
    }
}
