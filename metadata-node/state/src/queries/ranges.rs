//! Compares a disk's fingerprint of a range of chunk IDs with the pieces that it should have there.

use wmall_kv::StoreError;
use wmall_proto::ChunkId;
use wmall_proto::feed::FeedItem;
use wmall_proto::range::{LISTED, RangeClaim, RangeSum, RangeVerdict};

use crate::{State, keys};

/// Number of chunk records read per scan.
const RECORDS_PER_SCAN: usize = 4096;

impl State {
    /// Compares a disk's range fingerprint with the metadata, ignoring chunks that have repair tickets.
    /// Returns `NotNow` if the slot is dirty or moving, or if the range has changed since the claim's feed
    /// position.
    pub fn check_range(&self, claim: &RangeClaim) -> Result<RangeVerdict, StoreError> {
        let derived = self.read();
        let range = &claim.range;
        let topology = &derived.topology;
        let within = |chunk: &ChunkId| range.low <= *chunk && *chunk <= range.high;
        let settled = |chunk: &ChunkId| {
            let row = topology
                .row_of(range.pool, chunk)
                .map(|(key, row)| (key, row, row.slot_of(claim.disk)));
            match row {
                Some((key, row, Some(slot))) => {
                    let slot = usize::from(slot);
                    row.dirty_at[slot]
                        .is_none()
                        .then(|| (key, row.sources[slot].is_empty()))
                }
                _ => None,
            }
        };

        // The range must lie within one placement group, in which the disk has a clean slot.
        let (Some((group, true)), Some((last, _))) = (settled(&range.low), settled(&range.high))
        else {
            return Ok(RangeVerdict::NotNow);
        };

        let newer_items = derived.feed.items_after(claim.feed);
        let affects_range = |item: &FeedItem| match item {
            FeedItem::Committed { chunk, .. } | FeedItem::Deleted(chunk) => {
                chunk.pool == range.pool && within(&chunk.chunk)
            }
            FeedItem::Released { .. } | FeedItem::Fenced { .. } => false,
        };
        let changed = match newer_items {
            Some(mut items) => items.any(affects_range),
            None => true,
        };
        if group != last || changed {
            return Ok(RangeVerdict::NotNow);
        }

        let ticketed = derived
            .tickets
            .get(&(claim.disk, group))
            .is_some_and(|n| *n > 0);
        let mut sum = RangeSum::default();
        let mut listed = Vec::new();
        let prefix = keys::pool_chunks_prefix(range.pool);
        let mut after = crate::keys::preceding_key(&keys::chunk_key(range.pool, &range.low));

        'pages: loop {
            let page = self.store.scan(&prefix, Some(&after), RECORDS_PER_SCAN)?;
            let Some((end, _)) = page.last() else { break };
            after.clone_from(end);
            for (key, _) in &page {
                let id = key
                    .get(prefix.len()..)
                    .and_then(|id| <[u8; 32]>::try_from(id).ok())
                    .map(ChunkId);
                let Some(id) = id else { continue };
                if id > range.high {
                    break 'pages;
                }
                if ticketed
                    && self
                        .store
                        .get(&keys::ticket_key(claim.disk, range.pool, &id))?
                        .is_some()
                {
                    continue;
                }

                sum.add(&id);
                if listed.len() as u64 <= LISTED {
                    listed.push(id);
                }
            }
        }

        Ok(match sum {
            sum if sum == claim.sum => RangeVerdict::Same,
            sum if sum.count <= LISTED => RangeVerdict::Chunks(listed),
            _ => RangeVerdict::Differs,
        })
    }
}
