//! The progress bar and the summary of a command that works on many files.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use schemars::JsonSchema;
use serde::Serialize;
use wmall_client::Progress;

use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::format::Format;
use crate::output::{self, Listing, printable};
use crate::progress::Shown;

/// Maximum number of failed files, and of skipped files, that a summary lists. Further ones are printed on stderr
/// as they occur.
const MAX_LISTED: usize = 1000;
/// Number of consecutive files that may fail because of the cluster before the command gives up.
const MAX_CLUSTER_FAILURES: u32 = 100;
/// Errors that say nothing about the file, and that the next file would get too.
const CLUSTER_ERRORS: [&str; 8] = [
    "unreachable",
    "timeout",
    "no_quorum",
    "not_leader",
    "busy",
    "cluster_full",
    "disk_full",
    "too_few_receipts",
];

/// What happened to a file, or would happen in a dry run.
pub(super) enum Outcome {
    Uploaded(u64),
    Downloaded(u64),
    Removed,
    /// An object was removed, and can be restored.
    Trashed,
    Restored,
    Unchanged,
    /// A skipped file that belongs in the destination.
    Unstored(&'static str),
    Skipped(&'static str),
}

/// The result of copying or removing many files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub(crate) struct TransferSummary {
    /// Number of files that were uploaded or downloaded.
    copied: u64,
    /// Total size of those files in bytes, including chunks that did not have to be transferred.
    bytes: u64,
    /// Number of files that already had the right content.
    unchanged: u64,
    /// Number of files or objects that were removed.
    removed: u64,
    /// The command that restores the removed objects.
    pub(super) undo: Option<String>,
    /// Number of objects that were restored.
    restored: u64,
    /// Number of entries that were skipped, such as symbolic links. They do not fail the command.
    skipped: u64,
    /// Number of files that failed.
    failed: u64,
    /// The first 1,000 skipped entries.
    skips: Vec<FileProblem>,
    /// The first 1,000 failed files.
    failures: Vec<FileProblem>,
}

/// A file that failed or was skipped.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
pub(crate) struct FileProblem {
    /// Path below the directory or prefix.
    name: String,
    /// Error code, or `skipped`.
    code: String,
    /// What went wrong.
    reason: String,
    /// What to try. May be empty.
    hint: String,
}

impl FileProblem {
    fn line(&self) -> String {
        let Self {
            name,
            code,
            reason,
            hint,
        } = self;
        let verdict = if code == "skipped" {
            code.clone()
        } else {
            format!("failed[{code}]")
        };
        let hint = if hint.is_empty() {
            String::new()
        } else {
            format!(" (try: {hint})")
        };
        format!("{verdict} {name:?}: {reason}{hint}")
    }
}

/// A change that `--dry-run` did not make.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct PlannedChange {
    /// `upload`, `download`, `remove` or `restore`.
    action: &'static str,
    /// Path below the directory or prefix.
    name: String,
}

/// Collects the outcomes of one pass over the files.
pub(super) struct Report {
    bar: Shown,
    state: Mutex<State>,
    files_done: AtomicU64,
    /// Number of files in the whole pass, or 0 until they are counted.
    files_total: AtomicU64,
}

#[derive(Default)]
struct State {
    summary: TransferSummary,
    /// The output of a dry run, and the changes that are not yet printed.
    plan: Option<(Listing, Vec<PlannedChange>)>,
    cluster_failures: u32,
    /// The first file that belongs in the destination, and was not copied.
    unstored: Option<String>,
    /// Hashes of the names of the objects that can be restored.
    trashed: HashSet<u64>,
    hasher: RandomState,
    /// The error that ends the pass early.
    fatal: Option<Failure>,
}

impl Report {
    pub(super) fn new(format: Format, dry_run: bool, quiet: bool) -> Arc<Self> {
        let plan = dry_run.then(|| (Listing::new(format, &["action", "name"]), Vec::new()));
        let bar = Shown::new("", 0, true, quiet || dry_run);
        let state = Mutex::new(State {
            plan,
            ..State::default()
        });
        Arc::new(Self {
            bar,
            state,
            files_done: AtomicU64::new(0),
            files_total: AtomicU64::new(0),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn shows_progress(&self) -> bool {
        !self.bar.is_quiet()
    }

    pub(super) fn set_total(&self, files: u64, bytes: u64) {
        self.files_total.store(files, Ordering::Relaxed);
        self.bar.set_total(bytes);
    }

    /// Returns the progress callback for one file.
    pub(super) fn meter(self: &Arc<Self>) -> Progress {
        let report = self.clone();
        let reached = AtomicU64::new(0);
        Arc::new(move |bytes| {
            report
                .bar
                .advance(bytes.saturating_sub(reached.fetch_max(bytes, Ordering::Relaxed)))
        })
    }

    /// Counts a finished file in the progress bar.
    pub(super) fn count_file(&self) {
        let done = self.files_done.fetch_add(1, Ordering::Relaxed) + 1;
        self.bar
            .set_message(match self.files_total.load(Ordering::Relaxed) {
                0 => format!("{done} files"),
                total => format!("{done}/{} files", total.max(done)),
            });
    }

    pub(super) fn record(&self, name: String, outcome: Result<Outcome, Failure>) {
        let mut state = self.state();
        let problem = |code: &str, reason: &str, hint: &str| FileProblem {
            name: name.clone(),
            code: code.into(),
            reason: reason.into(),
            hint: hint.into(),
        };
        if matches!(outcome, Ok(Outcome::Unstored(_)) | Err(_)) {
            state.unstored.get_or_insert_with(|| name.clone());
        }
        if matches!(outcome, Ok(Outcome::Trashed)) {
            let hash = state.hasher.hash_one(name.as_str());
            state.trashed.insert(hash);
        }
        let action = match outcome {
            Ok(Outcome::Uploaded(bytes)) => state.copied(bytes, "upload"),
            Ok(Outcome::Downloaded(bytes)) => state.copied(bytes, "download"),
            Ok(Outcome::Restored) => {
                state.summary.restored += 1;
                "restore"
            }
            Ok(Outcome::Removed | Outcome::Trashed) => {
                state.summary.removed += 1;
                "remove"
            }
            Ok(Outcome::Unchanged) => return state.summary.unchanged += 1,
            Ok(Outcome::Skipped(reason) | Outcome::Unstored(reason)) => {
                state.summary.skipped += 1;
                return self.list(&mut state.summary.skips, problem("skipped", reason, ""));
            }
            // Permissions apply to the whole bucket, so one message is enough.
            Err(failure) if failure.code() == "denied" => return state.fatal = Some(failure),
            Err(failure) => {
                state.summary.failed += 1;
                if state.cluster_failures == 0
                    && CLUSTER_ERRORS.contains(&failure.code())
                    && self.shows_progress()
                {
                    self.bar.note(&format!("warning: {}", failure.reason()));
                }
                self.list(
                    &mut state.summary.failures,
                    problem(failure.code(), failure.reason(), failure.advice()),
                );
                state.cluster_failures += u32::from(CLUSTER_ERRORS.contains(&failure.code()));
                if state.cluster_failures >= MAX_CLUSTER_FAILURES {
                    state.fatal.get_or_insert(failure);
                }
                return;
            }
        };
        state.cluster_failures = 0;
        if let Some((listing, changes)) = &mut state.plan {
            changes.push(PlannedChange { action, name });
            if changes.len() >= MAX_LISTED
                && let Err(failure) = print_changes(listing, changes)
            {
                state.fatal = Some(failure);
            }
        }
    }

    fn list(&self, listed: &mut Vec<FileProblem>, problem: FileProblem) {
        if listed.len() < MAX_LISTED {
            listed.push(problem)
        } else {
            self.bar.note(&problem.line())
        }
    }

    /// Decides whether `--delete` may remove anything, after all files were copied.
    pub(super) fn allow_removals(&self) -> Result<(), Failure> {
        // That file may be the new name of one that would be removed.
        self.state().unstored.as_ref().map_or(Ok(()), |name| {
            Err(Failure::check(
                "files_failed",
                "--delete was not applied, because some files are not copied yet",
            )
            .hint(format!(
                "run the command again once {name:?} can be copied, or leave it out with --exclude"
            )))
        })
    }

    pub(super) fn can_undo(&self) -> bool {
        !self.state().trashed.is_empty()
    }

    pub(super) fn has_trashed(&self, name: &str) -> bool {
        let state = self.state();
        state.trashed.contains(&state.hasher.hash_one(name))
    }

    pub(super) fn has_changes(&self) -> bool {
        self.state().summary.has_changes()
    }

    /// Fails if the pass should not start any more files.
    pub(super) fn check(&self) -> Result<(), Failure> {
        self.state().fatal.clone().map_or(Ok(()), Err)
    }

    /// Ends the progress bar and the output of a dry run, and returns the summary.
    pub(super) fn finish(&self) -> Result<TransferSummary, Failure> {
        self.bar.clear();
        let State {
            mut summary, plan, ..
        } = std::mem::take(&mut *self.state());
        if let Some((mut listing, mut changes)) = plan {
            print_changes(&mut listing, &mut changes)?;
            listing.end()?;
        }
        summary.failures.sort();
        summary.skips.sort();
        Ok(summary)
    }
}

impl State {
    fn copied(&mut self, bytes: u64, action: &'static str) -> &'static str {
        self.summary.copied += 1;
        self.summary.bytes += bytes;
        action
    }
}

fn print_changes(listing: &mut Listing, changes: &mut Vec<PlannedChange>) -> Result<(), Failure> {
    changes.sort_by(|a, b| a.name.cmp(&b.name));

    listing.page(&std::mem::take(changes), |change| {
        vec![change.action.into(), printable(&change.name)]
    })
}

impl TransferSummary {
    pub(super) fn has_changes(&self) -> bool {
        self.copied + self.removed > 0
    }

    /// Returns the names and codes of the skipped and failed files. A reason may differ in every pass.
    pub(super) fn problems(&self) -> Vec<(String, String)> {
        self.skips
            .iter()
            .chain(&self.failures)
            .map(|file| (file.name.clone(), file.code.clone()))
            .collect()
    }

    pub(super) fn text(&self) -> String {
        let copied = format!("copied ({})", output::bytes(self.bytes));
        let counts = [
            (self.copied, copied.as_str()),
            (self.unchanged, "unchanged"),
            (self.removed, "removed"),
            (self.restored, "restored"),
            (self.skipped, "skipped"),
            (self.failed, "failed"),
        ];
        let totals: Vec<_> = counts
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, what)| format!("{count} {what}"))
            .collect();
        let totals = if totals.is_empty() {
            "there are no files".into()
        } else {
            totals.join(", ")
        };
        self.skips
            .iter()
            .chain(&self.failures)
            .map(FileProblem::line)
            .chain(
                self.undo
                    .iter()
                    .map(|undo| format!("to undo the removals: {undo}")),
            )
            .chain([totals])
            .collect::<Vec<_>>()
            .join("\n")
    }

    /// Prints the summary. A dry run prints it on stderr, because stdout lists the changes.
    pub(super) fn print(&self, context: &Context, dry_run: bool) -> Result<(), Failure> {
        let is_silent = context.quiet && self.failed == 0;
        match context.format {
            _ if dry_run && is_silent => Ok(()),
            _ if dry_run => {
                eprintln!("{} (dry run: nothing was changed)", self.text());
                Ok(())
            }
            Format::Table if is_silent => Ok(()),
            format => format.print(self, Self::text),
        }
    }

    /// Returns the command's result.
    pub(super) fn verdict(&self) -> Result<(), Failure> {
        if self.failed == 0 {
            return Ok(());
        }
        Err(Failure::check(
            "files_failed",
            format!("files that failed: {}", self.failed),
        )
        .hint("the summary gives each file's error; fix the causes and run the command again"))
    }
}
