//! Commands for many files: `sync`, `put -r`, `get -r`, `rm -r`, `undelete -r`, and `put` with several files.
//!
//! `put -r` and `get -r` are `sync` without `--delete`. The files are independent concurrent calls on one client,
//! which combines the small ones into batches.

mod compare;
mod content;
mod download;
mod filter;
mod job;
pub(crate) mod reencrypt;
mod removals;
mod report;
pub(crate) mod sync;
mod unfinished;
mod upload;
mod versions;
mod walk;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use wmall_client::PutOptions;
use wmall_manifest::check_chunk_size;
use wmall_tasks::SpawnBoxed;

use compare::{Files, Objects};
use content::Stamp;
pub(crate) use job::Remote;
use job::{Direction, Job, Workers};
use removals::{Limit, Removals};
use report::Report;
pub(crate) use report::{PlannedChange, TransferSummary};
use unfinished::Unfinished;
pub(crate) use versions::ALL_VERSIONS;
use versions::Versions;
use walk::Local;

use crate::cmd::context::Context;
use crate::exit::Failure;

/// `wmall put -r`: uploads the new and changed files of a directory.
pub(crate) async fn put(
    context: &Context,
    directory: PathBuf,
    remote: Remote,
    options: PutOptions,
) -> Result<(), Failure> {
    check_source(&directory)?;
    remote.check_for_upload()?;
    let mut job = upload_job(context, directory, remote, options).await?;
    job.renews_key = true;
    let job = Arc::new(job);
    run_once(context, &job, async |workers| {
        pass(&job, workers, Direction::Upload, None).await
    })
    .await
}

/// `wmall put` with several files: uploads each under its own name.
pub(crate) async fn put_files(
    context: &Context,
    paths: Vec<PathBuf>,
    remote: Remote,
    options: PutOptions,
) -> Result<(), Failure> {
    remote.check_for_upload()?;
    let mut files = BTreeMap::new();
    for path in paths {
        let name = path
            .file_name()
            .unwrap_or(path.as_os_str())
            .to_string_lossy()
            .into_owned();
        if let Some(other) = files
            .insert(name.clone(), path.clone())
            .filter(|other| *other != path)
        {
            let reason = format!(
                "{} and {} would both be stored as {name:?}",
                other.display(),
                path.display()
            );
            return Err(Failure::usage(reason).hint("upload their common directory with -r"));
        }
    }
    let job = Arc::new(upload_job(context, PathBuf::new(), remote, options).await?);
    let unfinished = Arc::new(Unfinished::of(&job).await?);
    run_once(context, &job, async |workers| {
        let files: Vec<_> = files
            .into_iter()
            .map(|(name, path)| (name, named_file(&path)))
            .collect();
        let size = |file: &Result<(PathBuf, Stamp), Failure>| {
            file.as_ref().map_or(0, |(_, stamp)| stamp.size)
        };
        workers.report.set_total(
            files.len() as u64,
            files.iter().map(|(_, file)| size(file)).sum(),
        );
        for (name, file) in files {
            let job = job.clone();
            let size = size(&file);
            let unfinished = unfinished.clone();
            let work = |name: String, meter| async move {
                let (path, stamp) = file?;
                let object = Some(job.remote.object(&name)?);
                upload::upload(
                    &job,
                    &unfinished,
                    path,
                    stamp,
                    PutOptions {
                        object,
                        progress: Some(meter),
                        ..job.put.clone()
                    },
                )
                .await
            };
            workers.start(name, Some(size), work).await?;
        }
        Ok(())
    })
    .await
}

/// Resolves a file that the command line names. Unlike in a directory, a symbolic link is followed.
fn named_file(path: &Path) -> Result<(PathBuf, Stamp), Failure> {
    let failed = |error| Failure::local("cannot read it", &error);
    let metadata = std::fs::metadata(path).map_err(failed)?;
    if !metadata.is_file() {
        return Err(Failure::check("local", "it is not a regular file")
            .hint("upload a directory with -r, and a pipe alone"));
    }
    if path.file_name().is_some_and(|name| name.to_str().is_none()) {
        return Err(
            Failure::check("bad_name", "the name is not valid UTF-8").hint("rename the file")
        );
    }
    Ok((path.canonicalize().map_err(failed)?, Stamp::of(&metadata)))
}

/// `wmall get -r`: downloads the new and changed objects under a prefix.
pub(crate) async fn get(
    context: &Context,
    remote: Remote,
    directory: PathBuf,
) -> Result<(), Failure> {
    let job = Arc::new(Job::new(context.connect().await?, directory, remote));
    require_objects(&job).await?;
    run_once(context, &job, async |workers| {
        pass(&job, workers, Direction::Download, None).await
    })
    .await
}

/// `wmall rm -r`: removes the objects under a prefix.
pub(crate) async fn remove(
    context: &Context,
    remote: Remote,
    purge: bool,
    dry_run: bool,
) -> Result<(), Failure> {
    let mut job = Job::new(context.connect().await?, PathBuf::new(), remote);
    job.dry_run = dry_run;
    let job = Arc::new(job);
    let mut objects = require_objects(&job).await?;
    run_once(context, &job, async |workers| {
        while let Some((name, object)) = objects.next().await? {
            workers
                .start(name, Some(0), |name, _| {
                    upload::remove(job.clone(), name, object, purge)
                })
                .await?;
        }
        Ok(())
    })
    .await
}

/// What to do with the removed versions under a prefix.
pub(crate) enum Removed {
    /// Restore the newest version in this range of each name that is not in use.
    Restore(std::ops::RangeInclusive<u64>),
    Purge,
}

/// `wmall undelete -r` and `wmall rm -r --removed`.
pub(crate) async fn removed(
    context: &Context,
    remote: Remote,
    action: Removed,
    dry_run: bool,
) -> Result<(), Failure> {
    let mut job = Job::new(context.connect().await?, PathBuf::new(), remote);
    job.dry_run = dry_run;
    let job = Arc::new(job);
    let Removed::Restore(range) = action else {
        let all = Versions::new(&job, ALL_VERSIONS);
        return run_once(context, &job, async |workers| {
            versions::purge_all(&job, all, &workers.report).await
        })
        .await;
    };
    let mut chosen = Versions::new(&job, range);
    if chosen.peek().await?.is_none() {
        return Err(Failure::check(
            "not_found",
            "there are no such removed versions; they may have expired or been restored",
        )
        .hint("`wmall ls --removed` lists the versions that can be restored"));
    }
    run_once(context, &job, async |workers| {
        versions::restore_all(&job, chosen, workers).await
    })
    .await
}

/// Connects, and rejects what would fail every upload: an invalid chunk size or an unknown bucket.
async fn upload_job(
    context: &Context,
    directory: PathBuf,
    remote: Remote,
    options: PutOptions,
) -> Result<Job, Failure> {
    options
        .chunk_size
        .map(check_chunk_size)
        .transpose()
        .map_err(wmall_client::ClientError::from)?;
    let mut job = Job::new(context.connect().await?, directory, remote);
    job.client.bucket(job.remote.bucket.clone()).await?;
    job.put = options;
    Ok(job)
}

fn check_source(directory: &Path) -> Result<(), Failure> {
    let failed = |error| {
        Failure::local(
            format!("cannot read the directory {}", directory.display()),
            &error,
        )
    };
    std::fs::read_dir(directory).map(drop).map_err(failed)
}

async fn require_objects(job: &Arc<Job>) -> Result<Objects, Failure> {
    let mut objects = Objects::new(job);
    if objects.has_next().await? {
        return Ok(objects);
    }
    let Remote { bucket, prefix } = &job.remote;
    Err(Failure::check(
        "not_found",
        format!("there are no objects under {bucket}/{prefix}"),
    )
    .hint(format!(
        "`wmall ls {bucket} --delimiter /` lists the top level of the bucket"
    )))
}

/// Makes one pass over all files. A second task counts them for the progress bar.
async fn pass(
    job: &Arc<Job>,
    workers: &mut Workers,
    direction: Direction,
    delete: Option<Limit>,
) -> Result<(), Failure> {
    job.check_markers(direction).await?;
    let planned = if delete.is_some() {
        Removals::plan(job, direction).await?
    } else {
        Removals::default()
    };
    job.check_markers(direction).await?;
    // New files are copied even if too many would be removed.
    let within_limit = delete.map_or(Ok(()), |limit| planned.check(limit));
    let removals = if within_limit.is_ok() || job.dry_run {
        planned
    } else {
        Removals::default()
    };
    let mut counting = tokio::task::JoinSet::new();
    if workers.report.shows_progress() {
        counting.spawn_boxed(count(job.clone(), workers.report.clone(), direction));
    }
    match direction {
        Direction::Upload => upload::pass(job, workers, &removals).await?,
        Direction::Download => download::pass(job, workers, &removals).await?,
    }
    within_limit
}

async fn count(job: Arc<Job>, report: Arc<Report>, direction: Direction) -> Result<(), Failure> {
    let mut files = 0;
    let mut bytes = 0u64;
    let mut add = |size| {
        files = files + 1;
        bytes = bytes.saturating_add(size);
    };
    if direction == Direction::Upload {
        let mut all = Files::new(&job);
        while let Some((_, local)) = all.next().await? {
            if let Local::File(stamp) = local {
                add(stamp.size);
            }
        }
    } else {
        let mut all = Objects::new(&job);
        while let Some((_, object)) = all.next().await? {
            add(object.size);
        }
    }
    report.set_total(files, bytes);
    Ok(())
}

/// Runs `work`, and waits for the files that it started. Returns their summary, and the error that ended the work
/// early, if any.
async fn run(
    job: &Job,
    report: Arc<Report>,
    work: impl AsyncFnOnce(&mut Workers) -> Result<(), Failure>,
) -> Result<(TransferSummary, Result<(), Failure>), Failure> {
    let mut workers = Workers::new(report.clone());
    let started = work(&mut workers).await;
    let finished = workers.finish().await;
    let undo = if report.can_undo() {
        versions::undo_command(job, &report).await
    } else {
        Ok(None)
    };
    let mut summary = report.finish()?;
    let found = undo.map(|undo| summary.undo = undo);
    Ok((summary, started.and(finished).and(found)))
}

/// Runs `work`, prints the summary, and fails if any file did.
async fn run_once(
    context: &Context,
    job: &Job,
    work: impl AsyncFnOnce(&mut Workers) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let (summary, ended) = run(
        job,
        Report::new(context.format, job.dry_run, context.quiet),
        work,
    )
    .await?;
    job.client.close().await;
    if ended.is_ok() || summary != TransferSummary::default() {
        summary.print(context, job.dry_run)?;
    }
    ended.and(summary.verdict())
}
