//! The commit feed: an ordered stream of chunk commits and deletions from the metadata leader to each data
//! node.
//!
//! A data node keeps a piece as `staged` until the feed reports that its chunk is committed, and removes a
//! piece only on instruction from the feed. The metadata nodes keep the items of the last hours. A node
//! that lags further behind queries the state of each of its pieces instead ([`FeedPage::Behind`]).

use bincode::{Decode, Encode};

use crate::ids::{ChunkId, DiskId, PoolId};
use crate::pg::PgId;

/// Identifies a chunk within a pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct PoolChunk {
    /// Pool of the chunk.
    pub pool: PoolId,
    /// Id of the chunk.
    pub chunk: ChunkId,
}

/// An item of the commit feed.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum FeedItem {
    /// A file that contains this chunk was committed.
    Committed {
        /// Chunk that was committed.
        chunk: PoolChunk,
        /// Disks whose pieces the commit relies on. A listed disk that lacks its piece reports this, which
        /// creates a repair ticket.
        counted: Vec<DiskId>,
    },
    /// The chunk is unreferenced and its grace period has expired. A disk keeps its piece if it issued a
    /// receipt for an upload that may still commit.
    Deleted(PoolChunk),
    /// A slot of this placement group has finished moving. The source disk drops the group's pieces, except
    /// those covered by a valid receipt.
    Released {
        /// Pool of the placement group.
        pool: PoolId,
        /// Number of the placement group.
        pg: PgId,
        /// Number of leading bits of a chunk id that select the placement group in this pool.
        pg_bits: u8,
        /// Source disk that is released.
        disk: DiskId,
    },
    /// The upload fence advanced. Uploads that started before it can never commit, and their receipts are
    /// invalid.
    Fenced {
        /// The upload fence, in milliseconds since the Unix epoch.
        before_ms: u64,
    },
}

impl FeedItem {
    /// Returns the chunk that the item concerns, or `None` if it does not concern a single chunk.
    pub fn chunk(&self) -> Option<&PoolChunk> {
        match self {
            Self::Committed { chunk, .. } | Self::Deleted(chunk) => Some(chunk),
            Self::Released { .. } | Self::Fenced { .. } => None,
        }
    }
}

/// A page of the commit feed.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum FeedPage {
    /// All items after the requested position, up to and including `position`.
    Items {
        /// Raft index up to which this page is complete.
        position: u64,
        /// Items that concern the requesting node, in order.
        items: Vec<FeedItem>,
        /// Whether more items are already available.
        more: bool,
    },
    /// The requested position is older than the leader's oldest item. The node must query the state of every
    /// piece, then continue from `position`.
    Behind {
        /// Current position of the feed.
        position: u64,
    },
}

impl FeedPage {
    /// Postpones the page's items because they do not fit in the response. Returns an empty page at
    /// `position` with `more` set, so that the data node asks again. A page without items is
    /// returned unchanged.
    pub fn put_off(self, position: u64) -> Self {
        match self {
            Self::Items { items, .. } if !items.is_empty() => Self::Items {
                position,
                items: Vec::new(),
                more: true,
            },
            page => page,
        }
    }
}

/// Response to a data node that asked which of its pieces are committed.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PiecesKnown {
    /// The queried chunks that are committed, in request order.
    pub committed: Vec<PoolChunk>,
    /// The upload fence: uploads that started before this time can never commit.
    pub fenced_before_ms: u64,
    /// Whether deletion is suspended because the metadata was restored from a backup and no operator has
    /// confirmed that it is complete.
    pub deletion_held: bool,
}
