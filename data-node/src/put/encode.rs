//! Erasure-codes a verified chunk.

use bytes::Bytes;
use wmall_manifest::Stripe;
use wmall_manifest::guard::{confirm_shards, extend_checksum, memory_error};
use wmall_proto::chunk::Shard;
use wmall_proto::{ErrorCode, RpcError, Scheme};
use wmall_runtime::flips::may_flip;

#[derive(Default)]
pub(super) struct EncodedChunk {
    pub(super) pieces: Vec<Bytes>,
    pub(super) shards: Vec<Shard>,
    /// The CRC of the piece that stays on this node.
    pub(super) own_crc: u32,
}

/// Encodes a chunk that had the CRC `crc` when it was hashed.
pub(super) fn encode_shards(
    scheme: Scheme,
    chunk: &[Bytes],
    crc: u32,
    own_slot: u8,
) -> Result<EncodedChunk, RpcError> {
    let length = chunk.iter().map(Bytes::len).sum::<usize>();
    let stripe =
        Stripe::new(scheme).map_err(|e| RpcError::new(ErrorCode::Unsupported, e.to_string()))?;
    let pieces = stripe.cut(chunk).map_err(RpcError::internal)?;
    let missing = || RpcError::internal("erasure coding produced no shard for this slot");
    may_flip("encoder", pieces.last().ok_or_else(missing)?);

    let own = pieces.get(usize::from(own_slot)).ok_or_else(missing)?;
    let own_crc = extend_checksum(0, own);
    let describe = |piece: &Bytes| Shard {
        digest: *blake3::hash(piece).as_bytes(),
        chunk_length: length as u32,
    };
    let shards = pieces.iter().map(describe).collect();

    // Check the shards after their digests are taken, so that no flipped bit gets a valid digest.
    confirm_shards(&pieces[..scheme.needed()], length, crc)?;
    if !stripe.parity_matches(&pieces) {
        return Err(memory_error());
    }
    Ok(EncodedChunk {
        pieces,
        shards,
        own_crc,
    })
}
