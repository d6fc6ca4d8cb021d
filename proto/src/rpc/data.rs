//! Requests and responses of data nodes.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::chunk::{PieceDigest, Shard};
use crate::error::RpcError;
use crate::feed::PoolChunk;
use crate::ids::{ChunkId, DiskId, Incarnation, PoolId, UploadId};
use crate::receipt::SignedReceipt;

/// Acknowledgement mode: how many pieces must be durable before a write succeeds.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Ack {
    /// Two replicas, or `data + 1` shards, on distinct nodes, and in two zones if the replica set spans two.
    #[default]
    Quorum,
    /// Every piece of the chunk.
    All,
}

/// Request to store a piece in a slot, and optionally to relay it to other slots while writing. The data
/// follows the header.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PutRequest {
    /// Upload that the chunk belongs to.
    pub upload: UploadId,
    /// Pool of the chunk.
    pub pool: PoolId,
    /// Id of the chunk.
    pub chunk: ChunkId,
    /// Number of bytes that follow: the length of the chunk or of the shard.
    pub length: u32,
    /// Version of the replica set that the caller used.
    pub row_version: u64,
    /// The receiver's slot in the replica set.
    pub slot: u8,
    /// Slots to relay to. Empty in a request that was itself relayed.
    pub relay: Vec<u8>,
    /// How many slots the receiver waits for before it responds.
    pub ack: Ack,
    /// Set if the data is a shard rather than the whole chunk. Only data nodes send shards.
    pub shard: Option<Shard>,
}

/// Result of a put: a receipt for each slot that stored its piece durably.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PutOutcome {
    /// Receipts, with the receiver's own first.
    pub receipts: Vec<SignedReceipt>,
    /// Slots that returned no receipt.
    pub failures: Vec<SlotFailure>,
}

/// Why a slot has no receipt.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SlotFailure {
    /// Slot that failed.
    pub slot: u8,
    /// Cause of the failure.
    pub error: RpcError,
}

/// Request to read a piece or a range of it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ReadRequest {
    /// Pool of the chunk.
    pub pool: PoolId,
    /// Id of the chunk.
    pub chunk: ChunkId,
    /// Disk to read from. If `None`, any disk of the node that has a piece.
    pub disk: Option<DiskId>,
    /// Slot whose piece to read. If `None`, any piece of the chunk.
    pub slot: Option<u8>,
    /// Offset of the first byte to read.
    pub offset: u32,
    /// Number of bytes to read, or `u32::MAX` to read to the end.
    pub length: u32,
}

/// Request for one page of the pieces on a disk.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ListRequest {
    /// Zero-based index of the disk in the node's configuration.
    pub disk: u32,
    /// Cursor: the listing continues after this chunk.
    pub after: Option<PoolChunk>,
}

/// Request for a disk's signed statement that it holds a piece.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AttestRequest {
    /// Disk that should attest.
    pub disk: DiskId,
    /// Slot of the piece. A replica is valid for any slot.
    pub slot: u8,
    /// Pool of the chunk.
    pub pool: PoolId,
    /// Id of the chunk.
    pub chunk: ChunkId,
    /// Nonce that the attestation must include.
    pub nonce: [u8; 16],
}

/// Request that a data node read a piece and verify its hash.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CheckRequest {
    /// Pool of the chunk.
    pub pool: PoolId,
    /// Id of the chunk.
    pub chunk: ChunkId,
    /// Disk to check. If `None`, any disk of the node that has a piece.
    pub disk: Option<DiskId>,
    /// Slot whose piece to check. If `None`, any piece of the chunk.
    pub slot: Option<u8>,
    /// Expected digest from the metadata, if the caller knows it. Without it, a shard can only be checked
    /// against the digest stored with it.
    pub digest: Option<PieceDigest>,
}

/// Result of verifying a piece on a data node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum PieceCheck {
    /// The piece matches its hash.
    Good,
    /// The piece does not match its hash, or could not be read.
    Bad,
    /// The node does not have the piece.
    Absent,
}

/// A shard that is intact on disk, although a caller claims that a different digest was committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct DoubtedPiece {
    /// Chunk that the shard belongs to.
    pub key: PoolChunk,
    /// Slot that the shard was stored for.
    pub slot: u8,
    /// BLAKE3 digest of the stored shard.
    pub digest: PieceDigest,
}

/// A piece on a disk, according to the disk's index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct HeldPiece {
    /// Chunk that the piece belongs to.
    pub key: PoolChunk,
    /// Length of the piece in bytes.
    pub length: u32,
    /// Slot that the piece was stored for.
    pub slot: u8,
    /// Digest and chunk length stored with the piece, if it is a shard.
    pub shard: Option<Shard>,
    /// Whether the disk knows that the chunk is committed. A rebuild of the disk's index loses this
    /// knowledge, so `false` does not prove that the chunk is uncommitted.
    pub committed: bool,
    /// Whether the piece starts with the header of a manifest block. In an erasure-coded chunk,
    /// only the first shard contains that header.
    pub block: bool,
}

/// A page of a disk's pieces.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PiecePage {
    /// Current incarnation of the disk, which identifies it in the cluster map.
    pub incarnation: Incarnation,
    /// Pieces, sorted by pool and chunk id.
    pub pieces: Vec<HeldPiece>,
    /// Cursor for the next page, or `None` on the last page.
    pub next: Option<PoolChunk>,
    /// Number of disks on the node.
    pub disks: u32,
}
