//! Fingerprints of chunk id ranges, which let a data node check cheaply that it has every piece it should.
//!
//! The same fingerprint is computed from the metadata and from the disk's index. Only ranges that differ are
//! split and compared again. A fingerprint shows that pieces are present, not that they are intact: scrubs
//! and challenges check the content.

use bincode::{Decode, Encode};

use crate::ids::{ChunkId, DiskId, PoolId};

/// A range with at most this many chunks is listed id by id instead of being split further.
pub const LISTED: u64 = 256;
/// Number of parts into which a differing range is split.
pub const PARTS: u16 = 16;

/// A range of a pool's chunk ids, both ends inclusive.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Range {
    /// Pool of the chunks.
    pub pool: PoolId,
    /// The first id.
    pub low: ChunkId,
    /// The last id.
    pub high: ChunkId,
}

impl Range {
    /// Splits the range into [`PARTS`] equal parts by the first 64 bits of the ids. A range that is too
    /// narrow to split is returned whole.
    pub fn cut(&self) -> Vec<Self> {
        let low = id_prefix(&self.low);
        let high = id_prefix(&self.high);
        // Ids are hashes, so the first 64 bits are enough to split by. A range whose ends barely
        // differ in those bits is not worth splitting.
        let width = (high - low) / u64::from(PARTS);
        if width == 0 {
            return vec![self.clone()];
        }

        let part_start = |part: u64| ChunkId(id_with_prefix(low + part * width, 0));
        let parts = u64::from(PARTS);
        let part = |i: u64| Self {
            pool: self.pool,
            low: if i == 0 { self.low } else { part_start(i) },
            high: if i + 1 == parts {
                self.high
            } else {
                ChunkId(id_with_prefix(low + (i + 1) * width - 1, 0xff))
            },
        };
        (0..parts).map(part).collect()
    }
}

/// Returns the first 64 bits of `id`, big-endian.
fn id_prefix(id: &ChunkId) -> u64 {
    id.0.first_chunk()
        .map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

/// Builds an id from its first 64 bits, and fills the remaining bytes with `rest`.
fn id_with_prefix(head: u64, rest: u8) -> [u8; 32] {
    let mut id = [rest; 32];
    id[..8].copy_from_slice(&head.to_be_bytes());
    id
}

/// Fingerprint of a set of chunks: their count and the sum of their hashes. It does not depend on order or
/// grouping.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct RangeSum {
    /// Number of chunks.
    pub count: u64,
    /// The sum, modulo 2^128, of the first 16 bytes, little-endian, of BLAKE3("wmall.range.v1" ‖ id).
    pub sum: u128,
}

impl RangeSum {
    /// Adds a chunk to the fingerprint.
    pub fn add(&mut self, chunk: &ChunkId) {
        let mut hasher = blake3::Hasher::new();
        hasher.update(b"wmall.range.v1");
        hasher.update(&chunk.0);
        let hash = hasher.finalize();

        let part = hash
            .as_bytes()
            .first_chunk::<16>()
            .map_or(0, |bytes| u128::from_le_bytes(*bytes));
        self.count += 1;
        self.sum = self.sum.wrapping_add(part);
    }
}

/// A disk's fingerprint of the pieces that it holds in a range.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RangeClaim {
    /// Disk that makes the claim.
    pub disk: DiskId,
    /// Range of chunk ids covered.
    pub range: Range,
    /// Position in the commit feed that the disk has reached.
    pub feed: u64,
    /// Fingerprint of the disk's pieces in the range.
    pub sum: RangeSum,
}

/// Result of comparing a [`RangeClaim`] with the metadata.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum RangeVerdict {
    /// The fingerprints match.
    Same,
    /// The fingerprints differ. Split the range and compare its parts.
    Differs,
    /// The fingerprints differ, and these are the chunks that the disk should hold: at most [`LISTED`].
    Chunks(Vec<ChunkId>),
    /// The range cannot be compared now, because part of it has just changed or is being copied to the disk.
    NotNow,
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn fingerprint_is_pinned() {
        let mut sum = RangeSum::default();
        sum.add(&ChunkId([7; 32]));
        assert_eq!(
            sum,
            RangeSum {
                count: 1,
                sum: 93_744_635_977_919_074_559_466_529_500_130_001_880
            }
        );
    }

    proptest! {
        #[test]
        fn cut_partitions_the_range(low: u64, high: u64, id: [u8; 32]) {
            let (low, high) = (low.min(high), low.max(high));
            let pool = PoolId(1);
            let whole = Range { pool, low: ChunkId(id_with_prefix(low, 0)), high: ChunkId(id_with_prefix(high, 0xff)) };

            let parts = whole.cut();
            prop_assert_eq!(parts[0].low, whole.low);
            prop_assert_eq!(parts[parts.len() - 1].high, whole.high);

            let chunk = ChunkId(id);
            let holding = parts.iter().filter(|r| r.low <= chunk && chunk <= r.high).count();
            let inside = whole.low <= chunk && chunk <= whole.high;
            prop_assert_eq!(holding, usize::from(inside));
        }

        #[test]
        fn sums_do_not_depend_on_order(mut ids in proptest::collection::vec(any::<[u8; 32]>(), 0..20)) {
            let sum = |ids: &[[u8; 32]]| {
                let mut sum = RangeSum::default();
                ids.iter().for_each(|id| sum.add(&ChunkId(*id)));
                sum
            };

            let before = sum(&ids);
            ids.reverse();
            prop_assert_eq!(sum(&ids), before);
        }
    }
}
