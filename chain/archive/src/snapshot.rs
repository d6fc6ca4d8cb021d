//! Snapshots of the state: an index, and the leaves in parts by the first bits of their keys.
//!
//! The roots of the parts lead to the state root that a quorum has signed. So each part proves itself alone,
//! from whichever source it comes, and one that has not changed since is the same file as before. Beside the
//! state there are the leaves of the tree over all blocks, by which a validator that begins here proves old
//! blocks as the others do.

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use wmall_ledger::{Checkpoint, Frontier, Key, KeyRange, decode, encode, join_ranges, part_bits, range_root};
use wmall_proto::FileId;
use wmall_rbft::{ChainId, Digest, Sequence};

const MAGIC: &[u8; 16] = b"wmall.snapshot.1";
/// Opens a version 2 index, which lists the key range of each part.
const MAGIC_2: &[u8; 16] = b"wmall.snapshot.2";
/// Stands in the place of a version 1 index's sequence, where no magic precedes the encoding.
const VERSION_2: Sequence = Sequence(u64::MAX);
/// The most bytes of an index.
pub const MAX_INDEX: u64 = 32 << 20;
/// Bytes of a leaf beside its value.
pub(crate) const HEAD: usize = 36;

/// A leaf of the state.
pub type Leaf = (Key, Vec<u8>);

/// A part of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SnapshotPart {
    /// The file with its leaves.
    pub file: FileId,
    /// The root over them.
    pub root: Digest,
    /// How many there are.
    pub leaves: u64,
}

/// The index of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotIndex {
    /// The checkpoint of whose state it is.
    pub sequence: Sequence,
    /// Leaves of the tree over the chain's id and all blocks up to there: 32 bytes each.
    pub history: FileId,
    /// The parts, in key order.
    pub parts: Vec<SnapshotPart>,
    /// The key range of each part. Empty in version 1, where all ranges have [`part_bits`] bits.
    pub ranges: Vec<KeyRange>,
}

impl Encode for SnapshotIndex {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let Self { sequence, history, parts, ranges } = self;
        if ranges.is_empty() {
            (sequence, history, parts).encode(encoder)
        } else {
            (VERSION_2, ranges, sequence, history, parts).encode(encoder)
        }
    }
}

impl<C> Decode<C> for SnapshotIndex {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (mut sequence, mut ranges) = (Sequence::decode(decoder)?, Vec::new());
        if sequence == VERSION_2 {
            (ranges, sequence) = Decode::decode(decoder)?;
            if ranges.is_empty() {
                return Err(DecodeError::Other("a version 2 snapshot index has no ranges"));
            }
        }
        Ok(Self { sequence, history: Decode::decode(decoder)?, parts: Decode::decode(decoder)?, ranges })
    }
}

bincode::impl_borrow_decode!(SnapshotIndex);

/// Files that are no snapshot of the chain's state.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadSnapshot {
    /// The index is none.
    #[error("invalid snapshot index: {0}")]
    Index(String),
    /// The roots of its parts are not those of the checkpoint's state.
    #[error("the snapshot does not match the checkpoint's state")]
    OtherState,
    /// The leaves of a part are others.
    #[error("part {0} of the snapshot does not match the index")]
    Part(usize),
    /// The leaves of the history are not those of the chain's blocks.
    #[error("the snapshot's block history does not match the checkpoint")]
    History,
}

impl SnapshotIndex {
    /// Its bytes.
    pub fn to_bytes(&self, chain: &ChainId) -> Vec<u8> {
        let magic = if self.ranges.is_empty() { MAGIC } else { MAGIC_2 };
        [&magic[..], &chain.0.0, &encode(self)].concat()
    }

    /// The index that these bytes are.
    pub fn read(bytes: &[u8], chain: &ChainId) -> Result<Self, BadSnapshot> {
        let body = bytes.strip_prefix(MAGIC).or_else(|| bytes.strip_prefix(MAGIC_2));
        let body = body.and_then(|rest| rest.strip_prefix(&chain.0.0));
        let body = body.ok_or_else(|| {
            BadSnapshot::Index("it belongs to another chain or has an unsupported version".into())
        })?;
        decode(body).map_err(|e| BadSnapshot::Index(e.to_string()))
    }

    /// Leaves of all parts.
    pub fn leaves(&self) -> u64 {
        self.parts.iter().fold(0, |sum, part| sum.saturating_add(part.leaves))
    }

    /// Whether it leads to the state of a checkpoint.
    pub fn check(&self, checkpoint: &Checkpoint) -> Result<(), BadSnapshot> {
        let uniform = 1u64 << part_bits(checkpoint.leaves);
        let count = self.parts.len() as u64;
        let is_counted = match self.ranges.len() as u64 {
            0 => count == uniform,
            // Splitting a part adds at most one part per key bit, and only large parts are split.
            ranges => count == ranges && count <= uniform + 256 * (1 + checkpoint.leaves / 1024),
        };
        let bits = part_bits(self.leaves());
        let roots = self.parts.iter().enumerate().map(|(number, part)| (self.range(number, bits), part.root));
        let is_its = self.sequence == checkpoint.sequence
            && self.leaves() == checkpoint.leaves
            && is_counted
            && join_ranges(roots) == Some(checkpoint.state);
        if is_its { Ok(()) } else { Err(BadSnapshot::OtherState) }
    }

    fn range(&self, number: usize, bits: u8) -> KeyRange {
        self.ranges.get(number).copied().unwrap_or_else(|| {
            let prefix = (number as u64).checked_shl(u64::BITS - u32::from(bits)).unwrap_or(0);
            let mut first = [0; 32];
            first[..8].copy_from_slice(&prefix.to_be_bytes());
            KeyRange { first, depth: bits.into() }
        })
    }

    /// Reads the leaves of a part, if these bytes are it.
    pub fn read_part(&self, number: usize, bytes: &[u8]) -> Result<Vec<Leaf>, BadSnapshot> {
        let range = self.range(number, part_bits(self.leaves()));
        let wrong = || BadSnapshot::Part(number);
        let part = self.parts.get(number).ok_or_else(wrong)?;
        let leaves = read_leaves(bytes).ok_or_else(wrong)?;
        let in_order = leaves.is_sorted_by(|(a, _), (b, _)| a < b);
        let in_place = leaves.iter().all(|(key, _)| range.contains(key));
        let root = || range_root(&range, leaves.iter().map(|(key, value)| (key, value)));
        if leaves.len() as u64 == part.leaves && in_order && in_place && root() == part.root {
            Ok(leaves)
        } else {
            Err(wrong())
        }
    }
}

/// Adds a leaf to the bytes of a part: key, length u32, value.
pub fn write_leaf(part: &mut Vec<u8>, (key, value): &Leaf) {
    part.extend(key);
    part.extend((value.len() as u32).to_le_bytes());
    part.extend(value);
}

fn read_leaves(mut bytes: &[u8]) -> Option<Vec<Leaf>> {
    let mut leaves = Vec::with_capacity(bytes.len() / (2 * HEAD));
    while !bytes.is_empty() {
        let (key, rest) = bytes.split_first_chunk::<32>()?;
        let (length, rest) = rest.split_first_chunk::<4>()?;
        let (value, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        leaves.push((*key, value.to_vec()));
        bytes = rest;
    }
    Some(leaves)
}

/// Checks the leaves of all blocks against a checkpoint.
pub fn check_history(
    leaves: impl Iterator<Item = Digest>,
    checkpoint: &Checkpoint,
) -> Result<(), BadSnapshot> {
    let mut history = Frontier::default();
    leaves.for_each(|leaf| history.push_leaf(leaf));
    let is_whole = history.count() == checkpoint.sequence.0.saturating_add(1);
    if is_whole && history.root() == checkpoint.history { Ok(()) } else { Err(BadSnapshot::History) }
}
