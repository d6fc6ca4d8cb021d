//! A gateway's place in its two queues: the vault's deposits, and the ledger's payouts.
//!
//! The queues themselves are on the chains, and each item counts once there. A missing, damaged or old file therefore
//! only makes the gateway check earlier items again.

use std::collections::BTreeSet;
use std::path::Path;

use serde::{Deserialize, Serialize};
use wmall_runtime::folder::write_durably;

use crate::error::{Result, invalid};

const FILE: &str = "queue.json";
const MAX_OPEN: usize = 256;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Cursor {
    pub(crate) next: u64,
    /// The items before `next` that are not finished. One that keeps failing does not block the others.
    pub(crate) open: BTreeSet<u64>,
}

impl Cursor {
    /// Takes in new items of a queue of this length, and returns all open ones.
    pub(crate) fn advance(&mut self, length: u64) -> BTreeSet<u64> {
        while self.next < length && self.has_room() {
            self.open.insert(self.next);
            self.next += 1;
        }
        self.open.clone()
    }

    pub(crate) fn has_room(&self) -> bool {
        self.open.len() < MAX_OPEN
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Queue {
    /// The ledger's chain id and the gateway. A successor chain can lack the last items, so it starts again.
    owner: String,
    pub(crate) deposits: Cursor,
    pub(crate) payouts: Cursor,
}

impl Queue {
    pub(crate) fn load(directory: &Path, owner: String) -> Self {
        let text = wmall_runtime::text::read(&directory.join(FILE)).unwrap_or_default();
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
            FILE,
            &serde_json::to_vec(self).map_err(invalid)?,
            0o600,
        )
        .map_err(invalid)
    }
}
