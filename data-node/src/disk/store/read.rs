//! Reading pieces, and listing them.

use wmall_kv::StoreError;
use wmall_proto::attestation::SignedAttestation;
use wmall_proto::feed::PoolChunk;
use wmall_proto::{ChunkId, PoolId, RpcError};

use super::DiskStore;
use crate::disk::index::{PieceLocation, PieceState};

impl DiskStore {
    /// Where a piece is.
    pub(crate) fn locate(&self, key: &PoolChunk) -> Result<Option<PieceLocation>, RpcError> {
        self.indexed(self.reader.get(key)).map_err(RpcError::internal)
    }

    /// Signs that a piece is here now for a slot, by the index: a copy is as good in any, a shard in its own.
    pub(crate) fn attest(
        &self,
        key: &PoolChunk,
        slot: u8,
        nonce: [u8; 16],
    ) -> Result<Option<SignedAttestation>, RpcError> {
        let fitting = self.locate(key)?.filter(|l| l.fits(slot));
        Ok(fitting.and_then(|located| self.signer.attest(key, slot, located.length, nonce)))
    }

    /// Reads a range of a piece. Blocking; the reader of the bytes hashes them.
    pub(crate) fn read(
        &self,
        located: &PieceLocation,
        offset: u32,
        length: usize,
    ) -> std::io::Result<Vec<u8>> {
        let start = located.payload_offset() + u64::from(offset);
        self.journal.read_vec(located.position.segment, start, length)
    }

    /// Fills the buffer with a range of a piece, if the page cache has it.
    pub(crate) fn read_cached(&self, located: &PieceLocation, offset: u32, buffer: &mut [u8]) -> bool {
        let start = located.payload_offset() + u64::from(offset);
        self.journal.read_cached(located.position.segment, start, buffer)
    }

    /// Chunks of which this slot's piece is here and committed, from one id to another, both inclusive.
    /// Copies are as good in any slot. Blocking.
    pub(crate) fn live_between(
        &self,
        pool: PoolId,
        range: (ChunkId, ChunkId),
        slot: u8,
    ) -> Result<Vec<ChunkId>, StoreError> {
        const PAGE: usize = 1024;
        let (mut live, mut after) = (Vec::new(), None);
        loop {
            let page = self.indexed(self.reader.pieces_between(pool, range, after.as_ref(), PAGE))?;
            for key in &page {
                let located = self.indexed(self.reader.get(key))?;
                if located.is_some_and(|l| l.state == PieceState::Live && l.fits(slot)) {
                    live.push(key.chunk);
                }
            }
            after = page.last().copied().filter(|_| page.len() == PAGE);
            if after.is_none() {
                return Ok(live);
            }
        }
    }

    /// Pieces that are not known to be committed.
    pub(crate) fn staged(
        &self,
        after: Option<&PoolChunk>,
        limit: usize,
    ) -> Result<Vec<PoolChunk>, StoreError> {
        self.indexed(self.reader.staged(after, limit))
    }

    /// All pieces.
    pub(crate) fn pieces(
        &self,
        after: Option<&PoolChunk>,
        limit: usize,
    ) -> Result<Vec<PoolChunk>, StoreError> {
        self.indexed(self.reader.pieces(after, limit))
    }
}
