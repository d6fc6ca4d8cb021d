//! Read-only access to the index. Reads do not wait for the index writer.

use std::sync::Arc;

use wmall_kv::{Store, StoreError};
use wmall_proto::feed::PoolChunk;
use wmall_proto::{ChunkId, PoolId};

use super::layout::{
    FEED_POSITION_KEY, PIECE_PREFIX, STAGED_PREFIX, TRASH_PREFIX, UNREPORTED_LOSS_KEY,
    decode_entry, decode_u64_pair, parse_key, piece_key, prefixed_key,
};
use super::{IndexEntry, PieceLocation, PieceState};

/// Read handle of the index. Clones share the same store, and take no lock against the index writer.
#[derive(Clone)]
pub(crate) struct IndexReader(pub(super) Arc<dyn Store>);

fn decode_or_fail(bytes: &[u8]) -> Result<IndexEntry, StoreError> {
    decode_entry(bytes).ok_or_else(|| StoreError("an index entry is damaged".into()))
}

impl IndexReader {
    /// Returns a piece's entry in any state, including trash.
    pub(crate) fn entry(&self, key: &PoolChunk) -> Result<Option<IndexEntry>, StoreError> {
        let bytes = self.0.get(&piece_key(key))?;
        bytes.as_deref().map(decode_or_fail).transpose()
    }

    /// Returns a piece's location, unless the piece is absent or trash.
    pub(crate) fn piece_location(
        &self,
        key: &PoolChunk,
    ) -> Result<Option<PieceLocation>, StoreError> {
        Ok(self
            .entry(key)?
            .map(|h| h.location)
            .filter(|l| l.state != PieceState::Trash))
    }

    fn keys_with_prefix(
        &self,
        kind: u8,
        after: Option<&PoolChunk>,
        limit: usize,
    ) -> Result<Vec<PoolChunk>, StoreError> {
        let after = after.map(|a| prefixed_key(kind, a));
        let pairs = self.0.scan(&[kind], after.as_deref(), limit)?;
        Ok(pairs.iter().filter_map(|(key, _)| parse_key(key)).collect())
    }

    /// Returns up to `limit` keys of staged pieces that sort after `after`, and the cursor for the
    /// next call.
    ///
    /// Every committed piece leaves a deleted key in the list of staged pieces, which a scan has to
    /// skip. One call therefore covers only the chunk ids that share their first `depth` bytes, and
    /// may return no key.
    pub(crate) fn list_staged(
        &self,
        after: Option<&PoolChunk>,
        limit: usize,
        depth: usize,
    ) -> Result<(Vec<PoolChunk>, Option<PoolChunk>), StoreError> {
        let Some(mut end) = self.list_piece_keys(after, 1)?.pop() else {
            return Ok((Vec::new(), None));
        };

        end.chunk.0[depth..].fill(0xff);
        let mut prefix = prefixed_key(STAGED_PREFIX, &end);
        prefix.truncate(prefix.len() - size_of::<ChunkId>() + depth);
        let after = after
            .map(|after| prefixed_key(STAGED_PREFIX, after))
            .filter(|after| after.starts_with(&prefix));

        let keys = Vec::from_iter(
            self.0
                .scan(&prefix, after.as_deref(), limit)?
                .iter()
                .filter_map(|(key, _)| parse_key(key)),
        );

        let next = keys.get(limit - 1).copied().unwrap_or(end);
        Ok((keys, Some(next)))
    }

    /// Returns up to `limit` keys of pieces, in any state, that sort after `after`.
    pub(crate) fn list_piece_keys(
        &self,
        after: Option<&PoolChunk>,
        limit: usize,
    ) -> Result<Vec<PoolChunk>, StoreError> {
        self.keys_with_prefix(PIECE_PREFIX, after, limit)
    }

    /// Returns up to `limit` pieces of `pool`, in any state, in an inclusive chunk id range, starting after `after`.
    pub(crate) fn list_pieces_in_range(
        &self,
        pool: PoolId,
        (low, high): (ChunkId, ChunkId),
        after: Option<&PoolChunk>,
        limit: usize,
    ) -> Result<Vec<(PoolChunk, PieceLocation)>, StoreError> {
        // The scan's start is exclusive. Dropping the last byte gives a key that sorts just before the lowest
        // one.
        let mut first = piece_key(&PoolChunk { pool, chunk: low });
        first.pop();
        let after = after.map_or(first, piece_key);

        let pairs = self.0.scan(&[PIECE_PREFIX], Some(&after), limit)?;
        pairs
            .iter()
            .filter_map(|(key, bytes)| Some((parse_key(key)?, bytes)))
            .take_while(|(key, _)| key.pool == pool && key.chunk <= high)
            .map(|(key, bytes)| Ok((key, decode_or_fail(bytes)?.location)))
            .collect()
    }

    /// Returns up to `limit` trash pieces. At startup, these are the pieces whose tombstones may not have
    /// been written.
    pub(crate) fn list_trash(&self, limit: usize) -> Result<Vec<PoolChunk>, StoreError> {
        self.keys_with_prefix(TRASH_PREFIX, None, limit)
    }

    /// Returns the commit feed position and epoch, or `None` if this index has never followed the feed.
    pub(crate) fn feed_position_and_epoch(&self) -> Result<Option<(u64, u64)>, StoreError> {
        Ok(self
            .0
            .get(FEED_POSITION_KEY)?
            .and_then(|b| decode_u64_pair(&b)))
    }

    pub(crate) fn flush(&self) {
        self.0.flush();
    }

    /// Marks the index as untrusted, so that the next start rebuilds it.
    pub(crate) fn mark_for_rebuild(&self) {
        self.0.distrust();
    }

    /// Returns whether the disk has lost pieces without knowing which, and has not told the
    /// metadata nodes yet.
    pub(crate) fn has_unreported_loss(&self) -> Result<bool, StoreError> {
        Ok(self.0.get(UNREPORTED_LOSS_KEY)?.is_some())
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.0.failed().is_some()
    }
}
