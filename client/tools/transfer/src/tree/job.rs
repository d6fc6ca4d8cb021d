//! The settings and limits that all files of a command share, and the pool of tasks that works on them.

mod workers;

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::Semaphore;
use wmall_client_store::{Client, PutOptions, SealKeys, Source};
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;
use wmall_proto::file::ObjectRecord;
use wmall_proto::{BucketName, ErrorCode, ObjectName};

pub(super) use self::workers::FileWorkerPool;
use super::content::{self, FileStamp};
use super::filter::PathFilter;
use crate::error::{TransferCode, TransferError};

/// Largest file that is held in memory whole. Larger files are streamed.
pub(super) const MAX_SMALL_FILE_BYTES: u64 = 1 << 20;
/// Maximum number of threads that read or write local files.
const MAX_THREADS: usize = 16;

/// A bucket, and a prefix that is empty or ends with a slash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemotePrefix {
    pub bucket: BucketName,
    pub prefix: String,
}

impl RemotePrefix {
    /// Rejects a prefix under which `get -r` of the whole bucket could not restore the files.
    pub fn check_for_upload(&self) -> Result<(), TransferError> {
        match self
            .prefix
            .split_terminator('/')
            .any(|part| matches!(part, "" | "." | ".."))
        {
            true => Err(TransferError::usage_error(format!(
                "the prefix {:?} has an empty, `.` or `..` component",
                self.prefix
            ))),
            false => Ok(()),
        }
    }

    pub(super) fn bucket_and_object_name(
        &self,
        name: &str,
    ) -> Result<(BucketName, ObjectName), TransferError> {
        let invalid = |error| {
            TransferError::new(TransferCode::BadName, format!("{error}"))
                .with_hint("rename the file")
        };
        Ok((
            self.bucket.clone(),
            ObjectName::new(format!("{}{name}", self.prefix)).map_err(invalid)?,
        ))
    }
}

/// The direction of a transfer. An upload changes the bucket, and a download changes the directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Upload,
    Download,
}

/// The settings and resources that all files of one transfer share.
pub(super) struct TransferJob {
    pub(super) client: Client,
    pub(super) directory: PathBuf,
    pub(super) remote: RemotePrefix,
    pub(super) filter: PathFilter,
    /// Options for every upload, without the object name.
    pub(super) put: PutOptions,
    pub(super) dry_run: bool,
    /// Files that must exist in the source (`--require`). If one is missing, the source's disk may
    /// not be mounted, and nothing is changed.
    pub(super) markers: Vec<String>,
    pub(super) min_age: Option<std::time::Duration>,
    pub(super) purges_grown: bool,
    /// Whether to upload an unchanged file again if its object is encrypted with an older key of
    /// the bucket.
    pub(super) renews_key: bool,
    /// Whether a download fetches the version of an object that it has listed, or fails. Otherwise it follows changes.
    pub(super) keeps_listed_versions: bool,
    /// The files that are known to be unchanged. Set only if the job makes several passes.
    pub(super) match_cache: Option<UnchangedFileCache>,
    threads: Semaphore,
}

impl TransferJob {
    pub(super) fn new(client: Client, directory: PathBuf, remote: RemotePrefix) -> Self {
        let filter = PathFilter::default();
        let put = PutOptions::default();
        let threads = Semaphore::new(MAX_THREADS);
        Self {
            client,
            directory,
            remote,
            filter,
            put,
            dry_run: false,
            markers: Vec::new(),
            min_age: None,
            purges_grown: false,
            renews_key: false,
            keeps_listed_versions: false,
            match_cache: None,
            threads,
        }
    }

    /// Fails if the source lacks any file in `markers`, the files named with `--require`. A missing
    /// one suggests that the source's disk is not mounted.
    pub(super) async fn check_required_files(
        &self,
        direction: Direction,
    ) -> Result<(), TransferError> {
        for marker in &self.markers {
            let exists = match direction {
                Direction::Upload => self.directory.join(marker).is_file(),
                Direction::Download => self.chunk_size_of(marker).await?.is_some(),
            };
            if !exists {
                return Err(TransferError::new(
                    ErrorCode::Unsafe,
                    format!("the source lacks the file {marker:?}, so nothing was changed"),
                )
                .with_hint(
                    "--require is relative to the source; check both, and that the disk is mounted",
                ));
            }
        }

        Ok(())
    }

    /// Runs local I/O on a blocking thread.
    pub(super) async fn run_blocking_io<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let _thread = self.threads.acquire().await.map_err(io::Error::other)?;
        wmall_tasks::blocking(work)
            .await
            .map_err(io::Error::other)?
    }

    /// Returns whether a local file has the content of an object, by computing its CID. A file that cannot be read
    /// counts as different.
    pub(super) async fn file_matches_object(
        &self,
        name: &str,
        stamp: FileStamp,
        object: &ObjectRecord,
    ) -> Result<bool, TransferError> {
        if stamp.size != object.size {
            return Ok(false);
        }

        let key = (name, stamp, object.file);
        if self
            .match_cache
            .as_ref()
            .is_some_and(|matches| matches.contains(key))
        {
            return Ok(true);
        }

        // A match may be cached only if the file's timestamps were reliable during the whole read,
        // so check the file's age before reading it.
        let at_rest = !stamp.is_recent();
        let same = self.file_starts_with_object_content(name, object).await?;
        self.match_cache
            .iter()
            .filter(|_| same && at_rest)
            .for_each(|matches| matches.add(key));
        Ok(same)
    }

    /// Returns whether a local file starts with the content of an object, whichever key the object
    /// is sealed with.
    pub(super) async fn file_starts_with_object_content(
        &self,
        name: &str,
        object: &ObjectRecord,
    ) -> Result<bool, TransferError> {
        let path = self.directory.join(name);
        let default_chunk_size = self.put.chunk_size.unwrap_or(DEFAULT_CHUNK_SIZE);
        let keys = self.client.seal_keys(&self.remote.bucket).await?;
        if self
            .has_cid(&path, object, default_chunk_size, keys.clone())
            .await
        {
            return Ok(true);
        }

        // The CID also depends on the chunk size and the key, so retry with the object's own.
        let Some(chunk_size) = self.chunk_size_of(name).await? else {
            return Ok(false);
        };
        let keys = match keys {
            Some(keys) => Some(self.client.sealed_with(keys, object.file).await?),
            None if chunk_size == default_chunk_size => return Ok(false),
            None => None,
        };
        Ok(self.has_cid(&path, object, chunk_size, keys).await)
    }

    /// Returns whether an object is sealed with a key other than its bucket's newest.
    pub(super) async fn is_sealed_with_old_key(
        &self,
        object: &ObjectRecord,
    ) -> Result<bool, TransferError> {
        let Some(keys) = self.client.seal_keys(&self.remote.bucket).await? else {
            return Ok(false);
        };
        Ok(keys.ids().last() != Some(&self.client.key_id(object.file).await?))
    }

    async fn has_cid(
        &self,
        path: &Path,
        object: &ObjectRecord,
        chunk_size: u32,
        keys: Option<SealKeys>,
    ) -> bool {
        let path = path.to_path_buf();
        let size = object.size;
        let cid = self
            .run_blocking_io(move || {
                content::file_cid(&content::open_regular_file(&path)?, size, chunk_size, keys)
            })
            .await;
        cid.is_ok_and(|cid| cid == Some(object.file))
    }

    /// Returns the chunk size of an object, on which its CID depends, or `None` if the object is gone.
    pub(super) async fn chunk_size_of(&self, name: &str) -> Result<Option<u32>, TransferError> {
        let (bucket, name) = self.remote.bucket_and_object_name(name)?;
        match self.client.manifest(&Source::Object(bucket, name)).await {
            Ok((manifest, _)) => Ok(Some(manifest.chunk_size())),
            Err(error) if error.code() == ErrorCode::NotFound => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}

/// Remembers which files matched their objects, so that `--watch` does not hash them in every pass. Holds a
/// 64-bit hash per file, for the current and the previous pass.
#[derive(Default)]
pub(super) struct UnchangedFileCache {
    hasher: RandomState,
    passes: Mutex<[HashSet<u64>; 2]>,
}

type UnchangedFileKey<'a> = (&'a str, FileStamp, wmall_proto::FileId);

impl UnchangedFileCache {
    fn lock_hashes_by_pass(&self) -> MutexGuard<'_, [HashSet<u64>; 2]> {
        self.passes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, key: UnchangedFileKey<'_>) {
        self.lock_hashes_by_pass()[0].insert(self.hasher.hash_one(key));
    }

    /// Returns whether the file matched in the previous pass, and if so remembers it for the next.
    fn contains(&self, key: UnchangedFileKey<'_>) -> bool {
        let found = self.lock_hashes_by_pass()[1].contains(&self.hasher.hash_one(key));
        if found {
            self.add(key);
        }
        found
    }

    pub(super) fn start_pass(&self) {
        let [current, previous] = &mut *self.lock_hashes_by_pass();
        *previous = std::mem::take(current);
    }
}
