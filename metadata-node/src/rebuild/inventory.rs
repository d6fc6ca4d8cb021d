//! Stores the pieces that a rebuild finds on the data nodes in a temporary database, so that memory
//! use stays bounded.

use std::collections::BTreeSet;
use std::path::Path;

use wmall_kv::{Changes, Freeze, Store, StoreError};
use wmall_manifest::{Block, may_be_block};
use wmall_proto::chunk::PieceDigest;
use wmall_proto::feed::PoolChunk;
use wmall_proto::rpc::HeldPiece;
use wmall_proto::{DiskId, Topology, codec};
use wmall_runtime::view::{LsmStore, OnDisk};

/// Key prefix of the pieces, by chunk and disk.
const PIECE_KEY_PREFIX: u8 = b'p';
/// Key prefix of the manifest blocks. An unreadable block is empty.
const MANIFEST_BLOCK_KEY_PREFIX: u8 = b'b';
/// Key prefix of the chunks that belong to a recovered manifest.
const REFERENCED_CHUNK_KEY_PREFIX: u8 = b'n';

fn prefixed_chunk_key(kind: u8, chunk: PoolChunk) -> Vec<u8> {
    [vec![kind], codec::encode(&chunk)].concat()
}

fn decode<T: bincode::Decode<()>>(bytes: &[u8]) -> Result<T, StoreError> {
    codec::decode(bytes).map_err(|error| StoreError(error.to_string()))
}

/// The pieces of one chunk, with their disks.
pub(super) struct FoundChunk {
    pub(super) key: PoolChunk,
    pub(super) pieces: Vec<(DiskId, HeldPiece)>,
}

impl FoundChunk {
    pub(super) fn length(&self) -> Option<u32> {
        self.pieces
            .last()
            .map(|(_, piece)| piece.shard.map_or(piece.length, |shard| shard.chunk_length))
    }

    pub(super) fn is_committed(&self) -> bool {
        self.pieces.iter().any(|(_, piece)| piece.committed)
    }

    pub(super) fn is_readable(&self, map: &Topology) -> bool {
        let slots = BTreeSet::from_iter(self.pieces.iter().map(|(_, piece)| piece.slot));
        map.pools
            .get(&self.key.pool)
            .is_some_and(|table| slots.len() >= table.pool.scheme.needed())
    }

    /// Returns whether the chunk may be a manifest block. A data node can tell this only from the
    /// chunk's first bytes, which are in a replica or in shard 0. If only other shards were found,
    /// the answer is guessed from the chunk's length.
    pub(super) fn may_be_manifest_block(&self) -> bool {
        let is_unknown = self
            .pieces
            .iter()
            .all(|(_, piece)| piece.shard.is_some() && piece.slot != 0);
        self.pieces.iter().any(|(_, piece)| piece.block)
            || is_unknown && self.length().is_some_and(may_be_block)
    }

    /// Returns the disks that hold a replica of the chunk, or the shard that `map` assigns to them.
    /// A disk with a different shard is left out, although its shard is readable.
    pub(super) fn holders(&self, map: &Topology) -> Vec<DiskId> {
        let slot_of = |disk| map.row_of(self.key.pool, &self.key.chunk)?.1.slot_of(disk);
        let in_place = self
            .pieces
            .iter()
            .filter(|(disk, piece)| piece.shard.is_none() || slot_of(*disk) == Some(piece.slot));
        in_place.map(|(disk, _)| *disk).collect()
    }

    pub(super) fn digests(&self) -> Vec<(u8, PieceDigest)> {
        self.pieces
            .iter()
            .filter_map(|(_, piece)| Some((piece.slot, piece.shard?.digest)))
            .collect()
    }
}

pub(super) struct PieceInventory(LsmStore);

impl PieceInventory {
    pub(super) fn create(directory: &Path) -> Result<Self, StoreError> {
        LsmStore::create_anew(directory).map(Self)
    }

    pub(super) fn add(&self, disk: DiskId, pieces: &[HeldPiece]) -> Result<(), StoreError> {
        let pair = |piece: &HeldPiece| {
            (
                [
                    prefixed_chunk_key(PIECE_KEY_PREFIX, piece.key),
                    codec::encode(&disk),
                ]
                .concat(),
                Some(codec::encode(&(disk, piece))),
            )
        };
        self.0.apply(&pieces.iter().map(pair).collect())
    }

    pub(super) fn chunk(&self, chunk: PoolChunk) -> Result<FoundChunk, StoreError> {
        let pairs = self.0.scan(
            &prefixed_chunk_key(PIECE_KEY_PREFIX, chunk),
            None,
            usize::MAX,
        )?;
        Ok(FoundChunk {
            key: chunk,
            pieces: pairs
                .iter()
                .map(|(_, value)| decode(value))
                .collect::<Result<_, _>>()?,
        })
    }

    /// Iterates over all chunks. The pieces of a chunk are adjacent, because their keys share a
    /// prefix.
    pub(super) fn chunks(
        &self,
    ) -> Result<impl Iterator<Item = Result<FoundChunk, StoreError>> + use<>, StoreError> {
        let mut all = self
            .0
            .freeze(&[PIECE_KEY_PREFIX])?
            .map(|pair| decode::<(DiskId, HeldPiece)>(&pair?.1))
            .peekable();

        Ok(std::iter::from_fn(move || {
            Some(all.next()?.map(|first| {
                let key = first.1.key;
                let rest = std::iter::from_fn(|| {
                    all.next_if(|next| next.as_ref().is_ok_and(|(_, piece)| piece.key == key))?
                        .ok()
                });
                FoundChunk {
                    key,
                    pieces: [first].into_iter().chain(rest).collect(),
                }
            }))
        }))
    }

    pub(super) fn add_manifest_block(
        &self,
        chunk: PoolChunk,
        bytes: Vec<u8>,
    ) -> Result<(), StoreError> {
        self.0.apply(&Changes::from([(
            prefixed_chunk_key(MANIFEST_BLOCK_KEY_PREFIX, chunk),
            Some(bytes),
        )]))
    }

    pub(super) fn manifest_block(&self, chunk: PoolChunk) -> Result<Option<Block>, StoreError> {
        Ok(self
            .0
            .get(&prefixed_chunk_key(MANIFEST_BLOCK_KEY_PREFIX, chunk))?
            .and_then(|bytes| Block::decode(&bytes)))
    }

    pub(super) fn manifest_blocks(
        &self,
    ) -> Result<impl Iterator<Item = Result<PoolChunk, StoreError>> + use<>, StoreError> {
        Ok(self
            .0
            .freeze(&[MANIFEST_BLOCK_KEY_PREFIX])?
            .map(|pair| decode(&pair?.0[1..])))
    }

    pub(super) fn mark_referenced(&self, chunk: PoolChunk) -> Result<(), StoreError> {
        self.0.apply(&Changes::from([(
            prefixed_chunk_key(REFERENCED_CHUNK_KEY_PREFIX, chunk),
            Some(Vec::new()),
        )]))
    }

    pub(super) fn is_referenced(&self, chunk: PoolChunk) -> Result<bool, StoreError> {
        Ok(self
            .0
            .get(&prefixed_chunk_key(REFERENCED_CHUNK_KEY_PREFIX, chunk))?
            .is_some())
    }

    /// Returns the database's first error. Call it after lookups from callbacks that cannot return an error.
    pub(super) fn check_for_database_error(&self) -> Result<(), StoreError> {
        self.0.failed().map_or(Ok(()), Err)
    }
}
