//! The working set of a command, and its possible ends. The commands themselves are methods of [`Context`],
//! by what they change.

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

/// Why a command changed nothing: the map failed, which stops the process, or it was judged and refused,
/// which is its answer.
pub(crate) enum Refusal {
    Store(StoreError),
    Answer(RpcError),
}

impl From<StoreError> for Refusal {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

impl From<RpcError> for Refusal {
    fn from(error: RpcError) -> Self {
        Self::Answer(error)
    }
}

pub(crate) type Outcome = Result<Response, Refusal>;

/// The working set of a command. A command judges first and changes afterwards, so a refusal leaves the
/// derived half as it was; what it wrote to the transaction is discarded.
pub(crate) struct Context<'a> {
    pub(crate) txn: Txn<'a>,
    pub(crate) derived: &'a mut Derived,
    pub(crate) index: u64,
    /// Place of the command in its entry.
    pub(crate) step: u64,
    pub(crate) now_ms: u64,
    pub(crate) feed: Vec<FeedItem>,
    pub(crate) topology_changed: bool,
}

impl<'a> Context<'a> {
    pub(crate) fn new(store: &'a dyn Store, derived: &'a mut Derived, index: u64) -> Self {
        let (txn, feed) = (Txn::new(store), Vec::new());
        Self { txn, derived, index, step: 0, now_ms: 0, feed, topology_changed: false }
    }

    /// The row of a group, to be changed.
    pub(crate) fn change_row(&mut self, (pool, pg): PgKey) -> Option<&mut PgRow> {
        let table = self.change_topology(ChangedPart::Row((pool, pg))).pools.get_mut(&pool);
        table.and_then(|t| t.rows.get_mut(pg.0 as usize))
    }

    /// The map of the cluster, to be changed in a part. The new version is this entry's index.
    pub(crate) fn change_topology(&mut self, part: ChangedPart) -> &mut Topology {
        self.topology_changed = true;
        self.derived.encoded = Arc::default();
        let topology = Arc::make_mut(&mut self.derived.topology);
        // Usually the index. After a restore it is ahead of it, so that no node holds a newer map than this
        // one.
        topology.version = self.index.max(topology.version + 1);
        self.derived.counters.topology_version = topology.version;
        self.derived.recent.push(topology.version, part);
        topology
    }

    /// Sets or clears the dirty mark of this disk's slot in a group.
    pub(crate) fn set_dirty(&mut self, group: PgKey, disk: DiskId, at: Option<u64>) {
        let Some(row) = self.change_row(group) else { return };
        let Some(slot) = row.slot_of(disk) else { return };
        row.dirty_at[usize::from(slot)] = at;
        if at.is_some() {
            // Pieces that came since a move began were on this disk alone, and may be the missing ones.
            row.sources[usize::from(slot)].iter_mut().for_each(|s| s.vouched = false);
        }
        let row = row.clone();
        self.txn.put(keys::row(group.0, group.1), &row);
    }

    pub(crate) fn finish(mut self) -> wmall_kv::Changes {
        let applied = serde_json::to_vec(&self.derived.applied).unwrap_or_default();
        let counters = codec::encode(&self.derived.counters);
        self.txn.keep();
        let mut changes = self.txn.into_changes();
        changes.insert(keys::APPLIED.to_vec(), Some(applied));
        changes.insert(keys::COUNTERS.to_vec(), Some(counters));
        changes
    }
}

/// The refusal of something that is there already.
pub(crate) fn exists(what: String) -> RpcError {
    RpcError::new(ErrorCode::AlreadyExists, format!("{what} already exists"))
}
