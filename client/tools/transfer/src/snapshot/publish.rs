//! Publishes a directory under a name.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::ids::to_hex;
use wmall_proto::pool::RETAIN_FOREVER_MS;
use wmall_proto::{ErrorCode, FileId};
use wmall_snapshot::{Catalog, Labels, Snapshot, check_labels};

use super::cache::ContentCache;
use super::errors::cannot;
use super::node_keys::{is_named_like_key, key_in_public_bucket};
use super::observer::SnapshotObserver;
use super::prune::Commit;
use super::repository::{Repository, with_retries};
use super::scan::{Scanner, Survey};
use super::stamp::digest;
use super::tasks::blocking;
use super::uploader::Uploader;
use super::walk::{LocalKind, SourceDirectory};
use crate::error::TransferError;
use crate::local_files::file_open_for_writing_below;

/// Signs a message with the publisher's key. It may block.
pub type Signer = Arc<dyn Fn(&[u8]) -> Result<[u8; 64], String> + Send + Sync>;

pub struct PublishOptions {
    pub directory: SourceDirectory,
    pub labels: Labels,
    /// A new rule for how many snapshots are kept: a number, or `Some(None)` for all.
    pub keep: Option<Option<NonZeroU32>>,
    pub signer: Option<Signer>,
    /// Where the content of unchanged files is remembered.
    pub cache_directory: Option<PathBuf>,
    /// Whether to read the files that look unchanged too.
    pub rereads: bool,
    /// Whether a public bucket may get files that look like keys.
    pub allows_keys: bool,
}

/// The result of a publication.
#[derive(Debug, Serialize, JsonSchema)]
pub struct PublishSummary {
    pub cid: FileId,
    /// The number of regular files.
    pub files: u64,
    /// The total size of the files.
    pub bytes: u64,
    /// The bytes that were read, because their files were new or had changed.
    pub read_bytes: u64,
    /// The bytes that were sent, because the cluster lacked them.
    pub sent_bytes: u64,
    /// The earlier snapshots that the rule `keep` has removed.
    pub removed: Vec<FileId>,
}

pub async fn publish(
    repository: &Repository,
    options: PublishOptions,
    observer: Arc<dyn SnapshotObserver>,
) -> Result<PublishSummary, TransferError> {
    check_labels(&options.labels)?;
    let is_public = repository
        .client
        .is_public(repository.bucket.clone())
        .await?;
    let survey = survey_directory(&options, is_public, &*observer).await?;

    // A protected snapshot stays listed. With no end to the protection, the list would outgrow its limit.
    let protection_ms = Some(repository.protection_ms().await?);
    let listed_ms = protection_ms
        .filter(|ms| *ms != RETAIN_FOREVER_MS)
        .unwrap_or(0);

    let mut read_bytes = 0;
    let mut sent_bytes = 0;
    let mut began_ms = None;
    let attempt = async || {
        let (claim, mut catalog) = repository.claim().await?;
        let is_retry = began_ms.is_some();
        let published_ms = *began_ms.get_or_insert(claim.written_ms);
        let was_signed = catalog
            .snapshots
            .last()
            .is_some_and(|last| last.signature.is_some());
        if was_signed && options.signer.is_none() && !is_retry {
            observer.warn("the last snapshot was signed, and this one is not, so fetches with --publisher will reject it");
        }

        let rereads = options.rereads && !is_retry;
        let cache = open_cache(repository, &options, rereads, &*observer).await;
        let uploader = Arc::new(Uploader::new(repository.clone(), catalog.clone()).await?);
        let scanner = Scanner::new(
            options.directory.clone(),
            observer.clone(),
            Some(uploader.clone()),
            cache.clone(),
            is_public && !options.allows_keys,
        );
        let (cid, root) = scanner.scan(&survey).await?;
        read_bytes += scanner.read_bytes.load(Relaxed);
        sent_bytes += uploader.sent_bytes.load(Relaxed);
        drop((scanner, uploader));

        // Stale records only take space.
        let _ = blocking(move || Ok(cache.map(|cache| cache.prune()))).await;
        if is_retry {
            check_not_overtaken(&catalog, cid, published_ms)?;
        }

        let mut snapshot = Snapshot {
            cid,
            bucket: repository.bucket.to_string(),
            name: repository.name.clone(),
            published_ms,
            labels: options.labels.clone(),
            files: root.files(),
            bytes: root.bytes(),
            exclusive_bytes: 0,
            signature: None,
        };
        if let Some(signer) = &options.signer {
            snapshot.set_signature(sign(signer.clone(), snapshot.signed_bytes()).await?);
        }
        catalog.keep = options.keep.unwrap_or(catalog.keep);
        catalog.add(snapshot);
        let expired =
            catalog.expire(|old| claim.written_ms < old.published_ms.saturating_add(listed_ms));
        let removed = Vec::from_iter(expired.iter().map(|expired| expired.cid));

        let commit = Commit {
            repository,
            claim,
            catalog,
            adds_snapshot: true,
            purge: false,
        };
        commit.run(&*observer).await?;
        Ok(PublishSummary {
            cid,
            files: root.files(),
            bytes: root.bytes(),
            read_bytes,
            sent_bytes,
            removed,
        })
    };
    with_retries(attempt).await
}

async fn sign(signer: Signer, message: Vec<u8>) -> Result<[u8; 64], TransferError> {
    let failed = |why| {
        TransferError::new(
            ErrorCode::Unavailable,
            format!("the key cannot sign: {why}"),
        )
        .with_hint("run the command again; the blocks are already stored")
    };
    blocking(move || signer(&message).map_err(failed)).await
}

/// Fails if a publication that began after `began_ms` has completed, because this one would pass for the newer.
fn check_not_overtaken(catalog: &Catalog, cid: FileId, began_ms: u64) -> Result<(), TransferError> {
    let newest = catalog.snapshots.last();
    let Some(later) = newest.filter(|newest| newest.published_ms > began_ms && newest.cid != cid)
    else {
        return Ok(());
    };

    let reason = format!(
        "a publication that began later has completed, with {}",
        later.cid
    );
    Err(TransferError::new(ErrorCode::Changed, reason)
        .with_hint("if this directory is the newer one, run the command again"))
}

async fn survey_directory(
    options: &PublishOptions,
    is_public: bool,
    observer: &dyn SnapshotObserver,
) -> Result<Survey, TransferError> {
    let visit = |path: &str, kind: &LocalKind| {
        match kind {
            LocalKind::Special => observer.warn(&format!(
                "{path:?} is left out, because it is a socket, a pipe or a device"
            )),
            LocalKind::File(_) if is_named_like_key(path) && !options.allows_keys => {
                let error = key_in_public_bucket(path);
                if is_public {
                    return Err(error);
                }
                observer.warn(&error.reason);
            }
            _ => {}
        }
        Ok(())
    };

    let root = options.directory.path.clone();
    if let Some(path) = blocking(move || Ok(file_open_for_writing_below(&root))).await? {
        observer.warn(&format!("a process has {path:?} open for writing; the files of a running database may be inconsistent"));
    }

    // Nightly publications of an unmounted disk would displace every good snapshot.
    let survey = Survey::of(&options.directory, visit).await?;
    if survey.files == 0 {
        let reason = format!("{:?} has no files", options.directory.path);
        let error = TransferError::new(ErrorCode::Unsafe, reason);
        return Err(error.with_hint("check the path, and that the disk is mounted"));
    }
    Ok(survey)
}

async fn open_cache(
    repository: &Repository,
    options: &PublishOptions,
    rereads: bool,
    observer: &dyn SnapshotObserver,
) -> Option<Arc<ContentCache>> {
    let name = to_hex(&digest(&(&repository.bucket, &repository.name)));
    let path = options.cache_directory.as_ref()?.join(name);

    let opening = move || ContentCache::open(path.clone(), rereads).map_err(cannot("write", &path));
    let cache = blocking(opening).await.inspect_err(|error| {
        observer.warn(&format!("every file is read again: {}", error.reason));
    });
    cache.ok().map(Arc::new)
}
