//! Counts a sealed bucket's objects by key, and moves them to the current key.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};

use schemars::JsonSchema;
use serde::Serialize;
use wmall_client_store::{Client, KeyringChange, SealKeys};
use wmall_proto::file::TrashEntry;
use wmall_proto::ids::to_hex;
use wmall_proto::versions::{KEPT_MS, Versioning};
use wmall_proto::{BucketName, ErrorCode, FileId};

use super::compare::RemoteObjects;
use super::job::{FileWorkerPool, RemotePrefix, TransferJob};
use super::pass::{self, PassResult};
use super::report::{FileOutcome, PassReport, TransferObserver, TransferSummary};
use super::versions::{ALL_VERSIONS, RemovedVersions};
use crate::error::TransferError;

/// The options of [`reencrypt`].
#[derive(Clone, Copy)]
pub struct ReencryptOptions {
    /// Only count the objects and removed versions of each key.
    pub dry_run: bool,
    /// Permanently delete the removed versions that have an earlier key.
    pub purge_removed: bool,
    /// Whether the caller will make the keyring strict afterwards.
    pub strict: bool,
}

/// The number of objects and removed versions that are sealed with one key.
#[derive(Clone, Default, Serialize, JsonSchema)]
pub struct KeyUse {
    pub objects: u64,
    pub removed_versions: u64,
}

/// The result of `seal reencrypt`.
#[derive(Serialize, JsonSchema)]
pub struct Reencrypted {
    pub current_key: String,
    /// The counts after the command, by key id. `unknown` counts the files that no key of the bucket has sealed.
    pub keys: BTreeMap<String, KeyUse>,
    pub summary: TransferSummary,
    /// Number of noncurrent versions that still have an earlier key.
    #[serde(skip)]
    pub kept_versions: u64,
    /// Whether the keyring was strict already.
    #[serde(skip)]
    pub was_strict: bool,
}

struct ReencryptPass {
    job: Arc<TransferJob>,
    /// The ids of the keys, the current one last.
    key_ids: Vec<[u8; 8]>,
    purges: bool,
    /// Number of noncurrent versions with an earlier key.
    kept_versions: AtomicU64,
    counts: Mutex<BTreeMap<String, KeyUse>>,
}

impl ReencryptPass {
    fn current_key_id(&self) -> [u8; 8] {
        self.key_ids.last().copied().unwrap_or_default()
    }

    fn count_key_use(&self, id: [u8; 8], add: impl FnOnce(&mut KeyUse)) {
        let key = if self.key_ids.contains(&id) {
            to_hex(&id)
        } else {
            "unknown".into()
        };
        add(self
            .counts
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .entry(key)
            .or_default());
    }

    /// Re-encrypts an object that has an earlier key, and counts it under the key that it ends up
    /// with.
    async fn process_object(
        self: Arc<Self>,
        name: String,
        file: FileId,
        size: u64,
    ) -> Result<FileOutcome, TransferError> {
        let id = self.job.client.key_id(file).await?;
        if id == self.current_key_id() || self.job.dry_run {
            self.count_key_use(id, |key| key.objects += 1);
            return Ok(FileOutcome::Unchanged);
        }

        let (bucket, name) = self.job.remote.bucket_and_object_name(&name)?;
        let moved = match self.key_ids.contains(&id) {
            true => self.job.client.reencrypt(&bucket, &name).await.map_err(TransferError::from),
            false => Err(TransferError::new(ErrorCode::Corrupt, "no key of the bucket has sealed it")
                .with_hint("if another copy of the keyring has the key, add it with `wmall seal restore --from`")),
        };

        self.count_key_use(
            if moved.is_ok() {
                self.current_key_id()
            } else {
                id
            },
            |key| key.objects += 1,
        );
        moved.map(|()| FileOutcome::Uploaded(size))
    }

    /// Counts a removed version, or purges it if it has an earlier key and `purges` is set.
    /// Noncurrent versions are never purged.
    async fn process_version(
        self: Arc<Self>,
        name: String,
        entry: TrashEntry,
    ) -> Result<FileOutcome, TransferError> {
        let id = match self.job.client.key_id(entry.record.object.file).await {
            Err(error) if error.code() == ErrorCode::NotFound => {
                return Ok(FileOutcome::Skipped("it has expired"));
            }
            id => id?,
        };

        let is_kept = entry.record.due_ms == KEPT_MS;
        self.kept_versions
            .fetch_add((is_kept && id != self.current_key_id()).into(), Relaxed);
        if id == self.current_key_id() || is_kept || !self.purges || !self.key_ids.contains(&id) {
            self.count_key_use(id, |key| key.removed_versions += 1);
            return Ok(FileOutcome::Unchanged);
        }

        let (bucket, name) = self.job.remote.bucket_and_object_name(&name)?;
        Ok(self
            .job
            .client
            .purge(bucket, vec![(name, entry.version)])
            .await
            .map(|()| FileOutcome::Removed)?)
    }

    async fn run(self: &Arc<Self>, workers: &mut FileWorkerPool) -> Result<(), TransferError> {
        let mut objects = RemoteObjects::new(&self.job);
        while let Some((name, object)) = objects.next().await? {
            workers
                .start(name, Some(object.size), |name, _| {
                    self.clone().process_object(name, object.file, object.size)
                })
                .await?;
        }
        workers.finish().await?;

        let mut versions = RemovedVersions::new(&self.job, ALL_VERSIONS);
        while let Some((name, entry)) = versions.next().await? {
            workers
                .start(name, Some(entry.record.object.size), |name, _| {
                    self.clone().process_version(name, entry)
                })
                .await?;
        }

        Ok(())
    }
}

/// Returns the bucket's keys. If the current key is from release 0.2.0, it is rotated first,
/// because such a key does not bind an object's name to its content.
async fn prepare_keys(job: &TransferJob) -> Result<SealKeys, TransferError> {
    let bucket = &job.remote.bucket;
    let read = async || {
        job.client
            .seal_keys(bucket)
            .await?
            .ok_or_else(|| TransferError::usage_error(format!("bucket {bucket} is not sealed")))
    };

    if !job.dry_run && !job.client.supports_attributes().await? {
        return Err(
            TransferError::new(ErrorCode::Unsupported, "this needs feature level 7")
                .with_hint("run `wmall upgrade finalize`"),
        );
    }

    if !job.dry_run && !read().await?.binds() {
        job.client
            .change_keyring(bucket, KeyringChange::Rotate(Vec::new()))
            .await?;
    }
    read().await
}

/// Encrypts a sealed bucket's objects again with its current key.
pub async fn reencrypt(
    client: Client,
    bucket: BucketName,
    options: ReencryptOptions,
    observer: Arc<dyn TransferObserver>,
) -> Result<Reencrypted, TransferError> {
    let remote = RemotePrefix {
        bucket: bucket.clone(),
        prefix: String::new(),
    };
    let mut job = TransferJob::new(client, PathBuf::new(), remote);
    job.dry_run = options.dry_run;

    if !options.dry_run
        && matches!(
            job.client.versioning(bucket.clone()).await?,
            Versioning::Locking(Some(_))
        )
    {
        return Err(TransferError::new(
            ErrorCode::Locked,
            "the bucket's default retention would lock every rewritten object again",
        )
        .with_hint("remove the default with S3's PutObjectLockConfiguration while this runs"));
    }

    let keys = prepare_keys(&job).await?;
    if options.strict {
        // Other clients may keep encrypting with the previous key for up to two seconds. Wait, so
        // that the listing includes their objects.
        tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    }

    let pass = Arc::new(ReencryptPass {
        job: Arc::new(job),
        key_ids: keys.ids(),
        purges: options.purge_removed,
        kept_versions: 0.into(),
        counts: Mutex::default(),
    });
    let report = PassReport::new(observer, false);
    let PassResult { summary, ended } =
        pass::run_pass(&pass.job, report, async |workers| pass.run(workers).await).await?;
    ended?;
    let counts = pass
        .counts
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .clone();

    Ok(Reencrypted {
        current_key: to_hex(&pass.current_key_id()),
        keys: counts,
        summary,
        kept_versions: pass.kept_versions.load(Relaxed),
        was_strict: keys.is_strict(),
    })
}
