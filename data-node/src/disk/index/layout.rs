//! Encoding of the index's keys and values. Nothing else depends on it: an unreadable index is rebuilt from
//! the journal.

use wmall_journal::Position;
use wmall_proto::chunk::Shard;
use wmall_proto::feed::PoolChunk;
use wmall_proto::{ChunkId, PoolId};

use super::entry::LeasedHolders;
use super::{IndexEntry, PieceLocation, PieceState};

/// Key of the journal position up to which records are indexed.
pub(super) const INDEXED_POSITION_KEY: &[u8] = b"\x01position";
/// Key of the commit feed position and epoch.
pub(super) const FEED_POSITION_KEY: &[u8] = b"\x01feed";
/// Key of the upload fence.
pub(super) const UPLOAD_FENCE_KEY: &[u8] = b"\x01fence";
/// This key exists while the disk has lost pieces without knowing which, and has not told the
/// metadata nodes yet.
pub(super) const UNREPORTED_LOSS_KEY: &[u8] = b"\x01loss";
pub(super) const PIECE_COUNTS_KEY: &[u8] = b"\x01usage";
/// Key prefix of the stamps that an unfinished replay has met before their pieces.
pub(super) const EARLY_STAMP_PREFIX: u8 = b'e';
/// Key prefix of piece entries.
pub(super) const PIECE_PREFIX: u8 = b'p';
/// Key prefix that lists staged pieces, so that they can be found without a full scan.
pub(super) const STAGED_PREFIX: u8 = b's';
/// Key prefix that lists trash pieces, so that they can be found without a full scan.
pub(super) const TRASH_PREFIX: u8 = b't';
/// Key prefix of the live byte count of each segment.
pub(super) const SEGMENT_LIVE_BYTES_PREFIX: u8 = b'u';

pub(super) fn prefixed_key(kind: u8, key: &PoolChunk) -> Vec<u8> {
    let mut out = Vec::with_capacity(35);
    out.push(kind);
    out.extend_from_slice(&key.pool.0.to_be_bytes());
    out.extend_from_slice(&key.chunk.0);
    out
}

pub(super) fn piece_key(key: &PoolChunk) -> Vec<u8> {
    prefixed_key(PIECE_PREFIX, key)
}

pub(super) fn segment_key(segment: u64) -> Vec<u8> {
    [
        &[SEGMENT_LIVE_BYTES_PREFIX],
        segment.to_be_bytes().as_slice(),
    ]
    .concat()
}

pub(super) fn parse_key(key: &[u8]) -> Option<PoolChunk> {
    let pool = u16::from_be_bytes(*key.get(1..)?.first_chunk()?);
    Some(PoolChunk {
        pool: PoolId(pool),
        chunk: ChunkId(key.get(3..)?.try_into().ok()?),
    })
}

pub(super) fn encode_u64_pair(a: u64, b: u64) -> Vec<u8> {
    [a.to_le_bytes(), b.to_le_bytes()].concat()
}

pub(super) fn decode_u64_pair(bytes: &[u8]) -> Option<(u64, u64)> {
    let (a, rest) = bytes.split_first_chunk::<8>()?;
    Some((
        u64::from_le_bytes(*a),
        u64::from_le_bytes(rest.try_into().ok()?),
    ))
}

/// Flag in the state byte: the piece is a shard. Its digest, chunk length and replica set version then
/// precede the retention timestamp.
const SHARD_FLAG: u8 = 0x80;

pub(super) fn encode_entry(held: &IndexEntry) -> Vec<u8> {
    let located = &held.location;
    let mut out = encode_u64_pair(located.position.segment, located.position.offset);
    out.extend_from_slice(&located.length.to_le_bytes());
    out.push(located.slot);
    out.push(
        located.state as u8
            | if located.shard.is_some() {
                SHARD_FLAG
            } else {
                0
            },
    );

    if let Some(Shard {
        digest,
        chunk_length,
    }) = located.shard
    {
        out.extend_from_slice(&digest);
        out.extend_from_slice(&chunk_length.to_le_bytes());
        out.extend_from_slice(&located.row_version.to_le_bytes());
    }

    out.extend_from_slice(&held.held_until_ms.to_le_bytes());
    if let Some(holders) = held.leased {
        out.extend_from_slice(&holders.first_ms.to_le_bytes());
        out.extend_from_slice(&holders.others_until_ms.to_le_bytes());
    }
    out
}

pub(super) fn decode_entry(bytes: &[u8]) -> Option<IndexEntry> {
    let (segment, offset) = decode_u64_pair(bytes.get(..16)?)?;
    let (&[a, b, c, d, slot, flags], mut tail) = bytes.get(16..)?.split_first_chunk::<6>()?;

    let mut shard = None;
    let mut row_version = 0;
    if flags & SHARD_FLAG != 0 {
        let (digest, rest) = tail.split_first_chunk::<32>()?;
        let (length, rest) = rest.split_first_chunk::<4>()?;
        let (version, rest) = rest.split_first_chunk::<8>()?;
        row_version = u64::from_le_bytes(*version);
        shard = Some(Shard {
            digest: *digest,
            chunk_length: u32::from_le_bytes(*length),
        });
        tail = rest;
    }

    let state = match flags & !SHARD_FLAG {
        0 => PieceState::Staged,
        1 => PieceState::Live,
        2 => PieceState::Trash,
        _ => return None,
    };

    let (held_until_ms, tail) = tail.split_first_chunk::<8>()?;
    let leased = match tail {
        [] => None,
        _ => Some(decode_u64_pair(tail)?),
    };

    let length = u32::from_le_bytes([a, b, c, d]);
    let position = Position { segment, offset };
    Some(IndexEntry {
        location: PieceLocation {
            position,
            length,
            slot,
            shard,
            row_version,
            state,
        },
        held_until_ms: u64::from_le_bytes(*held_until_ms),
        leased: leased.map(|(first_ms, others_until_ms)| LeasedHolders {
            first_ms,
            others_until_ms,
        }),
    })
}
