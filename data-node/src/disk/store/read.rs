//! Reads and lists the pieces of a disk.

use wmall_kv::StoreError;
use wmall_proto::attestation::SignedAttestation;
use wmall_proto::feed::PoolChunk;
use wmall_proto::{ChunkId, PoolId, RpcError};

use super::DiskStore;
use crate::disk::index::{PieceLocation, PieceState};

impl DiskStore {
    /// Returns a piece's location, or `None` if the disk does not hold it.
    pub(crate) fn locate(&self, key: &PoolChunk) -> Result<Option<PieceLocation>, RpcError> {
        self.fail_on_index_error(self.reader.piece_location(key))
            .map_err(RpcError::internal)
    }

    /// Returns the location of the piece for `slot`. A replica is valid for any slot, a shard only for its own.
    pub(crate) fn locate_for_slot(
        &self,
        key: &PoolChunk,
        slot: u8,
    ) -> Result<Option<PieceLocation>, RpcError> {
        Ok(self.locate(key)?.filter(|piece| piece.can_serve_slot(slot)))
    }

    /// Signs an attestation that the disk holds a piece for `slot`, based on the index alone.
    pub(crate) fn attest(
        &self,
        key: &PoolChunk,
        slot: u8,
        nonce: [u8; 16],
    ) -> Result<Option<SignedAttestation>, RpcError> {
        let fitting = self.locate_for_slot(key, slot)?;
        Ok(fitting.and_then(|located| self.signer.attest(key, slot, located.length, nonce)))
    }

    /// Reads a byte range of a piece. Blocking. The data is not verified; its recipient must hash it.
    pub(crate) fn read(
        &self,
        located: &PieceLocation,
        offset: u32,
        length: usize,
    ) -> std::io::Result<Vec<u8>> {
        let start = located.payload_offset() + u64::from(offset);
        self.journal
            .read_vec(located.position.segment, start, length)
    }

    /// Fills `buffer` with a byte range of a piece from the page cache. Returns false on a cache miss.
    pub(crate) fn read_cached(
        &self,
        located: &PieceLocation,
        offset: u32,
        buffer: &mut [u8],
    ) -> bool {
        let start = located.payload_offset() + u64::from(offset);
        self.journal
            .read_cached(located.position.segment, start, buffer)
    }

    /// Returns the committed chunks in an inclusive id range for which this disk holds the piece of `slot`. A
    /// replica is valid for any slot. Blocking.
    pub(crate) fn committed_chunks_in_range(
        &self,
        pool: PoolId,
        range: (ChunkId, ChunkId),
        slot: u8,
    ) -> Result<Vec<ChunkId>, StoreError> {
        const KEYS_PER_PAGE: usize = 1024;

        let mut live = Vec::new();
        let mut after = None;
        loop {
            let page = self.fail_on_index_error(self.reader.list_pieces_in_range(
                pool,
                range,
                after.as_ref(),
                KEYS_PER_PAGE,
            ))?;
            for (key, location) in &page {
                if location.state == PieceState::Live && location.can_serve_slot(slot) {
                    live.push(key.chunk);
                }
                after = Some(*key);
            }

            if page.len() < KEYS_PER_PAGE {
                return Ok(live);
            }
        }
    }

    /// Returns a page of the pieces that are not known to be committed, and the cursor for the next
    /// page. The scan has a time limit, so an empty page does not mean that the listing has ended.
    pub(crate) fn list_staged(
        &self,
        mut after: Option<PoolChunk>,
        limit: usize,
    ) -> Result<(Vec<PoolChunk>, Option<PoolChunk>), StoreError> {
        const MAX_SCAN_DURATION: std::time::Duration = std::time::Duration::from_millis(50);
        const PIECES_PER_SCAN: u64 = 1 << 17;

        // Use a chunk id prefix long enough that one index scan covers at most about
        // `PIECES_PER_SCAN` pieces.
        let depth = (self.usage().pieces / PIECES_PER_SCAN)
            .checked_ilog(256)
            .map_or(0, |bytes| bytes as usize + 1);

        let started = std::time::Instant::now();
        let mut page = Vec::new();
        loop {
            let (keys, next) = self.fail_on_index_error(self.reader.list_staged(
                after.as_ref(),
                limit - page.len(),
                depth,
            ))?;
            page.extend(keys);
            if next.is_none() || page.len() == limit || started.elapsed() >= MAX_SCAN_DURATION {
                return Ok((page, next));
            }
            after = next;
        }
    }

    /// Returns a page of all pieces, in any state.
    pub(crate) fn list_pieces(
        &self,
        after: Option<&PoolChunk>,
        limit: usize,
    ) -> Result<Vec<PoolChunk>, StoreError> {
        self.fail_on_index_error(self.reader.list_piece_keys(after, limit))
    }
}
