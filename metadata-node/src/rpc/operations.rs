//! Handlers for operator requests about nodes and disks: drains, replacements, maintenance, layouts and
//! mutes.
//!
//! Checks against the cluster map run when the command is applied (`state/src/commands/operations.rs`).
//! Checks that need a placement plan or node liveness run here, on the leader. An operation that could not
//! finish, or would make chunks unreadable, is rejected with the number of slots or chunks affected.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use wmall_client_light::finding_codes;
use wmall_placement::{Drafted, DrainPreview, preview_drain, preview_layout};
use wmall_proto::damage::FileUse;
use wmall_proto::grade::Grade;
use wmall_proto::grade::GradeCounts;
use wmall_proto::health::MEMBER_SILENT_MS;
use wmall_proto::job::{JobKind, JobView, Operation};
use wmall_proto::layout::{LayoutChange, LayoutDisk, LayoutDraft, LayoutView};
use wmall_proto::lifecycle::Cursor;
use wmall_proto::node_or_disk::NodeOrDisk;
use wmall_proto::status::DrainView;
use wmall_proto::{DiskId, ErrorCode, NodeName, Release, RpcError, Topology, ZoneName};
use wmall_state::command::{Command, Operate};
use wmall_state::slots_and_sources;

use crate::leader::random_feed_epoch;
use wmall_placement::weights::fitted_weights;
use wmall_proto::release::{DAMAGE_LEVEL, SIZED_WEIGHTS_LEVEL};

use crate::leader::ClusterSpace;
use crate::rpc::Service;

/// Maximum duration of a maintenance window or a mute, in milliseconds.
const MAX_MAINTENANCE_OR_MUTE_MS: u64 = 30 * 86_400_000;

impl Service {
    /// Runs all checks of an operation without performing it.
    pub(crate) async fn dry_run(&self, operation: Operation) -> Result<(), RpcError> {
        let operate = self.plan_operation(operation).await?;
        self.state.dry_run(operate, self.clock.now_ms())
    }

    /// Checks an operation and converts it to a Raft command.
    pub(crate) async fn command_for_operation(
        &self,
        operation: Operation,
    ) -> Result<Command, RpcError> {
        self.plan_operation(operation).await.map(Command::Operate)
    }

    /// Runs the leader's checks of an operation, and resolves its node and disk names.
    async fn plan_operation(&self, operation: Operation) -> Result<Operate, RpcError> {
        self.reads.wait().await?;
        let topology = self.state.topology();

        let operate = match operation {
            Operation::Drain(place) => {
                let disks = resolve_disks(&topology, &place)?;
                self.plan_disk_job(&topology, JobKind::Drain, place.to_string(), disks, None)
                    .await?
            }
            Operation::Replace { old, new } => self.plan_replacement(&topology, &old, &new).await?,
            Operation::Undrain(place) => Operate::Undrain {
                what: place.to_string(),
                disks: resolve_disks(&topology, &place)?,
            },
            Operation::Job { number, change } => Operate::ChangeJob { number, change },
            Operation::Maintenance {
                node,
                for_ms,
                force,
            } => self.plan_maintenance(&topology, node, for_ms, force)?,
            Operation::Layout(LayoutChange::Stage { disk, weight }) => Operate::StageWeight {
                disk: resolve_single_disk(&topology, &disk)?,
                weight,
            },
            Operation::Layout(LayoutChange::Apply { version }) => {
                self.check_layout(version).await?;
                Operate::ApplyLayout { version }
            }
            Operation::Layout(LayoutChange::Fit { all }) => {
                Operate::FitWeights(self.plan_fit(&topology, all).await?)
            }
            Operation::Layout(LayoutChange::Revert) => Operate::RevertLayout,
            Operation::Layout(LayoutChange::Accept { node }) => Operate::StageWaiting { node },
            Operation::Mute { code, .. } if !finding_codes().contains(&code.as_str()) => {
                let reason = format!("health check with the code {code}");
                return Err(RpcError::not_found(reason)
                    .hint(format!("valid codes: {}", finding_codes().join(", "))));
            }
            Operation::Mute { code, for_ms } => Operate::Mute {
                code,
                until_ms: end_time_ms(self.clock.user_period_start_ms(), for_ms)?,
            },
            Operation::Forget(place) => Operate::Forget {
                what: place.to_string(),
                disk: resolve_single_disk(&topology, &place)?,
            },
            Operation::Release(place) => Operate::Release {
                what: place.to_string(),
                disk: resolve_single_disk(&topology, &place)?,
            },
            Operation::AcceptLoss {
                target,
                force,
                despite_mirror,
            } => {
                if !despite_mirror {
                    self.check_no_mirror_has(&target)?;
                }
                self.plan_accepting_loss(target, force).await?
            }
            Operation::ResumeRepairs(for_ms) => self.plan_resuming_repairs(for_ms)?,
            Operation::RaiseFeatureLevel(level) => {
                self.check_members_support_level(level)?;
                Operate::RaiseFeatureLevel(level)
            }
        };
        Ok(operate)
    }

    fn plan_resuming_repairs(&self, for_ms: Option<u64>) -> Result<Operate, RpcError> {
        let supported = self.state.require_level(DAMAGE_LEVEL, "repair commands");
        supported.map_err(|error| {
            error.hint("until then, run `wmall node set NODE repair.override_halt=true` for each metadata node")
        })?;
        end_time_ms(self.clock.now_ms(), for_ms).map(Operate::ResumeRepairs)
    }

    /// Returns weights in proportion to the disks' present capacities.
    async fn plan_fit(
        &self,
        topology: &Topology,
        all: bool,
    ) -> Result<Vec<(DiskId, u32)>, RpcError> {
        self.state
            .require_level(SIZED_WEIGHTS_LEVEL, "weights that follow sizes")?;
        self.status.wait_for_first_heartbeats().await;

        let (_, counters) = self.state.counters();
        let space = ClusterSpace::capture(topology, &counters, &self.liveness, Instant::now());
        let weights = fitted_weights(&space.weighed_disks(&self.state, topology), all);
        if weights.is_empty() {
            let reason = "every disk in service has a weight that was set explicitly";
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason)
                .hint("`wmall layout fit --all` overrides those weights"));
        }
        Ok(weights)
    }

    /// Builds the command that starts a drain or replace job. Rejects a job that could never finish, because
    /// it would leave the disks partly drained.
    async fn plan_disk_job(
        &self,
        topology: &Arc<Topology>,
        kind: JobKind,
        what: String,
        disks: Vec<DiskId>,
        successor: Option<DiskId>,
    ) -> Result<Operate, RpcError> {
        let based_on = self.state.counters().1.jobs;
        let DrainPreview {
            slots,
            bytes,
            stuck,
        } = self.drain_preview(topology, &disks).await?;

        if stuck > 0 {
            let reason = format!(
                "{stuck} of the {slots} slots on {what} cannot be moved: no other disk can take them \
                     under the zone rule"
            );
            return Err(RpcError::new(ErrorCode::Unsafe, reason).hint(
                "add a node in that zone, or add capacity to the other nodes; see `wmall node ls`",
            ));
        }

        Ok(Operate::StartJob {
            kind,
            what,
            disks,
            successor,
            slots,
            bytes,
            based_on,
        })
    }

    /// Builds the command that replaces disk `old` with `new`. The new disk must be at least as large,
    /// responsive, not quarantined and not draining.
    async fn plan_replacement(
        &self,
        topology: &Arc<Topology>,
        old: &NodeOrDisk,
        new: &NodeOrDisk,
    ) -> Result<Operate, RpcError> {
        let from = resolve_single_disk(topology, old)?;
        let to = resolve_single_disk(topology, new)?;
        let refused = |reason: String| Err(RpcError::new(ErrorCode::Unsafe, reason));
        if from == to {
            return Err(RpcError::new(
                ErrorCode::BadRequest,
                "a disk cannot replace itself",
            ));
        }

        let before = &topology.disks[&from];
        let after = &topology.disks[&to];
        // File systems on drives of one nominal size differ a little.
        if after.max_bytes < before.max_bytes - before.max_bytes / 50 {
            return refused(format!(
                "{new} ({} bytes) is smaller than {old} ({} bytes) and might not hold all of its data",
                after.max_bytes, before.max_bytes
            ))
            .map_err(|e: RpcError| {
                e.hint(
                    "choose a disk that is at least as large, or spread the data over the other disks with \
                     `wmall disk drain`",
                )
            });
        }

        if after.draining || !after.is_trusted() || self.unavailable_disks(topology).contains(&to) {
            return refused(format!(
                "{new} cannot accept data: it is draining, quarantined or unresponsive"
            ));
        }

        let old_node = topology.node_of(from);
        let new_node = topology.node_of(to);
        if old_node.map(|n| &n.zone) != new_node.map(|n| &n.zone) {
            tracing::info!(name: "the_successor_is_in_another_zone_rows_that_it_can_t_take_go_elsewhere", %old, %new, "the replacement disk is in another zone; slots that it cannot take will move to other \
                 disks");
        }

        self.plan_disk_job(
            topology,
            JobKind::Replace,
            format!("{old} by {new}"),
            vec![from],
            Some(to),
        )
        .await
    }

    /// Builds the command that starts or ends maintenance of a node. Unless `force` is set, rejects
    /// maintenance that would make chunks unreadable.
    fn plan_maintenance(
        &self,
        topology: &Topology,
        node: NodeName,
        for_ms: Option<u64>,
        force: bool,
    ) -> Result<Operate, RpcError> {
        if !topology.nodes.contains_key(&node) {
            return Err(RpcError::unknown_node(&node));
        }

        let until_ms = end_time_ms(self.clock.user_period_start_ms(), for_ms)?;
        if until_ms.is_some() && !force {
            let view = self
                .status
                .predict_effect_of_stopping(&BTreeSet::from([node.clone()]), Instant::now());
            let view = view.map_err(RpcError::internal)?;
            let unreadable = |grades: &GradeCounts| grades.unavailable + grades.lost;
            let more = unreadable(&view.without).saturating_sub(unreadable(&view.now));
            if more > 0 {
                let reason = format!("{more} chunks would become unreadable without {node}");
                return Err(RpcError::new(ErrorCode::Unsafe, reason).hint(
                    "wait for repairs to finish (`wmall status`), or drain the node; use --force to \
                         proceed anyway",
                ));
            }
        }

        Ok(Operate::SetMaintenance { node, until_ms })
    }

    /// Checks that every metadata node supports feature level `level`. A node without that support
    /// could no longer read the log.
    fn check_members_support_level(&self, level: u32) -> Result<(), RpcError> {
        let unsafe_with = |reason: String| {
            Err(RpcError::new(ErrorCode::Unsafe, reason)
                .hint("`wmall upgrade status` shows the release of every node"))
        };

        if level > Release::own().newest_level {
            return unsafe_with(format!(
                "the metadata leader does not support feature level {level}"
            ));
        }

        for member in self.status.metadata_node_statuses(Instant::now()) {
            let name = &member.name;
            match member
                .release
                .filter(|_| member.silent_ms <= MEMBER_SILENT_MS)
            {
                None => {
                    return unsafe_with(format!(
                        "{name} is not responding, so its release is unknown"
                    ));
                }
                Some(release) => {
                    if let Some(reason) = release.lacks(name, level) {
                        return unsafe_with(reason);
                    }
                }
            }
        }

        Ok(())
    }

    /// Rejects a layout that would leave slots without a suitable disk.
    async fn check_layout(&self, version: u64) -> Result<(), RpcError> {
        let view = self.layout_view().await?;
        if view.version == Some(version) && view.stuck > 0 {
            let reason = format!(
                "with this layout, {} slots would have no disk that satisfies the zone rule",
                view.stuck
            );
            return Err(RpcError::new(ErrorCode::Unsafe, reason)
                .hint("see `wmall layout show` for details"));
        }
        Ok(())
    }

    async fn drain_preview(
        &self,
        topology: &Arc<Topology>,
        disks: &[DiskId],
    ) -> Result<DrainPreview, RpcError> {
        let repairer = self.repairer.clone();
        let map = topology.clone();
        let drained: BTreeSet<DiskId> = disks.iter().copied().collect();
        let previewing = move || preview_drain(&repairer.snapshot(&map, Instant::now()), &drained);
        wmall_tasks::blocking(previewing)
            .await
            .map_err(RpcError::internal)
    }

    pub(crate) async fn drain_view(&self, place: &NodeOrDisk) -> Result<DrainView, RpcError> {
        self.reads.wait().await?;
        let topology = self.state.topology();
        let disks = resolve_disks(&topology, place)?;

        let DrainPreview {
            slots,
            bytes,
            stuck,
        } = self.drain_preview(&topology, &disks).await?;

        let draining = disks
            .iter()
            .all(|d| topology.disks.get(d).is_some_and(|d| d.draining));
        let leaving = disks
            .iter()
            .map(|disk| slots_and_sources(&topology, *disk).1)
            .sum();

        let active = self
            .state
            .jobs()
            .into_iter()
            .filter(|j| !j.state.has_ended());
        let job = active
            .rev()
            .find(|j| disks.iter().all(|d| j.disks.contains(d)))
            .map(|j| j.number);

        Ok(DrainView {
            what: place.to_string(),
            job,
            disks,
            draining,
            slots,
            leaving,
            bytes,
            stuck,
        })
    }

    /// Returns all jobs with their progress, newest first.
    pub(crate) async fn job_views(&self) -> Result<Vec<JobView>, RpcError> {
        self.reads.wait().await?;
        Ok(self.status.disk_job_views(|_| true))
    }

    pub(crate) async fn layout_view(&self) -> Result<LayoutView, RpcError> {
        self.reads.wait().await?;
        self.preview_draft(self.state.draft()).await
    }

    pub(crate) async fn fitted_layout_view(&self, all: bool) -> Result<LayoutView, RpcError> {
        self.reads.wait().await?;
        let draft = LayoutDraft {
            weights: self.plan_fit(&self.state.topology(), all).await?,
            ..LayoutDraft::default()
        };
        let view = self.preview_draft(draft).await?;
        Ok(LayoutView {
            version: None,
            ..view
        })
    }

    async fn preview_draft(&self, draft: LayoutDraft) -> Result<LayoutView, RpcError> {
        let topology = self.state.topology();
        let weights: BTreeMap<DiskId, u32> = draft.weights.iter().copied().collect();
        let zoned: BTreeMap<NodeName, ZoneName> = draft.zones.iter().cloned().collect();
        let drafted = Drafted {
            weights: weights.clone(),
            zones: zoned.clone(),
        };

        let repairer = self.repairer.clone();
        let map = topology.clone();
        let previewing = move || {
            let snapshot = repairer.snapshot(&map, Instant::now());
            let mut preview = preview_layout(&snapshot, &drafted);
            // Count only the slots that the layout draft leaves without a suitable disk. Subtract
            // those that have none under the current layout either.
            if preview.stuck > 0 {
                let before = preview_layout(&snapshot, &Drafted::default()).stuck;
                preview.stuck = preview.stuck.saturating_sub(before);
            }
            preview
        };
        let preview = wmall_tasks::blocking(previewing)
            .await
            .map_err(RpcError::internal)?;

        let mut zones: BTreeMap<_, (u64, u64)> = BTreeMap::new();
        let mut disks = Vec::new();
        for disk in topology.disks.values() {
            let Some(node) = topology.nodes.get(&disk.node) else {
                continue;
            };

            let change = preview.disks.get(&disk.id).cloned().unwrap_or_default();
            let draft_zone = zoned.get(&node.name).unwrap_or(&node.zone).clone();
            let zone = zones.entry(draft_zone.clone()).or_default();
            *zone = (zone.0 + change.bytes_in, zone.1 + change.bytes_out);
            disks.push(LayoutDisk {
                disk: disk.id,
                node: disk.node.clone(),
                name: disk.name.clone(),
                zone: node.zone.clone(),
                weight: disk.weight,
                draft_zone,
                waiting_zone: node.waiting_zone.clone(),
                waiting_weight: disk.weight_waits.then_some(disk.configured_weight),
                draft_weight: weights.get(&disk.id).copied().unwrap_or(disk.weight),
                slots: change.slots,
                draft_slots: change.draft_slots,
                bytes_in: change.bytes_in,
                bytes_out: change.bytes_out,
                why_nothing: change.why_nothing.map(str::to_string),
            });
        }

        Ok(LayoutView {
            version: (!draft.is_empty()).then_some(draft.version),
            disks,
            slots: preview.slots,
            bytes: preview.bytes,
            zones: zones
                .into_iter()
                .map(|(zone, (bytes_in, bytes_out))| (zone, bytes_in, bytes_out))
                .collect(),
            stuck: preview.stuck,
        })
    }

    /// Builds the command that re-enables deletion after a restore. Unless `force` is set, fails while any
    /// chunk is unavailable, or an object is lost.
    ///
    /// The restored replica sets may be older than the disks' contents. The pieces of an unreadable chunk may
    /// then be on disks outside its replica set, which would delete them.
    pub(crate) async fn allow_deletion(&self, force: bool) -> Result<Command, RpcError> {
        self.reads.wait().await?;
        let silent = self
            .liveness
            .unavailable_disks(&self.state.topology(), Instant::now());
        let grades = self.state.grades(&silent).map_err(RpcError::internal)?;
        let unread = grades.unavailable + grades.lost;

        if unread > 0 && !force && (grades.unavailable > 0 || self.has_lost_objects(silent).await?)
        {
            let reason = format!(
                "{unread} chunks are unreadable; their pieces may be on disks that would delete them once \
                 deletion is allowed"
            );
            return Err(RpcError::new(ErrorCode::Unsafe, reason).hint(
                "wait until the data nodes have reconciled their pieces (`wmall status`), or use --force \
                 to give up these chunks",
            ));
        }

        Ok(Command::AllowDeletion {
            epoch: random_feed_epoch(),
        })
    }

    /// Ignores the lost chunks of deleted files and of unfinished uploads.
    async fn has_lost_objects(
        &self,
        silent: wmall_state::UnavailableDisks,
    ) -> Result<bool, RpcError> {
        let state = self.state.clone();
        let scanning = wmall_tasks::blocking(move || {
            let mut next = Some(Cursor::default());
            while let Some(cursor) = next {
                let objects;
                (objects, next) = state
                    .endangered_objects(&silent, Grade::Lost, &cursor)
                    .map_err(RpcError::internal)?;
                if objects.iter().any(|object| object.kind != FileUse::Part) {
                    return Ok(true);
                }
            }
            Ok(false)
        });
        scanning.await.map_err(RpcError::internal)?
    }
}

/// Returns the time `for_ms` after `now_ms`. Fails if the duration is zero or too long.
fn end_time_ms(now_ms: u64, for_ms: Option<u64>) -> Result<Option<u64>, RpcError> {
    match for_ms {
        Some(ms) if ms == 0 || ms > MAX_MAINTENANCE_OR_MUTE_MS => Err(RpcError::new(
            ErrorCode::OutOfBounds,
            "the duration must be greater than zero and at most 30 days",
        )),
        duration_ms => Ok(duration_ms.map(|ms| now_ms.saturating_add(ms))),
    }
}

fn resolve_disks(topology: &Topology, place: &NodeOrDisk) -> Result<Vec<DiskId>, RpcError> {
    if !topology.nodes.contains_key(&place.node) {
        return Err(RpcError::unknown_node(&place.node));
    }

    let disks: Vec<DiskId> = topology.disks_at(place).iter().map(|d| d.id).collect();
    if disks.is_empty() {
        return Err(
            RpcError::not_found(format!("disk {place}")).hint("`wmall disk ls` lists all disks")
        );
    }
    Ok(disks)
}

/// Resolves `place` to exactly one disk.
fn resolve_single_disk(topology: &Topology, place: &NodeOrDisk) -> Result<DiskId, RpcError> {
    match resolve_disks(topology, place)?.as_slice() {
        [disk] => Ok(*disk),
        disks => {
            let reason = format!("{place} has {} disks", disks.len());
            Err(RpcError::new(ErrorCode::BadRequest, reason)
                .hint("specify one disk as NODE/DISK; see `wmall disk ls`"))
        }
    }
}
