//! Commands for many files: `sync`, `put -r`, `get -r`, `rm -r`, and `put` with several files.
//!
//! `put -r` and `get -r` are `sync` without `--delete`. The files are independent concurrent calls on one client,
//! which combines the small ones into batches.

mod compare;
mod content;
mod download;
mod filter;
mod job;
mod report;
pub(crate) mod sync;
mod upload;
mod walk;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use wmall_client::PutOptions;
use wmall_manifest::check_chunk_size;

use compare::{Files, Objects};
use content::Stamp;
pub(crate) use job::Remote;
use job::{Job, Workers};
use report::Report;
pub(crate) use report::{PlannedChange, TransferSummary};
use walk::Local;

use crate::cmd::context::Context;
use crate::exit::Failure;

/// The side that a command changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Direction {
    Upload,
    Download,
}

/// `wmall put -r`: uploads the new and changed files of a directory.
pub(crate) async fn put(
    context: &Context,
    directory: PathBuf,
    remote: Remote,
    options: PutOptions,
) -> Result<(), Failure> {
    check_source(&directory)?;
    remote.check_for_upload()?;
    let job = Arc::new(upload_job(context, directory, remote, options).await?);
    run_once(context, &job, async |workers| pass(&job, workers, Direction::Upload, false).await).await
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
        let name = path.file_name().unwrap_or(path.as_os_str()).to_string_lossy().into_owned();
        if let Some(other) = files.insert(name.clone(), path.clone()).filter(|other| *other != path) {
            let reason =
                format!("{} and {} would both be stored as {name:?}", other.display(), path.display());
            return Err(Failure::usage(reason).hint("upload their common directory with -r"));
        }
    }
    let job = Arc::new(upload_job(context, PathBuf::new(), remote, options).await?);
    run_once(context, &job, async |workers| {
        let files: Vec<_> = files.into_iter().map(|(name, path)| (name, named_file(&path))).collect();
        let size =
            |file: &Result<(PathBuf, Stamp), Failure>| file.as_ref().map_or(0, |(_, stamp)| stamp.size);
        workers.report.set_total(files.len() as u64, files.iter().map(|(_, file)| size(file)).sum());
        for (name, file) in files {
            let (job, size) = (job.clone(), size(&file));
            let work = |name: String, meter| async move {
                let ((path, stamp), object) = (file?, Some(job.remote.object(&name)?));
                upload::upload(
                    &job,
                    path,
                    stamp,
                    PutOptions { object, progress: Some(meter), ..job.put.clone() },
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
        return Err(Failure::check("bad_name", "the name is not valid UTF-8").hint("rename the file"));
    }
    Ok((path.canonicalize().map_err(failed)?, Stamp::of(&metadata)))
}

/// `wmall get -r`: downloads the new and changed objects under a prefix.
pub(crate) async fn get(context: &Context, remote: Remote, directory: PathBuf) -> Result<(), Failure> {
    let job = Arc::new(Job::new(context.connect().await?, directory, remote));
    require_objects(&job).await?;
    run_once(context, &job, async |workers| pass(&job, workers, Direction::Download, false).await).await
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
            workers.start(name, Some(0), |name, _| upload::remove(job.clone(), name, object, purge)).await?;
        }
        Ok(())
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
    options.chunk_size.map(check_chunk_size).transpose().map_err(wmall_client::ClientError::from)?;
    let mut job = Job::new(context.connect().await?, directory, remote);
    job.client.bucket(job.remote.bucket.clone()).await?;
    job.put = options;
    Ok(job)
}

fn check_source(directory: &Path) -> Result<(), Failure> {
    let failed = |error| Failure::local(format!("cannot read the directory {}", directory.display()), &error);
    std::fs::read_dir(directory).map(drop).map_err(failed)
}

async fn require_objects(job: &Arc<Job>) -> Result<Objects, Failure> {
    let mut objects = Objects::new(job);
    if objects.has_next().await? {
        return Ok(objects);
    }
    let Remote { bucket, prefix } = &job.remote;
    Err(Failure::check("not_found", format!("there are no objects under {bucket}/{prefix}"))
        .hint(format!("`wmall ls {bucket} --delimiter /` lists the top level of the bucket")))
}

/// Makes one pass over all files. A second task counts them for the progress bar.
async fn pass(
    job: &Arc<Job>,
    workers: &mut Workers,
    direction: Direction,
    delete: bool,
) -> Result<(), Failure> {
    let mut counting = tokio::task::JoinSet::new();
    if workers.report.shows_progress() {
        counting.spawn(count(job.clone(), workers.report.clone(), direction));
    }
    match direction {
        Direction::Upload => upload::pass(job, workers, delete).await,
        Direction::Download => download::pass(job, workers, delete).await,
    }
}

async fn count(job: Arc<Job>, report: Arc<Report>, direction: Direction) -> Result<(), Failure> {
    let (mut files, mut bytes) = (0, 0u64);
    let mut add = |size| (files, bytes) = (files + 1, bytes.saturating_add(size));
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
    report: Arc<Report>,
    work: impl AsyncFnOnce(&mut Workers) -> Result<(), Failure>,
) -> Result<(TransferSummary, Result<(), Failure>), Failure> {
    let mut workers = Workers::new(report.clone());
    let started = work(&mut workers).await;
    let finished = workers.finish().await;
    Ok((report.finish()?, started.and(finished)))
}

/// Runs `work`, prints the summary, and fails if any file did.
async fn run_once(
    context: &Context,
    job: &Job,
    work: impl AsyncFnOnce(&mut Workers) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let (summary, ended) = run(Report::new(context.format, job.dry_run, context.quiet), work).await?;
    job.client.close().await;
    if ended.is_ok() || summary != TransferSummary::default() {
        summary.print(context, job.dry_run)?;
    }
    ended.and(summary.verdict())
}
