//! Record types of a disk's journal: pieces, stamps, tombstones and compaction copies.
//! `data-node/FORMAT.md` describes the layout.

use wmall_journal::Position;
use wmall_proto::chunk::Shard;
use wmall_proto::feed::PoolChunk;
use wmall_proto::{ChunkId, PoolId, UploadId};

/// Record of a newly received piece. The payload is the piece's data.
pub(crate) const KIND_PIECE: u8 = 1;
/// The record kind of a stamp. A stamp is written when another upload puts a piece that is already
/// stored, and keeps the piece until that upload can no longer commit. It has no payload.
pub(crate) const KIND_RETENTION_STAMP: u8 = 2;
/// Tombstone record: deletes a piece and all its records up to a journal position.
pub(crate) const KIND_TOMBSTONE: u8 = 3;
/// Record of a piece that compaction has copied. If the piece is already indexed, it keeps its state.
pub(crate) const KIND_COMPACTION_COPY: u8 = 4;

/// The upload id written into backfilled pieces, which belong to no upload. An upload id normally
/// keeps a piece from being deleted before its commit; backfill needs no such protection, because
/// it fetches only committed chunks.
pub(crate) const BACKFILL_UPLOAD_ID: UploadId = UploadId([0; 16]);

/// Size of a replica's header, in bytes.
const REPLICA_HEADER_BYTES: usize = 2 + 32 + 1 + 16 + 8;
/// Additional header bytes of a shard.
const SHARD_EXTRA_HEADER_BYTES: usize = 32 + 4;

/// Returns the size of a piece's header, in bytes.
pub(crate) fn header_length(shard: Option<&Shard>) -> usize {
    REPLICA_HEADER_BYTES
        + if shard.is_some() {
            SHARD_EXTRA_HEADER_BYTES
        } else {
            0
        }
}

/// Header of a piece, compaction copy or stamp record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PieceHeader {
    pub(crate) pool: PoolId,
    pub(crate) chunk: ChunkId,
    pub(crate) slot: u8,
    pub(crate) upload: UploadId,
    pub(crate) row_version: u64,
    /// Shard details; `None` for a replica, whose digest is the chunk id.
    pub(crate) shard: Option<Shard>,
}

impl PieceHeader {
    pub(crate) fn key(&self) -> PoolChunk {
        PoolChunk {
            pool: self.pool,
            chunk: self.chunk,
        }
    }

    /// Returns the expected digest of the piece's data.
    pub(crate) fn digest(&self) -> [u8; 32] {
        self.shard.map_or(self.chunk.0, |s| s.digest)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(header_length(self.shard.as_ref()));
        out.extend_from_slice(&self.pool.0.to_le_bytes());
        out.extend_from_slice(&self.chunk.0);
        out.push(self.slot);
        out.extend_from_slice(&self.upload.0);
        out.extend_from_slice(&self.row_version.to_le_bytes());
        if let Some(Shard {
            digest,
            chunk_length,
        }) = self.shard
        {
            out.extend_from_slice(&digest);
            out.extend_from_slice(&chunk_length.to_le_bytes());
        }
        out
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (pool, rest) = bytes.split_first_chunk::<2>()?;
        let (chunk, rest) = rest.split_first_chunk::<32>()?;
        let (&[slot], rest) = rest.split_first_chunk::<1>()?;
        let (upload, rest) = rest.split_first_chunk::<16>()?;
        let (row_version, rest) = rest.split_first_chunk::<8>()?;
        let shard = match rest {
            [] => None,
            _ => {
                let (digest, length) = rest.split_first_chunk::<32>()?;
                Some(Shard {
                    digest: *digest,
                    chunk_length: u32::from_le_bytes(length.try_into().ok()?),
                })
            }
        };

        Some(Self {
            pool: PoolId(u16::from_le_bytes(*pool)),
            chunk: ChunkId(*chunk),
            slot,
            upload: UploadId(*upload),
            row_version: u64::from_le_bytes(*row_version),
            shard,
        })
    }
}

/// Deletion record for a piece. It affects only records up to `up_to`, so compaction can copy it to a later
/// position without deleting a piece that was stored again in between.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Tombstone {
    pub(crate) key: PoolChunk,
    pub(crate) up_to: Position,
}

impl Tombstone {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(50);
        out.extend_from_slice(&self.key.pool.0.to_le_bytes());
        out.extend_from_slice(&self.key.chunk.0);
        out.extend_from_slice(&self.up_to.segment.to_le_bytes());
        out.extend_from_slice(&self.up_to.offset.to_le_bytes());
        out
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (pool, rest) = bytes.split_first_chunk::<2>()?;
        let (chunk, rest) = rest.split_first_chunk::<32>()?;
        let (segment, rest) = rest.split_first_chunk::<8>()?;
        let offset: &[u8; 8] = rest.try_into().ok()?;

        let key = PoolChunk {
            pool: PoolId(u16::from_le_bytes(*pool)),
            chunk: ChunkId(*chunk),
        };
        let up_to = Position {
            segment: u64::from_le_bytes(*segment),
            offset: u64::from_le_bytes(*offset),
        };
        Some(Self { key, up_to })
    }
}

/// A decoded journal record, without its payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JournalEntry {
    Piece(PieceHeader),
    Stamp(PieceHeader),
    Copy(PieceHeader),
    Tombstone(Tombstone),
}

impl JournalEntry {
    /// Decodes a record's metadata. Returns `None` if the kind is unknown or the metadata is malformed.
    pub(crate) fn decode(kind: u8, meta: &[u8]) -> Option<Self> {
        match kind {
            KIND_PIECE => PieceHeader::decode(meta).map(Self::Piece),
            KIND_RETENTION_STAMP => PieceHeader::decode(meta).map(Self::Stamp),
            KIND_COMPACTION_COPY => PieceHeader::decode(meta).map(Self::Copy),
            KIND_TOMBSTONE => Tombstone::decode(meta).map(Self::Tombstone),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_round_trip_and_no_other_length_decodes() {
        let header = PieceHeader {
            pool: PoolId(513),
            chunk: ChunkId([7; 32]),
            slot: 2,
            upload: UploadId([9; 16]),
            row_version: 1 << 40,
            shard: None,
        };
        let bytes = header.encode();
        assert_eq!(
            (bytes.len(), header.digest()),
            (REPLICA_HEADER_BYTES, [7; 32])
        );
        assert_eq!(PieceHeader::decode(&bytes), Some(header));

        let shard = Shard {
            digest: [3; 32],
            chunk_length: 1 << 20,
        };
        let striped = PieceHeader {
            shard: Some(shard),
            ..header
        };
        let long = striped.encode();
        assert_eq!(
            (long.len(), striped.digest()),
            (header_length(Some(&shard)), [3; 32])
        );
        assert_eq!(PieceHeader::decode(&long), Some(striped));
        assert_eq!(long[..REPLICA_HEADER_BYTES], bytes);
        assert_eq!(
            JournalEntry::decode(KIND_RETENTION_STAMP, &bytes),
            Some(JournalEntry::Stamp(header))
        );

        let up_to = Position {
            segment: 7,
            offset: 1 << 33,
        };
        let tombstone = Tombstone {
            key: header.key(),
            up_to,
        };
        let end = tombstone.encode();
        assert_eq!(
            JournalEntry::decode(KIND_TOMBSTONE, &end),
            Some(JournalEntry::Tombstone(tombstone))
        );

        for (kind, bytes) in [
            (KIND_PIECE, bytes),
            (KIND_COMPACTION_COPY, long),
            (KIND_TOMBSTONE, end),
        ] {
            assert_eq!(JournalEntry::decode(kind, &bytes[1..]), None);
            assert_eq!(
                JournalEntry::decode(kind, &[bytes.as_slice(), &[0]].concat()),
                None
            );
            assert_eq!(JournalEntry::decode(99, &bytes), None);
        }
    }
}
