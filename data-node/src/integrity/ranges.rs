//! Checks that this node's disks hold the pieces they should, without reading any piece data.
//!
//! For each placement group, a fingerprint of the disk's live pieces is compared with one that a metadata
//! node computes from its records. A range that differs is split until it is small enough to list. Missing
//! pieces then become repair tickets, and surplus pieces are reconciled with the metadata nodes.
//!
//! A disk may have been restored from an older copy, which could otherwise go unnoticed until a read fails.
//! After a restart, all its groups are therefore compared in one fast but throttled pass, most recently changed
//! replica sets first. After that, one group is compared per configured interval.
//!
//! Each disk has one task, with one request in flight. This checks presence only; `scrub.rs` and challenges
//! verify the data.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tracing::Instrument;
use wmall_proto::feed::PoolChunk;
use wmall_proto::range::{Range, RangeClaim, RangeSum, RangeVerdict};
use wmall_proto::rpc::{MetadataRequest, Response};
use wmall_proto::{ChunkId, DiskId, PgId, PoolId, RpcError, Topology};
use wmall_runtime::Shutdown;
use wmall_traces::Frame;
use wmall_transport::Members;

use crate::disk::DiskStore;
use crate::disks::Disks;
use crate::topology_cache::TopologyCache;

/// Maximum number of range requests per placement group. A differing range is split into sixteen, of which
/// usually few differ.
const MAX_RANGE_REQUESTS: usize = 512;
/// In the startup pass, the pause after a placement group is this multiple of the time it took, and at least
/// `MIN_PAUSE_BETWEEN_GROUPS`. A thousand groups then take a few minutes, without overloading the metadata nodes.
const STARTUP_PAUSE_FACTOR: u32 = 4;
const MIN_PAUSE_BETWEEN_GROUPS: Duration = Duration::from_millis(50);
/// Retry delay while the disk catches up with the commit feed, or while a placement group is changing.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// Maximum number of attempts per placement group in the startup pass. A group that keeps changing is left to
/// the periodic comparison.
const MAX_ATTEMPTS_PER_GROUP: u32 = 5;

/// Background service that compares each disk's placement groups with the metadata.
pub(crate) struct RangeComparer {
    pub(crate) metadata: Arc<Members>,
    pub(crate) disks: Arc<Disks>,
    pub(crate) map: Arc<TopologyCache>,
    /// Interval between two placement group comparisons on a disk.
    pub(crate) interval: Duration,
}

/// Outcome of comparing a placement group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ComparisonOutcome {
    /// The comparison completed.
    Checked,
    /// The group changed during the comparison.
    NotNow,
    /// The comparison could not run, for example because the disk has not caught up with the commit feed.
    Unready,
}

/// A placement group's chunk id range, and the disk's slot in that group.
type GroupRangeAndSlot = (Range, u8);

/// Queue of the startup pass: the placement groups still to compare, each with its number of attempts.
#[derive(Debug)]
struct StartupComparisonQueue(VecDeque<(GroupRangeAndSlot, u32)>);

impl StartupComparisonQueue {
    /// Queues the disk's placement groups, most recently changed replica sets first.
    fn new(topology: &Topology, disk: DiskId) -> Self {
        let mut groups: Vec<(u64, GroupRangeAndSlot)> =
            groups_with_clean_slot(topology, disk).collect();
        groups.sort_by_key(|(version, _)| std::cmp::Reverse(*version));
        Self(groups.into_iter().map(|(_, group)| (group, 0)).collect())
    }

    /// Returns the next group to compare, or `None` when the pass is complete.
    fn next(&self) -> Option<&GroupRangeAndSlot> {
        self.0.front().map(|(group, _)| group)
    }

    /// Records the outcome for the current group. A group that changed moves to the back of the queue.
    fn record_outcome(&mut self, compared: ComparisonOutcome) {
        if compared == ComparisonOutcome::Unready {
            return;
        }
        let Some((group, tries)) = self.0.pop_front() else {
            return;
        };
        if compared == ComparisonOutcome::NotNow && tries + 1 < MAX_ATTEMPTS_PER_GROUP {
            self.0.push_back((group, tries + 1));
        }
    }
}

impl RangeComparer {
    /// Runs until shutdown is requested.
    pub(crate) async fn run(self, shutdown: Shutdown) {
        if !crate::disk::reports_missing_pieces() {
            return;
        }

        let this = Arc::new(self);
        let task = |disk| {
            let this = this.clone();
            let shutdown = shutdown.clone();
            // Shutdown may cancel a request in flight.
            async move {
                shutdown
                    .or(this.compare_loop(&disk))
                    .await
                    .unwrap_or_default()
            }
        };
        this.disks.run_for_each(&shutdown, task).await;
    }

    async fn compare_loop(&self, disk: &Arc<DiskStore>) {
        self.compare_all(disk)
            .instrument(wmall_traces::task("comparison", Some(&disk.name), None))
            .await;

        let mut at: Option<Range> = None;
        loop {
            tokio::time::sleep(self.interval).await;
            let Some(id) = disk.id().filter(|_| !disk.usage().failed) else {
                continue;
            };
            let topology = self.map.get().topology;
            let Some((range, slot)) = next_group(&topology, id, at.as_ref()) else {
                continue;
            };

            at = Some(range.clone());
            if let Err(error) = self.compare_group(disk, id, slot, range).await {
                tracing::debug!(
                    name: "a_group_was_not_compared",
                    %error, disk = %disk.name,
                    "failed to compare a placement group with the metadata"
                );
            }
        }
    }

    /// Runs the startup pass over all placement groups of a disk.
    async fn compare_all(&self, disk: &Arc<DiskStore>) {
        let _frame = Frame::enter("comparing groups");
        let id = loop {
            // Wait for a current cluster map: the one loaded from disk may be long out of date.
            match disk
                .id()
                .filter(|_| self.map.version() > 0 && disk.feed_position().is_some())
            {
                Some(id) => break id,
                None => tokio::time::sleep(RETRY_DELAY).await,
            }
        };

        let mut pass = StartupComparisonQueue::new(&self.map.get().topology, id);
        // A disk on its first start has no pieces to compare. A disk that was restored from a copy never has this
        // count, because registration raises it.
        if disk.start_count() == 1 {
            pass.0.clear();
        }

        let begun = Instant::now();
        let groups = pass.0.len();
        while let Some((range, slot)) = pass.next().cloned().filter(|_| !disk.usage().failed) {
            let started = Instant::now();
            let compared = self
                .compare_group(disk, id, slot, range)
                .await
                .unwrap_or_else(|error| {
                    tracing::debug!(
                        name: "a_group_was_not_compared",
                        %error, disk = %disk.name,
                        "failed to compare a placement group with the metadata"
                    );
                    ComparisonOutcome::Unready
                });

            pass.record_outcome(compared);
            let pause = match compared {
                ComparisonOutcome::Checked => {
                    (started.elapsed() * STARTUP_PAUSE_FACTOR).max(MIN_PAUSE_BETWEEN_GROUPS)
                }
                ComparisonOutcome::NotNow | ComparisonOutcome::Unready => RETRY_DELAY,
            };
            tokio::time::sleep(pause.min(self.interval)).await;
        }

        tracing::info!(
            name: "compared_after_the_start",
            disk = %disk.name, groups, took = ?begun.elapsed(),
            "finished the startup comparison of placement groups with the metadata"
        );
    }

    /// Compares one placement group with the metadata, splitting the ranges that differ.
    async fn compare_group(
        &self,
        disk: &Arc<DiskStore>,
        id: DiskId,
        slot: u8,
        whole: Range,
    ) -> Result<ComparisonOutcome, RpcError> {
        let mut open = vec![whole];
        let mut outcome = ComparisonOutcome::Checked;
        for _ in 0..MAX_RANGE_REQUESTS {
            let Some(range) = open.pop() else {
                return Ok(outcome);
            };
            let Some((claim, live)) = fingerprint_range(disk, id, slot, &range).await? else {
                return Ok(if disk.feed_position().is_some() {
                    ComparisonOutcome::NotNow
                } else {
                    ComparisonOutcome::Unready
                });
            };

            let position = claim.feed;
            match self
                .metadata
                .call(&MetadataRequest::CheckRange(claim).into())
                .await?
            {
                Response::Range(RangeVerdict::Same) => {}
                Response::Range(RangeVerdict::NotNow) => outcome = ComparisonOutcome::NotNow,
                Response::Range(RangeVerdict::Differs) => {
                    let parts = range.cut();
                    // A range that cannot be split further is not requeued.
                    if parts.len() > 1 {
                        open.extend(parts);
                    }
                }
                Response::Range(RangeVerdict::Chunks(wanted)) => {
                    let differences = find_differences(disk, slot, &range, live, wanted).await?;
                    self.resolve_differences(disk, id, position, differences)
                        .await?;
                    if disk.feed_position() != Some(position) {
                        outcome = ComparisonOutcome::NotNow;
                    }
                }
                _ => {
                    return Err(RpcError::internal(
                        "unexpected response to a range comparison",
                    ));
                }
            }
        }

        Ok(if open.is_empty() {
            outcome
        } else {
            ComparisonOutcome::NotNow
        })
    }

    /// Reports the missing pieces, and asks the metadata nodes about the others. `position` is the feed position of the
    /// comparison.
    async fn resolve_differences(
        &self,
        disk: &DiskStore,
        id: DiskId,
        position: u64,
        differences: Differences,
    ) -> Result<(), RpcError> {
        let Differences { missing, doubtful } = differences;
        if !missing.is_empty() {
            tracing::error!(
                name: "pieces_are_missing_that_nobody_had_missed",
                disk = %disk.name, pieces = missing.len(),
                "comparison with the metadata found missing pieces; reporting them for repair"
            );
            let report = MetadataRequest::ReportBad {
                disk: id,
                chunks: missing,
                doubted: vec![],
            };
            self.metadata.call(&report.into()).await?;
        }

        if !doubtful.is_empty() {
            let ask = MetadataRequest::CheckCommitted {
                disk: id,
                chunks: doubtful.clone(),
            };
            match self.metadata.call(&ask.into()).await? {
                Response::PiecesKnown(mut known) => {
                    // Ignore the upload fence in this response. Only the heartbeat loop may advance
                    // the fence, because it first checks the value against this node's clock.
                    known.fenced_before_ms = 0;
                    disk.queue_commit_statuses_at(position, doubtful, known);
                }
                _ => {
                    return Err(RpcError::internal(
                        "unexpected response to a commit status request",
                    ));
                }
            }
        }
        Ok(())
    }
}

/// The pieces of a range about which a disk and the metadata disagree.
struct Differences {
    /// Wanted, and not on the disk.
    missing: Vec<(PoolId, ChunkId)>,
    /// On the disk, and either live but not wanted, or wanted but not live.
    doubtful: Vec<PoolChunk>,
}

/// Compares the chunks that were `live` at the time of the fingerprint with those that the metadata lists.
async fn find_differences(
    disk: &Arc<DiskStore>,
    slot: u8,
    range: &Range,
    live: BTreeSet<ChunkId>,
    wanted: Vec<ChunkId>,
) -> Result<Differences, RpcError> {
    let disk = disk.clone();
    let pool = range.pool;
    let comparing = move || {
        let wanted = BTreeSet::from_iter(wanted);
        let mut missing = Vec::new();
        let mut doubtful = Vec::new();
        for &chunk in wanted.symmetric_difference(&live) {
            let key = PoolChunk { pool, chunk };
            // Backfill does not advance the commit feed, so a piece may have arrived since the fingerprint.
            if live.contains(&chunk) || disk.locate_for_slot(&key, slot)?.is_some() {
                doubtful.push(key);
            } else {
                missing.push((pool, chunk));
            }
        }
        Ok(Differences { missing, doubtful })
    };

    wmall_tasks::blocking(comparing)
        .await
        .map_err(RpcError::internal)?
}

/// Computes a disk's fingerprint of a range at its current feed position, and returns it with the live
/// chunks. Returns `None` if the position is unknown or changed during the scan.
async fn fingerprint_range(
    disk: &Arc<DiskStore>,
    id: DiskId,
    slot: u8,
    range: &Range,
) -> Result<Option<(RangeClaim, BTreeSet<ChunkId>)>, RpcError> {
    let store = disk.clone();
    let range = range.clone();
    let scanning = move || {
        let before = store.feed_position();
        let live = store
            .committed_chunks_in_range(range.pool, (range.low, range.high), slot)
            .map_err(RpcError::internal)?;
        // If the feed advanced during the scan, the result mixes old and new state.
        let Some(feed) = before.filter(|_| before == store.feed_position()) else {
            return Ok(None);
        };

        let mut sum = RangeSum::default();
        live.iter().for_each(|chunk| sum.add(chunk));
        Ok(Some((
            RangeClaim {
                disk: id,
                range,
                feed,
                sum,
            },
            live.into_iter().collect(),
        )))
    };

    wmall_tasks::blocking(scanning)
        .await
        .map_err(RpcError::internal)?
}

/// Returns the placement groups in which `disk` has a clean (not dirty) slot, each with its replica set
/// version.
fn groups_with_clean_slot(
    topology: &Topology,
    disk: DiskId,
) -> impl Iterator<Item = (u64, GroupRangeAndSlot)> {
    topology.pools.iter().flat_map(move |(&pool, table)| {
        let bits = table.pool.pg_bits;
        table
            .rows
            .iter()
            .enumerate()
            .filter_map(move |(number, row)| {
                let slot = row.clean_slot_of(disk)?;
                let (low, high) = PgId(number as u32).range(bits);
                Some((row.version, (Range { pool, low, high }, slot)))
            })
    })
}

/// Returns the disk's next placement group after `after`, wrapping around at the end.
fn next_group(
    topology: &Topology,
    disk: DiskId,
    after: Option<&Range>,
) -> Option<GroupRangeAndSlot> {
    let mut first = None;
    for (_, group) in groups_with_clean_slot(topology, disk) {
        if after.is_none_or(|a| (group.0.pool, group.0.low) > (a.pool, a.low)) {
            return Some(group);
        }
        first = first.or(Some(group));
    }
    first
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use wmall_proto::topology::PoolTable;
    use wmall_proto::{PgRow, Pool};

    /// Returns a map with four placement groups of two replicas. Disk 1 has a slot in three, one of them
    /// dirty.
    fn four_group_topology() -> Topology {
        let row = |version, slots: [u32; 2], dirty| {
            let slots = slots.map(DiskId).to_vec();
            let dirty_at = vec![dirty, None];
            let sources = vec![Vec::new(); 2];
            PgRow {
                version,
                slots,
                dirty_at,
                sources,
            }
        };
        let rows = vec![
            row(3, [1, 2], None),
            row(9, [2, 3], None),
            row(7, [1, 3], None),
            row(8, [1, 2], Some(5)),
        ];

        let pool = Pool {
            id: PoolId(1),
            name: "p".parse().unwrap(),
            scheme: "2x".parse().unwrap(),
            pg_bits: 2,
        };
        let pools = BTreeMap::from([(PoolId(1), PoolTable { pool, rows })]);
        Topology {
            pools,
            ..Topology::empty()
        }
    }

    /// Returns a placement group's number.
    fn placement_group_number(group: &GroupRangeAndSlot) -> u8 {
        group.0.low.0[0] >> 6
    }

    #[test]
    fn startup_pass_compares_newest_replica_sets_first() {
        let mut pass = StartupComparisonQueue::new(&four_group_topology(), DiskId(1));
        let mut seen = Vec::new();
        while let Some(group) = pass.next() {
            seen.push(placement_group_number(group));
            pass.record_outcome(ComparisonOutcome::Checked);
        }
        assert_eq!(seen, [2, 0]);

        let third: Vec<u8> = StartupComparisonQueue::new(&four_group_topology(), DiskId(3))
            .0
            .iter()
            .map(|(g, _)| placement_group_number(g))
            .collect();
        assert_eq!(third, [1, 2]);
    }

    #[test]
    fn changing_group_is_retried_up_to_a_limit() {
        let mut pass = StartupComparisonQueue::new(&four_group_topology(), DiskId(1));
        let mut seen = Vec::new();
        pass.record_outcome(ComparisonOutcome::Unready);
        while let Some(group) = pass.next() {
            let number = placement_group_number(group);
            seen.push(number);
            pass.record_outcome(if number == 2 {
                ComparisonOutcome::NotNow
            } else {
                ComparisonOutcome::Checked
            });
        }
        assert_eq!(
            seen,
            [2, 0, 2, 2, 2, 2],
            "what waits for the feed costs no try"
        );
    }

    #[test]
    fn periodic_comparison_wraps_around() {
        let next = |after| next_group(&four_group_topology(), DiskId(1), after);
        let first = next(None).unwrap();
        let second = next(Some(&first.0)).unwrap();
        assert_eq!(
            (
                placement_group_number(&first),
                placement_group_number(&second)
            ),
            (0, 2)
        );
        assert_eq!(next(Some(&second.0)), Some(first));
    }
}
