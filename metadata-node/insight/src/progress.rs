//! Estimates when redundancy will be restored, and explains why a job is stalled.

use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::job::{JobKind, JobState, JobView};
use wmall_proto::status::NodeState;

use crate::causes::{all_disks_with_nodes, has_full_disk_with_missing_pieces};
use crate::remedies::would_lack_nodes;
use crate::survey::LeaderHealthReports;
use crate::{tr, words};

/// The window over which the repair rate is averaged, in milliseconds.
const RATE_WINDOW_MS: u64 = 120_000;

/// The cluster's progress towards restoring full redundancy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(tag = "state", rename_all = "snake_case")]
#[schemars(rename = "RedundancyRecovery")]
pub enum RedundancyRecovery {
    /// No piece is missing.
    Complete,
    /// An unresponsive node may still come back.
    Waiting {
        /// Milliseconds until its data is rebuilt elsewhere.
        starts_in_ms: u64,
    },
    /// Pieces are being rebuilt.
    Repairing {
        /// Milliseconds until full redundancy at the recent rate. Null until a rate is measured.
        eta_ms: Option<u64>,
    },
    /// Full redundancy cannot be restored until an operator intervenes.
    Blocked {
        /// What stands in the way.
        cause: RecoveryObstacle,
    },
}

/// The reason why redundancy cannot recover by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RecoveryObstacle {
    /// Some chunks have too few pieces left.
    DataLost,
    /// Many disks failed together.
    Halted,
    /// The metadata was restored, and no operator has allowed deletion yet.
    DeletionHeld,
    /// Some chunks cannot be read until disks come back.
    DataUnavailable,
    /// The remaining nodes or zones are too few, or have no room.
    NoDestination,
    /// The disks that lack pieces are full, and no other disk can take their slots.
    DisksFull,
    /// The disks that lack pieces cannot fetch them, and no other disk takes their slots.
    BackfillStalled,
}

impl RecoveryObstacle {
    fn of(survey: &LeaderHealthReports) -> Option<Self> {
        let status = &survey.status;
        let repair = &status.repair;
        let has_unavailable_disk = all_disks_with_nodes(status).any(|(node, disk)| {
            disk.slots > 0 && (node.state != NodeState::Up || disk.failed || disk.quarantined)
        });
        let is_fetching =
            all_disks_with_nodes(status).any(|(_, disk)| disk.dirty_groups + disk.tickets > 0);
        let is_at_rest = repair.moving + repair.waiting == 0;
        let is_stuck = repair.stuck > 0 && is_at_rest;

        Some(match has_unavailable_disk {
            _ if status.chunks.lost > 0 => Self::DataLost,
            _ if repair.halted.is_some() => Self::Halted,
            true if status.chunks.unavailable > 0 => Self::DataUnavailable,
            true if is_stuck || would_lack_nodes(survey) => Self::NoDestination,
            false if !is_fetching && status.deletion_held => Self::DeletionHeld,
            false if is_at_rest && !is_fetching => Self::NoDestination,
            _ if (is_at_rest || repair.stuck > 0) && has_full_disk_with_missing_pieces(status) => {
                Self::DisksFull
            }
            _ if !survey.work.stalls.backfill_disks.is_empty()
                && (is_at_rest || repair.stuck > 0) =>
            {
                Self::BackfillStalled
            }
            _ => return None,
        })
    }

    fn describe(self) -> String {
        match self {
            Self::DataLost => tr!("Some chunks have too few pieces left."),
            Self::Halted => tr!("Repairs are halted, because many disks failed together."),
            Self::DeletionHeld => tr!("No move ends after a restore, until deletion is allowed."),
            Self::DataUnavailable => tr!("Some chunks cannot be read until disks come back."),
            Self::NoDestination => tr!("No disk can take the missing or misplaced pieces."),
            Self::DisksFull => tr!("The disks that lack pieces are full."),
            Self::BackfillStalled => tr!("The disks that lack pieces cannot fetch them."),
        }
    }
}

impl RedundancyRecovery {
    pub fn of(survey @ LeaderHealthReports { status, work, .. }: &LeaderHealthReports) -> Self {
        if status.chunks.stable == status.chunks.total() {
            return Self::Complete;
        }
        if let Some(cause) = RecoveryObstacle::of(survey) {
            return Self::Blocked { cause };
        }

        let awaited = status
            .nodes
            .iter()
            .filter(|node| node.state != NodeState::Up && node.sum(|disk| disk.slots) > 0);
        let waits = awaited.filter_map(|node| {
            let silent_ms = node
                .silent_ms
                .or((node.state == NodeState::Suspect).then_some(0));
            let is_down = node
                .disks
                .iter()
                .all(|disk| disk.quarantined || work.down_disks.contains(&disk.id));
            let grace = work
                .repair_delay_ms
                .filter(|_| !is_down)
                .zip(silent_ms)
                .map(|(delay, silent)| delay.saturating_sub(silent));
            grace.max(
                node.maintenance_until_ms
                    .map(|until| until.saturating_sub(status.now_ms)),
            )
        });
        if let Some(starts_in_ms @ 1..) = waits.max() {
            return Self::Waiting { starts_in_ms };
        }

        let recent = work
            .activity
            .iter()
            .filter(|one| one.at_ms + RATE_WINDOW_MS >= status.now_ms);
        let rates = Vec::from_iter(
            recent
                .map(|one| one.repaired as f64)
                .skip_while(|rate| *rate == 0.0),
        );
        let mean = rates.iter().sum::<f64>() / rates.len() as f64;
        Self::Repairing {
            eta_ms: (!rates.is_empty()).then(|| (work.missing_bytes as f64 * 1e3 / mean) as u64),
        }
    }

    pub fn describe(self) -> String {
        match self {
            Self::Complete => tr!("Every chunk has full redundancy."),
            Self::Waiting { starts_in_ms } => tr!(
                "Rebuilding starts in {}, unless the nodes come back.",
                words::span(starts_in_ms)
            ),
            Self::Repairing { eta_ms: Some(ms) } => {
                tr!("Full redundancy in about {}.", words::span(ms))
            }
            Self::Repairing { eta_ms: None } => {
                tr!("Repair is pending; its rate is not measured yet.")
            }
            Self::Blocked { cause } => {
                tr!("Redundancy cannot recover by itself.") + " " + &cause.describe()
            }
        }
    }
}

/// A job and its progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct JobProgress {
    #[serde(flatten)]
    pub view: JobView,
    /// The reason why a job in the state `running` is stalled. Null if the job is not stalled.
    pub stalled: Option<String>,
}

fn stall_reason(
    view: &JobView,
    LeaderHealthReports { status, upkeep, .. }: &LeaderHealthReports,
) -> Option<String> {
    if status.deletion_held {
        return Some(tr!(
            "nothing moves after a restore, until `wmall meta allow-deletion`"
        ));
    }

    if view.job.kind == JobKind::Move {
        let stored = upkeep
            .moves
            .iter()
            .find(|stored| stored.job.number == view.job.number)?;
        let pool = &stored.request.to.pool;
        if status
            .writes
            .refusing
            .iter()
            .any(|refusing| refusing.pool == *pool)
        {
            return Some(tr!("pool {} has too few writable disks", pool));
        }

        let (_, why) = upkeep
            .stalled
            .iter()
            .find(|(bucket, _)| *bucket == stored.request.bucket)?;
        return Some(why.clone());
    }

    if status.repair.halted.is_some() {
        return Some(tr!(
            "repairs are halted, because many disks failed together"
        ));
    }
    if view.stuck > 0 {
        return Some(tr!("no disk can take {} of its slots", view.stuck));
    }

    let (awaited, _) = all_disks_with_nodes(status).find(|(node, disk)| {
        let is_source = node.state == NodeState::Suspect
            && disk.slots > 0
            && view.leaving == 0
            && view.job.disks.contains(&disk.id);
        let is_destination =
            node.state != NodeState::Up && disk.dirty_groups > 0 && view.leaving > 0;
        is_source || is_destination
    })?;
    Some(tr!("it waits for {}, which does not respond", awaited.name))
}

impl JobProgress {
    pub fn of(mut view: JobView, survey: &LeaderHealthReports) -> Self {
        let stalled = stall_reason(&view, survey).filter(|_| view.job.state == JobState::Running);
        view.eta_ms.take_if(|_| stalled.is_some());
        Self { view, stalled }
    }

    /// Returns the unfinished jobs.
    pub fn all(survey: &LeaderHealthReports) -> Vec<Self> {
        survey
            .work
            .jobs
            .iter()
            .map(|view| Self::of(view.clone(), survey))
            .collect()
    }

    pub fn state(&self) -> String {
        match &self.stalled {
            Some(why) => tr!("stalled: {}", why),
            None => crate::language::word(self.view.job.state.as_str()).into(),
        }
    }
}

/// A mirror that reports to the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct MirrorLag {
    /// The mirror's name, which consists of its source and destination.
    pub name: String,
    /// The age of the oldest change that the mirror may not have copied yet, in milliseconds.
    pub lag_ms: u64,
    /// The largest acceptable lag, in milliseconds. A mirror with a larger lag is reported as
    /// behind.
    pub max_lag_ms: u64,
}

impl MirrorLag {
    pub fn all(LeaderHealthReports { upkeep, .. }: &LeaderHealthReports) -> Vec<Self> {
        let lags = upkeep.mirrors.iter().map(|mirror| Self {
            name: mirror.name.clone(),
            lag_ms: upkeep.lag_ms(mirror),
            max_lag_ms: mirror.max_lag_ms,
        });

        // A mirror between two buckets of this cluster is listed once for each bucket, so remove
        // the duplicate.
        let mut all = Vec::from_iter(lags);
        all.sort_by(|one, other| one.name.cmp(&other.name));
        all.dedup_by(|one, other| one.name == other.name);
        all
    }
}
