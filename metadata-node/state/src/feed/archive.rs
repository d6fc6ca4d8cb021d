//! The older part of the commit feed, in pages on disk. A data node that was away reads only what it missed, instead of
//! asking about each of its pieces.

use std::collections::VecDeque;
use std::ops::Range;

use bincode::{Decode, Encode};
use wmall_kv::{Changes, Store, StoreError};
use wmall_proto::codec::encode;
use wmall_proto::feed::{FeedItem, FeedPage};

use crate::keys;
use crate::txn::decode;

const RETENTION_MS: u64 = 6 * 3_600_000;
/// About 33 million items, or 2 GB.
const MAX_PAGES: usize = 4096;

/// Describes a page, which has every item with a Raft index above `base`, up to and including `last`.
#[derive(Encode, Decode)]
struct PageHeader {
    base: u64,
    last: u64,
    archived_ms: u64,
}

/// The headers of the archived pages, oldest first. There may be gaps between the pages.
#[derive(Default)]
pub(super) struct FeedArchive(VecDeque<PageHeader>);

impl FeedArchive {
    pub(super) fn load(store: &dyn Store) -> Result<Self, StoreError> {
        let stored = store.get(keys::FEED_ARCHIVE_KEY)?;
        let headers = stored.as_deref().map(decode).transpose()?;
        Ok(Self(headers.unwrap_or_default()))
    }

    /// Adds the items between the feed positions `covered.start` and `covered.end`.
    pub(super) fn add(
        &mut self,
        covered: Range<u64>,
        now_ms: u64,
        items: &Vec<(u64, FeedItem)>,
        changes: &mut Changes,
    ) {
        self.0.push_back(PageHeader {
            base: covered.start,
            last: covered.end,
            archived_ms: now_ms,
        });
        changes.insert(keys::feed_page_key(covered.end), Some(encode(items)));
        self.save_headers(changes);
    }

    /// Removes the pages that have expired, or for which there is no room.
    pub(super) fn prune(&mut self, now_ms: u64, changes: &mut Changes) {
        let is_expired = |page: &PageHeader| page.archived_ms.saturating_add(RETENTION_MS) < now_ms;
        let expired = self.0.partition_point(is_expired);
        let count = expired.max(self.0.len().saturating_sub(MAX_PAGES));
        if count == 0 {
            return;
        }

        for page in self.0.drain(..count) {
            changes.insert(keys::feed_page_key(page.last), None);
        }
        self.save_headers(changes);
    }

    fn save_headers(&self, changes: &mut Changes) {
        changes.insert(keys::FEED_ARCHIVE_KEY.to_vec(), Some(encode(&self.0)));
    }

    /// Returns the rest of the page that follows `position`, or `None` if there is no such page or it is unreadable.
    pub(super) fn page(
        &self,
        store: &dyn Store,
        position: u64,
        concerns: impl Fn(&FeedItem) -> bool,
    ) -> Option<FeedPage> {
        let next = self.0.partition_point(|page| page.last <= position);
        let header = self.0.get(next).filter(|page| page.base <= position)?;
        let stored = store.get(&keys::feed_page_key(header.last)).ok()??;
        let entries: Vec<(u64, FeedItem)> = decode(&stored).ok()?;

        let missed = entries.into_iter().filter(|(index, _)| *index > position);
        Some(FeedPage::Items {
            position: header.last,
            items: missed.map(|(_, item)| item).filter(concerns).collect(),
            more: true,
        })
    }
}
