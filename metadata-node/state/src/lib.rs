//! The deterministic state machine of the metadata nodes. It applies typed commands, returns their responses,
//! and stores everything in one ordered key-value map, the state database.
//!
//! Bulk data (files, chunks, names, repair tickets) is read from the database. Small data that every call
//! needs (cluster map, counters, cached responses, commit feed) is held in memory as [`Derived`] and rebuilt
//! at startup. Applying takes the write lock and queries take the read lock, so each sees exactly one Raft
//! index. A dump runs concurrently with both. A load fills a second database, which atomically
//! replaces the first.

mod answers;
mod apply;
mod audit_log;
mod clock;
pub mod command;
mod commands;
mod context;
mod derived;
mod events;
mod expiry;
mod feed;
mod file_pools;
mod history;
mod keys;
mod leases;
mod lists;
mod name_files;
#[doc(hidden)]
pub mod origins;
mod position;
mod queries;
mod recent;
mod recount;
mod staged;
mod starts;
mod stripes;
mod txn;
mod waiting;

#[cfg(test)]
mod tests;

use std::sync::{
    Mutex, MutexGuard, OnceLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard,
};

use wmall_kv::{Changes, Pair, Store, StoreError};
use wmall_proto::feed::{FeedItem, FeedPage};
use wmall_proto::pg::PgKey;
use wmall_proto::topology::{EncodedMap, TopologyDelta};
use wmall_proto::{DiskId, RequestId};

pub use apply::Entry;
pub use clock::Clock;
pub use commands::{FoundFile, Holders, Shards, clean_groups, slots_and_sources};
pub use derived::{Counters, Derived, NO_EPOCH, PendingMoveEvents, PoolCounters};
pub use position::{Applied, LeaderId, LogId, Member, Membership, StoredMembership};
pub use queries::{
    DueMove, DuePage, Expected, Listing, Margins, QueryError, RuleKind, UnavailableDisks,
};
pub use recount::{Audit, Auditor};

/// The replicated state machine: the state database and the in-memory state derived from it.
pub struct State {
    store: Box<dyn Store>,
    derived: RwLock<Derived>,
    /// The first error that showed the database to be corrupt, if any.
    damaged: OnceLock<StoreError>,
    /// Held to modify the database or to keep it from changing. Does not block queries.
    changing: Mutex<()>,
    /// Each running `dump` holds this lock for reading. `load` waits for the lock, because it
    /// deletes the database files that the dumps are reading.
    dumps: RwLock<()>,
    /// Copy of the cluster clock under its own lock. Raft replies read it, and must not block while a
    /// snapshot is loaded.
    clock: Mutex<Clock>,
}

impl State {
    /// Opens the state machine on `store` and loads the in-memory state from it.
    pub fn open(store: Box<dyn Store>) -> Result<Self, StoreError> {
        let derived = Derived::load(&*store)?;
        let damaged = OnceLock::new();
        let changing = Mutex::new(());
        let clock = Mutex::new(derived.counters.clock);

        Ok(Self {
            store,
            derived: RwLock::new(derived),
            damaged,
            changing,
            dumps: RwLock::default(),
            clock,
        })
    }

    pub fn read(&self) -> RwLockReadGuard<'_, Derived> {
        self.derived.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Derived> {
        self.derived.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_changes(&self) -> MutexGuard<'_, ()> {
        self.changing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the version of the cluster map.
    pub fn map_version(&self) -> u64 {
        self.read().topology.version
    }

    /// Returns the first error of the state database, if it has failed or is corrupt.
    pub fn failed(&self) -> Option<StoreError> {
        self.store.failed().or_else(|| self.damaged.get().cloned())
    }

    /// Marks the state database as corrupt, so that the next start rebuilds it.
    fn mark_corrupt(&self, error: &StoreError) {
        if self.damaged.set(error.clone()).is_ok() {
            tracing::error!(name: "the_view_is_damaged", %error, "the state database is corrupt");
            self.store.distrust();
        }
    }

    /// Returns the last applied log position and membership.
    pub fn applied(&self) -> Applied {
        self.read().applied.clone()
    }

    /// Returns the cluster clock as of the last applied entry.
    pub fn clock(&self) -> Clock {
        *self.clock.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn publish_clock(&self, clock: Clock) {
        *self.clock.lock().unwrap_or_else(PoisonError::into_inner) = clock;
    }

    /// Flushes the state database, so that the next start has less to replay. Durability does not depend on
    /// it.
    pub fn flush(&self) {
        self.store.flush();
    }

    /// Returns whether a response to this request is cached.
    pub fn has_answer(&self, request: &RequestId) -> bool {
        self.read().answers.get(request).is_some()
    }

    /// Returns the current feed epoch and a page of the commit feed: the items after `position` that concern
    /// `disks`.
    pub fn feed(&self, (epoch, position): (u64, u64), disks: &[DiskId]) -> (u64, FeedPage) {
        let derived = self.read();
        let current_epoch = derived.counters.feed_epoch;
        // A data node of an earlier release would queue the archive's pages faster than it applies them.
        let is_too_old = derived.counters.feature_level < wmall_proto::release::FEED_ARCHIVE_LEVEL
            && derived.feed.has_left_ring(position);
        if current_epoch != epoch || is_too_old {
            return (
                current_epoch,
                FeedPage::Behind {
                    position: derived.last_applied_index(),
                },
            );
        }

        let topology = derived.topology.clone();
        let page = derived
            .feed
            .page(&*self.store, position, |item| match item {
                FeedItem::Released { disk, .. } => disks.contains(disk),
                FeedItem::Fenced { .. } => true,
                FeedItem::Committed { chunk, .. } | FeedItem::Deleted(chunk) => {
                    let row = topology
                        .row_of(chunk.pool, &chunk.chunk)
                        .map(|(_, row)| row);
                    // The pool may have been removed since.
                    row.is_none_or(|r| r.holders().any(|(_, disk)| disks.contains(&disk)))
                }
            });
        (current_epoch, page)
    }

    /// Returns the cluster map in wire format. Each version is encoded once, outside the lock.
    pub fn encoded_map(&self) -> EncodedMap {
        let (topology, encoded) = {
            let derived = self.read();
            (derived.topology.clone(), derived.encoded.clone())
        };
        encoded.get_or_init(|| EncodedMap::of(&topology)).clone()
    }

    /// Returns the changes to the cluster map since version `known`. Returns `None` if nothing has changed or
    /// the caller needs the full map.
    pub fn map_changes(&self, known: u64) -> Option<TopologyDelta> {
        let derived = self.read();
        derived.recent.delta_since(known, &derived.topology)
    }

    /// Filters `disks` down to the trusted disks that have backfill work: repair tickets or dirty
    /// slots.
    pub fn work_of(&self, disks: &[DiskId]) -> Vec<DiskId> {
        let derived = self.read();
        let rows = || derived.topology.pools.values().flat_map(|t| &t.rows);
        let dirty = |disk: DiskId| rows().any(|row| row.dirty_mark(disk).is_some());

        // A disk that is only the source of a move does not need to fetch its missing pieces.
        let has_slot = |disk: DiskId, group: &PgKey| {
            derived
                .topology
                .row(*group)
                .is_some_and(|row| row.slot_of(disk).is_some())
        };
        let ticketed = |disk: &DiskId| {
            derived.counters.tickets.get(disk).is_some_and(|&n| n > 0)
                && derived
                    .tickets
                    .iter()
                    .any(|((d, group), &n)| d == disk && n > 0 && has_slot(*d, group))
        };
        let trusted = |disk: &DiskId| derived.topology.trusts(*disk);

        disks
            .iter()
            .copied()
            .filter(trusted)
            .filter(|d| ticketed(d) || dirty(*d))
            .collect()
    }

    /// Calls `each` with every key-value pair as of the index at which the dump starts, and returns that log
    /// position. Entries continue to be applied during the dump.
    pub fn dump(
        &self,
        mut each: impl FnMut(&[u8], &[u8]) -> std::io::Result<()>,
    ) -> Result<Applied, DumpError> {
        let _dumping = self.dumps.read().unwrap_or_else(PoisonError::into_inner);
        let change_guard = self.lock_changes();
        let pairs = self.store.freeze_all()?;
        let applied = self.applied();
        drop(change_guard);

        for pair in pairs {
            let (key, value) = pair?;
            each(&key, &value)?;
        }
        Ok(applied)
    }

    /// Atomically replaces the whole state with `pairs`. Until the load completes, queries see the old state,
    /// and so does a restart after a crash.
    pub fn load(
        &self,
        pairs: impl Iterator<Item = Result<Pair, StoreError>>,
    ) -> Result<(), StoreError> {
        let _dump_guard = self.dumps.write().unwrap_or_else(PoisonError::into_inner);
        // Leftovers of an earlier load may be large. Remove them before taking the lock that blocks applying.
        self.store.tidy();
        let change_guard = self.lock_changes();
        let new_store = self.store.beside()?;

        let mut batch = Vec::new();
        let mut bytes = 0;
        for pair in pairs {
            let (key, value) = pair?;
            bytes += key.len() + value.len();
            batch.push((key, Some(value)));
            if bytes >= wmall_kv::BULK_BYTES {
                new_store.apply(&batch.drain(..).collect())?;
                bytes = 0;
            }
        }
        new_store.apply(&Changes::from_iter(batch))?;
        new_store.flush();

        let loaded = Derived::load(&*new_store)?;
        drop(new_store);

        let mut derived = self.write();
        self.store.swap_in()?;
        *derived = loaded;
        self.publish_clock(derived.counters.clock);
        drop(derived);
        drop(change_guard);

        self.store.tidy();
        Ok(())
    }
}

/// Amount added to the cluster map and replica set versions on a restore, until `begin_epoch` starts the new
/// incarnation.
///
/// `begin_epoch` uses versions derived from the clock, at this many per millisecond. A larger step could
/// overtake those, and two restores of one snapshot would then use the same versions.
const MAP_VERSION_INCREMENT_ON_RESTORE: u64 = 1 << 16;

impl State {
    /// Prepares state that was loaded from a snapshot file to start a new metadata incarnation.
    ///
    /// Sets the Raft members, removes all join tokens, suspends deletion until an operator allows it,
    /// invalidates the feed positions of all data nodes, and raises the cluster map version above any that
    /// was handed out.
    pub fn begin_again(&self, members: Membership) -> Result<(), StoreError> {
        let _change_guard = self.lock_changes();
        let mut derived = self.write();

        derived.applied.membership.membership = members;
        derived.counters.deletion_held = true;
        // The snapshot's clock is behind by an unknown amount, so let the cluster clock jump to the
        // time that the nodes report.
        derived.counters.clock.may_jump = true;
        derived.counters.feed_epoch = NO_EPOCH;
        derived.counters.topology_version += MAP_VERSION_INCREMENT_ON_RESTORE;

        // Slots may have moved since the snapshot, and their previous disks may have dropped the pieces. So
        // every disk must re-verify its placement groups, and no move source counts. Versions are raised so
        // that no stored piece has a newer replica set version than those handed out from here on.
        let mut rows = Changes::new();
        for (&pool, table) in &derived.topology.pools {
            for (number, row) in table.rows.iter().enumerate() {
                let mut row = row.clone();
                row.version += MAP_VERSION_INCREMENT_ON_RESTORE;
                row.dirty_at
                    .iter_mut()
                    .for_each(|mark| *mark = Some(mark.unwrap_or(wmall_proto::pg::UNVERIFIED)));
                row.sources
                    .iter_mut()
                    .flatten()
                    .for_each(|s| s.vouched = false);
                let key = keys::replica_set_key(pool, wmall_proto::PgId(number as u32));
                rows.insert(key, Some(wmall_proto::codec::encode(&row)));
            }
        }

        let applied = serde_json::to_vec(&derived.applied).unwrap_or_default();
        let counters = wmall_proto::codec::encode(&derived.counters);
        let mut changes = Changes::from([
            (keys::APPLIED_POSITION_KEY.to_vec(), Some(applied)),
            (keys::COUNTERS_KEY.to_vec(), Some(counters)),
        ]);
        changes.extend(rows);
        if self.needs_access_review_after_restore(derived.counters.feature_level)? {
            changes.insert(keys::ACCESS_SUSPENDED_KEY.to_vec(), Some(Vec::new()));
        }

        // The snapshot cannot know which data node processes are running.
        let starts = derived.starts.iter().map(|(node, starts)| {
            (
                keys::node_starts_key(node),
                Some(wmall_proto::codec::encode(&starts.without_process())),
            )
        });
        changes.extend(starts);
        // Any of the join tokens may have been used since the snapshot was taken.
        changes.extend(
            derived
                .join_tokens
                .keys()
                .map(|id| (keys::token_key(id), None)),
        );

        self.store.apply_owned(changes)?;
        *derived = Derived::load(&*self.store)?;
        self.publish_clock(derived.counters.clock);
        Ok(())
    }
}

/// Error returned by [`State::dump`].
#[derive(Debug, thiserror::Error)]
pub enum DumpError {
    /// Reading the state database failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The callback failed to write a pair.
    #[error("cannot write the state dump")]
    Io(#[from] std::io::Error),
}
