//! The in-memory index of the Raft log, with its cache of recent entries.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;

use bytes::Bytes;
use openraft::{LogId, Vote};
use wmall_journal::{Found, OpenError, Position};

use crate::raft::wire::{
    BLANK_ENTRY_KIND, MEMBERSHIP_ENTRY_KIND, NORMAL_ENTRY_KIND, decode_log_id,
};

// Journal record kinds other than log entries, whose kinds are in `wire.rs`.
pub(super) const VOTE_RECORD_KIND: u8 = 16;

pub(super) const TRUNCATE_RECORD_KIND: u8 = 17;

pub(super) const PURGE_RECORD_KIND: u8 = 18;

/// Size in bytes of the cache of recent entries, which serves replication and applying.
const MAX_ENTRY_CACHE_BYTES: usize = 8 << 20;

/// An error from opening the Raft log.
#[derive(Debug, thiserror::Error)]
pub enum LogStoreError {
    /// The log's directory cannot be opened.
    #[error("cannot open the Raft log directory")]
    Folder(#[from] io::Error),
    /// The journal cannot be opened; the source error says why. Acknowledged entries are never discarded to
    /// make it open.
    #[error(
        "cannot open the Raft log; nothing was modified. If a majority of the members is still up, replace \
         this member (`wmall metadata-node init --join TOKEN --replace`); otherwise restore the data directory, or restore the cluster from a snapshot"
    )]
    Journal(#[from] OpenError),
}

/// Index record of one log entry: its position in the journal and its cached payload.
pub(super) struct IndexedEntry {
    pub(super) log_id: LogId<u64>,
    pub(super) kind: u8,
    /// Position in the journal. `None` while the entry is being written.
    pub(super) place: Option<Position>,
    pub(super) length: u32,
    /// The payload, cached for recent entries and for all entries still being written.
    pub(super) cached: Option<Bytes>,
}

/// The in-memory index of the log, rebuilt from the journal at each start.
#[derive(Default)]
pub(super) struct LogIndex {
    pub(super) entries: BTreeMap<u64, IndexedEntry>,
    pub(super) cached_bytes: usize,
    /// Entries below this index have been evicted from the cache.
    evicted_below: u64,
    pub(super) vote: Option<Vote<u64>>,
    pub(super) purged: Option<LogId<u64>>,
}

impl LogIndex {
    pub(super) fn last_index(&self) -> Option<u64> {
        let purged = self.purged.map(|id| id.index);
        self.entries
            .last_key_value()
            .map(|(&index, _)| index)
            .max(purged)
    }

    /// Updates the index from one journal record. `payload` is needed only for votes.
    pub(super) fn replay(
        &mut self,
        found: &Found<'_>,
        payload: Option<Vec<u8>>,
    ) -> Result<(), String> {
        match found.kind {
            BLANK_ENTRY_KIND | NORMAL_ENTRY_KIND | MEMBERSHIP_ENTRY_KIND => {
                let head: &[u8; 24] = found
                    .meta
                    .try_into()
                    .map_err(|_| "entry record without a valid log id")?;
                let log_id = decode_log_id(head);
                self.entries.split_off(&log_id.index);

                let place = Some(found.position);
                let length = found.payload_length;
                let located = IndexedEntry {
                    log_id,
                    kind: found.kind,
                    place,
                    length,
                    cached: None,
                };
                self.entries.insert(log_id.index, located);
                self.evicted_below = log_id.index + 1;
            }
            VOTE_RECORD_KIND => {
                let bytes = payload.ok_or("vote record without a payload")?;
                self.vote = Some(serde_json::from_slice(&bytes).map_err(|e| e.to_string())?);
            }
            TRUNCATE_RECORD_KIND | PURGE_RECORD_KIND => {
                let head: &[u8; 24] = found
                    .meta
                    .try_into()
                    .map_err(|_| "truncate or purge record without a valid log id")?;
                let log_id = decode_log_id(head);

                if found.kind == TRUNCATE_RECORD_KIND {
                    self.entries.split_off(&log_id.index);
                } else {
                    self.entries = self.entries.split_off(&(log_id.index + 1));
                    self.purged = Some(log_id);
                }
            }
            other => return Err(format!("unknown record kind {other}")),
        }
        Ok(())
    }

    /// Evicts the oldest payloads until the cache is within its limit. Entries that are not on disk yet are
    /// never evicted.
    pub(super) fn evict_cached_payloads(&mut self) {
        while self.cached_bytes > MAX_ENTRY_CACHE_BYTES {
            let Some((&at, located)) = self.entries.range_mut(self.evicted_below..).next() else {
                return;
            };
            if located.place.is_none() {
                return;
            }

            self.evicted_below = at + 1;
            self.cached_bytes -= located.cached.take().map_or(0, |b| b.len());
        }
    }

    pub(super) fn drop_entries_from(&mut self, at: u64) {
        let removed = self.entries.split_off(&at);
        self.cached_bytes -= removed
            .values()
            .filter_map(|l| l.cached.as_ref())
            .map(Bytes::len)
            .sum::<usize>();
        self.evicted_below = self.evicted_below.min(at);
    }

    pub(super) fn drop_entries_up_to(&mut self, at: u64) {
        let kept = self.entries.split_off(&(at + 1));
        let removed = std::mem::replace(&mut self.entries, kept);
        self.cached_bytes -= removed
            .values()
            .filter_map(|l| l.cached.as_ref())
            .map(Bytes::len)
            .sum::<usize>();
    }
}
