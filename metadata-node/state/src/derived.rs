//! The in-memory part of the state: small data that every call needs, rebuilt from the database at startup.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};

use bincode::{Decode, Encode};
use wmall_kv::{Store, StoreError};
use wmall_placement::Reason;
use wmall_proto::capacity::{CapacityLevel, UsageSample};
use wmall_proto::identity::{Revocation, TokenId, TokenRecord};
use wmall_proto::job::Job;
use wmall_proto::layout::LayoutDraft;
use wmall_proto::pg::{PgKey, PgRow};
use wmall_proto::status::Mute;
use wmall_proto::topology::{DiskInfo, EncodedMap, NodeInfo, PoolTable};
use wmall_proto::{DiskId, NodeName, PgId, Pool, PoolId, Topology};

use crate::answers::{ResponseCache, StoredResponsePage};
use crate::clock::Clock;
use crate::feed::FeedRing;
use crate::leases::Leases;
use crate::origins::DiskOrigin;
use crate::recent::RecentDeltas;
use crate::starts::NodeStarts;
use crate::txn::{decode, for_each_pair};
use crate::waiting::StagedPartUsage;
use crate::{Applied, keys};

/// Exact counters and other small values that commands update. Stored as one record.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Counters {
    /// Number of committed files.
    pub files: u64,
    /// Number of objects in all buckets.
    pub objects: u64,
    /// Number and size of committed chunks, by pool.
    pub pools: BTreeMap<PoolId, PoolCounters>,
    /// Number of open repair tickets, by disk.
    pub tickets: BTreeMap<DiskId, u64>,
    /// The last disk ID assigned.
    pub next_disk: u32,
    /// The last pool ID assigned.
    pub next_pool: u16,
    /// Version of the cluster map. Usually the Raft index of its last change.
    pub topology_version: u64,
    /// Number of noncurrent versions that can still be restored.
    pub trash: u64,
    /// Number and size of the chunks marked for deletion. They are still included in `pools`.
    pub condemned: PoolCounters,
    /// The upload fence. An upload that started before this time cannot commit.
    pub fenced_before_ms: u64,
    /// The cluster clock.
    pub clock: Clock,
    /// Whether deletion is suspended, as it is after a restore until an operator allows it.
    pub deletion_held: bool,
    /// Current epoch of the commit feed. A feed position is valid only within its epoch.
    pub feed_epoch: u64,
    /// First replica set version of this metadata incarnation. Receipts for lower versions are invalid.
    pub rows_from: u64,
    /// Number of records in the audit log.
    pub acts: u64,
    /// Hash of the last audit record.
    pub last_act: [u8; 32],
    /// Number of events ever logged, including pruned ones.
    pub events: u64,
    /// Number of jobs ever started.
    pub jobs: u64,
    /// Capacity level that the leader last reported.
    pub level: CapacityLevel,
    /// Whether repairs were halted in the leader's last report.
    pub halted: bool,
    /// Slot moves not yet reported in the event log.
    pub moves: PendingMoveEvents,
    /// By disk: the time of its last `PiecesBad` event, and the number of bad pieces not yet
    /// reported.
    pub bad_pieces: BTreeMap<DiskId, (u64, u64)>,
    /// Responses to requests created before this time are evicted, and such requests are rejected.
    pub answers_from_ms: u64,
    /// The last chunk list number assigned.
    pub next_list: u64,
    /// The cluster's feature level, or 0 until the first leader sets it.
    pub feature_level: u32,
}

/// Slot moves not yet reported in the event log. They are aggregated, since one event per plan would flood
/// the log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct PendingMoveEvents {
    /// By reason: the time of the last event, and the number of slots moved since.
    pub since_line: BTreeMap<Reason, (u64, u64)>,
    /// Number of moves completed since the cluster last had none in progress, by destination disk.
    pub arrived: BTreeMap<DiskId, u64>,
}

/// Feed epoch of state that was restored from a snapshot file. The first leader replaces it with a newly
/// generated epoch.
pub const NO_EPOCH: u64 = u64::MAX;

/// Number and total size of a set of chunks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct PoolCounters {
    /// Number of chunks.
    pub chunks: u64,
    /// Total size in bytes, without redundancy.
    pub bytes: u64,
}

/// The in-memory part of the state, derived from the database.
pub struct Derived {
    pub(crate) applied: Applied,
    pub(crate) topology: Arc<Topology>,
    /// The cluster map in wire format, encoded on first use for each version.
    pub(crate) encoded: Arc<OnceLock<EncodedMap>>,
    /// Recent changes to the cluster map.
    pub(crate) recent: RecentDeltas,
    pub(crate) counters: Counters,
    /// Number of chunks in each placement group.
    pub(crate) groups: BTreeMap<PgKey, u64>,
    /// Number of repair tickets by disk and placement group, used to enforce the per-slot limit.
    pub(crate) tickets: BTreeMap<(DiskId, PgKey), u32>,
    pub(crate) answers: ResponseCache,
    pub(crate) feed: FeedRing,
    pub(crate) join_tokens: BTreeMap<TokenId, TokenRecord>,
    /// Each data node's registered process and the start counts of its disks.
    pub(crate) starts: BTreeMap<NodeName, NodeStarts>,
    /// Jobs by number. Ended jobs are pruned beyond [`wmall_proto::job::MAX_JOBS`]; active jobs never are.
    pub(crate) jobs: BTreeMap<u64, Job>,
    pub(crate) draft: LayoutDraft,
    /// Muted health findings by code. Bounded, since there is a fixed set of codes.
    pub(crate) mutes: BTreeMap<String, Mute>,
    /// Usage samples, oldest first.
    pub(crate) samples: VecDeque<UsageSample>,
    /// Totals of the staged parts whose files are not committed yet.
    pub(crate) waiting: StagedPartUsage,
    pub(crate) leases: Leases,
    /// Has no entry for a disk that last registered below feature level 9.
    pub(crate) disk_origins: BTreeMap<DiskId, DiskOrigin>,
}

impl Derived {
    /// Copies the parts of the state that administrative operations read and modify, for a dry run.
    pub(crate) fn copy_for_dry_run(&self) -> Self {
        Self {
            applied: Applied::default(),
            topology: self.topology.clone(),
            encoded: Arc::default(),
            recent: RecentDeltas::new(self.topology.version),
            counters: self.counters.clone(),
            groups: BTreeMap::new(),
            tickets: BTreeMap::new(),
            answers: ResponseCache::default(),
            feed: FeedRing::new(0),
            join_tokens: BTreeMap::new(),
            starts: self.starts.clone(),
            jobs: self.jobs.clone(),
            draft: self.draft.clone(),
            mutes: self.mutes.clone(),
            samples: VecDeque::new(),
            waiting: StagedPartUsage::default(),
            leases: Leases::default(),
            disk_origins: self.disk_origins.clone(),
        }
    }

    pub(crate) fn load(store: &dyn Store) -> Result<Self, StoreError> {
        let applied = match store.get(keys::APPLIED_POSITION_KEY)? {
            Some(bytes) => serde_json::from_slice(&bytes)
                .map_err(|e| StoreError(format!("the stored Raft log position is corrupt: {e}")))?,
            None => Applied::default(),
        };
        let counters: Counters = store
            .get(keys::COUNTERS_KEY)?
            .map(|b| decode(&b))
            .transpose()?
            .unwrap_or_default();

        let mut groups = BTreeMap::new();
        for_each_pair(store, keys::GROUP_CHUNK_COUNTS_PREFIX, |key, value| {
            groups.extend(keys::parse_placement_group_key(key).zip(Some(decode::<u64>(value)?)));
            Ok(())
        })?;

        let mut answers = ResponseCache::default();
        for_each_pair(store, keys::CACHED_RESPONSES_PREFIX, |key, value| {
            let index = key
                .get(1..)
                .and_then(|k| k.first_chunk())
                .map_or(0, |k| u64::from_be_bytes(*k));
            let page: StoredResponsePage = decode(value)?;
            // A stored page of cached responses is deleted only once all its responses are evicted.
            // Skip the responses in this page that were already evicted.
            let kept = page
                .iter()
                .filter(|(request, _)| request.born_ms() >= counters.answers_from_ms);
            kept.for_each(|(request, answer)| answers.insert(index, *request, answer));
            Ok(())
        })?;

        let mut topology = load_topology(store, counters.topology_version)?;
        topology.members = applied.members();
        let topology = Arc::new(topology);

        let mut tickets = BTreeMap::new();
        for_each_pair(store, keys::TICKETS_PREFIX, |key, _| {
            if let Some((disk, pool, chunk)) = keys::parse_ticket_key(key)
                && let Some((pg, _)) = topology.row_of(pool, &chunk)
            {
                *tickets.entry((disk, pg)).or_insert(0) += 1;
            }
            Ok(())
        })?;

        let mut join_tokens = BTreeMap::new();
        for_each_pair(store, keys::TOKENS_PREFIX, |_, value| {
            let token: TokenRecord = decode(value)?;
            join_tokens.insert(token.id, token);
            Ok(())
        })?;

        let mut starts = BTreeMap::new();
        for_each_pair(store, keys::NODE_STARTS_PREFIX, |key, value| {
            let node = keys::parse_node_starts_key(key).ok_or_else(|| {
                StoreError("a data node's start record has an invalid node name".into())
            })?;
            starts.insert(node, decode::<NodeStarts>(value)?);
            Ok(())
        })?;

        let start = applied.index();
        let feed = FeedRing::load(store, start)?;
        let mut derived = Self {
            applied,
            recent: RecentDeltas::new(topology.version),
            topology,
            encoded: Arc::default(),
            counters,
            groups,
            tickets,
            answers,
            feed,
            join_tokens,
            starts,
            jobs: BTreeMap::new(),
            draft: store
                .get(keys::LAYOUT_DRAFT_KEY)?
                .map(|b| decode(&b))
                .transpose()?
                .unwrap_or_default(),
            mutes: BTreeMap::new(),
            samples: VecDeque::new(),
            waiting: StagedPartUsage::load(store)?,
            leases: Leases::load(store)?,
            disk_origins: DiskOrigin::load_all(store)?,
        };
        derived.load_jobs_mutes_and_samples(store)?;
        Ok(derived)
    }

    fn load_jobs_mutes_and_samples(&mut self, store: &dyn Store) -> Result<(), StoreError> {
        for_each_pair(store, keys::JOBS_PREFIX, |_, value| {
            let job: Job = decode(value)?;
            self.jobs.insert(job.number, job);
            Ok(())
        })?;

        for_each_pair(store, keys::HEALTH_MUTES_PREFIX, |_, value| {
            let mute: Mute = decode(value)?;
            self.mutes.insert(mute.code.clone(), mute);
            Ok(())
        })?;

        for_each_pair(store, keys::USAGE_SAMPLES_PREFIX, |_, value| {
            self.samples.push_back(decode(value)?);
            Ok(())
        })
    }

    /// Returns the Raft index of the last applied entry.
    pub(crate) fn last_applied_index(&self) -> u64 {
        self.applied.index()
    }
}

fn load_topology(store: &dyn Store, version: u64) -> Result<Topology, StoreError> {
    let mut topology = Topology {
        version,
        ..Topology::empty()
    };

    for_each_pair(store, keys::POOLS_PREFIX, |_, value| {
        let pool: Pool = decode(value)?;
        topology.pools.insert(
            pool.id,
            PoolTable {
                pool,
                rows: Vec::new(),
            },
        );
        Ok(())
    })?;

    for_each_pair(store, keys::REPLICA_SETS_PREFIX, |key, value| {
        let row: PgRow = decode(value)?;
        if let Some((pool, PgId(number))) = keys::parse_placement_group_key(key)
            && let Some(table) = topology.pools.get_mut(&pool)
            && table.rows.len() == number as usize
        {
            table.rows.push(row);
        }
        Ok(())
    })?;

    for_each_pair(store, keys::DISKS_PREFIX, |_, value| {
        let disk: DiskInfo = decode(value)?;
        topology.disks.insert(disk.id, disk);
        Ok(())
    })?;

    for_each_pair(store, keys::NODES_PREFIX, |_, value| {
        let node: NodeInfo = decode(value)?;
        topology.nodes.insert(node.name.clone(), node);
        Ok(())
    })?;

    for_each_pair(store, keys::REVOCATIONS_PREFIX, |_, value| {
        topology.revoked.push(decode::<Revocation>(value)?);
        Ok(())
    })?;
    topology.revoked.sort_by(|a, b| a.actor.cmp(&b.actor));
    Ok(topology)
}
