//! Chunk metadata, and the chunk entries that a client sends in a commit.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::grade::Grade;
use crate::ids::{ChunkId, DiskId, Incarnation, PoolId, UploadId};
use crate::names::NodeName;
use crate::receipt::{Receipt, ReceiptProof, SignedReceipt};
use crate::scheme::Scheme;

/// Minimum chunk size of a file, in bytes.
pub const MIN_CHUNK_SIZE: u32 = 64 << 10;
/// Maximum chunk size of a file, in bytes.
pub const MAX_CHUNK_SIZE: u32 = 16 << 20;
/// Default chunk size of a file, in bytes.
pub const DEFAULT_CHUNK_SIZE: u32 = 4 << 20;
/// Maximum number of a file's chunks in one Raft entry. Longer files are committed in parts.
pub const MAX_CHUNKS_PER_COMMIT: usize = 4096;

/// Maximum number of [`ChunkCommit`] items in one Raft entry: the file's chunks, plus the manifest block that
/// lists their ids.
pub const MAX_PIECES_PER_COMMIT: usize = MAX_CHUNKS_PER_COMMIT + 1;

/// A chunk in a commit: its id, its length and the receipts that the client holds for it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ChunkCommit {
    /// Id (content hash) of the chunk.
    pub id: ChunkId,
    /// Length of the chunk in bytes.
    pub length: u32,
    /// Version of the replica set under which all the receipts were issued.
    pub row_version: u64,
    /// BLAKE3 digest of each slot's shard. Empty in a replicated pool.
    pub digests: Vec<PieceDigest>,
    /// At most one receipt per slot. An empty list claims that the chunk is already committed.
    pub receipts: Vec<ReceiptProof>,
}

/// BLAKE3-256 digest of a shard. The digest of a replica is the chunk id.
pub type PieceDigest = [u8; 32];

/// Placeholder for an unknown digest: no disk issued a receipt for the piece, or the digest was lost with the
/// metadata.
pub const UNKNOWN_DIGEST: PieceDigest = [0; 32];

/// Fields that describe a shard, in addition to its chunk and slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Shard {
    /// BLAKE3 digest of the shard.
    pub digest: PieceDigest,
    /// Length of the whole chunk in bytes.
    pub chunk_length: u32,
}

/// The state machine's record of a committed chunk in one pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct ChunkRecord {
    /// Length of the chunk in bytes.
    pub length: u32,
    /// Number of references from committed files and from parts of unfinished uploads.
    pub references: u64,
    /// Raft index of the entry that first committed the chunk.
    pub committed_at: u64,
    /// When the last reference was released. Unset while the chunk is referenced.
    pub condemned: Option<Condemned>,
}

/// Marks an unreferenced chunk. The chunk is deleted after a grace period, unless a file that contains it is
/// committed first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Condemned {
    /// Raft index of the entry that released the last reference. If the chunk is referenced and
    /// released again, the index tells the new mark from the old one.
    pub at: u64,
    /// When the last reference was released, in milliseconds since the Unix epoch.
    pub since_ms: u64,
}

/// Repair ticket: a durable record that a disk lacks a good piece of a chunk that it should hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Ticket {
    /// Slot whose piece is missing.
    pub slot: u8,
    /// Raft index at which the ticket was created.
    pub since: u64,
    /// Why the piece is missing.
    pub reason: TicketReason,
}

/// Why a repair ticket was created.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum TicketReason {
    /// The commit of the chunk had no receipt from this disk.
    MissedWrite,
    /// The disk found its piece missing or corrupt.
    BadPiece,
}

/// A piece that a disk has to fetch, either because it has a repair ticket, or because the disk's
/// slot is marked dirty, which means that its whole placement group must be checked.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct MissingPiece {
    /// Pool of the chunk.
    pub pool: PoolId,
    /// Chunk that the piece belongs to.
    pub chunk: ChunkId,
    /// Length of the whole chunk in bytes, not of the piece.
    pub length: u32,
    /// The requesting disk's slot in the chunk's replica set.
    pub slot: u8,
    /// Version of the replica set under which to store the piece.
    pub row_version: u64,
    /// BLAKE3 digest of each slot's shard. Empty in a replicated pool.
    pub digests: Vec<PieceDigest>,
}

/// Location and state of one piece of a chunk.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct PieceView {
    /// Slot in the replica set.
    pub slot: u8,
    /// Disk assigned to the slot.
    pub disk: DiskId,
    /// Node that the disk belongs to.
    pub node: NodeName,
    /// Current incarnation of the disk.
    pub incarnation: Incarnation,
    /// Whether the piece currently counts towards the chunk's redundancy.
    pub state: PieceState,
}

/// Whether a piece counts towards its chunk's redundancy.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum PieceState {
    /// The disk issued a receipt for the piece and is responding.
    Live,
    /// The disk issued a receipt for the piece but is not responding.
    Suspect,
    /// The piece is missing or corrupt, according to a repair ticket or a dirty slot.
    Missing,
}

/// A chunk and the locations of its pieces, as shown by `wmall chunk show`.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct ChunkView {
    /// Pool of the chunk.
    pub pool: PoolId,
    /// Id of the chunk.
    pub id: ChunkId,
    /// Metadata record of the chunk.
    pub record: ChunkRecord,
    /// Version of the replica set that the locations come from.
    pub row_version: u64,
    /// BLAKE3 digest of each slot's shard. Empty in a replicated pool.
    pub digests: Vec<PieceDigest>,
    /// One entry per slot.
    pub pieces: Vec<PieceView>,
    /// Redundancy grade that results from the states of the pieces.
    pub grade: Grade,
}

impl ChunkCommit {
    /// Reconstructs a full receipt from its compact form. Returns `None` if the chunk has no digest for that
    /// slot's shard.
    pub fn receipt(
        &self,
        proof: &ReceiptProof,
        upload: UploadId,
        (pool, scheme): (PoolId, Scheme),
    ) -> Option<SignedReceipt> {
        let ReceiptProof {
            disk,
            incarnation,
            slot,
            signature,
        } = *proof;

        let digest = if scheme.is_striped() {
            *self.digests.get(usize::from(slot))?
        } else {
            self.id.0
        };

        let receipt = Receipt {
            disk,
            incarnation,
            upload,
            pool,
            row_version: self.row_version,
            chunk: self.id,
            slot,
            digest,
            length: self.length,
        };
        Some(SignedReceipt { receipt, signature })
    }
}
