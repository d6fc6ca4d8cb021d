//! Collects the outcome of each file into a summary, and reports progress to an [`TransferObserver`].

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use schemars::JsonSchema;
use serde::Serialize;
use wmall_client_store::Progress;
use wmall_proto::ErrorCode;

use crate::error::{TransferCode, TransferError};

/// Maximum number of failed files, and of skipped files, that a summary lists. The observer gets
/// the others as they occur.
const MAX_LISTED_FILES: usize = 1000;
/// Number of consecutive files that may fail because of the cluster before the command gives up.
const MAX_CONSECUTIVE_CLUSTER_FAILURES: u32 = 100;

/// Receives the progress of one pass over the files. Several tasks call it concurrently.
pub trait TransferObserver: Send + Sync {
    /// Returns whether progress is displayed. If it is not, the pass does not count its files first.
    fn shows_progress(&self) -> bool;

    /// Reports the total size of the files in the pass.
    fn total_counted(&self, bytes: u64);

    /// Reports that `bytes` more bytes were copied or found unchanged.
    fn advanced(&self, bytes: u64);

    /// Reports the number of finished files. `total` is 0 until the files are counted.
    fn file_finished(&self, done: u64, total: u64);

    /// Reports that a file failed because of a problem with the cluster. If several files fail this
    /// way in a row, it is called only for the first.
    fn cluster_failed(&self, error: &TransferError);

    /// Reports a failed or skipped file that the summary cannot list, because its list is full.
    fn problem_overflowed(&self, problem: &FileProblem);

    /// Reports a page of a dry run's changes. An error stops the pass.
    fn planned(&self, changes: &[PlannedChange]) -> Result<(), TransferError>;
}

/// What happened to a file, or would happen in a dry run.
pub(super) enum FileOutcome {
    Uploaded(u64),
    Downloaded(u64),
    Removed,
    /// An object was removed, and can be restored.
    Trashed,
    Restored,
    Unchanged,
    /// The file belongs in the destination, but was skipped. This prevents `--delete` from removing
    /// anything.
    Unstored(&'static str),
    Skipped(&'static str),
}

/// The result of copying or removing many files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct TransferSummary {
    /// Number of files that were uploaded or downloaded.
    pub copied: u64,
    /// Total size of those files in bytes, including chunks that did not have to be transferred.
    pub bytes: u64,
    /// Number of files that already had the right content.
    pub unchanged: u64,
    /// Number of files or objects that were removed.
    pub removed: u64,
    /// The command that restores the removed objects.
    pub undo: Option<String>,
    /// Number of objects that were restored.
    pub restored: u64,
    /// Number of entries that were skipped, such as symbolic links. They do not fail the command.
    pub skipped: u64,
    /// Number of files that failed.
    pub failed: u64,
    /// The first 1,000 skipped entries.
    pub skips: Vec<FileProblem>,
    /// The first 1,000 failed files.
    pub failures: Vec<FileProblem>,
}

/// A file that failed or was skipped.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
pub struct FileProblem {
    /// Path below the directory or prefix.
    pub name: String,
    /// Error code, or `skipped`.
    pub code: String,
    /// What went wrong.
    pub reason: String,
    /// What to try. May be empty.
    pub hint: String,
}

/// A change that `--dry-run` did not make.
#[derive(Debug, Serialize, JsonSchema)]
pub struct PlannedChange {
    /// `upload`, `download`, `remove` or `restore`.
    pub action: &'static str,
    /// Path below the directory or prefix.
    pub name: String,
}

/// Collects the outcomes of one pass over the files.
pub(super) struct PassReport {
    observer: Arc<dyn TransferObserver>,
    state: Mutex<ReportState>,
    files_done: AtomicU64,
    /// Number of files in the whole pass, or 0 until they are counted.
    files_total: AtomicU64,
}

#[derive(Default)]
struct ReportState {
    summary: TransferSummary,
    /// In a dry run, the changes that the observer has not received yet.
    plan: Option<Vec<PlannedChange>>,
    cluster_failures: u32,
    /// The first file that belongs in the destination, and was not copied.
    unstored: Option<String>,
    /// Hashes of the names of the objects that can be restored.
    trashed: HashSet<u64>,
    hasher: RandomState,
    /// The error that ends the pass early.
    fatal: Option<TransferError>,
}

impl PassReport {
    pub(super) fn new(observer: Arc<dyn TransferObserver>, dry_run: bool) -> Arc<Self> {
        let plan = dry_run.then(Vec::new);
        let state = Mutex::new(ReportState {
            plan,
            ..ReportState::default()
        });
        Arc::new(Self {
            observer,
            state,
            files_done: AtomicU64::new(0),
            files_total: AtomicU64::new(0),
        })
    }

    fn lock_state(&self) -> MutexGuard<'_, ReportState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn shows_progress(&self) -> bool {
        self.observer.shows_progress()
    }

    pub(super) fn set_total(&self, files: u64, bytes: u64) {
        self.files_total.store(files, Ordering::Relaxed);
        self.observer.total_counted(bytes);
    }

    /// Returns the progress callback for one file.
    pub(super) fn progress_callback(self: &Arc<Self>) -> Progress {
        let report = self.clone();
        let reached = AtomicU64::new(0);
        Arc::new(move |bytes| {
            report
                .observer
                .advanced(bytes.saturating_sub(reached.fetch_max(bytes, Ordering::Relaxed)))
        })
    }

    /// Counts a finished file in the progress bar.
    pub(super) fn count_file(&self) {
        let done = self.files_done.fetch_add(1, Ordering::Relaxed) + 1;
        self.observer
            .file_finished(done, self.files_total.load(Ordering::Relaxed));
    }

    pub(super) fn record_file_outcome(
        &self,
        name: String,
        outcome: Result<FileOutcome, TransferError>,
    ) {
        let mut state = self.lock_state();
        let problem = |code: &str, reason: &str, hint: &str| FileProblem {
            name: name.clone(),
            code: code.into(),
            reason: reason.into(),
            hint: hint.into(),
        };

        if matches!(outcome, Ok(FileOutcome::Unstored(_)) | Err(_)) {
            state.unstored.get_or_insert_with(|| name.clone());
        }
        if matches!(outcome, Ok(FileOutcome::Trashed)) {
            let hash = state.hasher.hash_one(name.as_str());
            state.trashed.insert(hash);
        }

        let action = match outcome {
            Ok(FileOutcome::Uploaded(bytes)) => state.count_copy(bytes, "upload"),
            Ok(FileOutcome::Downloaded(bytes)) => state.count_copy(bytes, "download"),
            Ok(FileOutcome::Restored) => {
                state.summary.restored += 1;
                "restore"
            }
            Ok(FileOutcome::Removed | FileOutcome::Trashed) => {
                state.summary.removed += 1;
                "remove"
            }
            Ok(FileOutcome::Unchanged) => return state.summary.unchanged += 1,
            Ok(FileOutcome::Skipped(reason) | FileOutcome::Unstored(reason)) => {
                state.summary.skipped += 1;
                return self.add_problem_or_notify_observer(
                    &mut state.summary.skips,
                    problem("skipped", reason, ""),
                );
            }
            // Permissions apply to the whole bucket, so one message is enough.
            Err(failure) if failure.code == ErrorCode::Denied.into() => {
                return state.fatal = Some(failure);
            }
            Err(failure) => {
                state.summary.failed += 1;
                if state.cluster_failures == 0 && failure.code.is_cluster_wide() {
                    self.observer.cluster_failed(&failure);
                }
                self.add_problem_or_notify_observer(
                    &mut state.summary.failures,
                    problem(failure.code.as_str(), &failure.reason, &failure.hint),
                );

                state.cluster_failures += u32::from(failure.code.is_cluster_wide());
                if state.cluster_failures >= MAX_CONSECUTIVE_CLUSTER_FAILURES {
                    state.fatal.get_or_insert(failure);
                }
                return;
            }
        };

        state.cluster_failures = 0;
        if let Some(changes) = &mut state.plan {
            changes.push(PlannedChange { action, name });
            if changes.len() >= MAX_LISTED_FILES
                && let Err(failure) = self.flush_changes(changes)
            {
                state.fatal = Some(failure);
            }
        }
    }

    fn add_problem_or_notify_observer(&self, listed: &mut Vec<FileProblem>, problem: FileProblem) {
        if listed.len() < MAX_LISTED_FILES {
            listed.push(problem)
        } else {
            self.observer.problem_overflowed(&problem)
        }
    }

    /// Fails if `--delete` must not remove anything. Call this after copying has finished.
    pub(super) fn check_removals_allowed(&self) -> Result<(), TransferError> {
        // A file that was not copied may be the renamed version of a file that would be removed.
        self.lock_state().unstored.as_ref().map_or(Ok(()), |name| {
            Err(TransferError::new(
                TransferCode::FilesFailed,
                "--delete was not applied, because some files are not copied yet",
            )
            .with_hint(format!(
                "run the command again once {name:?} can be copied, or leave it out with --exclude"
            )))
        })
    }

    pub(super) fn has_restorable_removals(&self) -> bool {
        !self.lock_state().trashed.is_empty()
    }

    pub(super) fn was_moved_to_trash(&self, name: &str) -> bool {
        let state = self.lock_state();
        state.trashed.contains(&state.hasher.hash_one(name))
    }

    pub(super) fn has_changes(&self) -> bool {
        self.lock_state().summary.has_changes()
    }

    /// Fails if the pass should not start any more files.
    pub(super) fn check_no_fatal_error(&self) -> Result<(), TransferError> {
        self.lock_state().fatal.clone().map_or(Ok(()), Err)
    }

    fn flush_changes(&self, changes: &mut Vec<PlannedChange>) -> Result<(), TransferError> {
        changes.sort_by(|a, b| a.name.cmp(&b.name));
        self.observer.planned(&std::mem::take(changes))
    }

    /// Reports the remaining changes of a dry run, and returns the summary.
    pub(super) fn finish(&self) -> Result<TransferSummary, TransferError> {
        let ReportState {
            mut summary, plan, ..
        } = std::mem::take(&mut *self.lock_state());
        if let Some(mut changes) = plan {
            self.flush_changes(&mut changes)?;
        }

        summary.failures.sort();
        summary.skips.sort();
        Ok(summary)
    }
}

impl ReportState {
    fn count_copy(&mut self, bytes: u64, action: &'static str) -> &'static str {
        self.summary.copied += 1;
        self.summary.bytes += bytes;
        action
    }
}

impl TransferSummary {
    pub fn has_changes(&self) -> bool {
        self.copied + self.removed > 0
    }

    /// Returns the names and codes of the skipped and failed files. The reasons are omitted,
    /// because they may differ from pass to pass.
    pub fn problems(&self) -> Vec<(String, String)> {
        self.skips
            .iter()
            .chain(&self.failures)
            .map(|file| (file.name.clone(), file.code.clone()))
            .collect()
    }

    /// Fails if any file has failed.
    pub fn check_no_failures(&self) -> Result<(), TransferError> {
        if self.failed == 0 {
            return Ok(());
        }

        Err(TransferError::new(
            TransferCode::FilesFailed,
            format!("files that failed: {}", self.failed),
        )
        .with_hint("the summary gives each file's error; fix the causes and run the command again"))
    }
}
