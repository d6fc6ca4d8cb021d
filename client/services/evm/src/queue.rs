//! A gateway's position in its two queues: the vault's deposits, and the ledger's payouts.
//!
//! The queues themselves are on the chains, where processing an item twice has no effect. A
//! missing, damaged or stale file therefore only makes the gateway check earlier items again.

use std::collections::BTreeSet;
use std::path::Path;

use serde::{Deserialize, Serialize};
use wmall_runtime::folder::write_durably;

use crate::error::{Result, invalid_error};

const QUEUE_FILE_NAME: &str = "queue.json";
pub(crate) const MAX_UNFINISHED_ITEMS: usize = 256;

/// The gateway's progress through one queue.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Cursor {
    pub(crate) next: u64,
    /// The unfinished items before `next`. They are tracked separately so that a failing item does
    /// not block the others.
    pub(crate) open: BTreeSet<u64>,
}

impl Cursor {
    /// Moves `next` towards `length`, the queue's length, and adds each item passed to the
    /// unfinished items, up to `MAX_UNFINISHED_ITEMS`. Returns all unfinished items.
    pub(crate) fn advance(&mut self, length: u64) -> BTreeSet<u64> {
        while self.next < length && self.has_room() {
            self.open.insert(self.next);
            self.next += 1;
        }
        self.open.clone()
    }

    /// Whether any of the first `length` items is unfinished.
    pub(crate) fn has_items_before(&self, length: u64) -> bool {
        self.next < length || !self.open.is_empty()
    }

    pub(crate) fn has_room(&self) -> bool {
        self.open.len() < MAX_UNFINISHED_ITEMS
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct GatewayQueueCursors {
    /// The ledger's chain id and the gateway's account. If either changes, the cursors start again,
    /// because a successor chain can lack the last items.
    owner: String,
    pub(crate) deposits: Cursor,
    pub(crate) payouts: Cursor,
}

impl GatewayQueueCursors {
    pub(crate) fn load(directory: &Path, owner: String) -> Self {
        let text = wmall_runtime::text::read(&directory.join(QUEUE_FILE_NAME)).unwrap_or_default();
        let stored = serde_json::from_str::<Self>(&text)
            .ok()
            .filter(|stored| stored.owner == owner);
        stored.unwrap_or(Self {
            owner,
            ..Self::default()
        })
    }

    pub(crate) fn save(&self, directory: &Path) -> Result<()> {
        write_durably(
            directory,
            QUEUE_FILE_NAME,
            &serde_json::to_vec(self).map_err(invalid_error)?,
            0o600,
        )
        .map_err(invalid_error)
    }
}
