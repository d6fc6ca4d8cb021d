//! Registers the node and sends heartbeats to the metadata leader: once a second, and more often during
//! backfill. Each response carries cluster map updates, the unresponsive nodes, the commit feed, and the
//! disks that need backfill.

mod leases;
mod reconcile;
mod register;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::task::JoinHandle;
use wmall_proto::clock::UPLOAD_SKEW_MS;
use wmall_proto::feed::{FeedItem, FeedPage, PoolChunk};
use wmall_proto::health::SLOW_DISK_MS;
use wmall_proto::lease::OpenLeases;
use wmall_proto::rpc::{DiskHeartbeat, Heartbeat, HeartbeatReply, MetadataRequest, Response};
use wmall_proto::status::ProcessFacts;
use wmall_proto::{DiskId, ErrorCode, RpcError};
use wmall_runtime::clock::now_ms;
use wmall_runtime::{Shutdown, live, supervisor};
use wmall_traces::Frame;
use wmall_transport::{Endpoint, Members};

use crate::capacity::{self, SizeInputs};
use crate::config::RawConfig;
use crate::disk::{DiskStore, DiskUsage, RESERVED_FREE_BYTES, Superblock};
use crate::disks::{Disks, OpenDisks};
use crate::gauge::FileSystemGauge;
use crate::stalls::Stalls;
use crate::topology_cache::TopologyCache;
use crate::uncommitted::UncommittedChunks;
use crate::{gauge, topology_file};

/// Pause between pages of the commit feed while a disk is still applying earlier ones.
const FEED_BACKLOG_PAUSE: Duration = Duration::from_millis(500);
/// Normal interval between heartbeats.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// Heartbeat interval during backfill, so that new work arrives promptly. Used only if the cluster map has at
/// most `MAX_REPLICA_SETS_FOR_FAST_HEARTBEATS` replica sets, since the leader scans all of them for each heartbeat.
const BACKFILL_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(250);
const MAX_REPLICA_SETS_FOR_FAST_HEARTBEATS: usize = 16_384;
/// Delay before retrying a failed registration or heartbeat.
const RETRY_DELAY: Duration = Duration::from_millis(300);
/// Retry delay after a rejection that only an operator can resolve.
const DENIED_RETRY_DELAY: Duration = Duration::from_secs(5);
/// Minimum interval between saves of the cluster map. The map changes often during backfill, and a slightly
/// stale copy is good enough.
const SAVE_MAP_INTERVAL: Duration = Duration::from_secs(3);
/// Pause after a page of a reconciliation scan, as a multiple of the time that the page took. The
/// scan does not pause while repairs wait for it.
const SCAN_PAUSE_FACTOR: u32 = 4;
/// Interval between reconciliation scans of staged pieces. These also find pieces that reappeared after a
/// restart.
const STAGED_SCAN_INTERVAL: Duration = Duration::from_secs(3600);
/// Maximum number of corrupt pieces, and of disputed pieces, per report.
const MAX_PIECES_PER_REPORT: usize = 1024;

/// Sentinel for an unknown feed epoch. The metadata nodes never use this value.
const UNKNOWN_EPOCH: u64 = u64::MAX - 1;

/// Cursor of a reconciliation scan, which asks the metadata nodes which pieces are committed, one page per
/// heartbeat.
struct ReconcileScan {
    /// True for a full scan; false to scan only staged pieces.
    is_full: bool,
    disk: usize,
    after: Option<PoolChunk>,
}

/// What the last registration said.
struct Registered {
    at: Instant,
    sizes: Vec<u64>,
    /// False if the cluster's feature level was too low for weights that follow sizes.
    has_sizing: bool,
}

/// The parts of the node that heartbeats keep up to date.
pub(crate) struct SharedState {
    pub(crate) disks: Arc<Disks>,
    pub(crate) map: Arc<TopologyCache>,
    pub(crate) uncommitted: Arc<UncommittedChunks>,
    pub(crate) stalls: Arc<Stalls>,
    /// Whether the metadata nodes accept the heartbeats.
    pub(crate) ready: Arc<AtomicBool>,
}

/// Task that registers the node, sends heartbeats and applies the responses.
pub(crate) struct HeartbeatLoop {
    config: RawConfig,
    endpoint: Endpoint,
    metadata: Arc<Members>,
    all_disks: Arc<Disks>,
    /// The disks that this loop serves. They change only between two heartbeats.
    disks: OpenDisks,
    /// `None` until `disks` are registered.
    registered: Option<Registered>,
    uncommitted: Arc<UncommittedChunks>,
    stalls: Arc<Stalls>,
    leases: Option<Arc<OpenLeases>>,
    leases_polled: Option<Instant>,
    /// Whether leases have ended since the last scan of the staged pieces.
    is_lease_scan_due: bool,
    staged_scan_took: Duration,
    map: Arc<TopologyCache>,
    feed_position: u64,
    feed_epoch: u64,
    /// How long after its start an upload may still commit, as reported by the metadata nodes.
    upload_grace_ms: u64,
    scan: Option<ReconcileScan>,
    /// Whether a scan of the staged pieces is due.
    is_staged_scan_due: bool,
    staged_scan_started: Instant,
    /// Random id that distinguishes this process from another with the same node name.
    process: [u8; 16],
    /// Feed epoch of the latest heartbeat response.
    epoch: Option<u64>,
    /// Version of the last saved cluster map, and when it was saved.
    saved_map: (u64, Instant),
    save_task: Option<JoinHandle<()>>,
    /// The measurements of each disk's file system.
    gauges: Vec<FileSystemGauge>,
    /// Tells backfill which disks have missing pieces.
    work: watch::Sender<Vec<DiskId>>,
    ready: Arc<AtomicBool>,
}

/// Returns the commit feed position and epoch at which to resume after a start.
///
/// Feed items must not be applied twice, and a rebuilt index must not replay the whole feed, because a
/// deleted chunk may have been stored again. If the disks' positions differ or one is missing, returns the
/// `UNKNOWN_EPOCH` epoch, which triggers a full reconciliation scan.
fn feed_resume_position(positions: &[Option<(u64, u64)>]) -> (u64, u64) {
    let first = positions.first().copied().flatten();
    first
        .filter(|_| positions.iter().all(|p| *p == first))
        .unwrap_or((0, UNKNOWN_EPOCH))
}

/// Limits the upload fence `before_ms` to this node's time minus the upload grace period, plus the
/// allowed clock skew. This keeps a wrong clock elsewhere from expiring uploads early.
///
/// Once the clocks agree, a later reconciliation scan applies the uncapped fence.
fn cap_upload_fence(before_ms: u64, upload_grace_ms: u64, now_ms: u64) -> u64 {
    let latest = now_ms
        .saturating_add(UPLOAD_SKEW_MS)
        .saturating_sub(upload_grace_ms);
    if before_ms > latest {
        tracing::error!(
            name: "a_fence_is_later_than_this_node_s_clock_it_is_taken_in_part",
            before_ms,
            latest,
            "the upload fence is too far ahead for this node's clock and was capped; check clock \
             synchronization"
        );
    }
    before_ms.min(latest)
}

impl HeartbeatLoop {
    pub(crate) fn new(
        config: RawConfig,
        endpoint: Endpoint,
        metadata: Arc<Members>,
        shared: SharedState,
        work: watch::Sender<Vec<DiskId>>,
    ) -> Self {
        let SharedState {
            disks: all_disks,
            map,
            uncommitted,
            stalls,
            ready,
        } = shared;
        let disks = all_disks.now();
        let positions: Vec<_> = disks
            .iter()
            .map(|d| d.feed_position_and_epoch().ok().flatten())
            .collect();
        let (feed, feed_epoch) = feed_resume_position(&positions);
        disks
            .iter()
            .for_each(|d| d.set_reconciling(feed_epoch == UNKNOWN_EPOCH));

        let scan = None;
        let map_version = map.get().topology.version;
        let gauges = disks.iter().map(|_| FileSystemGauge::default()).collect();
        Self {
            config,
            endpoint,
            metadata,
            all_disks,
            disks,
            registered: None,
            uncommitted,
            stalls,
            leases: None,
            leases_polled: None,
            is_lease_scan_due: false,
            staged_scan_took: Duration::ZERO,
            map,
            feed_position: feed,
            feed_epoch,
            upload_grace_ms: 0,
            scan,
            // Scan the staged pieces at the first heartbeat.
            is_staged_scan_due: true,
            staged_scan_started: Instant::now(),
            process: wmall_runtime::random::bytes(),
            epoch: None,
            // The initial map was loaded from disk, so it need not be saved.
            saved_map: (map_version, Instant::now()),
            save_task: None,
            gauges,
            work,
            ready,
        }
    }

    /// Runs until shutdown is requested. Returns an error if another process has taken over this node's name,
    /// or if this release does not support the cluster's feature level.
    pub(crate) async fn run(mut self, shutdown: Shutdown) -> Option<RpcError> {
        let _frame = Frame::enter("heartbeats");
        let mut has_logged_wait = false;
        let begun = Instant::now();
        let mut started = false;

        while !shutdown.is_requested() {
            supervisor::alive();
            let step = self.step().await;

            self.ready.store(step.is_ok(), Ordering::Release);
            if !started && (step.is_ok() || begun.elapsed() >= supervisor::STARTS_WITHIN) {
                started = true;
                supervisor::ready();
            }

            let wait = match step {
                Ok(wait) => wait,
                Err(error) => {
                    self.registered
                        .take_if(|_| error.code == ErrorCode::NotFound);
                    let registered = self.registered.is_some();

                    match error.code {
                        // The node's previous process may still be running. Keep retrying, but log only once.
                        ErrorCode::Busy if !registered && has_logged_wait => {}
                        ErrorCode::Busy if !registered => {
                            tracing::info!(
                                name: "waiting_to_be_registered",
                                %error,
                                "waiting to register; a previous process of this node may still be running"
                            );
                            has_logged_wait = true;
                        }
                        _ => {
                            tracing::warn!(
                                name: "the_metadata_nodes_do_not_take_the_heartbeat",
                                %error,
                                "failed to register with or send a heartbeat to the metadata nodes"
                            )
                        }
                    }

                    match error.code {
                        ErrorCode::Unsafe | ErrorCode::OtherRelease => return Some(error),
                        ErrorCode::Denied | ErrorCode::AlreadyExists => DENIED_RETRY_DELAY,
                        _ => RETRY_DELAY,
                    }
                }
            };
            shutdown.or(tokio::time::sleep(wait)).await;
        }
        None
    }

    /// Returns the delay until the next heartbeat.
    fn heartbeat_interval(&self) -> Duration {
        let rows: usize = self
            .map
            .get()
            .topology
            .pools
            .values()
            .map(|table| table.rows.len())
            .sum();
        let now = Instant::now();
        let is_backfilling = self.disks.iter().any(|disk| disk.load.is_backfilling(now));
        if is_backfilling && rows <= MAX_REPLICA_SETS_FOR_FAST_HEARTBEATS {
            BACKFILL_HEARTBEAT_INTERVAL
        } else {
            HEARTBEAT_INTERVAL
        }
    }

    /// Registers the node if that is due, and otherwise sends a heartbeat. Returns the delay until the next step.
    async fn step(&mut self) -> Result<Duration, RpcError> {
        self.adopt_changed_disks();
        if !self.is_registration_due() || self.disks.is_empty() {
            return self.heartbeat().await;
        }

        let is_first = self.epoch.is_none();
        match self.register().await {
            // The disks that are registered must not look failed because a new one is rejected.
            Err(error) if !is_first && error.code == ErrorCode::OutOfBounds => {
                tracing::error!(%error, "the metadata nodes reject a disk of this node");
                self.heartbeat().await
            }
            outcome => {
                outcome?;
                if self.is_registered_with_sizing() {
                    self.disks.iter().for_each(|disk| disk.track_leases());
                }
                Ok(Duration::ZERO)
            }
        }
    }

    /// Sends one heartbeat and applies the response. Returns the delay until the next one, which is shorter
    /// while more feed items or scan pages remain.
    async fn heartbeat(&mut self) -> Result<Duration, RpcError> {
        let usages: Vec<DiskUsage> = self.disks.iter().map(|d| d.usage()).collect();
        let capacities = self.disk_capacities(&usages).await;
        let disk = |((d, usage), capacity_bytes): ((&Arc<DiskStore>, &DiskUsage), u64)| {
            Some(DiskHeartbeat {
                disk: d.id()?,
                incarnation: d.superblock.incarnation,
                used_bytes: usage.bytes,
                segment_bytes: usage.segment_bytes,
                dead_bytes: usage.dead_bytes,
                reserved_bytes: usage.reserved_bytes,
                capacity_bytes,
                pieces: usage.pieces,
                end: usage.end,
                writable: !usage.failed && !usage.full,
                failed: usage.failed,
                fenced_before_ms: d.upload_fence_ms(),
                delay_ms: reported_latency_ms(usage),
                scrub_late_ms: d.scrub_late_ms.load(Ordering::Relaxed),
            })
        };
        let disks: Vec<DiskHeartbeat> = self
            .disks
            .iter()
            .zip(&usages)
            .zip(capacities)
            .filter_map(disk)
            .collect();
        self.review_uncommitted_chunks(&disks);
        #[cfg(feature = "testing")]
        let disks = crate::injected::falsify_heartbeats(disks);

        let heartbeat = Heartbeat {
            node: self.config.name.clone(),
            process: self.process,
            now_ms: now_ms(),
            facts: ProcessFacts {
                changed_settings: live::changed(),
                ..self.endpoint.facts(now_ms())
            },
            disks,
            topology: match self.epoch {
                Some(_) => self.map.version(),
                // The saved map's version lets a member from before a restore reject this node.
                None => self.map.get().topology.version,
            },
            topology_epoch: self.epoch.unwrap_or(UNKNOWN_EPOCH),
            feed: self.feed_position,
            feed_epoch: self.feed_epoch,
        };
        let heartbeat = MetadataRequest::Heartbeat(heartbeat).into();
        let Response::Heartbeat(reply) = self.metadata.call(&heartbeat).await? else {
            return Err(RpcError::internal("unexpected response to a heartbeat"));
        };

        let HeartbeatReply {
            topology,
            changes,
            feed,
            feed_epoch,
            work,
            level,
            upload_grace_ms,
        } = reply;

        self.map.set_capacity_level(level);
        self.map.set_cluster_time(topology.now_ms);
        self.upload_grace_ms = upload_grace_ms;

        if self
            .epoch
            .replace(feed_epoch)
            .is_some_and(|epoch| epoch != feed_epoch)
        {
            // The feed epoch has changed, as it does after a metadata restore. The map update in
            // this response builds on a map version of the old epoch, so ignore it and request the
            // full map next time.
            self.map.invalidate();
        } else {
            self.map.update(topology)?;
            changes
                .into_iter()
                .for_each(|changes| self.map.apply_delta(changes));
        }

        let topology = self.map.get().topology;
        self.endpoint.set_revoked(&topology.revoked);
        self.metadata.learn(&topology.members);
        self.metadata.compare_seeds(&topology.members);
        self.save_map();
        self.report_disk_problems().await?;

        self.poll_leases().await;

        // The lease fence advances every minute, so a large disk skips some of its steps.
        let since_scan = self.staged_scan_started.elapsed();
        self.is_staged_scan_due |= since_scan >= STAGED_SCAN_INTERVAL
            || self.is_lease_scan_due && since_scan >= self.staged_scan_took * SCAN_PAUSE_FACTOR;
        if self.scan.is_none() && std::mem::take(&mut self.is_staged_scan_due) {
            self.is_lease_scan_due = false;
            self.scan = Some(ReconcileScan {
                is_full: false,
                disk: 0,
                after: None,
            });
            self.staged_scan_started = Instant::now();
        }

        let more = match feed {
            FeedPage::Items {
                position,
                mut items,
                more,
            } => {
                items.iter_mut().for_each(|item| {
                    if let FeedItem::Fenced { before_ms } = item {
                        *before_ms = self.cap_upload_fence(*before_ms);
                    }
                });
                // The fence has advanced, so staged pieces may have expired. Ask the metadata nodes which are
                // committed.
                self.is_staged_scan_due |= items
                    .iter()
                    .any(|item| matches!(item, FeedItem::Fenced { .. }));
                self.uncommitted.apply_feed(&items);
                self.stalls.apply_feed(&items);
                self.apply_feed(items, position, feed_epoch);
                more
            }
            FeedPage::Behind { position } => {
                tracing::info!(
                    name: "feed_position_lost",
                    "the commit feed does not reach back to this node; checking every piece"
                );
                // Keep following the feed from `position` during the scan. Otherwise a long scan could end at
                // a position that the leader has already pruned.
                self.feed_position = position;
                self.feed_epoch = feed_epoch;
                self.uncommitted.clear();
                self.scan = Some(ReconcileScan {
                    is_full: true,
                    disk: 0,
                    after: None,
                });
                self.disks.iter().for_each(|d| d.set_reconciling(true));
                false
            }
        };

        let started = Instant::now();
        let is_scanning = self.reconcile_next_page().await?;
        let delays_repairs =
            !work.is_empty() && self.scan.as_ref().is_some_and(|walk| walk.is_full);

        // Notify backfill last, so that it fetches no piece that a pending feed item would delete.
        self.work.send_replace(work);
        Ok(match (more || delays_repairs, is_scanning) {
            (true, _) if self.disks.iter().any(|disk| disk.has_feed_backlog()) => {
                FEED_BACKLOG_PAUSE
            }
            (true, _) => Duration::ZERO,
            (false, true) => self
                .heartbeat_interval()
                .min(started.elapsed() * SCAN_PAUSE_FACTOR),
            (false, false) => self.heartbeat_interval(),
        })
    }

    async fn measure_file_systems(&mut self) {
        gauge::measure_file_systems(&mut self.gauges, &self.disks).await;
    }

    /// Returns the size that each disk offers, based on the latest measurement of its file system.
    fn offered_sizes(&self) -> Vec<u64> {
        let inputs = |(disk, gauge): (&Arc<DiskStore>, &FileSystemGauge)| SizeInputs {
            max_bytes: disk.config.max_bytes,
            device: disk.device,
            file_system_bytes: gauge
                .latest_measurement()
                .total_bytes
                .unwrap_or(disk.file_system_bytes),
        };
        capacity::offered_sizes(&Vec::from_iter(
            self.disks.iter().zip(&self.gauges).map(inputs),
        ))
    }

    /// Measures the file systems, and returns each disk's capacity in bytes.
    async fn disk_capacities(&mut self, usages: &[DiskUsage]) -> Vec<u64> {
        self.measure_file_systems().await;
        let inputs = |((size, usage), gauge): ((u64, &DiskUsage), &FileSystemGauge)| {
            gauge
                .latest_measurement()
                .capacity_inputs(size, usage.segment_bytes)
        };
        let sizes = self.offered_sizes().into_iter();
        let measured = Vec::from_iter(sizes.zip(usages).zip(&self.gauges).map(inputs));

        let capacities = capacity::compute_disk_capacities(&measured, RESERVED_FREE_BYTES);
        for (disk, bytes) in self.disks.iter().zip(&capacities) {
            disk.set_capacity(*bytes);
        }
        capacities
    }

    /// Saves the latest cluster map in each disk's directory, in the background since a disk may be slow.
    /// Skips a directory without a superblock, which may be an empty mount point.
    fn save_map(&mut self) {
        let map = self.map.get().topology;
        let idle = self.save_task.as_ref().is_none_or(JoinHandle::is_finished);
        if !idle
            || map.version == self.saved_map.0
            || self.saved_map.1.elapsed() < SAVE_MAP_INTERVAL
        {
            return;
        }

        self.saved_map = (map.version, Instant::now());
        let cluster = self.endpoint.cluster();
        let disks: Vec<_> = self
            .disks
            .iter()
            .map(|d| (d.name.clone(), d.config.path.clone()))
            .collect();

        self.save_task = Some(tokio::task::spawn_blocking(move || {
            for (name, folder) in disks
                .into_iter()
                .filter(|(_, folder)| Superblock::exists(folder))
            {
                if let Err(error) = topology_file::save(&folder, cluster, &map) {
                    tracing::warn!(
                        name: "the_copy_of_the_map_could_not_be_written",
                        %error, disk = %name,
                        "failed to save the cluster map to disk"
                    );
                }
            }
        }));
    }

    fn cap_upload_fence(&self, before_ms: u64) -> u64 {
        cap_upload_fence(before_ms, self.upload_grace_ms, now_ms())
    }

    fn apply_feed(&mut self, items: Vec<FeedItem>, position: u64, epoch: u64) {
        if items.is_empty() && (position, epoch) == (self.feed_position, self.feed_epoch) {
            return;
        }

        // Do not store the feed position during a full scan: after a crash, the scan must start again.
        let is_full_scan = self.scan.as_ref().is_some_and(|walk| walk.is_full);
        for disk in self.disks.iter() {
            disk.apply_feed(items.clone(), (!is_full_scan).then_some((position, epoch)));
        }

        self.feed_position = position;
        self.feed_epoch = epoch;
    }

    /// Reports corrupt and missing pieces to the metadata nodes, which open repair tickets for
    /// them.
    ///
    /// Also reports if a disk has lost pieces without knowing which. Its slots are then marked
    /// dirty, so that backfill checks all its placement groups.
    async fn report_disk_problems(&self) -> Result<(), RpcError> {
        for disk in self.disks.iter() {
            let Some(id) = disk.id() else { continue };
            if disk.has_unreported_loss() && !disk.usage().failed {
                self.metadata
                    .call(&MetadataRequest::ReportLoss { disk: id }.into())
                    .await?;
                disk.mark_loss_reported();
            }

            let corrupt = disk.take_corrupt_pieces(MAX_PIECES_PER_REPORT);
            let doubted = disk.take_pending_digest_checks(MAX_PIECES_PER_REPORT);
            let asked = disk.take_missing_pieces().await;
            if !(corrupt.is_empty() && asked.is_empty() && doubted.is_empty()) {
                let chunks = corrupt
                    .iter()
                    .chain(&asked)
                    .map(|k| (k.pool, k.chunk))
                    .collect();
                let report = MetadataRequest::ReportBad {
                    disk: id,
                    chunks,
                    doubted: doubted.clone(),
                };
                let outcome = self.metadata.call(&report.into()).await;
                // On failure, do not requeue the pieces that callers requested: the callers will retry.
                outcome.inspect_err(|_| disk.requeue_unreported_problems(corrupt, doubted))?;
            }
        }
        Ok(())
    }
}

/// Returns the disk latency to report to the leader, in milliseconds; 0 if unknown.
///
/// This is the current latency if it reaches `SLOW_DISK_MS`, which fails a health check by itself. Otherwise
/// it is the sustained latency, which the leader compares with other disks.
fn reported_latency_ms(usage: &DiskUsage) -> u64 {
    let [now, lasting] = [usage.delay, usage.lasting_delay]
        .map(|delay| delay.as_millis().max(u128::from(!delay.is_zero())) as u64);
    if now >= SLOW_DISK_MS { now } else { lasting }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fence_is_capped_by_the_local_clock() {
        const DAY_MS: u64 = 86_400_000;
        let now = 1000 * DAY_MS;
        assert_eq!(cap_upload_fence(999 * DAY_MS, DAY_MS, now), 999 * DAY_MS);
        assert_eq!(
            cap_upload_fence(1400 * DAY_MS, DAY_MS, now),
            999 * DAY_MS + UPLOAD_SKEW_MS
        );
        assert_eq!(
            cap_upload_fence(7, DAY_MS, 0),
            0,
            "without a clock nothing is fenced"
        );
    }

    #[test]
    fn feed_resumes_only_if_all_disks_agree() {
        assert_eq!(feed_resume_position(&[Some((7, 3)), Some((7, 3))]), (7, 3));
        for places in [
            vec![Some((7, 3)), Some((6, 3))],
            vec![Some((7, 3)), None],
            vec![None],
            vec![],
        ] {
            assert_eq!(
                feed_resume_position(&places),
                (0, UNKNOWN_EPOCH),
                "{places:?}"
            );
        }
        assert_eq!(
            feed_resume_position(&[Some((7, 3)), Some((7, 4))]),
            (0, UNKNOWN_EPOCH),
            "another epoch of the metadata"
        );
    }
}
