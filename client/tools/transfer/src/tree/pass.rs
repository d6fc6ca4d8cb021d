//! Runs one pass over the files of a transfer, and collects its result.

use std::sync::Arc;

use wmall_tasks::SpawnBoxed;

use super::compare::{LocalFiles, RemoteObjects};
use super::job::{Direction, FileWorkerPool, TransferJob};
use super::removals::{DeleteLimit, PlannedRemovals};
use super::report::{PassReport, TransferSummary};
use super::walk::LocalEntry;
use super::{download, upload, versions};
use crate::error::TransferError;

/// The result of one pass. A pass that stops early still has a summary of the files so far.
pub struct PassResult {
    pub summary: TransferSummary,
    /// The error that stopped the pass, if any. The failures of single files are in the summary.
    pub ended: Result<(), TransferError>,
}

/// Makes one pass over all files. A second task counts them for the progress bar.
pub(super) async fn copy_all_files(
    job: &Arc<TransferJob>,
    workers: &mut FileWorkerPool,
    direction: Direction,
    delete: Option<DeleteLimit>,
) -> Result<(), TransferError> {
    job.check_required_files(direction).await?;
    let planned = if delete.is_some() {
        PlannedRemovals::plan(job, direction).await?
    } else {
        PlannedRemovals::default()
    };
    // Check again, in case the source was unmounted while the removals were planned.
    job.check_required_files(direction).await?;

    // Exceeding the deletion limit prevents only the removals. New files are still copied.
    let within_limit = delete.map_or(Ok(()), |limit| planned.check_within_limit(limit));
    let removals = if within_limit.is_ok() || job.dry_run {
        planned
    } else {
        PlannedRemovals::default()
    };

    let mut counting = tokio::task::JoinSet::new();
    if workers.report.shows_progress() {
        counting.spawn_boxed(count_source_files_and_bytes(
            job.clone(),
            workers.report.clone(),
            direction,
        ));
    }

    match direction {
        Direction::Upload => upload::upload_directory(job, workers, &removals).await?,
        Direction::Download => download::download_directory(job, workers, &removals).await?,
    }
    within_limit
}

/// Counts the source's files and bytes for the progress bar.
async fn count_source_files_and_bytes(
    job: Arc<TransferJob>,
    report: Arc<PassReport>,
    direction: Direction,
) -> Result<(), TransferError> {
    let mut files = 0;
    let mut bytes = 0u64;
    let mut add = |size| {
        files += 1;
        bytes = bytes.saturating_add(size);
    };

    if direction == Direction::Upload {
        let mut all = LocalFiles::new(&job);
        while let Some((_, local)) = all.next().await? {
            if let LocalEntry::File(stamp) = local {
                add(stamp.size);
            }
        }
    } else {
        let mut all = RemoteObjects::new(&job);
        while let Some((_, object)) = all.next().await? {
            add(object.size);
        }
    }

    report.set_total(files, bytes);
    Ok(())
}

/// Runs `work`, and waits for the files that it started. Returns their summary, and the error that ended the work
/// early, if any.
pub(super) async fn run_pass(
    job: &TransferJob,
    report: Arc<PassReport>,
    work: impl AsyncFnOnce(&mut FileWorkerPool) -> Result<(), TransferError>,
) -> Result<PassResult, TransferError> {
    let mut workers = FileWorkerPool::new(report.clone());
    let started = work(&mut workers).await;
    let finished = workers.finish().await;

    let undo = if report.has_restorable_removals() {
        versions::undo_command(job, &report).await
    } else {
        Ok(None)
    };

    let mut summary = report.finish()?;
    let undo_result = undo.map(|undo| summary.undo = undo);
    Ok(PassResult {
        summary,
        ended: started.and(finished).and(undo_result),
    })
}
