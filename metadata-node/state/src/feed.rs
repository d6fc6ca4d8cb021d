//! The commit feed: a ring buffer of recent chunk commits, deletions, slot releases and fence changes. Data
//! nodes follow it through their heartbeats.
//!
//! Each member keeps a copy of the ring in its state database, outside snapshots. Without that copy, a restart of all
//! members would make every data node that was one entry behind ask about all its pieces.

use std::collections::VecDeque;

use wmall_kv::{Changes, Store, StoreError};
use wmall_proto::codec::encode;
use wmall_proto::feed::{FeedItem, FeedPage};

use crate::keys;
use crate::txn::decode;

/// Capacity of the ring, in items. A node that falls further behind has to ask about each of its pieces
/// instead.
const MAX_FEED_ITEMS: usize = 131_072;
/// Number of items per page. A page may exceed it to end on an entry boundary.
const ITEMS_PER_PAGE: usize = 8192;

/// Ring buffer that holds every feed item with a Raft index above `base`.
pub(crate) struct FeedRing {
    base: u64,
    last: u64,
    entries: VecDeque<(u64, FeedItem)>,
    unsaved: Changes,
}

impl FeedRing {
    pub(crate) fn new(base: u64) -> Self {
        Self {
            base,
            last: base,
            entries: VecDeque::new(),
            unsaved: Changes::new(),
        }
    }

    /// Loads the stored ring if it ends at the index `applied`. Otherwise, as after a snapshot, the ring is empty.
    pub(crate) fn load(store: &dyn Store, applied: u64) -> Result<Self, StoreError> {
        let mut ring = Self::new(applied);
        let range = store
            .get(keys::FEED_RANGE_KEY)?
            .map(|value| decode::<(u64, u64)>(&value))
            .transpose()?;
        let Some((base, _)) = range.filter(|&(_, last)| last == applied) else {
            return Ok(ring);
        };

        ring.base = base;
        for (_, value) in store.scan(
            keys::FEED_ENTRIES_PREFIX,
            Some(&keys::feed_entry_key(base)),
            MAX_FEED_ITEMS,
        )? {
            let (index, items): (u64, Vec<FeedItem>) = decode(&value)?;
            ring.entries
                .extend(items.into_iter().map(|item| (index, item)));
        }
        Ok(ring)
    }

    /// Adds the ring's changes to the batch that stores the applied entries.
    pub(crate) fn save(&mut self, changes: &mut Changes) {
        changes.extend(std::mem::take(&mut self.unsaved));
        changes.insert(
            keys::FEED_RANGE_KEY.to_vec(),
            Some(encode(&(self.base, self.last))),
        );
    }

    pub(crate) fn push(&mut self, index: u64, items: impl IntoIterator<Item = FeedItem>) {
        self.last = index;
        let items = Vec::from_iter(items);
        if !items.is_empty() {
            self.unsaved
                .insert(keys::feed_entry_key(index), Some(encode(&(index, &items))));
        }
        self.entries
            .extend(items.into_iter().map(|item| (index, item)));

        while self.entries.len() > MAX_FEED_ITEMS {
            // Evict all items of a Raft entry together, so that `base` never splits an entry.
            let Some(oldest) = self.entries.front().map(|e| e.0) else {
                break;
            };
            while self.entries.front().is_some_and(|e| e.0 == oldest) {
                self.entries.pop_front();
            }
            self.base = oldest;
            self.unsaved.insert(keys::feed_entry_key(oldest), None);
        }

        // Briefly exceeding `MAX_FEED_ITEMS` doubles the buffer's capacity. A ring buffer eventually
        // writes to all of its capacity, so release the excess to save memory.
        self.entries.shrink_to(MAX_FEED_ITEMS + ITEMS_PER_PAGE);
    }

    /// Returns the items after `position`, or `None` if `position` has been evicted or is in the future.
    pub(crate) fn items_after(&self, position: u64) -> Option<impl Iterator<Item = &FeedItem>> {
        if position < self.base || position > self.last {
            return None;
        }
        let start = self.entries.partition_point(|(i, _)| *i <= position);
        Some(self.entries.range(start..).map(|(_, item)| item))
    }

    /// Returns a page of the items after `position` for which `concerns` is true.
    pub(crate) fn page(&self, position: u64, concerns: impl Fn(&FeedItem) -> bool) -> FeedPage {
        // The caller is behind only if items after its position have been evicted. A position
        // beyond `last` is fine: it came from a leader that had applied more entries.
        if position < self.base {
            return FeedPage::Behind {
                position: self.last,
            };
        }

        let start = self.entries.partition_point(|(i, _)| *i <= position);
        let mut items = Vec::new();
        let mut reached = self.last.max(position);
        let mut more = false;
        for (index, item) in self.entries.range(start..) {
            let index = *index;
            // A page ends only on a Raft entry boundary.
            if items.len() >= ITEMS_PER_PAGE && index != reached {
                more = true;
                break;
            }
            reached = index;
            if concerns(item) {
                items.push(item.clone());
            }
        }

        if !more {
            reached = self.last.max(position);
        }
        FeedPage::Items {
            position: reached,
            items,
            more,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wmall_proto::feed::PoolChunk;
    use wmall_proto::{ChunkId, PoolId};

    fn deleted_chunk_item(n: u32) -> FeedItem {
        FeedItem::Deleted(PoolChunk {
            pool: PoolId(1),
            chunk: ChunkId::of(&n.to_le_bytes()),
        })
    }

    #[test]
    fn pages_cover_all_items_and_lagging_readers_get_behind() {
        let mut ring = FeedRing::new(10);
        for i in 0..200u64 {
            ring.push(
                11 + i,
                (0..100).map(|k| deleted_chunk_item(i as u32 * 100 + k)),
            );
        }
        assert_eq!(ring.page(9, |_| true), FeedPage::Behind { position: 210 });

        let mut position = 10;
        let mut all = Vec::new();
        loop {
            match ring.page(position, |_| true) {
                FeedPage::Items {
                    position: next,
                    items,
                    more,
                } => {
                    all.extend(items);
                    position = next;
                    if !more {
                        break;
                    }
                }
                FeedPage::Behind { .. } => panic!("not behind"),
            }
        }

        assert_eq!(position, 210);
        assert_eq!(all, (0..20_000).map(deleted_chunk_item).collect::<Vec<_>>());
    }

    #[test]
    fn ring_evicts_whole_entries() {
        let mut ring = FeedRing::new(0);
        for i in 1..=40u64 {
            ring.push(i, (0..4096).map(deleted_chunk_item));
        }

        assert!(ring.entries.len() <= MAX_FEED_ITEMS);
        assert_eq!(ring.entries.front().map(|e| e.0), Some(ring.base + 1));
        assert!(matches!(ring.page(0, |_| true), FeedPage::Behind { .. }));
    }

    #[test]
    fn stored_ring_is_bounded_and_ignored_if_stale() {
        let store = wmall_kv::MemoryStore::default();
        let mut ring = FeedRing::new(0);
        for index in 1..=6 {
            ring.push(
                index,
                vec![FeedItem::Fenced { before_ms: index }; MAX_FEED_ITEMS / 4],
            );
            let mut changes = Changes::new();
            ring.save(&mut changes);
            store.apply(&changes).unwrap();
        }

        assert_eq!(
            store
                .scan(keys::FEED_ENTRIES_PREFIX, None, 10)
                .unwrap()
                .len(),
            4
        );
        assert_eq!(store.freeze_all().unwrap().count(), 0);

        let loaded = FeedRing::load(&store, 6).unwrap();
        assert!(
            (0..8).all(|position| loaded.page(position, |_| true) == ring.page(position, |_| true))
        );
        assert_eq!(
            FeedRing::load(&store, 7).unwrap().page(6, |_| true),
            FeedPage::Behind { position: 7 }
        );
    }
}
