//! Collects the inputs of the reports that `wmall_insight` computes. All methods may block.

mod plan;
mod scan;
mod space;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use wmall_insight::accounts::{ByteAccount, DiskSpaceFigures};
use wmall_insight::inventory::{Inventory, PoolFacts, UsageHistoryWithGrowth};
use wmall_insight::space_checks::NearQuota;
use wmall_insight::stall_checks::{StallFacts, StalledTcpPath};
use wmall_insight::survey::LeaderHealthReports;
use wmall_insight::trust_checks::TrustFacts;
use wmall_insight::usage::{BucketUsage, Parts, Usage};
use wmall_insight::work::{Activity, Endangered, EndangeredTally, Work};
use wmall_kv::StoreError;
use wmall_placement::Trend;
use wmall_proto::grade::{Grade, GradeCounts};
use wmall_proto::insight::{InsightQuery, KeptChunks, LoadSeries};
use wmall_proto::pool::Bucket;
use wmall_proto::rpc::{Query, QueryReply};
use wmall_proto::status::{ClusterStatus, NodeState};
use wmall_proto::{BucketName, Role, RpcError, Topology};
use wmall_state::Margins;

use self::scan::CachedScan;
use crate::leader::history::largest_buckets;
use crate::leader::load_history::stored_load;
use crate::leader::{ActivityLog, ClusterSpace, GracePeriods, occupied_bytes, slots_by_disk};
use crate::status::StatusSource;

/// Results that are cached between requests for reports.
#[derive(Default)]
pub(crate) struct InsightCaches {
    kept: CachedScan<KeptChunks>,
    endangered: CachedScan<Vec<Endangered>>,
    buckets: CachedScan<Vec<Bucket>>,
    quotas: CachedScan<Vec<NearQuota>>,
    /// The history, and the time of the last usage sample when it was loaded.
    history: Mutex<(u64, Arc<UsageHistoryWithGrowth>)>,
    /// Held while a plan is computed, so that only one runs at a time.
    planning: Mutex<()>,
}

/// Builds the reports on work, usage, history and plans from this member's state.
#[derive(Clone)]
pub(crate) struct InsightSource {
    pub(crate) status: StatusSource,
    pub(crate) activity: Arc<ActivityLog>,
    pub(crate) caches: Arc<InsightCaches>,
    pub(crate) graces: GracePeriods,
    pub(crate) repair_delay_ms: u64,
}

fn may_see_buckets(role: Role) -> bool {
    matches!(role, Role::Admin | Role::Metadata)
}

impl InsightSource {
    /// Returns a report as JSON, limited to the details that `role` may see.
    pub(crate) fn report_as_json(
        &self,
        query: &InsightQuery,
        role: Role,
    ) -> Result<String, RpcError> {
        let json = match query {
            InsightQuery::Work => {
                let silent = self.status.unavailable_disks(Instant::now());
                let graded = self.status.state.grades_and_margins(&silent);
                let (grades, margins) = graded.map_err(RpcError::internal)?;

                let work = self.work_in_progress(role, &grades, &margins);
                serde_json::to_string(&work.map_err(RpcError::internal)?)
            }
            InsightQuery::Usage => {
                serde_json::to_string(&self.usage(role).map_err(RpcError::internal)?)
            }
            InsightQuery::Plan(scenario) => {
                serde_json::to_string(&self.compute_capacity_plan(scenario, may_see_buckets(role))?)
            }
            InsightQuery::Endangered(grade, cursor) => {
                let silent = self.status.unavailable_disks(Instant::now());
                let page = self
                    .status
                    .state
                    .endangered_objects(&silent, *grade, cursor);
                let (objects, next) = page.map_err(RpcError::internal)?;
                serde_json::to_string(&(objects, next.map(|cursor| cursor.0)))
            }
            InsightQuery::History => {
                // Limit the number of buckets, because history records that list every bucket would
                // not fit in one response.
                const MAX_BUCKETS_IN_HISTORY_RESPONSE: usize = 64;
                let shown = if may_see_buckets(role) {
                    self.largest_buckets()
                } else {
                    Vec::new()
                };

                let mut records = self
                    .usage_history()
                    .map_err(RpcError::internal)?
                    .records
                    .clone();
                for record in &mut records {
                    let sizes = shown
                        .iter()
                        .take(MAX_BUCKETS_IN_HISTORY_RESPONSE)
                        .filter_map(|bucket| record.buckets.remove_entry(bucket.name.as_str()));
                    record.buckets = sizes.collect();
                }
                serde_json::to_string(&records)
            }
        };

        json.map_err(RpcError::internal)
    }

    pub(crate) fn collect_health_reports(
        &self,
        status: ClusterStatus,
        margins: &Margins,
    ) -> Result<LeaderHealthReports, StoreError> {
        Ok(LeaderHealthReports {
            work: self.work_in_progress(Role::Metadata, &status.chunks, margins)?,
            status,
            gateways: self.status.gateway_statuses()?,
            network: self.status.links.latest_measurement(),
            upkeep: self.status.moves_and_mirrors()?,
            is_access_held: self.status.state.is_access_held()?,
        })
    }

    /// Estimates the size of the pieces that readable chunks lack, from each pool's mean piece
    /// size.
    fn missing_bytes(&self, margins: &Margins) -> u64 {
        let topology = self.status.state.topology();
        let (_, counters) = self.status.state.counters();
        let sizes = margins.iter().filter_map(|((id, margin), chunks)| {
            let scheme = topology.pools.get(id)?.pool.scheme;
            let pool = counters.pools.get(id)?;
            let pieces = (scheme.width() - scheme.needed()).saturating_sub((*margin)?) as u64;
            Some(
                chunks
                    * pieces
                    * pool
                        .bytes
                        .checked_div(pool.chunks * scheme.needed() as u64)?,
            )
        });
        sizes.sum()
    }

    /// Returns the load of the last hour. The part before this leader's election is from the stored history.
    fn recent_activity(&self) -> Vec<Activity> {
        const HOUR_MS: u64 = 3_600_000;
        let own = self.activity.recent_activity();
        let since_ms = self.status.clock.now_ms().saturating_sub(HOUR_MS);

        let mut all = stored_load(&self.status.state, LoadSeries::Minutes, since_ms);
        all.retain(|one| own.first().is_none_or(|first| one.at_ms < first.at_ms));
        all.extend(own);
        all
    }

    fn stall_facts(&self, topology: &Topology) -> StallFacts {
        let reports = &self.status.liveness.stalls;
        let disks = reports.stalled_disks();
        let disks = disks.iter().filter_map(|id| topology.disks.get(id));
        let paths = reports.stalled_tcp_paths().into_iter();

        StallFacts {
            backfill_disks: disks
                .map(|disk| format!("{}/{}", disk.node, disk.name))
                .collect(),
            tcp_paths: paths
                .map(|(to, from)| StalledTcpPath { to, from })
                .collect(),
        }
    }

    fn trust_facts(&self) -> TrustFacts {
        let (stage, ends_ms) = self.status.endpoint.trust_stage_and_end();
        TrustFacts {
            ca_left_ms: Some(ends_ms.saturating_sub(wmall_runtime::clock::now_ms())),
            is_overlapping: !stage.is_settled,
        }
    }

    fn work_in_progress(
        &self,
        role: Role,
        grades: &GradeCounts,
        margins: &Margins,
    ) -> Result<Work, StoreError> {
        let (_, counters) = self.status.state.counters();
        let is_empty = |id: &_| counters.pools.get(id).is_none_or(|pool| pool.chunks == 0);
        let topology = self.status.state.topology();

        let leading_for = self.status.liveness.time_as_leader(Instant::now());
        let expects_backup = counters.feature_level >= wmall_proto::release::BACKUP_LEVEL
            && !topology.nodes.is_empty();

        let mut work = Work {
            empty_pools: topology.pools.keys().copied().filter(is_empty).collect(),
            down_disks: Vec::from_iter(
                topology
                    .disks
                    .values()
                    .filter(|disk| disk.down_since_ms.is_some())
                    .map(|disk| disk.id),
            ),
            activity: self.recent_activity(),
            space: self.space_facts(may_see_buckets(role)),
            stalls: self.stall_facts(&topology),
            trust: self.trust_facts(),
            backup: self
                .status
                .shipped
                .facts(leading_for.filter(|_| expects_backup)),
            missing_bytes: self.missing_bytes(margins),
            repair_delay_ms: Some(self.repair_delay_ms),
            ..Work::default()
        };

        if may_see_buckets(role) || role == Role::Viewer {
            let moves = self
                .status
                .state
                .move_jobs()?
                .into_iter()
                .filter(|stored| !stored.job.state.has_ended());
            work.jobs = self.status.disk_job_views(|job| !job.state.has_ended());
            work.jobs
                .extend(moves.map(|stored| stored.view(self.status.clock.now_ms())));
        }

        if may_see_buckets(role) && grades.worst() >= Grade::Danger {
            let state = self.status.state.clone();
            let silent = self.status.unavailable_disks(Instant::now());
            let scanning = move || {
                let mut tally = EndangeredTally::default();
                state.for_each_endangered_object(&silent, |name, bytes, grade| {
                    tally.add(name, bytes, grade)
                })?;
                Ok(tally.finish())
            };
            work.endangered = self.caches.endangered.get(scanning).unwrap_or_default();
        }

        Ok(work)
    }

    /// Returns the usage history from the replicated state, so a follower can call it too.
    pub(crate) fn usage_history(&self) -> Result<Arc<UsageHistoryWithGrowth>, StoreError> {
        let state = &self.status.state;
        let sampled_ms = state.samples().last().map_or(0, |last| last.at_ms);

        let mut cached = self
            .caches
            .history
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if cached.0 != sampled_ms {
            *cached = (
                sampled_ms,
                Arc::new(UsageHistoryWithGrowth::new(state.usage_history()?)),
            );
        }
        Ok(cached.1.clone())
    }

    /// Collects the disks, pools and growth trend.
    ///
    /// `moved` lists the buckets that a plan would move to another pool. The trend ignores the
    /// space that their lifecycle rules would free, because that was measured in their current
    /// pools.
    fn collect_inventory(
        &self,
        topology: &Arc<Topology>,
        moved: &[&BucketName],
    ) -> Result<Inventory, StoreError> {
        let StatusSource {
            state,
            liveness,
            clock,
            mover,
            ..
        } = &self.status;
        let (_, counters) = state.counters();
        let history = self.usage_history()?;

        let pools = topology.pools.iter().map(|(id, table)| PoolFacts {
            pool: table.pool.clone(),
            bytes: counters.pools.get(id).map_or(0, |pool| pool.bytes),
            growth_per_day: history.pools.get(table.pool.name.as_str()).copied(),
            slots: slots_by_disk(&table.rows),
        });

        let space = ClusterSpace::capture(topology, &counters, liveness, Instant::now());
        Ok(Inventory {
            now_ms: clock.now_ms(),
            level: counters.level,
            disks: space.ids.into_iter().zip(space.disks).collect(),
            pools: pools.collect(),
            trend: Trend::of(
                &state.gross_samples()?,
                &mover.expected_lifecycle_savings_except(moved),
            ),
        })
    }

    /// Breaks down the used disk space by kind of data. Returns `None` until a scan of the kept
    /// chunks has finished.
    fn disk_space_by_kind(
        &self,
        topology: &Topology,
        inventory: &Inventory,
    ) -> Option<Vec<ByteAccount>> {
        let GracePeriods {
            condemned_ms,
            upload_ms,
        } = self.graces;
        let state = self.status.state.clone();
        let is_held = state.counters().1.deletion_held;

        let mut holdings = DiskSpaceFigures {
            pools: &Vec::from_iter(
                inventory
                    .pools
                    .iter()
                    .map(|facts| (facts.pool.id, facts.to_pool_need())),
            ),
            kept: &self
                .caches
                .kept
                .get(move || state.noncurrent_chunk_sizes(upload_ms))?,
            piece_bytes: 0,
            dead_bytes: 0,
            condemned_grace_ms: condemned_ms,
            fenced_by_ms: (!is_held)
                .then(|| inventory.now_ms.saturating_add(upload_ms + upload_ms / 24)),
        };

        for node in topology.nodes.keys() {
            let (state, _, disks) = self.status.liveness.node_state(node, Instant::now());
            for disk in disks
                .values()
                .filter(|disk| state == NodeState::Up && !disk.failed)
            {
                let other_bytes = occupied_bytes(disk).saturating_sub(disk.used_bytes);
                holdings.piece_bytes = holdings.piece_bytes.saturating_add(disk.used_bytes);
                holdings.dead_bytes = holdings.dead_bytes.saturating_add(other_bytes);
            }
        }

        Some(holdings.breakdown_by_kind())
    }

    fn largest_buckets(&self) -> Vec<Bucket> {
        let state = self.status.state.clone();
        self.caches
            .buckets
            .get(move || largest_buckets(&state))
            .unwrap_or_default()
    }

    /// Adds each bucket's rules, growth and mirror lag. A follower can call it too.
    pub(crate) fn bucket_usage(&self, buckets: &[Bucket]) -> Result<Vec<BucketUsage>, StoreError> {
        let topology = self.status.state.topology();
        let history = self.usage_history()?;
        let upkeep = self.status.moves_and_mirrors()?;
        let lifecycles = BTreeMap::from_iter(self.status.state.lifecycles()?);

        let describe = |bucket: &Bucket| {
            let rules = lifecycles
                .get(&bucket.name)
                .into_iter()
                .flatten()
                .filter(|rule| !rule.filter.is_disabled);
            let mirrors = upkeep
                .mirrors
                .iter()
                .filter(|mirror| mirror.bucket == bucket.name);
            let versioning = self
                .status
                .state
                .query(&Query::Versioning(bucket.name.clone()), &Default::default());

            BucketUsage {
                is_versioned: matches!(versioning, Ok(QueryReply::Versioning(state)) if state.is_enabled()),
                lifecycle: rules.map(Into::into).collect(),
                growth_per_day: history.buckets.get(bucket.name.as_str()).copied(),
                mirror_lag_ms: mirrors.map(|mirror| upkeep.lag_ms(mirror)).max(),
                ..BucketUsage::of(
                    bucket,
                    topology.pools.get(&bucket.pool).map(|table| &table.pool),
                )
            }
        };

        Ok(buckets.iter().map(describe).collect())
    }

    pub(crate) fn usage(&self, role: Role) -> Result<Usage, StoreError> {
        let topology = self.status.state.topology();
        let inventory = self.collect_inventory(&topology, &[])?;
        let buckets = if may_see_buckets(role) {
            self.largest_buckets()
        } else {
            Vec::new()
        };

        Ok(Usage {
            parts: Parts::of(&inventory, None, None),
            accounts: self
                .disk_space_by_kind(&topology, &inventory)
                .unwrap_or_default(),
            buckets: self.bucket_usage(&buckets)?,
        })
    }
}
