//! State snapshots: an index file, and part files that hold the state's leaves, split by key prefix.
//!
//! The roots of the parts combine to the state root that a quorum has signed. Each part can therefore be
//! verified on its own, whatever its source, and an unchanged part is the same file as in the previous
//! snapshot. A snapshot also includes the leaves of the block history tree, so that a validator that starts
//! from it can prove old blocks like any other validator.

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use wmall_ledger::{
    Checkpoint, Frontier, Key, KeyRange, decode, encode, join_ranges, part_bits, range_root,
};
use wmall_proto::FileId;
use wmall_rbft::{ChainId, Digest, Sequence};

const INDEX_V1_MAGIC: &[u8; 16] = b"wmall.snapshot.1";
/// Magic bytes of a version 2 index, which lists the key range of each part.
const INDEX_V2_MAGIC: &[u8; 16] = b"wmall.snapshot.2";
/// The first value in the encoding of a version 2 index. A version 1 index starts with its height
/// instead, so a decoder can tell the two apart even without the file's magic bytes.
const INDEX_V2_MARKER: Sequence = Sequence(u64::MAX);
/// Maximum size of a snapshot index in bytes.
pub const MAX_INDEX: u64 = 32 << 20;
/// Bytes that precede a leaf's value in a part: the 32-byte key and a 4-byte length.
pub(crate) const LEAF_HEADER_BYTES: usize = 36;

/// A leaf of the state tree: a key and its value.
pub type Leaf = (Key, Vec<u8>);

/// The index entry for one part of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SnapshotPart {
    /// Id of the file that holds the part's leaves.
    pub file: FileId,
    /// Merkle root over the part's leaves.
    pub root: Digest,
    /// Number of leaves in the part.
    pub leaves: u64,
}

/// The index of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotIndex {
    /// Height of the checkpoint whose state the snapshot holds.
    pub sequence: Sequence,
    /// Id of the file with the leaves of the block history tree (the chain id and all blocks up to the
    /// checkpoint), 32 bytes each.
    pub history: FileId,
    /// The parts, in key order.
    pub parts: Vec<SnapshotPart>,
    /// The key range of each part. Empty in version 1, where all ranges have [`part_bits`] bits.
    pub ranges: Vec<KeyRange>,
}

impl Encode for SnapshotIndex {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let Self {
            sequence,
            history,
            parts,
            ranges,
        } = self;
        if ranges.is_empty() {
            (sequence, history, parts).encode(encoder)
        } else {
            (INDEX_V2_MARKER, ranges, sequence, history, parts).encode(encoder)
        }
    }
}

impl<C> Decode<C> for SnapshotIndex {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let mut sequence = Sequence::decode(decoder)?;
        let mut ranges = Vec::new();
        if sequence == INDEX_V2_MARKER {
            (ranges, sequence) = Decode::decode(decoder)?;
            if ranges.is_empty() {
                return Err(DecodeError::Other(
                    "a version 2 snapshot index has no ranges",
                ));
            }
        }

        Ok(Self {
            sequence,
            history: Decode::decode(decoder)?,
            parts: Decode::decode(decoder)?,
            ranges,
        })
    }
}

bincode::impl_borrow_decode!(SnapshotIndex);

/// The reason why a snapshot is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadSnapshot {
    /// The index is malformed, or belongs to another chain or format version.
    #[error("invalid snapshot index: {0}")]
    Index(String),
    /// The index does not match the checkpoint's height, leaf count or state root.
    #[error("the snapshot does not match the checkpoint's state")]
    OtherState,
    /// The part with this number does not match the index.
    #[error("part {0} of the snapshot does not match the index")]
    Part(usize),
    /// The block history does not match the checkpoint.
    #[error("the snapshot's block history does not match the checkpoint")]
    History,
}

impl SnapshotIndex {
    /// Encodes the index as a file for `chain`.
    pub fn to_bytes(&self, chain: &ChainId) -> Vec<u8> {
        let magic = if self.ranges.is_empty() {
            INDEX_V1_MAGIC
        } else {
            INDEX_V2_MAGIC
        };
        [&magic[..], &chain.0.0, &encode(self)].concat()
    }

    /// Decodes an index file, and checks that it belongs to `chain`.
    pub fn read(bytes: &[u8], chain: &ChainId) -> Result<Self, BadSnapshot> {
        let body = bytes
            .strip_prefix(INDEX_V1_MAGIC)
            .or_else(|| bytes.strip_prefix(INDEX_V2_MAGIC));
        let body = body.and_then(|rest| rest.strip_prefix(&chain.0.0));
        let body = body.ok_or_else(|| {
            BadSnapshot::Index("it belongs to another chain or has an unsupported version".into())
        })?;
        decode(body).map_err(|e| BadSnapshot::Index(e.to_string()))
    }

    /// Returns the total number of leaves in all parts.
    pub fn leaves(&self) -> u64 {
        self.parts
            .iter()
            .fold(0, |sum, part| sum.saturating_add(part.leaves))
    }

    /// Verifies that the parts' roots combine to the checkpoint's state root.
    pub fn check(&self, checkpoint: &Checkpoint) -> Result<(), BadSnapshot> {
        let uniform = 1u64 << part_bits(checkpoint.leaves);
        let count = self.parts.len() as u64;
        let is_part_count_valid = match self.ranges.len() as u64 {
            0 => count == uniform,
            // Bound the number of parts. Only large parts are split, and halving one repeatedly
            // adds at most one part for each of the 256 key bits.
            ranges => count == ranges && count <= uniform + 256 * (1 + checkpoint.leaves / 1024),
        };

        let bits = part_bits(self.leaves());
        let roots = self
            .parts
            .iter()
            .enumerate()
            .map(|(number, part)| (self.key_range_of_part(number, bits), part.root));
        let matches_checkpoint = self.sequence == checkpoint.sequence
            && self.leaves() == checkpoint.leaves
            && is_part_count_valid
            && join_ranges(roots) == Some(checkpoint.state);
        if matches_checkpoint {
            Ok(())
        } else {
            Err(BadSnapshot::OtherState)
        }
    }

    /// Returns the key range of part `number`. A version 1 index lists no ranges, so the range is
    /// then the keys whose first `bits` bits equal `number`.
    fn key_range_of_part(&self, number: usize, bits: u8) -> KeyRange {
        self.ranges.get(number).copied().unwrap_or_else(|| {
            let prefix = (number as u64)
                .checked_shl(u64::BITS - u32::from(bits))
                .unwrap_or(0);
            let mut first = [0; 32];
            first[..8].copy_from_slice(&prefix.to_be_bytes());
            KeyRange {
                first,
                depth: bits.into(),
            }
        })
    }

    /// Returns the numbers of the parts whose key ranges overlap `keys`.
    ///
    /// Internal and unstable.
    #[doc(hidden)]
    pub fn parts_overlapping(&self, keys: &std::ops::RangeInclusive<Key>) -> Vec<usize> {
        let bits = part_bits(self.leaves());
        let overlaps = |number: &usize| {
            let range = self.key_range_of_part(*number, bits);
            keys.contains(&range.first) || range.contains(keys.start())
        };
        (0..self.parts.len()).filter(overlaps).collect()
    }

    /// Decodes part `number` and verifies its leaves against the index.
    pub fn read_part(&self, number: usize, bytes: &[u8]) -> Result<Vec<Leaf>, BadSnapshot> {
        let range = self.key_range_of_part(number, part_bits(self.leaves()));
        let bad_part = || BadSnapshot::Part(number);
        let part = self.parts.get(number).ok_or_else(bad_part)?;
        let leaves = read_leaves(bytes).ok_or_else(bad_part)?;

        let in_order = leaves.is_sorted_by(|(a, _), (b, _)| a < b);
        let in_range = leaves.iter().all(|(key, _)| range.contains(key));
        let root = || range_root(&range, leaves.iter().map(|(key, value)| (key, value)));
        if leaves.len() as u64 == part.leaves && in_order && in_range && root() == part.root {
            Ok(leaves)
        } else {
            Err(bad_part())
        }
    }
}

/// Appends a leaf to an encoded part: the key, the value's length as a little-endian `u32`, and the value.
pub fn write_leaf(part: &mut Vec<u8>, (key, value): &Leaf) {
    part.extend(key);
    part.extend((value.len() as u32).to_le_bytes());
    part.extend(value);
}

fn read_leaves(mut bytes: &[u8]) -> Option<Vec<Leaf>> {
    let mut leaves = Vec::with_capacity(bytes.len() / (2 * LEAF_HEADER_BYTES));
    while !bytes.is_empty() {
        let (key, rest) = bytes.split_first_chunk::<32>()?;
        let (length, rest) = rest.split_first_chunk::<4>()?;
        let (value, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        leaves.push((*key, value.to_vec()));
        bytes = rest;
    }
    Some(leaves)
}

/// Verifies the leaves of the block history tree against a checkpoint.
pub fn check_history(
    leaves: impl Iterator<Item = Digest>,
    checkpoint: &Checkpoint,
) -> Result<(), BadSnapshot> {
    let mut history = Frontier::default();
    leaves.for_each(|leaf| history.push_leaf(leaf));
    let is_whole = history.count() == checkpoint.sequence.0.saturating_add(1);
    if is_whole && history.root() == checkpoint.history {
        Ok(())
    } else {
        Err(BadSnapshot::History)
    }
}
