//! Publishes a directory under a name.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::ids::to_hex;
use wmall_proto::lifecycle::{Action, LifecycleRule, RuleVersions};
use wmall_proto::{ErrorCode, FileId};
use wmall_snapshot::{Labels, Snapshot, check_labels, layout};

use super::cache::ContentCache;
use super::errors::cannot;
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

/// The files in which geth, reth and CometBFT keep keys beside their databases.
const KEY_FILE_NAMES: [&str; 6] = [
    "discovery-secret",
    "jwt.hex",
    "jwtsecret",
    "node_key.json",
    "nodekey",
    "priv_validator_key.json",
];

pub struct PublishOptions {
    pub directory: SourceDirectory,
    pub labels: Labels,
    /// A new rule for how many snapshots are kept: a number, or `Some(None)` for all.
    pub keep: Option<Option<NonZeroU32>>,
    /// The publisher's secret key.
    pub secret: Option<[u8; 32]>,
    /// Where the content of unchanged files is remembered.
    pub cache_directory: Option<PathBuf>,
    /// Whether to read the files that look unchanged too.
    pub rereads: bool,
    /// Whether a public bucket may get files that are named like a node's keys.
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
    check_blocks_do_not_expire(repository).await?;
    let survey = survey_directory(repository, &options, &*observer).await?;
    let cache = open_cache(repository, &options, &*observer).await;

    let mut read_bytes = 0;
    let mut sent_bytes = 0;
    let attempt = async || {
        let (claim, mut catalog) = repository.claim().await?;
        let uploader = Arc::new(Uploader::new(repository.clone(), catalog.clone()).await?);
        let scanner = Scanner::new(
            options.directory.clone(),
            observer.clone(),
            Some(uploader.clone()),
            cache.clone(),
        );
        let (cid, root) = scanner.scan(&survey).await?;
        read_bytes += scanner.read_bytes.load(Relaxed);
        sent_bytes += uploader.sent_bytes.load(Relaxed);
        drop((scanner, uploader));

        let mut snapshot = Snapshot {
            cid,
            name: repository.name.clone(),
            published_ms: claim.written_ms,
            labels: options.labels.clone(),
            files: root.files(),
            bytes: root.bytes(),
            exclusive_bytes: 0,
            signature: None,
        };
        if let Some(secret) = options.secret {
            snapshot.sign(secret);
        }
        catalog.keep = options.keep.unwrap_or(catalog.keep);
        catalog.add(snapshot);
        let removed = Vec::from_iter(catalog.expire().iter().map(|expired| expired.cid));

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
    let summary = with_retries(attempt).await?;

    // Stale records only take space.
    let _ = blocking(move || Ok(cache.map(|cache| cache.prune()))).await;
    Ok(summary)
}

/// A block is written once and used by later snapshots, so its age says nothing about whether it is needed.
async fn check_blocks_do_not_expire(repository: &Repository) -> Result<(), TransferError> {
    let Repository { bucket, name, .. } = repository;
    let own = format!("{name}{}", layout::SEPARATOR);
    let expires_blocks = |rule: &LifecycleRule| {
        let prefix = &rule.objects.prefix;
        rule.action == Action::Expire
            && !rule.filter.is_disabled
            && rule.filter.tags.is_empty()
            && !matches!(rule.filter.versions, RuleVersions::Noncurrent { .. })
            && (own.starts_with(prefix) || prefix.starts_with(&own))
    };

    let rules = repository.client.lifecycle(bucket.clone()).await?;
    let Some(LifecycleRule { id, .. }) = rules.into_iter().find(expires_blocks) else {
        return Ok(());
    };
    let reason = format!("the lifecycle rule {id:?} would expire blocks that are still in use");
    Err(TransferError::new(ErrorCode::Unsafe, reason).with_hint(
        "publish outside the rule's prefix, or remove the rule; --keep removes old snapshots",
    ))
}

fn is_key_file(path: &str) -> bool {
    let mut names = path.rsplit('/');
    let name = names.next().unwrap_or_default();
    KEY_FILE_NAMES.contains(&name) || names.next() == Some("keystore")
}

async fn survey_directory(
    repository: &Repository,
    options: &PublishOptions,
    observer: &dyn SnapshotObserver,
) -> Result<Survey, TransferError> {
    let bucket = repository.bucket.clone();
    let is_public = repository.client.is_public(bucket).await?;
    let visit = |path: &str, kind: &LocalKind| {
        match kind {
            LocalKind::Special => observer.warn(&format!(
                "{path:?} is left out, because it is a socket, a pipe or a device"
            )),
            LocalKind::File(_) if is_key_file(path) && !options.allows_keys => {
                let reason = format!("{path:?} seems to be a secret key");
                if is_public {
                    let hint = "the bucket is public: leave the file out with --exclude, or add --allow-keys";
                    return Err(TransferError::new(ErrorCode::Unsafe, reason).with_hint(hint));
                }
                observer.warn(&reason);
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
    observer: &dyn SnapshotObserver,
) -> Option<Arc<ContentCache>> {
    let name = to_hex(&digest(&(&repository.bucket, &repository.name)));
    let path = options.cache_directory.as_ref()?.join(name);
    let rereads = options.rereads;

    let opening = move || ContentCache::open(path.clone(), rereads).map_err(cannot("write", &path));
    let cache = blocking(opening).await.inspect_err(|error| {
        observer.warn(&format!("every file is read again: {}", error.reason));
    });
    cache.ok().map(Arc::new)
}
