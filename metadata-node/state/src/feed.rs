//! The commit feed: a ring buffer of recent chunk commits, deletions, slot releases and fence changes. Data
//! nodes follow it through their heartbeats.
//!
//! Each member keeps a copy of the ring in its state database, outside snapshots. Without that copy, a restart of all
//! members would make every data node that was one entry behind ask about all its pieces. Items that leave the ring go
//! to the archive (`feed/archive.rs`).

mod archive;

use std::collections::VecDeque;

use wmall_kv::{Changes, Store, StoreError};
use wmall_proto::codec::encode;
use wmall_proto::feed::{FeedItem, FeedPage};

use self::archive::FeedArchive;
use crate::keys;
use crate::txn::decode;

/// Capacity of the ring, in items.
const MAX_FEED_ITEMS: usize = 131_072;
/// Number of items per page. A page may exceed it to end on an entry boundary.
const ITEMS_PER_PAGE: usize = 8192;

/// Ring buffer that holds every feed item with a Raft index above `base`.
pub(crate) struct FeedRing {
    base: u64,
    last: u64,
    entries: VecDeque<(u64, FeedItem)>,
    archive: FeedArchive,
    unsaved: Changes,
}

impl FeedRing {
    pub(crate) fn new(base: u64) -> Self {
        Self {
            base,
            last: base,
            entries: VecDeque::new(),
            archive: FeedArchive::default(),
            unsaved: Changes::new(),
        }
    }

    /// Loads the stored ring if it ends at the index `applied`. Otherwise, as after a snapshot, the ring is empty.
    pub(crate) fn load(store: &dyn Store, applied: u64) -> Result<Self, StoreError> {
        let mut ring = Self::new(applied);
        ring.archive = FeedArchive::load(store)?;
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

    pub(crate) fn push(
        &mut self,
        index: u64,
        now_ms: u64,
        items: impl IntoIterator<Item = FeedItem>,
    ) {
        self.last = index;
        let items = Vec::from_iter(items);
        if !items.is_empty() {
            self.unsaved
                .insert(keys::feed_entry_key(index), Some(encode(&(index, &items))));
        }
        self.entries
            .extend(items.into_iter().map(|item| (index, item)));

        while self.entries.len() > MAX_FEED_ITEMS {
            self.archive_oldest_page(now_ms);
        }
        self.archive.prune(now_ms, &mut self.unsaved);

        // Briefly exceeding `MAX_FEED_ITEMS` doubles the buffer's capacity. A ring buffer eventually
        // writes to all of its capacity, so release the excess to save memory.
        self.entries.shrink_to(MAX_FEED_ITEMS + ITEMS_PER_PAGE);
    }

    fn archive_oldest_page(&mut self, now_ms: u64) {
        // Evict all items of a Raft entry together, so that `base` never splits an entry.
        let last = self.entries[ITEMS_PER_PAGE - 1].0;
        let count = self.entries.partition_point(|(index, _)| *index <= last);
        let items = Vec::from_iter(self.entries.drain(..count));

        for (index, _) in &items {
            self.unsaved.insert(keys::feed_entry_key(*index), None);
        }
        self.archive
            .add(self.base..last, now_ms, &items, &mut self.unsaved);
        self.base = last;
    }

    pub(crate) fn has_left_ring(&self, position: u64) -> bool {
        position < self.base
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
    pub(crate) fn page(
        &self,
        store: &dyn Store,
        position: u64,
        concerns: impl Fn(&FeedItem) -> bool,
    ) -> FeedPage {
        // A position beyond `last` is fine: it came from a leader that had applied more entries.
        if self.has_left_ring(position) {
            let archived = self.archive.page(store, position, concerns);
            return archived.unwrap_or(FeedPage::Behind {
                position: self.last,
            });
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
    use std::ops::Range;

    use super::*;
    use wmall_kv::MemoryStore;
    use wmall_proto::feed::PoolChunk;
    use wmall_proto::{ChunkId, PoolId};

    fn deleted_chunk_item(n: u32) -> FeedItem {
        FeedItem::Deleted(PoolChunk {
            pool: PoolId(1),
            chunk: ChunkId::of(&n.to_le_bytes()),
        })
    }

    fn push_and_save(ring: &mut FeedRing, store: &MemoryStore, now_ms: u64, items: Range<u32>) {
        ring.push(ring.last + 1, now_ms, items.map(deleted_chunk_item));
        let mut changes = Changes::new();
        ring.save(&mut changes);
        store.apply(&changes).unwrap();
    }

    /// Returns the items after `position`, or `None` if the reader is told that it is behind.
    fn follow(ring: &FeedRing, store: &MemoryStore, mut at: u64) -> Option<Vec<FeedItem>> {
        let mut all = Vec::new();
        loop {
            let FeedPage::Items {
                position,
                items,
                more,
            } = ring.page(store, at, |_| true)
            else {
                return None;
            };
            all.extend(items);
            at = position;
            if !more {
                assert_eq!(at, ring.last);
                return Some(all);
            }
        }
    }

    #[test]
    fn reader_gets_exactly_what_it_missed_for_hours() {
        const HOUR_MS: u64 = 3_600_000;
        let store = MemoryStore::default();
        let mut ring = FeedRing::new(10);
        for entry in 0..60 {
            push_and_save(&mut ring, &store, 0, entry * 3000..(entry + 1) * 3000);
        }
        assert!(ring.entries.len() <= MAX_FEED_ITEMS);

        push_and_save(&mut ring, &store, 5 * HOUR_MS, 0..0);
        let mut ring = FeedRing::load(&store, ring.last).unwrap();
        assert_eq!(follow(&ring, &store, 9), None);
        for seen in [0, 1, 3, 17, 59] {
            let missed = Vec::from_iter((seen * 3000..180_000).map(deleted_chunk_item));
            assert!(follow(&ring, &store, 10 + u64::from(seen)) == Some(missed));
        }

        for _ in 0..10 {
            push_and_save(&mut ring, &store, 7 * HOUR_MS, 0..0);
        }
        assert_eq!(follow(&ring, &store, ring.base - 1), None);
        assert!(store.scan(b"\0feed-page", None, 1).unwrap().is_empty());
    }

    #[test]
    fn reader_is_behind_at_a_gap_in_the_archive() {
        let store = MemoryStore::default();
        let mut ring = FeedRing::new(0);
        let fill =
            |ring: &mut FeedRing| (0..3).for_each(|_| push_and_save(ring, &store, 0, 0..50_000));
        fill(&mut ring);

        // As after a release without the archive has run.
        let mut ring = FeedRing::load(&store, 5).unwrap();
        fill(&mut ring);
        assert_eq!(follow(&ring, &store, 0), None);
        assert_eq!(follow(&ring, &store, 5).unwrap().len(), 150_000);
    }

    #[test]
    fn stored_ring_is_bounded_and_ignored_if_stale() {
        let store = MemoryStore::default();
        let mut ring = FeedRing::new(0);
        for index in 1..=6 {
            ring.push(
                index,
                0,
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
            (0..8).all(|position| loaded.page(&store, position, |_| true)
                == ring.page(&store, position, |_| true))
        );
        assert_eq!(
            FeedRing::load(&store, 7).unwrap().page(&store, 6, |_| true),
            FeedPage::Behind { position: 7 }
        );
    }
}
