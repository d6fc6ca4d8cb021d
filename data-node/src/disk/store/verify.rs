//! Verifies pieces by reading and hashing the bytes that the index points to.
//!
//! A result applies only to the journal position that was read. A piece may be replaced during the read, and
//! the result then says nothing about the new record.
//!
//! This module repairs nothing: the index writer discards bad pieces, and the metadata nodes schedule their
//! repair.

use std::sync::Arc;
use std::time::Duration;

use wmall_journal::{IoFault, Position};
use wmall_proto::feed::PoolChunk;
use wmall_proto::rpc::PieceCheck;
use wmall_proto::{ErrorCode, RpcError};

use super::{DiskStore, IndexOp, PieceLocation};
use crate::disk::bad_piece::must_keep_bad_piece;
use crate::disk::error::out_of_resources_error;

/// Maximum number of attempts to read a piece that may be moved between lookup and read.
pub(crate) const MAX_RELOCATION_RETRIES: usize = 3;
/// Maximum number of threads per disk that verify pieces for puts. A hung disk blocks no more than this many.
pub(super) const MAX_CONCURRENT_VERIFICATIONS: usize = 16;
/// How long a put waits for a verification permit.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Result of verifying a piece.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum VerificationResult {
    /// The piece at this location is intact.
    Good(PieceLocation),
    /// The piece at this position is corrupt or unreadable.
    Bad(Position),
    /// The piece is not on this disk.
    Absent,
}

impl DiskStore {
    /// Reads a whole piece and verifies its hash, retrying if the piece is moved meanwhile. Blocking.
    pub(crate) fn verify(&self, key: &PoolChunk) -> Result<VerificationResult, RpcError> {
        let mut failed_at = None;
        for _ in 0..MAX_RELOCATION_RETRIES {
            let Some(located) = self.locate(key)? else {
                return Ok(VerificationResult::Absent);
            };
            if self.matches_digest(key, &located)? {
                return Ok(VerificationResult::Good(located));
            }
            // Two failures at the same position mean that the piece is bad and was not just moved.
            if failed_at.replace(located.position) == Some(located.position) {
                break;
            }
        }

        Ok(failed_at.map_or(VerificationResult::Absent, VerificationResult::Bad))
    }

    /// Verifies a piece after evicting it from the page cache, so that it is read from the device. Blocking.
    pub(crate) fn verify_uncached(&self, key: &PoolChunk) -> Result<VerificationResult, RpcError> {
        self.evict_from_page_cache(key)?;
        self.verify(key)
    }

    /// Verifies a piece for a put, waiting for a permit in FIFO order. The permit is held until the read
    /// finishes, even if the caller is cancelled.
    pub(crate) async fn verify_with_permit(
        self: &Arc<Self>,
        key: PoolChunk,
    ) -> Result<VerificationResult, RpcError> {
        let busy = || {
            let reason = format!(
                "disk {} is busy with {MAX_CONCURRENT_VERIFICATIONS} concurrent piece verifications",
                self.name
            );
            RpcError::new(ErrorCode::Busy, reason)
                .hint("try again; if this persists, the disk may be hung")
        };
        let permit =
            tokio::time::timeout(PERMIT_TIMEOUT, self.verify_permits.clone().acquire_owned()).await;
        let permit = permit.map_err(|_| busy())?.map_err(RpcError::internal)?;

        let store = self.clone();
        let verifying = move || {
            let outcome = store.verify(&key);
            drop(permit);
            outcome
        };
        wmall_tasks::blocking(verifying)
            .await
            .map_err(RpcError::internal)?
    }

    /// Verifies a piece and returns whether it is good, bad or absent. Blocking.
    pub(crate) fn check_piece(&self, key: &PoolChunk) -> Result<PieceCheck, RpcError> {
        self.verify(key).map(|look| match look {
            VerificationResult::Good(_) => PieceCheck::Good,
            VerificationResult::Bad(_) => PieceCheck::Bad,
            VerificationResult::Absent => PieceCheck::Absent,
        })
    }

    /// Evicts a piece from the page cache.
    fn evict_from_page_cache(&self, key: &PoolChunk) -> Result<(), RpcError> {
        if let Some(located) = self.locate(key)? {
            let segment = located.position.segment;
            let length = located.length as usize;
            self.journal
                .forget_cached(segment, located.payload_offset(), length);
        }
        Ok(())
    }

    /// Returns whether the piece's data matches its digest. An unreadable piece does not match.
    fn matches_digest(&self, key: &PoolChunk, located: &PieceLocation) -> Result<bool, RpcError> {
        let mut hasher = blake3::Hasher::new();
        let mut at = 0;
        while at < located.length {
            let n = (located.length - at).min(1 << 20);
            match self.read(located, at, n as usize) {
                Ok(bytes) => hasher.update(&bytes),
                Err(error) if IoFault::of(&error) == IoFault::Process => {
                    return Err(out_of_resources_error(&error));
                }
                Err(error) => {
                    tracing::warn!(
                        name: "a_piece_can_t_be_read",
                        %error, disk = %self.name, chunk = %key.chunk,
                        "cannot read a piece"
                    );
                    return Ok(false);
                }
            };
            at += n;
        }

        Ok(*hasher.finalize().as_bytes() == located.digest(key))
    }

    /// Verifies a piece that is suspected to be bad, and discards it if it is bad and not committed. Returns
    /// false if nothing was discarded; the caller should then report the piece. Blocking.
    pub(crate) fn discard_if_bad(&self, key: &PoolChunk) -> Result<bool, RpcError> {
        let Some(located) = self.locate(key)? else {
            return Ok(false);
        };
        if must_keep_bad_piece(&located, &self.reader, &self.stats).map_err(RpcError::internal)? {
            return Ok(false);
        }

        let VerificationResult::Bad(at) = self.verify(key)? else {
            return Ok(false);
        };
        self.handle_bad_piece(*key, at);
        Ok(true)
    }

    /// Handles a piece that was found bad at position `at`. Does nothing if the piece has since moved or been
    /// deleted.
    ///
    /// A piece that may be committed is reported, and kept until it is replaced. Any other piece is
    /// discarded. The metadata nodes do not know its chunk yet, so it is reported as missing if a commit
    /// later relies on it.
    pub(crate) fn handle_bad_piece(&self, key: PoolChunk, at: Position) {
        match self.locate(&key) {
            Ok(Some(located)) if located.position != at => {}
            Ok(Some(located)) => match must_keep_bad_piece(&located, &self.reader, &self.stats) {
                Ok(true) => self.stats.queue_corrupt_piece(key),
                Ok(false) => drop(self.index_ops.send(IndexOp::Rotten(key, at))),
                Err(_) => {}
            },
            // An index read error has already marked the disk as failed.
            Ok(None) | Err(_) => {}
        }
    }
}
