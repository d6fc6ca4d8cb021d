//! Garbage collection: the leader finds items that have expired and proposes their removal. The state machine
//! checks each item again when it applies the command, so a stale proposal is harmless.
//!
//! One task runs a round every second. A round handles a bounded batch of each kind of item (see [`MAX_EXPIRED_ITEMS_PER_COMMAND`]),
//! and the next round starts immediately if more remain.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tracing::Instrument;
use wmall_proto::access_key::Secret;
use wmall_proto::release::LEASES_LEVEL;
use wmall_proto::{ErrorCode, Release, RpcError};
use wmall_state::command::{Command, Due, Operate};
use wmall_state::{NO_EPOCH, State};
use wmall_traces::Frame;

use super::propose::Proposer;
use super::{ClusterClock, Liveness};
use crate::types::Raft;

/// Interval between rounds when there is no backlog.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum age of the last entry's timestamp, in milliseconds, before the leader proposes a `Tick`.
const IDLE_TICK_INTERVAL_MS: u64 = 60_000;
/// Maximum number of expired items per command.
const MAX_EXPIRED_ITEMS_PER_COMMAND: usize = 256;
/// Maximum number of chunks or upload parts per command.
const MAX_CHUNKS_PER_COMMAND: usize = 4096;
/// Maximum number of chunk references that one `ReleaseLists` command releases.
const MAX_RELEASED_CHUNKS_PER_COMMAND: u64 = 8192;

/// Bounds of the time for which a lease lasts without an extension. It leaves a client time to retry through an
/// election.
const MIN_LEASE_MS: u64 = 30_000;
const MAX_LEASE_MS: u64 = 180_000;

/// Generates a random feed epoch for a new incarnation of the metadata. It is never [`NO_EPOCH`], and never
/// 0, which is the first epoch.
pub(crate) fn random_feed_epoch() -> u64 {
    (u64::from_le_bytes(wmall_runtime::random::bytes()) >> 1) | 1
}

/// Returns the first replica set version for a metadata incarnation that starts at `now_ms`. It exceeds all
/// versions of earlier incarnations, because no replica set changes 65,536 times in a millisecond.
fn first_replica_set_version(now_ms: u64) -> u64 {
    now_ms << 16
}

/// The inverse of `first_replica_set_version`.
pub(crate) fn start_ms_of_incarnation(first_version: u64) -> u64 {
    first_version >> 16
}

/// Grace periods of the garbage collector.
#[derive(Debug, Clone, Copy)]
pub struct GracePeriods {
    /// Time from the release of a chunk's last reference to its deletion, in milliseconds.
    pub condemned_ms: u64,
    /// Time from the start of an upload until it is fenced, in milliseconds.
    pub upload_ms: u64,
}

impl GracePeriods {
    /// Returns how long a leased upload may commit without an extension, in milliseconds.
    pub(crate) fn lease_ms(self) -> u64 {
        self.condemned_ms.clamp(MIN_LEASE_MS, MAX_LEASE_MS)
    }
}

/// The garbage collection task, active while this member is the leader.
pub struct GarbageCollector {
    pub(crate) raft: Raft,
    pub(crate) state: Arc<State>,
    pub(crate) proposer: Proposer,
    pub(crate) clock: Arc<ClusterClock>,
    pub(crate) liveness: Arc<Liveness>,
    pub(crate) graces: GracePeriods,
    /// Initial feature level of a new cluster.
    pub(crate) first_level: u32,
}

impl GarbageCollector {
    /// Runs garbage collection rounds until aborted.
    pub async fn run(self) {
        let _frame = Frame::enter("garbage collection");
        loop {
            let task = || wmall_traces::task("garbage collection", None, None);
            let more = if self.is_leader() {
                self.run_collection_round().instrument(task()).await
            } else {
                Ok(false)
            };

            match more {
                Ok(true) => {}
                Ok(false) => tokio::time::sleep(ROUND_INTERVAL).await,
                Err(error) => {
                    tracing::info!(
                        name: "removal_round_failed_retrying",
                        %error,
                        "garbage collection round failed; retrying"
                    );
                    tokio::time::sleep(ROUND_INTERVAL).await;
                }
            }
        }
    }

    fn is_leader(&self) -> bool {
        crate::raft::is_leader(&self.raft)
    }

    /// Runs one round. Returns `true` if more work remains.
    async fn run_collection_round(&self) -> Result<bool, RpcError> {
        let _frame = Frame::enter("round");
        let now = self.clock.now_ms();
        if self.clock.awaits_first_reading() {
            return Ok(false);
        }

        let (_, counters) = self.state.counters();
        if counters.feed_epoch == NO_EPOCH {
            // Use the later of the cluster clock and the wall clock. A lagging clock could produce
            // replica set versions that an earlier incarnation of the metadata has already used.
            let epoch = random_feed_epoch();
            let rows_from = first_replica_set_version(now.max(wmall_runtime::clock::now_ms()));
            self.proposer
                .propose(None, Command::BeginEpoch { epoch, rows_from })
                .await?;
        }

        if counters.feature_level == 0 {
            let raise = |level| Command::Operate(Operate::RaiseFeatureLevel(level));
            match self.proposer.propose(None, raise(self.first_level)).await {
                // A node of an earlier release has already registered, so fall back to the oldest supported
                // level.
                Err(error) if error.code == ErrorCode::Unsafe => {
                    self.proposer
                        .propose(None, raise(Release::own().oldest_level))
                        .await?;
                }
                raised => drop(raised?),
            }
        }

        if now
            > self
                .state
                .clock()
                .now_ms
                .saturating_add(IDLE_TICK_INTERVAL_MS)
        {
            self.proposer.propose(None, Command::Tick).await?;
        }

        let mut more = self.state.is_indexing().map_err(RpcError::internal)?;
        if more {
            self.proposer
                .propose(
                    None,
                    Command::PrepareGrants(Secret(wmall_runtime::random::bytes())),
                )
                .await?;
        }

        let due = self
            .state
            .due(now, MAX_EXPIRED_ITEMS_PER_COMMAND)
            .map_err(RpcError::internal)?;
        // Expire nothing while deletion is on hold. Metadata restored from a backup may list an
        // object as deleted although a user undeleted it after the backup was taken.
        if !due.is_empty() && !counters.deletion_held {
            // Removing a bucket or a multipart upload can take several commands, so run another
            // round at once if this batch contains either.
            more |= due.len() == MAX_EXPIRED_ITEMS_PER_COMMAND
                || due
                    .iter()
                    .any(|(_, what)| matches!(what, Due::Bucket(_) | Due::Multipart(_)));
            self.proposer.propose(None, Command::Expire(due)).await?;
        }

        let lists = self
            .state
            .waiting_lists(MAX_RELEASED_CHUNKS_PER_COMMAND)
            .map_err(RpcError::internal)?;
        if !lists.is_empty() {
            more = true;
            self.proposer
                .propose(None, Command::ReleaseLists(lists))
                .await?;
        }

        if counters.deletion_held {
            return Ok(more);
        }

        let up_to = now.saturating_sub(self.graces.condemned_ms);
        let chunks = self
            .state
            .condemned(up_to, MAX_CHUNKS_PER_COMMAND)
            .map_err(RpcError::internal)?;
        if !chunks.is_empty() {
            more |= chunks.len() == MAX_CHUNKS_PER_COMMAND;
            self.proposer
                .propose(None, Command::DeleteChunks(chunks))
                .await?;
        }

        // Advance the upload fence only when it would move by more than 1/24 of the upload grace
        // period. Otherwise every collection round would write a Raft entry.
        let before_ms = now.saturating_sub(self.graces.upload_ms);
        if self.state.limit_upload_fence(before_ms)
            > counters
                .fenced_before_ms
                .saturating_add(self.graces.upload_ms / 24)
        {
            self.proposer
                .propose(None, Command::FenceUploads { before_ms })
                .await?;
        }

        if counters.feature_level >= LEASES_LEVEL {
            self.expire_leases(now).await?;
        }

        let parts = self
            .state
            .fenced_parts(MAX_CHUNKS_PER_COMMAND)
            .map_err(RpcError::internal)?;
        if !parts.is_empty() {
            more |= parts.len() == MAX_CHUNKS_PER_COMMAND;
            self.proposer
                .propose(None, Command::DropParts(parts))
                .await?;
        }

        Ok(more)
    }

    /// Advances the lease fence, in steps of a third of the lease. A new leader waits for one step first,
    /// because clients could not extend their leases while there was no leader.
    async fn expire_leases(&self, now_ms: u64) -> Result<(), RpcError> {
        let lease_ms = self.graces.lease_ms();
        let step_ms = lease_ms / 3;
        let fence_ms = now_ms.saturating_sub(lease_ms);
        let led_for = self.liveness.time_as_leader(Instant::now());

        if led_for >= Some(Duration::from_millis(step_ms))
            && fence_ms >= self.state.lease_fence_ms() + step_ms
        {
            let command = Command::ExpireLeases(fence_ms);
            self.proposer.propose(None, command).await?;
        }
        Ok(())
    }
}
