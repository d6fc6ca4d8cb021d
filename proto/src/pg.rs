//! Placement groups. Each is a slice of a pool's chunk id space whose chunks share one replica set.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{ChunkId, DiskId, PoolId};

/// Maximum number of chunk id bits that select the placement group: 65,536 groups per pool.
pub const MAX_PG_BITS: u8 = 16;
/// Default number of chunk id bits that select the placement group: 1,024 groups per pool.
pub const DEFAULT_PG_BITS: u8 = 10;

/// Number of a placement group within its pool.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Encode,
    Decode,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(transparent)]
pub struct PgId(pub u32);

impl PgId {
    /// Returns the placement group of a chunk: the first `bits` bits of its id, big-endian.
    pub fn of(chunk: &ChunkId, bits: u8) -> Self {
        let head = u32::from_be_bytes([chunk.0[0], chunk.0[1], chunk.0[2], chunk.0[3]]);
        let bits = u32::from(bits.min(MAX_PG_BITS));
        Self(if bits == 0 { 0 } else { head >> (32 - bits) })
    }

    /// Returns the smallest and largest chunk id in the placement group, both inclusive.
    pub fn range(self, bits: u8) -> (ChunkId, ChunkId) {
        let bits = u32::from(bits.min(MAX_PG_BITS));
        let mut low = [0u8; 32];
        let mut high = [0xffu8; 32];
        if bits > 0 {
            let first = self.0 << (32 - bits);
            low[..4].copy_from_slice(&first.to_be_bytes());
            high[..4].copy_from_slice(&(first | (u32::MAX >> bits)).to_be_bytes());
        }
        (ChunkId(low), ChunkId(high))
    }
}

/// Replica set of a placement group: piece `i` of every chunk in the group is stored on disk `slots[i]`.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct PgRow {
    /// Increases with every change. A write that uses an older version is rejected.
    pub version: u64,
    /// Disk assigned to each slot.
    pub slots: Vec<DiskId>,
    /// Dirty mark of each slot: the last Raft index at which the slot may have lost pieces without a repair
    /// ticket, because the disk was wiped or there were too many tickets. Unset if the slot is clean.
    pub dirty_at: Vec<Option<u64>>,
    /// For each slot that is moving, the disks that previously held it, most recent first. At most
    /// [`MAX_SOURCES`] per slot; empty once the move has finished.
    pub sources: Vec<Vec<Source>>,
}

/// Value of [`PgRow::dirty_at`] for a slot that has not been checked since the metadata was restored from a
/// snapshot. The disk may well have all its pieces.
pub const UNVERIFIED: u64 = 0;

/// Maximum number of source disks per slot, and thus of times a slot can be reassigned before a move
/// finishes.
pub const MAX_SOURCES: usize = 4;

/// A disk that a slot is moving away from. It keeps its pieces until the new disk has all of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Source {
    /// Id of the source disk.
    pub disk: DiskId,
    /// Raft index at which the slot was reassigned.
    pub since: u64,
    /// Whether the disk is known to hold every piece committed up to `since`, except those with repair
    /// tickets.
    pub vouched: bool,
}

impl PgRow {
    /// Creates a replica set at version 1, with all slots clean.
    pub fn new(slots: Vec<DiskId>) -> Self {
        let dirty_at = vec![None; slots.len()];
        let sources = vec![Vec::new(); slots.len()];
        Self {
            version: 1,
            slots,
            dirty_at,
            sources,
        }
    }

    /// Returns every disk that may hold pieces of this group, with its slot: the assigned disks first, then
    /// the sources of moving slots.
    pub fn holders(&self) -> impl Iterator<Item = (u8, DiskId)> + '_ {
        let slots = self
            .slots
            .iter()
            .enumerate()
            .map(|(i, &disk)| (i as u8, disk));
        let sources = self.sources.iter().enumerate();
        slots.chain(sources.flat_map(|(i, sources)| sources.iter().map(move |s| (i as u8, s.disk))))
    }

    /// Returns true if the disk is assigned to a slot or is the source of one.
    pub fn involves(&self, disk: DiskId) -> bool {
        self.holders().any(|(_, holder)| holder == disk)
    }

    /// Returns the slot for which the disk is a source, if any.
    pub fn source_slot_of(&self, disk: DiskId) -> Option<u8> {
        self.sources
            .iter()
            .position(|s| s.iter().any(|s| s.disk == disk))
            .map(|i| i as u8)
    }

    /// Returns a disk that held `slot` before its current move and is known to have the slot's
    /// pieces. Those pieces count towards redundancy during the move. Returns `None` if there is no
    /// such disk.
    pub fn vouching_source(&self, slot: usize) -> Option<Source> {
        self.sources.get(slot)?.iter().find(|s| s.vouched).copied()
    }

    /// Returns the slot assigned to the disk, if any.
    pub fn slot_of(&self, disk: DiskId) -> Option<u8> {
        self.slots.iter().position(|&d| d == disk).map(|i| i as u8)
    }

    /// Returns the last Raft index at which the disk's slot may have lost pieces without a repair
    /// ticket. Returns `None` if the disk has no slot, or the slot is not marked dirty.
    pub fn dirty_mark(&self, disk: DiskId) -> Option<u64> {
        self.dirty_at[usize::from(self.slot_of(disk)?)]
    }

    /// Returns the slot assigned to the disk, unless that slot is marked dirty, which means that it
    /// may have lost pieces.
    pub fn clean_slot_of(&self, disk: DiskId) -> Option<u8> {
        self.slot_of(disk)
            .filter(|slot| self.dirty_at[usize::from(*slot)].is_none())
    }
}

/// Cluster-wide id of a placement group: its pool and its number.
pub type PgKey = (PoolId, PgId);

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn chunk_is_within_its_group_range(id: [u8; 32], bits in 0..=MAX_PG_BITS) {
            let chunk = ChunkId(id);
            let pg = PgId::of(&chunk, bits);
            prop_assert!(u64::from(pg.0) < 1 << bits);

            let (low, high) = pg.range(bits);
            prop_assert!(low <= chunk && chunk <= high);
            prop_assert_eq!(PgId::of(&low, bits), pg);
            prop_assert_eq!(PgId::of(&high, bits), pg);
        }
    }
}
