//! Makes the objects under a prefix match a local directory.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use wmall_client_store::{ClientError, Progress, PutOptions};
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;
use wmall_proto::file::ObjectRecord;
use wmall_proto::rpc::Condition;
use wmall_proto::{ErrorCode, RpcError};

use super::compare::{LocalAndRemoteEntry, MergedListing};
use super::content::{self, FileStamp};
use super::heal::{HealOutcome, LossCheck};
use super::job::{FileWorkerPool, MAX_SMALL_FILE_BYTES, TransferJob};
use super::removals::PlannedRemovals;
use super::report::FileOutcome;
use super::unfinished::PartialWriteCheck;
use super::walk::LocalEntry;
use crate::error::TransferError;

/// Number of attempts for a file that keeps changing.
const MAX_ATTEMPTS_FOR_CHANGING_FILE: u32 = 3;

/// Uploads the new and changed files. The objects in `removals` are removed only afterwards, so
/// that a renamed file is never absent under both names.
pub(super) async fn upload_directory(
    job: &Arc<TransferJob>,
    workers: &mut FileWorkerPool,
    removals: &PlannedRemovals,
) -> Result<(), TransferError> {
    let unfinished = Arc::new(PartialWriteCheck::for_job(job).await?);
    let losses = Arc::new(LossCheck::default());
    let mut comparison = MergedListing::new(job);
    while let Some(LocalAndRemoteEntry {
        name,
        local,
        remote,
    }) = comparison.next().await?
    {
        match local {
            None => {}
            Some(LocalEntry::Special(_)) if !job.filter.selects(&name) => {}
            Some(LocalEntry::Special(reason)) => workers
                .report
                .record_file_outcome(name, Ok(FileOutcome::Skipped(reason))),
            Some(LocalEntry::Failed(failure)) => {
                workers.report.record_file_outcome(name, Err(failure))
            }
            Some(LocalEntry::File(stamp)) => {
                let work = |name, meter| {
                    upload_if_changed(
                        job.clone(),
                        unfinished.clone(),
                        losses.clone(),
                        name,
                        stamp,
                        remote,
                        meter,
                    )
                };
                workers.start(name, Some(stamp.size), work).await?;
            }
        }
    }
    workers.finish().await?;

    if removals.is_empty() {
        return Ok(());
    }
    workers.report.check_removals_allowed()?;

    let mut comparison = MergedListing::new(job);
    while let Some(LocalAndRemoteEntry {
        name,
        local,
        remote,
    }) = comparison.next().await?
    {
        match (local, remote) {
            (Some(LocalEntry::Failed(failure)), _) if name.is_empty() => return Err(failure),
            (None, Some(object)) if removals.includes(&name) => {
                workers
                    .start(name, None, |name, _| {
                        remove_object_if_unchanged(job.clone(), name, object, false)
                    })
                    .await?;
            }
            _ => {}
        }
    }

    Ok(())
}

/// Removes an object, unless it was overwritten after it was listed.
pub(super) async fn remove_object_if_unchanged(
    job: Arc<TransferJob>,
    name: String,
    object: ObjectRecord,
    purge: bool,
) -> Result<FileOutcome, TransferError> {
    let (bucket, name) = job.remote.bucket_and_object_name(&name)?;
    if job.dry_run {
        return Ok(FileOutcome::Removed);
    }

    match job
        .client
        .remove(bucket, name, Condition::Match(object.file), purge)
        .await
    {
        Err(error) if error.code() == ErrorCode::NotFound => {
            Ok(FileOutcome::Skipped("it was removed meanwhile"))
        }
        removed => Ok(removed.map(|()| {
            if purge {
                FileOutcome::Removed
            } else {
                FileOutcome::Trashed
            }
        })?),
    }
}

/// Uploads one file, unless its object is up to date and readable.
async fn upload_if_changed(
    job: Arc<TransferJob>,
    unfinished: Arc<PartialWriteCheck>,
    losses: Arc<LossCheck>,
    name: String,
    stamp: FileStamp,
    remote: Option<ObjectRecord>,
    meter: Progress,
) -> Result<FileOutcome, TransferError> {
    let place = job.remote.bucket_and_object_name(&name)?;
    let path = job.directory.join(&name);

    let mut chunk_size = job.put.chunk_size;
    if let Some(object) = &remote {
        let is_lost = match losses.heal(&job.client, &place, &path, job.dry_run).await? {
            HealOutcome::Healed { .. } => return Ok(FileOutcome::Uploaded(stamp.size)),
            HealOutcome::StillLost => true,
            HealOutcome::NotNeeded => false,
        };

        let renews_key = job.renews_key && !unfinished.is_retained;
        if !is_lost
            && job.file_matches_object(&name, stamp, object).await?
            && !(renews_key && job.is_sealed_with_old_key(object).await?)
        {
            return Ok(FileOutcome::Unchanged);
        }

        // Two versions share chunks only if they have the same chunk size.
        if chunk_size.is_none() && (is_lost || stamp.size > MAX_SMALL_FILE_BYTES) {
            chunk_size = job.chunk_size_of(&name).await?;
        }
    }

    let options = PutOptions {
        object: Some(place),
        chunk_size,
        progress: Some(meter),
        ..job.put.clone()
    };
    let outcome = upload_file_with_retries(&job, &unfinished, path, stamp, options).await?;

    if let (FileOutcome::Uploaded(size), Some(old)) = (&outcome, remote)
        && job.purges_grown
        && !job.dry_run
        && *size > old.size
        && job.file_starts_with_object_content(&name, &old).await?
    {
        let (bucket, name) = job.remote.bucket_and_object_name(&name)?;
        job.client
            .purge_versions_of(&bucket, &name, Some(old.file))
            .await?;
    }

    Ok(outcome)
}

/// Uploads one file, whose attributes were `stamp` when it was listed. Retries if it changes meanwhile.
pub(super) async fn upload_file_with_retries(
    job: &TransferJob,
    unfinished: &PartialWriteCheck,
    path: PathBuf,
    mut stamp: FileStamp,
    options: PutOptions,
) -> Result<FileOutcome, TransferError> {
    let mut attempts = 1..MAX_ATTEMPTS_FOR_CHANGING_FILE;
    loop {
        if let Some(outcome) = unfinished.check(job, &path, stamp).await {
            return outcome;
        }
        if job.dry_run {
            return Ok(FileOutcome::Uploaded(stamp.size));
        }

        let wait = stamp.time_to_settle();
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }

        let error = match try_upload(job, &path, stamp, options.clone()).await {
            Ok(()) => return Ok(FileOutcome::Uploaded(stamp.size)),
            Err(error) if error.code() == ErrorCode::Changed && attempts.next().is_some() => {
                let path = path.clone();
                match job
                    .run_blocking_io(move || std::fs::symlink_metadata(path))
                    .await
                {
                    Ok(metadata) => {
                        stamp = FileStamp::of(&metadata);
                        continue;
                    }
                    Err(error) => error,
                }
            }
            Err(ClientError::Local { source, .. }) => source,
            Err(error) => return Err(error.into()),
        };

        return match error.kind() {
            ErrorKind::NotFound => Ok(FileOutcome::Unstored("it was removed meanwhile")),
            _ => Err(TransferError::local_io_error("cannot read it", &error)),
        };
    }
}

/// Uploads the file, and commits it only if it still matches `stamp` after it was read.
async fn try_upload(
    job: &TransferJob,
    path: &Path,
    stamp: FileStamp,
    mut options: PutOptions,
) -> Result<(), ClientError> {
    let path = path.to_path_buf();
    if stamp.size <= MAX_SMALL_FILE_BYTES {
        let read = job
            .run_blocking_io(move || content::read_if_unchanged(&path, stamp))
            .await
            .map_err(read_error)?;
        return job
            .client
            .put(&mut &read.ok_or_else(file_changed_error)?[..], &options)
            .await
            .map(drop);
    }

    let chunk_size = options.chunk_size.unwrap_or(DEFAULT_CHUNK_SIZE);
    let keys = job.client.seal_keys(&job.remote.bucket).await?;
    let opening = move || {
        let file = content::open_regular_file(&path)?;
        if !stamp.still_describes(&file)? {
            return Ok(None);
        }

        // A recently changed file can be written again without getting new timestamps. Compute its
        // CID now, and commit only if the upload has the same CID.
        let expected = if stamp.is_recent() {
            content::file_cid(&file, stamp.size, chunk_size, keys)?
        } else {
            None
        };
        Ok(Some((file.try_clone()?, file, expected)))
    };
    let (handle, file, expected) = job
        .run_blocking_io(opening)
        .await
        .map_err(read_error)?
        .ok_or_else(file_changed_error)?;

    options.before_commit = Some(Arc::new(move |cid, size| {
        let same = size == stamp.size && expected.is_none_or(|expected| expected == cid);
        if same && stamp.still_describes(&handle).map_err(read_error)? {
            Ok(())
        } else {
            Err(file_changed_error())
        }
    }));
    job.client
        .put_seekable(&mut tokio::fs::File::from_std(file), &options)
        .await
        .map(drop)
}

fn read_error(source: io::Error) -> ClientError {
    ClientError::Local {
        what: "reading the input",
        source,
    }
}

fn file_changed_error() -> ClientError {
    let error = RpcError::new(
        ErrorCode::Changed,
        "the file keeps changing, so it was not stored",
    );
    error
        .hint("run again when nothing writes to it; `wmall sync --watch` does so by itself")
        .into()
}
