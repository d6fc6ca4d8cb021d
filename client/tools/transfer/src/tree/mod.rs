//! Copies, removes and restores all files under a directory or a prefix.
//!
//! The constructors of [`Transfer`] check whatever would fail every file, and [`Transfer::run`] makes
//! one pass. The files are independent concurrent calls on one client, which combines the small
//! files into batches.

mod compare;
mod content;
mod download;
mod filter;
mod heal;
mod job;
mod named_files;
mod pass;
mod reencrypt;
mod removals;
mod report;
mod unfinished;
mod upload;
mod versions;
mod walk;

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use wmall_client_store::{Client, PutOptions};
use wmall_manifest::check_chunk_size;
use wmall_proto::ErrorCode;

use crate::error::TransferError;
use compare::RemoteObjects;
use job::{FileWorkerPool, TransferJob, UnchangedFileCache};
use report::PassReport;
use versions::RemovedVersions;

pub use filter::{PathFilter, PathPattern};
pub use heal::{HealOutcome, heal_from_file};
pub use job::{Direction, RemotePrefix};
pub use named_files::NamedFiles;
pub use pass::PassResult;
pub use reencrypt::{KeyUse, ReencryptOptions, Reencrypted, reencrypt};
pub use removals::DeleteLimit;
pub use report::{FileProblem, PlannedChange, TransferObserver, TransferSummary};
pub use versions::ALL_VERSIONS;

/// The options of [`Transfer::sync`].
pub struct SyncOptions {
    pub direction: Direction,
    pub filter: PathFilter,
    /// The options of every upload, without the object name.
    pub put: PutOptions,
    /// If set, files that exist only in the destination are removed, up to this limit.
    pub delete: Option<DeleteLimit>,
    /// Files that the source must have. They show that its disk is mounted.
    pub markers: Vec<String>,
    /// How long a file must be unchanged before it is uploaded.
    pub min_age: Option<Duration>,
    /// Whether to permanently delete an object's previous version if the new file merely appends to
    /// it.
    pub purges_grown: bool,
    /// Whether the caller will run many passes.
    pub is_watched: bool,
    pub dry_run: bool,
}

/// A change to the objects or the removed versions under a prefix.
pub enum PrefixChange {
    /// Removes the objects, permanently if `purge` is set.
    Remove { purge: bool },
    /// For each name without a current object, restores the most recently removed version whose
    /// number is in this range.
    Restore(RangeInclusive<u64>),
    /// Permanently deletes the removed versions.
    PurgeRemoved,
}

enum TransferOperation {
    Copy(Direction),
    Sync {
        direction: Direction,
        delete: Option<DeleteLimit>,
    },
    UploadFiles(NamedFiles),
    Change(PrefixChange),
}

/// An operation on many files that is ready to run.
pub struct Transfer {
    job: Arc<TransferJob>,
    operation: TransferOperation,
}

impl Transfer {
    fn new(job: impl Into<Arc<TransferJob>>, operation: TransferOperation) -> Self {
        Self {
            job: job.into(),
            operation,
        }
    }

    /// Prepares to upload the new and changed files of a directory.
    pub async fn upload(
        client: Client,
        directory: PathBuf,
        remote: RemotePrefix,
        options: PutOptions,
    ) -> Result<Self, TransferError> {
        let mut job = create_upload_job(client, directory, remote, options).await?;
        job.renews_key = true;
        Ok(Self::new(job, TransferOperation::Copy(Direction::Upload)))
    }

    /// Prepares to upload a list of files.
    pub async fn upload_files(
        client: Client,
        files: NamedFiles,
        remote: RemotePrefix,
        options: PutOptions,
    ) -> Result<Self, TransferError> {
        let job = create_upload_job(client, PathBuf::new(), remote, options).await?;
        Ok(Self::new(job, TransferOperation::UploadFiles(files)))
    }

    /// Prepares to download the new and changed objects under a prefix. Fails if the prefix has no
    /// objects.
    pub async fn download(
        client: Client,
        directory: PathBuf,
        remote: RemotePrefix,
    ) -> Result<Self, TransferError> {
        let mut job = TransferJob::new(client, directory, remote);
        job.keeps_listed_versions = true;
        let job = Arc::new(job);
        check_prefix_has_objects(&job).await?;
        Ok(Self::new(job, TransferOperation::Copy(Direction::Download)))
    }

    /// Prepares to make a directory match a prefix, or the reverse.
    pub async fn sync(
        client: Client,
        directory: PathBuf,
        remote: RemotePrefix,
        options: SyncOptions,
    ) -> Result<Self, TransferError> {
        let mut job = create_upload_job(client, directory, remote, options.put).await?;

        if options.purges_grown && !options.dry_run {
            // Purging an empty list checks that the user has the admin scope.
            let allowed = job
                .client
                .purge(job.remote.bucket.clone(), Vec::new())
                .await;
            allowed.map_err(|error| {
                TransferError::from(error)
                    .with_hint("--purge-grown needs the admin scope; nothing was copied")
            })?;
        }

        job.filter = options.filter;
        job.dry_run = options.dry_run;
        job.match_cache = options.is_watched.then(UnchangedFileCache::default);
        job.markers = options.markers;
        job.min_age = options.min_age;
        job.purges_grown = options.purges_grown;

        let operation = TransferOperation::Sync {
            direction: options.direction,
            delete: options.delete,
        };
        Ok(Self::new(job, operation))
    }

    /// Prepares a change under a prefix. Fails if there is nothing to remove or to restore.
    pub async fn change_prefix(
        client: Client,
        remote: RemotePrefix,
        change: PrefixChange,
        dry_run: bool,
    ) -> Result<Self, TransferError> {
        let mut job = TransferJob::new(client, PathBuf::new(), remote);
        job.dry_run = dry_run;
        let job = Arc::new(job);

        match &change {
            PrefixChange::Remove { .. } => check_prefix_has_objects(&job).await?,
            PrefixChange::Restore(range) => {
                check_removed_versions_exist(&job, range.clone()).await?
            }
            PrefixChange::PurgeRemoved => {}
        }

        Ok(Self::new(job, TransferOperation::Change(change)))
    }

    pub fn is_dry_run(&self) -> bool {
        self.job.dry_run
    }

    /// Processes every file once. Failures of the transfer are part of the returned result; `Err`
    /// means only that the progress observer failed.
    pub async fn run(
        &self,
        observer: Arc<dyn TransferObserver>,
    ) -> Result<PassResult, TransferError> {
        self.job
            .match_cache
            .iter()
            .for_each(UnchangedFileCache::start_pass);

        let report = PassReport::new(observer, self.job.dry_run);
        pass::run_pass(&self.job, report, async |workers| {
            self.start_file_tasks(workers).await
        })
        .await
    }

    /// Closes the client's connections.
    pub async fn close(&self) {
        self.job.client.close().await;
    }

    async fn start_file_tasks(&self, workers: &mut FileWorkerPool) -> Result<(), TransferError> {
        let job = &self.job;
        match &self.operation {
            TransferOperation::Copy(direction) => {
                pass::copy_all_files(job, workers, *direction, None).await
            }
            TransferOperation::Sync { direction, delete } => {
                match direction {
                    Direction::Upload => check_source_readable(&job.directory)?,
                    // After a metadata restore, the cluster may have older content than the local
                    // files. Do not download until an operator has reviewed the restore.
                    Direction::Download if !job.dry_run => {
                        job.client.ensure_metadata_restore_reviewed().await?
                    }
                    Direction::Download => {}
                }
                pass::copy_all_files(job, workers, *direction, *delete).await
            }
            TransferOperation::UploadFiles(files) => files.upload(job, workers).await,
            TransferOperation::Change(PrefixChange::Remove { purge }) => {
                let mut objects = RemoteObjects::new(job);
                while let Some((name, object)) = objects.next().await? {
                    let remove = |name, _| {
                        upload::remove_object_if_unchanged(job.clone(), name, object, *purge)
                    };
                    workers.start(name, Some(0), remove).await?;
                }
                Ok(())
            }
            TransferOperation::Change(PrefixChange::Restore(range)) => {
                versions::restore_all(job, RemovedVersions::new(job, range.clone()), workers).await
            }
            TransferOperation::Change(PrefixChange::PurgeRemoved) => {
                versions::purge_all(
                    job,
                    RemovedVersions::new(job, ALL_VERSIONS),
                    &workers.report,
                )
                .await
            }
        }
    }
}

/// Creates a job, after checking for errors that would fail every upload: an invalid chunk size or
/// an unknown bucket.
async fn create_upload_job(
    client: Client,
    directory: PathBuf,
    remote: RemotePrefix,
    options: PutOptions,
) -> Result<TransferJob, TransferError> {
    options
        .chunk_size
        .map(check_chunk_size)
        .transpose()
        .map_err(wmall_client_store::ClientError::from)?;

    let mut job = TransferJob::new(client, directory, remote);
    job.client.bucket(job.remote.bucket.clone()).await?;
    job.put = options;
    Ok(job)
}

/// Checks that the source directory of an upload can be read.
pub fn check_source_readable(directory: &Path) -> Result<(), TransferError> {
    let failed = |error| {
        TransferError::local_io_error(
            format!("cannot read the directory {}", directory.display()),
            &error,
        )
    };
    std::fs::read_dir(directory).map(drop).map_err(failed)
}

async fn check_prefix_has_objects(job: &Arc<TransferJob>) -> Result<(), TransferError> {
    let mut objects = RemoteObjects::new(job);
    if objects.has_next().await? {
        return Ok(());
    }

    let RemotePrefix { bucket, prefix } = &job.remote;
    Err(TransferError::new(
        ErrorCode::NotFound,
        format!("there are no objects under {bucket}/{prefix}"),
    )
    .with_hint(format!(
        "`wmall ls {bucket} --delimiter /` lists the top level of the bucket"
    )))
}

async fn check_removed_versions_exist(
    job: &TransferJob,
    range: RangeInclusive<u64>,
) -> Result<(), TransferError> {
    if RemovedVersions::new(job, range).peek().await?.is_some() {
        return Ok(());
    }

    let reason = "there are no such removed versions; they may have expired or been restored";
    Err(TransferError::new(ErrorCode::NotFound, reason)
        .with_hint("`wmall ls --removed` lists the versions that can be restored"))
}
