//! Responds to proof-of-storage challenges with one leaf of a piece, its Merkle path, and the disk's
//! signature over a nonce. The whole piece is read and hashed first; if it is corrupt, the disk returns an
//! error instead.

use std::sync::Arc;

use wmall_journal::IoFault;
use wmall_manifest::prove_slice;
use wmall_proto::challenge::{Challenge, ChallengeAnswer};
use wmall_proto::feed::PoolChunk;
use wmall_proto::{ErrorCode, RpcError};

use crate::disk::{DiskStore, MAX_RELOCATION_RETRIES, out_of_resources_error};

/// Builds the response to a challenge. Blocking.
pub(crate) fn answer_challenge(
    disk: &Arc<DiskStore>,
    challenge: &Challenge,
) -> Result<ChallengeAnswer, RpcError> {
    let key = PoolChunk {
        pool: challenge.pool,
        chunk: challenge.chunk,
    };
    let missing = || {
        RpcError::not_found(format!(
            "piece of chunk {} on disk {}",
            key.chunk, disk.name
        ))
    };

    let mut failed_at = None;
    for _ in 0..MAX_RELOCATION_RETRIES {
        let located = disk
            .locate_for_slot(&key, challenge.slot)?
            .ok_or_else(missing)?;

        let piece = disk.read(&located, 0, located.length as usize);
        if let Err(error) = &piece
            && IoFault::of(error) == IoFault::Process
        {
            return Err(out_of_resources_error(error));
        }

        let good = piece
            .ok()
            .filter(|piece| *blake3::hash(piece).as_bytes() == located.digest(&key));
        if let Some(piece) = good {
            let no_leaf = || {
                RpcError::new(
                    ErrorCode::RangeOutOfBounds,
                    format!("the piece has no leaf {}", challenge.leaf),
                )
            };
            let proof = prove_slice(&piece, challenge.leaf).ok_or_else(no_leaf)?;
            let attested = disk
                .attest(&key, challenge.slot, challenge.nonce)?
                .ok_or_else(missing)?;
            return Ok(ChallengeAnswer {
                attested,
                piece_length: located.length,
                proof,
            });
        }

        // Two failures at the same position mean that the piece is corrupt and was not just moved.
        if failed_at == Some(located.position) {
            break;
        }
        failed_at = Some(located.position);
    }

    let reason = format!(
        "disk {}: the piece of chunk {} is corrupt",
        disk.name, key.chunk
    );
    Err(RpcError::new(ErrorCode::Corrupt, reason))
}
