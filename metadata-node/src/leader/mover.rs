//! Runs the jobs that move objects between pools, and the lifecycle rules, while this member is the leader.
//!
//! Each bucket has up to two tasks: one moves objects and one expires them. A task is aborted when
//! its job is paused or its rules change. A bucket's move rules wait while the bucket has a running
//! or paused job. An aborted task leaves only uncommitted pieces, so a new leader continues from
//! the job's saved position.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures_util::{StreamExt, stream};
use tokio_util::task::AbortOnDropHandle;
use wmall_kv::StoreError;
use wmall_placement::Savings;
use wmall_proto::attributes::Purpose;
use wmall_proto::job::JobState;
use wmall_proto::lifecycle::{Action, Cursor, LifecycleRule, MoveRequest, Selection};
use wmall_proto::{BucketName, RpcError};
use wmall_state::command::Command;
use wmall_state::{DuePage, RuleKind, State};

use super::clock::ClusterClock;
use super::propose::Proposer;
use super::reencode::{MoveRateLimiter, Reencoder};
use crate::types::Raft;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum number of files of one bucket that move concurrently.
const MAX_CONCURRENT_MOVES: usize = 64;
/// Delay after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// Clients use a bucket's previous pool for up to this many milliseconds after the bucket has moved.
const STALE_POOL_WINDOW_MS: u64 = 2_500;
/// The longest normal wait between two passes of a bucket's lifecycle rules. A slow scan can exceed
/// this limit, because the wait is always at least ten times as long as the last pass spent
/// scanning.
const MAX_RULE_PASS_INTERVAL_MS: u64 = 3_600_000;

#[derive(Default)]
struct TaskReport {
    stalled: Option<String>,
    savings: Savings,
}

/// For each task, why it is stalled and how much space its bucket's rules will free.
#[derive(Default)]
pub(crate) struct MoverReports(Mutex<BTreeMap<TaskKey, TaskReport>>);

impl MoverReports {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<TaskKey, TaskReport>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn stalled_buckets(&self) -> Vec<(BucketName, String)> {
        self.lock()
            .iter()
            .filter_map(|(task, report)| Some((task.bucket.clone(), report.stalled.clone()?)))
            .collect()
    }

    pub(crate) fn expected_lifecycle_savings(&self) -> Savings {
        self.expected_lifecycle_savings_except(&[])
    }

    pub(crate) fn expected_lifecycle_savings_except(
        &self,
        buckets: &[&wmall_proto::BucketName],
    ) -> Savings {
        let mut all = Savings::default();
        let reports = self.lock();
        // A bucket's move task and its expiry task each report the space that all of the bucket's
        // rules will free. Use only one report per bucket, so that the space is not counted twice.
        let by_bucket = BTreeMap::from_iter(
            reports
                .iter()
                .filter(|(task, _)| !buckets.contains(&&task.bucket))
                .map(|(task, report)| (&task.bucket, &report.savings)),
        );
        by_bucket.values().for_each(|savings| all.merge(savings));
        all
    }

    fn record_stall(&self, task: &TaskKey, why: String) {
        tracing::warn!(name: "move_stalled", bucket = %task.bucket, why, "a move or a lifecycle rule cannot finish; retrying");
        self.lock().entry(task.clone()).or_default().stalled = Some(why);
    }

    fn record_pass_outcome(&self, task: &TaskKey, pass: PassOutcome, savings: Savings) {
        let mut reports = self.lock();
        let report = reports.entry(task.clone()).or_default();
        report.savings = savings;
        report.stalled.take_if(|_| pass != PassOutcome::Failed);
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct TaskKey {
    bucket: BucketName,
    kind: RuleKind,
}

/// The job or the rules that a task carries out. The task is restarted when this value changes.
#[derive(Clone, PartialEq)]
enum MoverAssignment {
    Job {
        number: u64,
        request: MoveRequest,
        created_ms: u64,
    },
    Rules(Vec<LifecycleRule>),
}

/// The result of a pass over a bucket, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum PassOutcome {
    NothingDue,
    Moved,
    Failed,
}

pub(crate) struct Mover {
    pub(crate) raft: Raft,
    pub(crate) state: Arc<State>,
    pub(crate) proposer: Proposer,
    pub(crate) clock: Arc<ClusterClock>,
    pub(crate) reports: Arc<MoverReports>,
    pub(crate) reencoder: Arc<Reencoder>,
}

impl Mover {
    /// Runs until aborted.
    pub(crate) async fn run(self) {
        let this = Arc::new(self);
        let _healing = AbortOnDropHandle::new(wmall_tasks::spawn(super::healer::run(
            this.raft.clone(),
            this.reencoder.clone(),
        )));

        let mut running = BTreeMap::<TaskKey, (MoverAssignment, AbortOnDropHandle<()>)>::new();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;

            // The error can be ignored here, because an unreadable state database stops the
            // process.
            let wanted = this.desired_tasks().unwrap_or_default();
            running
                .retain(|task, (work, _)| wanted.get(task).is_some_and(|(next, _)| next == work));
            this.reports
                .lock()
                .retain(|task, _| running.contains_key(task));

            for (task, (work, cursor)) in wanted {
                running.entry(task.clone()).or_insert_with(|| {
                    (
                        work.clone(),
                        AbortOnDropHandle::new(wmall_tasks::spawn(
                            this.clone().run_task(task, work, cursor),
                        )),
                    )
                });
            }
        }
    }

    /// Returns the tasks that should be running, each with the cursor to start from.
    fn desired_tasks(&self) -> Result<BTreeMap<TaskKey, (MoverAssignment, Cursor)>, StoreError> {
        let mut all = BTreeMap::new();
        let awaits_review = self.state.counters().1.deletion_held;
        if !crate::raft::is_leader(&self.raft)
            || self.clock.awaits_first_reading()
            || self.state.is_indexing()?
            || awaits_review
        {
            return Ok(all);
        }

        for (bucket, rules) in self.state.lifecycles()? {
            for rule in rules.iter().filter(|rule| !rule.filter.is_disabled) {
                let task = TaskKey {
                    bucket: bucket.clone(),
                    kind: RuleKind::of(rule),
                };
                all.entry(task)
                    .or_insert_with(|| (MoverAssignment::Rules(rules.clone()), Cursor::default()));
            }
        }

        for stored in self
            .state
            .move_jobs()?
            .into_iter()
            .filter(|stored| !stored.job.state.has_ended())
        {
            let task = TaskKey {
                bucket: stored.request.bucket.clone(),
                kind: RuleKind::Move,
            };
            if stored.job.state != JobState::Running {
                all.remove(&task);
                continue;
            }

            let work = MoverAssignment::Job {
                number: stored.job.number,
                request: stored.request,
                created_ms: stored.job.created_ms,
            };
            all.insert(task, (work, stored.cursor));
        }

        Ok(all)
    }

    async fn run_task(self: Arc<Self>, task: TaskKey, work: MoverAssignment, mut cursor: Cursor) {
        loop {
            let wait = self
                .run_pass_and_choose_delay(&task, &work, &mut cursor)
                .await
                .unwrap_or_else(|error| {
                    self.reports.record_stall(&task, error.reason);
                    RETRY_DELAY
                });
            tokio::time::sleep(wait).await;
        }
    }

    /// Makes one pass, and returns the time until the next one. A job ends when a whole pass finds nothing to move.
    async fn run_pass_and_choose_delay(
        &self,
        task: &TaskKey,
        work: &MoverAssignment,
        cursor: &mut Cursor,
    ) -> Result<Duration, RpcError> {
        let is_full_pass = *cursor == Cursor::default();
        let started_ms = self.clock.user_period_start_ms();
        let mut scanning = Duration::ZERO;
        let pass = self
            .process_due_objects(task, work, cursor, &mut scanning)
            .await?;

        let wait = match work {
            _ if pass == PassOutcome::Failed => RETRY_DELAY,
            MoverAssignment::Rules(rules) => Duration::from_millis(
                rules
                    .iter()
                    .filter(|rule| {
                        rule.filter.from_ms.is_none() && rule.action != Action::PruneMarkers
                    })
                    .map(|rule| rule.objects.older_than_ms / 10)
                    .fold(MAX_RULE_PASS_INTERVAL_MS, u64::min)
                    .max(1000),
            ),
            MoverAssignment::Job { .. } if pass == PassOutcome::Moved || !is_full_pass => {
                return Ok(Duration::ZERO);
            }
            MoverAssignment::Job {
                number,
                request,
                created_ms,
            } => {
                if request.objects != Selection::default()
                    || started_ms >= created_ms + STALE_POOL_WINDOW_MS
                {
                    self.proposer
                        .propose(None, Command::AdvanceMove(*number, None))
                        .await?;
                }
                return Ok(POLL_INTERVAL);
            }
        };
        Ok(wait.max(10 * scanning))
    }

    /// Expires or moves the due objects from `cursor` to the end of the bucket. Adds the time spent
    /// scanning to `scanning`.
    async fn process_due_objects(
        &self,
        task: &TaskKey,
        work: &MoverAssignment,
        cursor: &mut Cursor,
        scanning: &mut Duration,
    ) -> Result<PassOutcome, RpcError> {
        let job = if let MoverAssignment::Job { number, .. } = work {
            Some(*number)
        } else {
            None
        };
        let pace = MoveRateLimiter::default();
        let mut pass = PassOutcome::NothingDue;
        let mut savings = Savings::default();

        loop {
            let started = Instant::now();
            let page = self
                .scan_due_objects(task.clone(), work.clone(), cursor.clone())
                .await?;
            *scanning += started.elapsed();
            savings.merge(&page.savings);

            if !page.expired.is_empty() {
                if let Some(mirror) = self
                    .state
                    .mirror_blocking_expiry(&task.bucket, &page.expired)
                    .map_err(RpcError::internal)?
                {
                    let reason = format!(
                        "expiry waits for a complete pass of the mirror {mirror}; \
                         run it with --watch or --max-lag, or retire it with \
                         `wmall mirror --forget {}`",
                        task.bucket
                    );
                    self.reports.record_stall(task, reason);
                    pass = PassOutcome::Failed;
                }

                self.proposer
                    .propose(
                        None,
                        Command::ExpireObjects(task.bucket.clone(), page.expired),
                    )
                    .await?;
            }

            let has_moves = !page.moves.is_empty();
            let purpose = Purpose::Move {
                bucket: page.bucket,
                job,
            };
            let moving = Vec::from_iter(
                page.moves
                    .iter()
                    .map(|(file, due)| self.reencoder.move_file(*file, due, purpose, &pace)),
            );
            let mut moving = stream::iter(moving).buffer_unordered(MAX_CONCURRENT_MOVES);
            while let Some(moved) = moving.next().await {
                if let Err(why) = &moved
                    && pass != PassOutcome::Failed
                {
                    self.reports.record_stall(task, why.clone());
                }
                pass = pass.max(if moved.is_ok() {
                    PassOutcome::Moved
                } else {
                    PassOutcome::Failed
                });
            }

            *cursor = page.next.unwrap_or_default();
            if let Some(number) = job.filter(|_| has_moves) {
                self.proposer
                    .propose(None, Command::AdvanceMove(number, Some(cursor.clone())))
                    .await?;
            }
            if *cursor == Cursor::default() {
                break;
            }
        }

        self.reports.record_pass_outcome(task, pass, savings);
        Ok(pass)
    }

    async fn scan_due_objects(
        &self,
        task: TaskKey,
        work: MoverAssignment,
        cursor: Cursor,
    ) -> Result<DuePage, RpcError> {
        let state = self.state.clone();
        let now_ms = self.clock.now_ms();
        let scanning = wmall_tasks::blocking(move || match work {
            MoverAssignment::Job {
                request,
                created_ms,
                ..
            } => state.due_by_request(&request, created_ms, &cursor),
            MoverAssignment::Rules(_) => {
                state.due_by_rules(&task.bucket, task.kind, now_ms, &cursor)
            }
        });
        scanning
            .await
            .map_err(RpcError::internal)?
            .map_err(RpcError::internal)
    }
}
