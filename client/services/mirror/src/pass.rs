//! One pass of a mirror: copies what the destination lacks, and reports to the clusters.

mod repair;
mod snapshots;

use std::collections::BTreeSet;
use std::future::ready;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use futures_util::{Stream, TryStreamExt};
use tokio::sync::{Mutex, Semaphore};
use wmall_proto::copies::UNMONITORED_MAX_LAG_MS;
use wmall_proto::health::MirrorReport;
use wmall_proto::{ErrorCode, PoolName};
use wmall_runtime::clock::now_ms;
use wmall_snapshot::layout::{self, ObjectKind};

use crate::index::UpToDateCopyIndex;
use crate::listing::{ListingEntryPair, pair_by_name};
use crate::object::{
    DestinationChange, ListingEntry, PrepareOptions, Result, Version, client_error,
};
use crate::plan::{Conflict, IfNewer, NamePlan, PassRules, plan};
use crate::s3::{PART_BYTES, nested_mirror_directory};
use crate::side::Side;
use crate::summary::{MirrorSummary, Omissions};

/// Maximum number of objects that are compared or copied at the same time.
const MAX_CONCURRENT_OBJECTS: usize = 32;
/// Maximum number of large objects, of at least `PART_BYTES`, that are copied at the same time.
const MAX_CONCURRENT_LARGE_OBJECTS: u64 = 4;
/// Shorter than the loss and the restore of a cluster's metadata. A pass that waits out both thus notices the restore
/// before it acts on what the restored metadata lists.
const MAX_RESTORE_CHECK_AGE: Duration = Duration::from_secs(1);
const MAX_REPORTED_MIRROR_NAME_BYTES: usize = 180;
/// After this many failures in a row, a pass checks that both sides still respond.
const FAILURES_BEFORE_CONNECTIVITY_CHECK: u64 = 32;

/// How a mirror works.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct MirrorOptions {
    /// If set, the mirror removes the destination's objects that the source lacks. If there are
    /// more than this many, it removes none and fails.
    pub max_delete: Option<usize>,
    /// Reads the existing copies, and replaces those whose content has another CID.
    pub verify: bool,
    /// Only counts what a pass would do.
    pub dry_run: bool,
    /// The pool of a bucket that the mirror creates.
    pub pool: Option<PoolName>,
    /// If set, the clusters monitor the mirror, and warn when it falls further behind than this
    /// duration.
    pub max_lag: Option<Duration>,
    /// A directory for the index of compared objects.
    pub cache: Option<PathBuf>,
    /// What to do where the destination has newer data than the source.
    pub if_newer: IfNewer,
    /// Copies no new objects. Reads all objects that the destination lists, and rewrites those whose
    /// chunks it has lost.
    pub repair: bool,
    /// With `max_delete`, also deletes the versions that the source lacks from a cluster's bucket.
    /// Otherwise they stay as noncurrent versions.
    pub delete_versions: bool,
}

/// What a mirror pass did for one object name, or the sum over all names.
#[derive(Default)]
struct PassOutcome {
    summary: MirrorSummary,
    /// Number of removals that wait for the end of the pass.
    removals: usize,
    /// Whether a listed, non-empty object of the source was gone when the pass looked it up.
    has_vanished: bool,
}

/// What a pass has copied so far.
#[derive(Default)]
struct CopyProgress {
    outcome: PassOutcome,
    /// The names with pending removals, up to the `max_delete` limit.
    surplus: Vec<String>,
    /// The names of the snapshots of which an object has failed.
    incomplete_snapshots: BTreeSet<String>,
}

/// Copies the objects of a source to a destination, with their versions, tags and locks.
pub struct Mirror {
    /// Names of the source that are not copied.
    pub(crate) excluded: BTreeSet<String>,
    pub(crate) source: Side,
    destination: Side,
    name: String,
    options: MirrorOptions,
    index: Option<UpToDateCopyIndex>,
    /// Limits the transfers in flight. Each takes one permit per byte, up to `PART_BYTES`.
    window: Semaphore,
    source_checked_at: Mutex<Option<Instant>>,
}

impl Mirror {
    /// Creates a mirror. Nothing is copied yet.
    ///
    /// # Errors
    ///
    /// `BadRequest` if neither side is a cluster, or one side contains the other.
    pub fn new(source: Side, destination: Side, options: MirrorOptions) -> Result<Self> {
        if source.is_s3() && destination.is_s3() {
            return Err(client_error(
                ErrorCode::BadRequest,
                "one side of a mirror must be a cluster",
                "name its bucket without s3://",
            ));
        }
        if source.label.starts_with(&destination.label)
            || destination.label.starts_with(&source.label)
        {
            return Err(client_error(
                ErrorCode::BadRequest,
                "the source and the destination overlap",
                "name another cluster with --source-config or --dest-config",
            ));
        }
        if options.repair && destination.is_s3() {
            return Err(client_error(
                ErrorCode::BadRequest,
                "--repair needs a cluster as its destination",
                "name the copy first; --verify repairs a copy on an S3 service",
            ));
        }

        let name = format!("from {} to {}", source.label, destination.label);
        let index = options
            .cache
            .as_ref()
            .filter(|_| !options.verify && !options.repair)
            .and_then(|cache| UpToDateCopyIndex::open(cache, &name));

        Ok(Self {
            excluded: BTreeSet::new(),
            source,
            destination,
            name,
            options,
            index,
            source_checked_at: Mutex::default(),
            window: Semaphore::new((MAX_CONCURRENT_LARGE_OBJECTS * PART_BYTES) as usize),
        })
    }

    /// Runs one pass: compares the two sides and copies what the destination lacks. An object that
    /// fails does not stop the others.
    ///
    /// # Errors
    ///
    /// Fails if a side cannot be listed, or the destination cannot take the source's keyring. `Unsafe` if too many objects
    /// would be removed; the others have been copied then. A pass also gets `Unsafe` until a restore of
    /// the source's metadata has been reviewed.
    pub async fn pass(&self) -> Result<MirrorSummary> {
        let started = Instant::now();
        let rules = self.prepare_pass().await?;
        // A failed report must not prevent the copying. The report at the end of the pass surfaces
        // such an error.
        let _ = self.report_pass_to_clusters(&rules, None, true).await;

        let (outcome, surplus) = match self.options.repair {
            true => (self.repair_all(rules).await?, Vec::new()),
            false => self.copy_all(&rules).await?,
        };
        let mut summary = outcome.summary;
        self.index.iter().for_each(UpToDateCopyIndex::flush);

        // The source's key may have been rotated during the pass, or its metadata restored.
        let rules = self.prepare_pass().await?;
        summary.has_unknown_history |= rules.source.has_unknown_history;
        match self.source.count_unreadable_versions(&rules.source).await? {
            Some(count) => summary.omitted.versions += count,
            None => summary.has_unknown_history = true,
        }

        let settings = &rules.source.settings;
        summary.is_unprotected = settings.versioning.locks_new_objects(&settings.rules)
            && !self
                .destination
                .is_protected_by_versioning(&rules.destination)
                .await;

        // Remove nothing if an object failed to copy, or vanished from the source during the pass.
        // It may have been renamed, so an object due for removal could be its only copy.
        if summary.failed == 0 && !outcome.has_vanished {
            self.check_removals(outcome.removals, &summary)?;
            for name in surplus {
                match Box::pin(self.apply_removals(&rules, &name)).await {
                    Ok(count) => summary.removed += count,
                    Err(why) => summary.record_failure(name, &why),
                }
            }
        }

        if summary.failed + summary.newer == 0
            && let Err(why) = self
                .report_pass_to_clusters(&rules, Some(started.elapsed()), summary.unreconciled == 0)
                .await
        {
            summary.record_failure("(the report for `wmall health`)".into(), &why);
        }

        Ok(summary)
    }

    /// Compares and copies all names. Returns the summed outcome, and the names with pending
    /// removals up to the `max_delete` limit.
    async fn copy_all(&self, rules: &PassRules) -> Result<(PassOutcome, Vec<String>)> {
        let mut progress = CopyProgress::default();
        let mut log_entries = Vec::new();
        let others = self.list_both_sides().try_filter_map(|pair| {
            if snapshots::owner(&pair, ObjectKind::LogEntry).is_none() {
                return ready(Ok(Some(pair)));
            }
            log_entries.push(pair);
            ready(Ok(None))
        });

        self.copy_pairs(rules, others, &mut progress).await?;
        Box::pin(self.copy_snapshot_logs(rules, log_entries, &mut progress)).await?;
        Ok((progress.outcome, progress.surplus))
    }

    fn list_both_sides(&self) -> impl Stream<Item = Result<ListingEntryPair>> {
        pair_by_name([self.source.list(), self.destination.list()])
    }

    async fn copy_pairs(
        &self,
        rules: &PassRules,
        pairs: impl Stream<Item = Result<ListingEntryPair>>,
        progress: &mut CopyProgress,
    ) -> Result<()> {
        let outcomes = pairs.map_ok(|pair| async move {
            Box::pin(self.check_source_is_not_restored(MAX_RESTORE_CHECK_AGE)).await?;
            Ok(Box::pin(self.mirror_name(rules, pair)).await)
        });
        let mut outcomes = std::pin::pin!(outcomes.try_buffer_unordered(MAX_CONCURRENT_OBJECTS));

        let all = &mut progress.outcome;
        let mut failures_in_a_row = 0;
        while let Some((name, outcome)) = outcomes.try_next().await? {
            match outcome {
                Ok(outcome) => {
                    failures_in_a_row = 0;
                    all.summary += outcome.summary;
                    all.has_vanished |= outcome.has_vanished;
                    all.removals += outcome.removals;
                    if outcome.removals > 0 && Some(all.removals) <= self.options.max_delete {
                        progress.surplus.push(name);
                    }
                }
                Err(why) => {
                    failures_in_a_row += 1;
                    let snapshot = layout::classify(&name).map(|(owner, _)| owner.to_string());
                    progress.incomplete_snapshots.extend(snapshot);
                    all.summary.record_failure(name, &why);
                }
            }

            if failures_in_a_row == FAILURES_BEFORE_CONNECTIVITY_CHECK {
                failures_in_a_row = 0;
                self.prepare_pass().await?;
            }
        }
        Ok(())
    }

    /// Returns whether the pass deletes the versions that only the destination has. On an S3
    /// service the mirror manages the old versions itself, so `max_delete` is enough. In a cluster
    /// they are the bucket's own history, so `delete_versions` is needed too.
    fn deletes_versions(&self) -> bool {
        self.options.max_delete.is_some()
            && (self.options.delete_versions || self.destination.is_s3())
    }

    /// Returns the name under which the source records that this mirror has completed a pass since
    /// the source's metadata was restored.
    ///
    /// The name includes the deletion mode. A pass checks only the copies that it might delete, so
    /// a run that deletes more must not rely on that record.
    fn reconciliation_record_name(&self) -> String {
        let mode = match self.options.max_delete {
            None => "+",
            Some(_) if self.deletes_versions() => "-",
            Some(_) => "=",
        };
        format!("{mode}{}", blake3::hash(self.name.as_bytes()))
    }

    /// Fails if the source's metadata was restored and awaits its review. Skips the request if the last one began less
    /// than `max_age` ago.
    async fn check_source_is_not_restored(&self, max_age: Duration) -> Result<()> {
        let MirrorOptions {
            max_delete,
            max_lag,
            if_newer,
            repair,
            dry_run,
            ..
        } = self.options;

        // A recovery run, which is unmonitored and deletes nothing, is exempt, so that an operator
        // can copy between two clusters while recovering both.
        let is_recovery =
            (repair || if_newer != IfNewer::Fail) && max_lag.is_none() && max_delete.is_none();
        if is_recovery || dry_run {
            return Ok(());
        }

        let mut checked_at = self.source_checked_at.lock().await;
        if checked_at.is_none_or(|at| at.elapsed() >= max_age) {
            let started = Instant::now();
            self.source.check_restore_reviewed().await?;
            *checked_at = Some(started);
        }
        Ok(())
    }

    /// Checks the source, prepares the destination, and returns the rules for planning.
    async fn prepare_pass(&self) -> Result<PassRules> {
        let MirrorOptions {
            max_delete,
            if_newer,
            repair,
            dry_run,
            ..
        } = self.options;
        self.check_source_is_not_restored(Duration::ZERO).await?;

        let source = self.source.source_status().await?;
        let preparation = PrepareOptions {
            source: &source,
            pool: self.options.pool.as_ref(),
            keeps_newer: if_newer == IfNewer::Keep || repair,
            is_dry_run: dry_run || repair,
            must_exist: repair,
        };
        let destination = self
            .destination
            .prepare_as_destination(&preparation)
            .await?;

        let unreconciled_before_ms = self
            .source
            .unreconciled_before_ms(Some(&self.reconciliation_record_name()))
            .await?;
        let revived_before_ms = match if_newer {
            IfNewer::Keep => self.destination.unreconciled_before_ms(None).await?,
            _ => 0,
        };
        Ok(PassRules {
            source,
            destination,
            enforces_locks: !self.destination.is_s3(),
            deletes: max_delete.is_some(),
            deletes_versions: self.deletes_versions(),
            knows_restores: !self.source.is_s3(),
            if_newer,
            unreconciled_before_ms,
            revived_before_ms,
            reads_copies: false,
        })
    }

    /// Reports the start or the completion of a pass. Unless it `is_reconciled`, the copies that the source may have
    /// forgotten stay protected.
    async fn report_pass_to_clusters(
        &self,
        rules: &PassRules,
        completed_in: Option<Duration>,
        is_reconciled: bool,
    ) -> Result<()> {
        if self.options.dry_run || self.options.repair {
            return Ok(());
        }

        let report = |max_lag_ms| MirrorReport {
            max_lag_ms,
            completed_in_ms: completed_in.map(|time| time.as_millis() as u64),
        };
        if rules.unreconciled_before_ms > 0 && is_reconciled {
            self.source
                .send_mirror_report(
                    &self.reconciliation_record_name(),
                    report(UNMONITORED_MAX_LAG_MS),
                )
                .await?;
        }

        let Some(max_lag) = self.options.max_lag else {
            return Ok(());
        };
        let name = &self.name[..self
            .name
            .floor_char_boundary(MAX_REPORTED_MIRROR_NAME_BYTES)];
        let report = report(max_lag.as_millis() as u64);
        let to_source = self.source.send_mirror_report(name, report.clone()).await;
        to_source.and(self.destination.send_mirror_report(name, report).await)
    }

    async fn mirror_name(
        &self,
        rules: &PassRules,
        pair: ListingEntryPair,
    ) -> (String, Result<PassOutcome>) {
        match pair {
            (_, copy) if self.options.repair => {
                let name = copy.map(|copy| copy.name).unwrap_or_default();
                let outcome = self.repair_lost_versions(rules, &name).await;
                (name, outcome)
            }
            (Some(listed), copy) => {
                let outcome = self.compare_and_copy_object(rules, &listed, copy).await;
                (listed.name, outcome)
            }
            (None, copy) => {
                let name = copy.map(|copy| copy.name).unwrap_or_default();
                let outcome = self
                    .count_removals_if_absent_from_source(rules, &name)
                    .await;
                (name, outcome)
            }
        }
    }

    /// Returns the versions of the object `name` in the source, and its versions in the
    /// destination.
    async fn versions_on_both_sides(&self, name: &str) -> Result<(Vec<Version>, Vec<Version>)> {
        let versions = tokio::try_join!(
            self.source.source_versions(name),
            self.destination.destination_versions(name)
        )?;
        Box::pin(self.check_source_is_not_restored(MAX_RESTORE_CHECK_AGE)).await?;
        Ok(versions)
    }

    /// Builds an outcome from the plan's pending removals, omissions and conflict.
    fn outcome_of_plan(&self, name: &str, plan: &NamePlan) -> PassOutcome {
        let mut outcome = PassOutcome {
            removals: plan.removals.len(),
            ..PassOutcome::default()
        };
        let summary = &mut outcome.summary;
        summary.omitted = plan.omitted;
        summary.unreconciled = plan.is_unreconciled.into();
        let Some(conflict) = plan.conflict else {
            return outcome;
        };

        summary.newer = 1;
        summary.forgotten = u64::from(conflict == Conflict::Forgotten);
        summary.reused = u64::from(conflict == Conflict::Reused);
        let reason = match conflict {
            Conflict::Reused => {
                "the destination has data that the source may have forgotten before it reused the name"
            }
            Conflict::Forgotten => "the destination has data that the source may have forgotten",
            Conflict::Newer => "the destination has newer data",
        };
        match self.options.if_newer {
            IfNewer::Fail => {
                summary.record_failure(name.into(), &client_error(ErrorCode::Unsafe, reason, ""))
            }
            _ => summary.kept.push(name.into()),
        }
        outcome
    }

    /// Handles an object that appears only in the destination's listing. Looks it up to confirm
    /// that the source lacks it, and then counts the removals that it needs. Nothing is removed
    /// yet.
    async fn count_removals_if_absent_from_source(
        &self,
        rules: &PassRules,
        name: &str,
    ) -> Result<PassOutcome> {
        let may_be_forgotten = rules.unreconciled_before_ms > 0 && !rules.destination.has_history;
        if !(rules.deletes || may_be_forgotten) || name.is_empty() {
            return Ok(PassOutcome::default());
        }

        let (originals, copies) = self.versions_on_both_sides(name).await?;
        if !originals.is_empty() {
            return Ok(PassOutcome::default());
        }
        if let Some(directory) =
            nested_mirror_directory(name).filter(|_| rules.deletes && copies.is_empty())
        {
            let reason = format!(
                "the destination contains another mirror in {directory}/, so nothing is removed"
            );
            return Err(client_error(
                ErrorCode::Unsafe,
                reason,
                "give each bucket a prefix of its own",
            ));
        }

        Ok(self.outcome_of_plan(name, &plan(rules, &[], &copies, now_ms())))
    }

    async fn compare_and_copy_object(
        &self,
        rules: &PassRules,
        listed: &ListingEntry,
        copy: Option<ListingEntry>,
    ) -> Result<PassOutcome> {
        let name = &listed.name;
        let mut outcome = PassOutcome::default();

        // Whether a copy counts as up to date also depends on these rules, so the index entry
        // includes them.
        let copy = copy.map(|copy| {
            format!(
                "{} {} {} {}",
                copy.fingerprint,
                rules.deletes,
                rules.deletes_versions,
                rules.destination.has_history
            )
        });

        let index = self
            .index
            .as_ref()
            .filter(|_| !rules.destination.has_lost_chunks)
            .zip(copy);
        if index
            .as_ref()
            .is_some_and(|(index, copy)| index.matches(listed, copy))
        {
            outcome.summary.unchanged = 1;
            return Ok(outcome);
        }

        outcome.summary.skipped = 1;
        if name.is_empty() || self.excluded.contains(name) {
            return Ok(outcome);
        }

        let (originals, copies) = self.versions_on_both_sides(name).await?;
        if originals.is_empty() {
            outcome.has_vanished = !listed.is_empty;
            if outcome.has_vanished && self.source.is_s3() {
                return Err(client_error(
                    ErrorCode::NotFound,
                    "it was just removed, or its key has a control character, `//`, a `/` at either end, or a directory `.`, `..` or `.wmall`",
                    "rename it, or copy it to a gateway with an S3 client",
                ));
            }
            return Ok(outcome);
        }

        let plan = plan(rules, &originals, &copies, now_ms());
        let mut outcome = self.outcome_of_plan(name, &plan);
        self.execute_plan(rules, name, &plan, &mut outcome.summary)
            .await?;

        let summary = &mut outcome.summary;
        summary.unchanged = u64::from(summary.copied + summary.updated + summary.newer == 0);
        if rules.if_newer != IfNewer::Keep
            && summary.unchanged == 1
            && plan.removals.is_empty()
            && plan.omitted == Omissions::default()
        {
            index.inspect(|(index, copy)| index.add(listed, copy));
        }

        Ok(outcome)
    }

    /// Repairs the damaged copies of a name, and makes the changes that remove nothing.
    async fn execute_plan(
        &self,
        rules: &PassRules,
        name: &str,
        plan: &NamePlan,
        summary: &mut MirrorSummary,
    ) -> Result<()> {
        self.repair_damaged_copies(rules, name, &plan.matches, summary)
            .await?;

        for change in &plan.changes {
            match change {
                DestinationChange::Add(
                    Version {
                        object: Some(object),
                        ..
                    },
                    _,
                ) => {
                    summary.copied += 1;
                    summary.bytes += object.size;
                }
                _ => summary.updated += 1,
            }
        }

        if !plan.changes.is_empty() && !self.options.dry_run {
            let _permits = self
                .window
                .acquire_many(summary.bytes.min(PART_BYTES) as u32)
                .await;
            self.destination
                .apply_changes(rules, name, &plan.changes, &self.source)
                .await?;
        }
        Ok(())
    }

    fn check_removals(&self, count: usize, summary: &MirrorSummary) -> Result<()> {
        let max = self.options.max_delete.unwrap_or(0);
        if count > max {
            let reason = format!(
                "the source lacks more than {max} objects of the destination, so none was removed"
            );
            return Err(client_error(
                ErrorCode::Unsafe,
                reason,
                "check that the source is complete; if it is, raise --max-delete",
            ));
        }
        if count > 0 && summary.copied + summary.unchanged + summary.updated == 0 {
            return Err(client_error(
                ErrorCode::Unsafe,
                "the source has no readable object, so nothing was removed",
                "check the order of SOURCE and DEST",
            ));
        }

        Ok(())
    }

    /// Compares an object on both sides again, and removes from the destination what the new plan
    /// says. Returns the number of removals.
    async fn apply_removals(&self, rules: &PassRules, name: &str) -> Result<u64> {
        let (originals, copies) = self.versions_on_both_sides(name).await?;
        let plan = plan(rules, &originals, &copies, now_ms());
        if self.options.dry_run {
            return Ok(plan.removals.len() as u64);
        }

        // If the name has changed since the first comparison, leave it to the next pass.
        if plan.conflict.is_some()
            || plan
                .changes
                .iter()
                .any(|change| matches!(change, DestinationChange::Add(..)))
        {
            return Ok(0);
        }

        self.source.check_restore_reviewed().await?;
        self.destination
            .apply_changes(rules, name, &plan.removals, &self.source)
            .await?;
        Ok(plan.removals.len() as u64)
    }
}
