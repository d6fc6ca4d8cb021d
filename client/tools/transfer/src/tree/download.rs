//! Makes a local directory match the objects under a prefix.
//!
//! Object names are untrusted. Every write and removal goes through directory descriptors that are opened one
//! level at a time without following symbolic links, so nothing outside the target directory is changed.

use std::fs::File;
use std::io;
use std::sync::Arc;

use wmall_client_store::{Download, Progress, Source};
use wmall_proto::ErrorCode;
use wmall_proto::file::ObjectRecord;
use wmall_runtime::key_material::protect;

use super::compare::{AncestorSet, LocalAndRemoteEntry, MergedListing};
use super::content;
use super::job::{FileWorkerPool, MAX_SMALL_FILE_BYTES, TransferJob};
use super::removals::PlannedRemovals;
use super::report::FileOutcome;
use super::walk::LocalEntry;
use crate::error::{TransferCode, TransferError};
use crate::local_files::{open_part_file, remove, rename};
use crate::part_file::is_part_file_name;

/// Downloads the new and changed objects, and then removes the local files in `removals`.
pub(super) async fn download_directory(
    job: &Arc<TransferJob>,
    workers: &mut FileWorkerPool,
    removals: &PlannedRemovals,
) -> Result<(), TransferError> {
    let moved = if removals.is_empty() || job.dry_run {
        Vec::new()
    } else {
        move_conflicting_files_aside(job, workers, removals).await?
    };

    let mut comparison = MergedListing::new(job);
    let mut files = AncestorSet::default();
    if comparison.objects.has_next().await? && !job.dry_run {
        std::fs::create_dir_all(&job.directory).map_err(|error| {
            TransferError::local_io_error(
                format!("cannot create {}", job.directory.display()),
                &error,
            )
        })?;
    }

    while let Some(LocalAndRemoteEntry {
        name,
        local,
        remote,
    }) = comparison.next().await?
    {
        let Some(object) = remote else {
            continue;
        };
        if object.size == 0 && (name.is_empty() || name.ends_with('/')) {
            let name = if name.is_empty() { "./".into() } else { name };
            workers
                .report
                .record_file_outcome(name, Ok(FileOutcome::Skipped("it only marks a directory")));
            continue;
        }

        let checked = check_name_is_safe_path(&name, &files).inspect(|()| files.add(&name));
        let size = Some(object.size);
        let work = |name, meter| {
            let job = job.clone();
            async move {
                checked?;
                download_if_changed(job, name, local, object, meter).await
            }
        };
        workers.start(name, size, work).await?;
    }
    workers.finish().await?;

    if !job.dry_run && workers.report.has_changes() {
        // Each file was synced before its rename. This makes the renames durable.
        let directory = job.directory.clone();
        let synced = job
            .run_blocking_io(move || Ok(rustix::fs::syncfs(File::open(directory)?)?))
            .await;
        synced.map_err(|error| {
            TransferError::local_io_error(
                format!("cannot sync {}", job.directory.display()),
                &error,
            )
        })?;
    }

    if removals.is_empty() {
        return Ok(());
    }
    workers.report.check_removals_allowed()?;
    for name in moved {
        remove_file(job, workers, name).await;
    }
    remove_local_only_files(job, workers, removals).await
}

/// Checks that an object name is safe to use as a local path. It must be a plain relative path, and
/// none of its parent directories may be in `files`, the names of earlier objects.
fn check_name_is_safe_path(name: &str, files: &AncestorSet) -> Result<(), TransferError> {
    let (code, reason) = if name.split('/').any(|part| matches!(part, "" | "." | "..")) {
        (
            TransferCode::BadName,
            "the name has an empty, `.` or `..` component".to_string(),
        )
    } else if name.rsplit('/').next().is_some_and(is_part_file_name) {
        (
            TransferCode::BadName,
            "the name is reserved for unfinished downloads".to_string(),
        )
    } else if let Some(file) = files.ancestor_of(name) {
        (
            TransferCode::NameConflict,
            format!("{file:?} is the name of an object, so it cannot also be a directory"),
        )
    } else {
        return Ok(());
    };
    Err(TransferError::new(code, reason)
        .with_hint("download it alone, with `wmall get BUCKET/NAME -O FILE`"))
}

/// Moves aside the files in `removals` that block a download: a file where an object needs a
/// directory, and the files of a directory where an object needs a file. Returns their new names.
async fn move_conflicting_files_aside(
    job: &Arc<TransferJob>,
    workers: &FileWorkerPool,
    removals: &PlannedRemovals,
) -> Result<Vec<String>, TransferError> {
    let mut comparison = MergedListing::new(job);
    let mut extra = AncestorSet::default();
    let mut objects = AncestorSet::default();
    let mut moved = Vec::new();

    while let Some(LocalAndRemoteEntry {
        name,
        local,
        remote,
    }) = comparison.next().await?
    {
        // Find a local file that blocks a download. The pair holds the length of the path that is
        // needed as both a file and a directory, and the name of the file to move.
        let obstacle = match (local, remote) {
            (Some(LocalEntry::File(_)), None) if removals.includes(&name) => {
                extra.add(&name);
                objects
                    .ancestor_of(&name)
                    .map(|object| (object.len(), name))
            }
            (_, Some(_)) if check_name_is_safe_path(&name, &objects).is_ok() => {
                objects.add(&name);
                extra.take_ancestor_of(&name).map(|file| (file.len(), file))
            }
            _ => None,
        };
        let Some((length, name)) = obstacle else {
            continue;
        };

        let aside = format!("{}.wmall-old{}", &name[..length], &name[length..]);
        let root = job.directory.clone();
        let from = name.clone();
        match job
            .run_blocking_io(move || rename(&root, &from, &aside).map(|()| aside))
            .await
        {
            Ok(aside) => moved.push(aside),
            Err(error) => workers.report.record_file_outcome(
                name,
                Err(TransferError::local_io_error(
                    "cannot move it out of the way",
                    &error,
                )),
            ),
        }
    }

    Ok(moved)
}

/// Removes the local files in `removals` that still have no object.
async fn remove_local_only_files(
    job: &Arc<TransferJob>,
    workers: &FileWorkerPool,
    removals: &PlannedRemovals,
) -> Result<(), TransferError> {
    let mut comparison = MergedListing::new(job);
    while let Some(pair) = comparison.next().await? {
        if let LocalAndRemoteEntry {
            name,
            local: Some(LocalEntry::File(_)),
            remote: None,
        } = pair
            && removals.includes(&name)
        {
            remove_file(job, workers, name).await;
        }
    }

    Ok(())
}

async fn remove_file(job: &TransferJob, workers: &FileWorkerPool, name: String) {
    let root = job.directory.clone();
    let path = name.clone();
    let dry_run = job.dry_run;
    let removed = job
        .run_blocking_io(move || {
            protect(&root.join(&path))?;
            if dry_run {
                Ok(())
            } else {
                remove(&root, &path)
            }
        })
        .await;

    let failed = |error| TransferError::local_io_error("cannot remove it", &error);
    workers
        .report
        .record_file_outcome(name, removed.map(|()| FileOutcome::Removed).map_err(failed));
}

/// Starts the download of a `listed` object. Returns `None` if the object is gone, and the job follows such changes.
async fn start_download(
    job: &TransferJob,
    name: &str,
    listed: &ObjectRecord,
) -> Result<Option<Download>, TransferError> {
    let (bucket, name) = job.remote.bucket_and_object_name(name)?;
    let current = match job.client.get(&Source::Object(bucket, name), None).await {
        Err(error) if error.code() == ErrorCode::NotFound => None,
        download => Some(download?),
    };
    let is_listed = |download: &Download| download.manifest().id() == listed.file;
    if !job.keeps_listed_versions || current.as_ref().is_some_and(is_listed) {
        return Ok(current);
    }

    // The content of a sealed object is trusted only under its name.
    if job.client.seal_keys(&job.remote.bucket).await?.is_none() {
        match job.client.get(&Source::File(listed.file), None).await {
            Err(error) if matches!(error.code(), ErrorCode::NotFound | ErrorCode::Denied) => {}
            download => return Ok(Some(download?)),
        }
    }

    let reason = "it was replaced or removed after it was listed";
    Err(TransferError::new(ErrorCode::Changed, reason).with_hint(
        "run the command again; `wmall snapshot publish` switches a whole directory at once",
    ))
}

/// Downloads one object, unless the local file already has its content.
async fn download_if_changed(
    job: Arc<TransferJob>,
    name: String,
    local: Option<LocalEntry>,
    object: ObjectRecord,
    meter: Progress,
) -> Result<FileOutcome, TransferError> {
    match local {
        Some(LocalEntry::File(stamp)) if job.file_matches_object(&name, stamp, &object).await? => {
            return Ok(FileOutcome::Unchanged);
        }
        Some(LocalEntry::Special(reason)) => {
            let failure = TransferError::new(
                TransferCode::NameConflict,
                format!("the local file is not replaced, because {reason}"),
            );
            return Err(failure.with_hint("remove the local file"));
        }
        _ if job.dry_run => return Ok(FileOutcome::Downloaded(object.size)),
        _ => {}
    }

    let Some(download) = start_download(&job, &name, &object).await? else {
        return Ok(FileOutcome::Unstored("it was removed meanwhile"));
    };

    let root = job.directory.clone();
    let size = download.length();
    let failed = |error: io::Error| match error.kind() {
        io::ErrorKind::IsADirectory => TransferError::new(
            TransferCode::NameConflict,
            "a local directory has this name",
        )
        .with_hint("remove the directory"),
        _ => TransferError::local_io_error("cannot write it", &error),
    };

    if size <= MAX_SMALL_FILE_BYTES {
        let mut content = Vec::with_capacity(size as usize);
        download.copy_to(&mut content, None).await?;
        let writing = move || {
            let part = open_part_file(&root, &name, size)?;
            part.write(&content)?;
            part.sync_and_rename_to_target()
        };
        job.run_blocking_io(writing).await.map_err(failed)?;
    } else {
        let opening = move || {
            Ok((
                open_part_file(&root, &name, size)?,
                content::open_regular_file(&root.join(name)).ok(),
            ))
        };
        let (part, older) = job.run_blocking_io(opening).await.map_err(failed)?;
        part.download_missing_chunks(&download, older, meter)
            .await?;
        job.run_blocking_io(move || part.sync_and_rename_to_target())
            .await
            .map_err(failed)?;
    }

    Ok(FileOutcome::Downloaded(size))
}
