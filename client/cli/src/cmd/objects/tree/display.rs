//! Prints the progress bar, the dry run's list and the summary of a command that works on many files.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use wmall_transfer::TransferError;
use wmall_transfer::tree::{
    FileProblem, PassResult, PlannedChange, Transfer, TransferObserver, TransferSummary,
};

use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::format::Format;
use crate::output::{self, PagedListing, sanitize_for_terminal};
use crate::progress::ProgressDisplay;

/// Shows the progress of one pass over a transfer's files. In a dry run, lists the planned changes
/// instead.
pub(super) struct TransferPassDisplay {
    bar: ProgressDisplay,
    /// The list of changes, in a dry run.
    listing: Mutex<Option<PagedListing>>,
}

impl TransferPassDisplay {
    pub(super) fn new(format: Format, dry_run: bool, quiet: bool) -> Arc<Self> {
        Arc::new(Self {
            bar: ProgressDisplay::new("", 0, true, quiet || dry_run),
            listing: Mutex::new(dry_run.then(|| PagedListing::new(format, &["action", "name"]))),
        })
    }

    fn lock_listing(&self) -> MutexGuard<'_, Option<PagedListing>> {
        self.listing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Removes the progress bar, and ends the list of a dry run.
    pub(super) fn finish(&self) -> Result<(), Failure> {
        self.bar.clear();
        self.lock_listing().take().map_or(Ok(()), PagedListing::end)
    }
}

impl TransferObserver for TransferPassDisplay {
    fn shows_progress(&self) -> bool {
        !self.bar.is_quiet()
    }

    fn total_counted(&self, bytes: u64) {
        self.bar.set_total(bytes);
    }

    fn advanced(&self, bytes: u64) {
        self.bar.advance(bytes);
    }

    fn file_finished(&self, done: u64, total: u64) {
        self.bar.set_message(match total {
            0 => format!("{done} files"),
            _ => format!("{done}/{} files", total.max(done)),
        });
    }

    fn cluster_failed(&self, error: &TransferError) {
        if self.shows_progress() {
            self.bar.print_note(&format!("warning: {}", error.reason));
        }
    }

    fn problem_overflowed(&self, problem: &FileProblem) {
        self.bar.print_note(&problem_line(problem));
    }

    fn planned(&self, changes: &[PlannedChange]) -> Result<(), TransferError> {
        let row = |change: &PlannedChange| {
            vec![change.action.into(), sanitize_for_terminal(&change.name)]
        };
        self.lock_listing()
            .as_mut()
            .map_or(Ok(()), |listing| listing.print_page(changes, row))
            .map_err(Failure::into_output_error)
    }
}

/// Runs one pass of a transfer while displaying its progress.
pub(super) async fn run_transfer_with_progress(
    transfer: &Transfer,
    format: Format,
    quiet: bool,
) -> Result<PassResult, Failure> {
    let display = TransferPassDisplay::new(format, transfer.is_dry_run(), quiet);
    let result = transfer.run(display.clone()).await?;
    display.finish()?;
    Ok(result)
}

fn problem_line(problem: &FileProblem) -> String {
    let FileProblem {
        name,
        code,
        reason,
        hint,
    } = problem;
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

pub(super) fn summary_text(summary: &TransferSummary) -> String {
    let copied = format!("copied ({})", output::format_bytes(summary.bytes));
    let counts = [
        (summary.copied, copied.as_str()),
        (summary.unchanged, "unchanged"),
        (summary.removed, "removed"),
        (summary.restored, "restored"),
        (summary.skipped, "skipped"),
        (summary.failed, "failed"),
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

    summary
        .skips
        .iter()
        .chain(&summary.failures)
        .map(problem_line)
        .chain(
            summary
                .undo
                .iter()
                .map(|undo| format!("to undo the removals: {undo}")),
        )
        .chain([totals])
        .collect::<Vec<_>>()
        .join("\n")
}

/// Prints the summary. A dry run prints it on stderr, because stdout lists the changes.
pub(super) fn print_summary(
    summary: &TransferSummary,
    context: &Context,
    dry_run: bool,
) -> Result<(), Failure> {
    let is_silent = context.quiet && summary.failed == 0;
    match context.format {
        _ if dry_run && is_silent => Ok(()),
        _ if dry_run => {
            eprintln!("{} (dry run: nothing was changed)", summary_text(summary));
            Ok(())
        }
        Format::Table if is_silent => Ok(()),
        format => format.print(summary, summary_text),
    }
}
