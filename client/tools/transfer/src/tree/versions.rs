//! Restores and purges the removed versions under a prefix, and builds the command that undoes a
//! run's removals.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::Arc;

use wmall_proto::file::TrashEntry;
use wmall_proto::versions::KEPT_MS;
use wmall_proto::{ErrorCode, ObjectName};

use super::job::{FileWorkerPool, RemotePrefix, TransferJob};
use super::report::{FileOutcome, PassReport};
use crate::error::TransferError;

pub const ALL_VERSIONS: RangeInclusive<u64> = 0..=u64::MAX;

/// Returns a number that sorts removed versions by when they were removed. Without versioning, that
/// is the version number. With versioning, the version number is the time of the write, so the time
/// of removal in microseconds is used instead.
fn removal_sort_key(entry: &TrashEntry) -> u64 {
    if entry.record.due_ms == KEPT_MS {
        entry.record.removed_ms * 1000
    } else {
        entry.version
    }
}

/// The removed versions in a range, sorted by name and then by age.
pub(super) struct RemovedVersions<'a> {
    job: &'a TransferJob,
    range: RangeInclusive<u64>,
    page: VecDeque<TrashEntry>,
    after: Option<(ObjectName, u64)>,
    more: bool,
}

impl<'a> RemovedVersions<'a> {
    pub(super) fn new(job: &'a TransferJob, range: RangeInclusive<u64>) -> Self {
        Self {
            job,
            range,
            page: VecDeque::new(),
            after: None,
            more: true,
        }
    }

    pub(super) async fn peek(&mut self) -> Result<Option<&TrashEntry>, TransferError> {
        let RemotePrefix { bucket, prefix } = &self.job.remote;
        while self.page.is_empty() && self.more {
            let (page, more) = self
                .job
                .client
                .trash(bucket.clone(), prefix.clone(), self.after.take(), 1000)
                .await?;
            self.after = page.last().map(|last| (last.name.clone(), last.version));
            self.more = more && self.after.is_some();
            self.page.extend(page.into_iter().filter(|entry| {
                self.range.contains(&entry.version) || self.range.contains(&removal_sort_key(entry))
            }));
        }

        Ok(self.page.front())
    }

    /// Returns the next version, with its name below the prefix.
    pub(super) async fn next(&mut self) -> Result<Option<(String, TrashEntry)>, TransferError> {
        self.peek().await?;
        let relative_name = |entry: &TrashEntry| {
            entry
                .name
                .as_str()
                .strip_prefix(&self.job.remote.prefix)
                .map(String::from)
        };
        Ok(self
            .page
            .pop_front()
            .map(|entry| (relative_name(&entry).unwrap_or_default(), entry)))
    }

    /// Consumes all versions of the next name, and returns the most recently removed version.
    async fn latest_removal_of_next_name(
        &mut self,
    ) -> Result<Option<(String, TrashEntry)>, TransferError> {
        let Some((name, mut newest)) = self.next().await? else {
            return Ok(None);
        };

        while self
            .peek()
            .await?
            .is_some_and(|later| later.name == newest.name)
            && let Some(later) = self.page.pop_front()
        {
            // In a versioned bucket, prefer the later version whatever its time of removal. A
            // mirror writes an object's versions newest first, so those times can be in reverse
            // order.
            let are_kept = newest.record.due_ms == KEPT_MS && later.record.due_ms == KEPT_MS;
            if are_kept || later.record.removed_ms >= newest.record.removed_ms {
                newest = later;
            }
        }

        Ok(Some((name, newest)))
    }
}

pub(super) async fn restore_all(
    job: &Arc<TransferJob>,
    mut versions: RemovedVersions<'_>,
    workers: &mut FileWorkerPool,
) -> Result<(), TransferError> {
    while let Some((name, entry)) = versions.latest_removal_of_next_name().await? {
        // If the user gave no range of versions, let the metadata nodes choose which version to
        // restore, as they do when a single object is restored.
        let version = (versions.range != ALL_VERSIONS).then_some(entry.version);
        workers
            .start(name, Some(0), |name, _| {
                restore(job.clone(), name, entry.name, version)
            })
            .await?;
    }
    Ok(())
}

async fn restore(
    job: Arc<TransferJob>,
    name: String,
    object: ObjectName,
    version: Option<u64>,
) -> Result<FileOutcome, TransferError> {
    if job.dry_run {
        return Ok(job
            .chunk_size_of(&name)
            .await?
            .map_or(FileOutcome::Restored, |_| FileOutcome::Unchanged));
    }

    match job
        .client
        .restore(job.remote.bucket.clone(), object, version)
        .await
    {
        Err(error) if error.code() == ErrorCode::AlreadyExists => Ok(FileOutcome::Unchanged),
        restored => Ok(restored.map(|()| FileOutcome::Restored)?),
    }
}

pub(super) async fn purge_all(
    job: &TransferJob,
    mut versions: RemovedVersions<'_>,
    report: &PassReport,
) -> Result<(), TransferError> {
    let purge = async |list| {
        if job.dry_run {
            Ok(())
        } else {
            job.client.purge(job.remote.bucket.clone(), list).await
        }
    };

    while versions.peek().await?.is_some() {
        // Purge the whole page in one request. If a version is locked, purge the versions one by
        // one instead.
        let has_locks = match purge(
            versions
                .page
                .iter()
                .map(|entry| (entry.name.clone(), entry.version))
                .collect(),
        )
        .await
        {
            Err(error) if error.code() == ErrorCode::Locked => true,
            purged => purged.map(|()| false)?,
        };

        while !versions.page.is_empty()
            && let Some((name, entry)) = versions.next().await?
        {
            let purged = if has_locks {
                purge(vec![(entry.name, entry.version)]).await
            } else {
                Ok(())
            };
            report.record_file_outcome(
                name,
                purged
                    .map(|()| FileOutcome::Removed)
                    .map_err(TransferError::from),
            );
        }
    }

    Ok(())
}

/// Returns the command that restores the objects that a run has removed, unless they have expired.
pub(super) async fn undo_command(
    job: &TransferJob,
    report: &PassReport,
) -> Result<Option<String>, TransferError> {
    let mut versions = RemovedVersions::new(job, ALL_VERSIONS);
    let mut first = u64::MAX;
    let mut last = None;
    while let Some((name, entry)) = versions.latest_removal_of_next_name().await? {
        if report.was_moved_to_trash(&name) {
            first = first.min(removal_sort_key(&entry));
            last = last.max(Some(removal_sort_key(&entry)));
        }
    }

    let place = format!("{}/{}", job.remote.bucket, job.remote.prefix).replace('\'', r"'\''");
    Ok(last.map(|last| format!("wmall undelete -r '{place}' --versions {first}-{last}")))
}
