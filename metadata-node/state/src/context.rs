//! The execution context and result types of commands. The handlers are methods of [`Context`], grouped by
//! subject in `commands/`.

use std::sync::Arc;

use wmall_kv::{Store, StoreError};
use wmall_proto::feed::FeedItem;
use wmall_proto::pg::{PgKey, PgRow};
use wmall_proto::rpc::Response;
use wmall_proto::{DiskId, ErrorCode, RpcError, Topology, codec};

use crate::derived::Derived;
use crate::keys;
use crate::recent::ChangedPart;
use crate::txn::Txn;

/// Why a command failed: a database error, which stops the process, or a rejection, which is returned to the
/// caller.
pub(crate) enum CommandError {
    Store(StoreError),
    Answer(RpcError),
}

impl From<StoreError> for CommandError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

impl From<RpcError> for CommandError {
    fn from(error: RpcError) -> Self {
        Self::Answer(error)
    }
}

pub(crate) type CommandResult = Result<Response, CommandError>;

/// The state that a command reads and modifies. A handler must validate before it modifies `derived`, because
/// a rejection rolls back only the writes to `txn`.
pub(crate) struct Context<'a> {
    pub(crate) txn: Txn<'a>,
    pub(crate) derived: &'a mut Derived,
    pub(crate) index: u64,
    /// Index of the command within its Raft entry.
    pub(crate) step: u64,
    /// The cluster clock, which decides whether a period has ended.
    pub(crate) now_ms: u64,
    /// The wall-clock time. Set only if the leader has found that the cluster clock lags.
    pub(crate) wall_ms: Option<u64>,
    pub(crate) feed: Vec<FeedItem>,
}

impl<'a> Context<'a> {
    pub(crate) fn new(store: &'a dyn Store, derived: &'a mut Derived, index: u64) -> Self {
        let txn = Txn::new(store);
        let feed = Vec::new();
        Self {
            txn,
            derived,
            index,
            step: 0,
            now_ms: 0,
            wall_ms: None,
            feed,
        }
    }

    pub(crate) fn has_feature_level(&self, level: u32) -> bool {
        self.derived.counters.feature_level >= level
    }

    /// Returns the timestamp for new records and for the start of periods: the cluster clock, or
    /// the wall-clock time while the cluster clock lags.
    pub(crate) fn new_record_timestamp_ms(&self) -> u64 {
        self.now_ms.max(self.wall_ms.unwrap_or(0))
    }

    /// Returns the end of a period that starts now. A period of zero has already ended.
    pub(crate) fn period_end_ms(&self, period_ms: u64) -> u64 {
        match period_ms {
            0 => self.now_ms,
            _ => self.new_record_timestamp_ms().saturating_add(period_ms),
        }
    }

    /// Returns a placement group's replica set for modification, and bumps the cluster map version.
    pub(crate) fn replica_set_mut(&mut self, (pool, pg): PgKey) -> Option<&mut PgRow> {
        let table = self
            .change_topology(ChangedPart::Row((pool, pg)))
            .pools
            .get_mut(&pool);
        table.and_then(|t| t.rows.get_mut(pg.0 as usize))
    }

    /// Returns the cluster map for modification of `part`, and bumps its version.
    pub(crate) fn change_topology(&mut self, part: ChangedPart) -> &mut Topology {
        self.derived.encoded = Arc::default();
        let topology = Arc::make_mut(&mut self.derived.topology);
        // The version is usually the Raft index. After a restore it runs ahead of the index, so that no node
        // holds a newer map than this one.
        topology.version = self.index.max(topology.version + 1);
        self.derived.counters.topology_version = topology.version;
        self.derived.recent.push(topology.version, part);
        topology
    }

    /// Sets or clears the dirty mark of the disk's slot in a placement group.
    pub(crate) fn set_slot_dirty_mark(&mut self, group: PgKey, disk: DiskId, at: Option<u64>) {
        let Some(row) = self.replica_set_mut(group) else {
            return;
        };
        let Some(slot) = row.slot_of(disk) else {
            return;
        };

        row.dirty_at[usize::from(slot)] = at;
        if at.is_some() {
            // The move's source disks no longer count for the slot. Pieces written since the move
            // started were only on this disk, and may be the missing pieces.
            row.sources[usize::from(slot)]
                .iter_mut()
                .for_each(|s| s.vouched = false);
        }

        let row = row.clone();
        self.txn.put(keys::replica_set_key(group.0, group.1), &row);
    }

    /// Returns all writes as one batch, together with the log position and the counters.
    pub(crate) fn into_write_batch(mut self) -> wmall_kv::Changes {
        let applied = serde_json::to_vec(&self.derived.applied).unwrap_or_default();
        let counters = codec::encode(&self.derived.counters);
        self.txn.keep_command_writes();
        let mut changes = self.txn.into_changes();
        changes.insert(keys::APPLIED_POSITION_KEY.to_vec(), Some(applied));
        changes.insert(keys::COUNTERS_KEY.to_vec(), Some(counters));
        changes
    }
}

/// Builds an `AlreadyExists` error for `what`, such as "a bucket named b".
pub(crate) fn already_exists_error(what: String) -> RpcError {
    RpcError::new(ErrorCode::AlreadyExists, format!("{what} already exists"))
}
