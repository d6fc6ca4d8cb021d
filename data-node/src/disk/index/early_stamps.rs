//! Stamps that replay meets before their pieces, which compaction has moved to later positions.
//!
//! The stamps are written with each index batch, so that an interrupted replay can resume after any batch.

use std::collections::HashMap;

use wmall_journal::Position;
use wmall_kv::{Store, StoreError};
use wmall_proto::feed::PoolChunk;

use super::IndexBatch;
use super::layout::{
    EARLY_STAMP_PREFIX, decode_u64_pair, encode_u64_pair, parse_key, prefixed_key,
};

#[derive(Clone, Copy)]
struct EarlyStamp {
    retention_ms: u64,
    position: Position,
}

impl EarlyStamp {
    fn encode(&self) -> Vec<u8> {
        let mut bytes = self.retention_ms.to_le_bytes().to_vec();
        bytes.extend(encode_u64_pair(self.position.segment, self.position.offset));
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (retention_ms, position) = bytes.split_first_chunk()?;
        let (segment, offset) = decode_u64_pair(position)?;
        Some(Self {
            retention_ms: u64::from_le_bytes(*retention_ms),
            position: Position { segment, offset },
        })
    }
}

pub(super) struct EarlyStamps {
    stamps: HashMap<PoolChunk, EarlyStamp>,
    is_replaying: bool,
}

impl EarlyStamps {
    pub(super) fn load(store: &dyn Store) -> Result<Self, StoreError> {
        let stored = store.scan(&[EARLY_STAMP_PREFIX], None, usize::MAX)?;
        let decoded = stored
            .iter()
            .map(|(key, value)| parse_key(key).zip(EarlyStamp::decode(value)));
        let stamps = decoded.collect::<Option<_>>();

        Ok(Self {
            stamps: stamps.ok_or_else(|| StoreError("the index has a malformed stamp".into()))?,
            is_replaying: true,
        })
    }

    /// Records a stamp whose piece is not indexed. Does nothing after replay, when such a piece is gone.
    pub(super) fn add(
        &mut self,
        batch: &mut IndexBatch,
        key: PoolChunk,
        retention_ms: u64,
        position: Position,
    ) {
        if !self.is_replaying {
            return;
        }

        let stamp = self.stamps.entry(key).or_insert(EarlyStamp {
            retention_ms,
            position,
        });
        stamp.retention_ms = retention_ms.max(stamp.retention_ms);
        stamp.position = position.max(stamp.position);
        batch
            .0
            .insert(prefixed_key(EARLY_STAMP_PREFIX, &key), Some(stamp.encode()));
    }

    /// Removes the stamp of a piece, and returns its retention timestamp, or 0 if there is none.
    pub(super) fn take_retention_ms(&mut self, batch: &mut IndexBatch, key: &PoolChunk) -> u64 {
        let Some(stamp) = self.stamps.remove(key) else {
            return 0;
        };
        batch.0.insert(prefixed_key(EARLY_STAMP_PREFIX, key), None);
        stamp.retention_ms
    }

    /// Keeps a stamp written after `up_to`: it belongs to a piece that was stored again.
    pub(super) fn apply_tombstone(
        &mut self,
        batch: &mut IndexBatch,
        key: &PoolChunk,
        up_to: Position,
    ) {
        if self.stamps.get(key).is_some_and(|s| s.position <= up_to) {
            self.take_retention_ms(batch, key);
        }
    }

    /// Drops the stamps whose pieces never came.
    pub(super) fn close(&mut self, batch: &mut IndexBatch) {
        self.is_replaying = false;
        for key in std::mem::take(&mut self.stamps).keys() {
            batch.0.insert(prefixed_key(EARLY_STAMP_PREFIX, key), None);
        }
    }
}
