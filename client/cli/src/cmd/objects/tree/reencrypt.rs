//! `wmall seal reencrypt`: counts a sealed bucket's objects by key, and moves them to the current key.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};

use schemars::JsonSchema;
use serde::Serialize;
use wmall_client::{KeyringChange, SealKeys};
use wmall_proto::file::TrashEntry;
use wmall_proto::ids::to_hex;
use wmall_proto::versions::{KEPT_MS, Versioning};
use wmall_proto::{BucketName, ErrorCode, FileId};

use super::compare::Objects;
use super::job::{Job, Remote, Workers};
use super::report::{Outcome, Report, TransferSummary};
use super::versions::{ALL_VERSIONS, Versions};
use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::output::table;

#[derive(Debug, clap::Args)]
pub(crate) struct ReencryptArgs {
    /// Name of the bucket.
    bucket: BucketName,
    /// Only count the objects and removed versions of each key.
    #[arg(long, conflicts_with_all = ["purge_removed", "strict"])]
    dry_run: bool,
    /// Permanently delete the removed and replaced versions that have an earlier key, except those that versioning keeps.
    #[arg(long)]
    purge_removed: bool,
    /// As the owner, then make readers reject all objects that release 0.2.0 writes. This cannot be undone.
    #[arg(long)]
    strict: bool,
}

/// What one key has sealed.
#[derive(Clone, Default, Serialize, JsonSchema)]
struct KeyUse {
    objects: u64,
    removed_versions: u64,
}

/// The result of `seal reencrypt`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Reencrypted {
    current_key: String,
    /// The counts after the command, by key id. `unknown` counts the files that no key of the bucket has sealed.
    keys: BTreeMap<String, KeyUse>,
    summary: TransferSummary,
}

struct Pass {
    job: Arc<Job>,
    /// The ids of the keys, the current one last.
    ids: Vec<[u8; 8]>,
    purges: bool,
    /// Number of noncurrent versions with an earlier key.
    kept: AtomicU64,
    counts: Mutex<BTreeMap<String, KeyUse>>,
}

impl Pass {
    fn current(&self) -> [u8; 8] {
        self.ids.last().copied().unwrap_or_default()
    }

    fn count(&self, id: [u8; 8], add: impl FnOnce(&mut KeyUse)) {
        let key = if self.ids.contains(&id) {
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

    async fn object(
        self: Arc<Self>,
        name: String,
        file: FileId,
        size: u64,
    ) -> Result<Outcome, Failure> {
        let id = self.job.client.key_id(file).await?;
        if id == self.current() || self.job.dry_run {
            self.count(id, |key| key.objects += 1);
            return Ok(Outcome::Unchanged);
        }
        let (bucket, name) = self.job.remote.object(&name)?;
        let moved = match self.ids.contains(&id) {
            true => self.job.client.reencrypt(&bucket, &name).await.map_err(Failure::from),
            false => Err(Failure::check("corrupt", "no key of the bucket has sealed it")
                .hint("if another copy of the keyring has the key, add it with `wmall seal restore --from`")),
        };
        self.count(if moved.is_ok() { self.current() } else { id }, |key| {
            key.objects += 1
        });
        moved.map(|()| Outcome::Uploaded(size))
    }

    async fn version(self: Arc<Self>, name: String, entry: TrashEntry) -> Result<Outcome, Failure> {
        let id = match self.job.client.key_id(entry.record.object.file).await {
            Err(error) if error.code() == ErrorCode::NotFound => {
                return Ok(Outcome::Skipped("it has expired"));
            }
            id => id?,
        };
        let is_kept = entry.record.due_ms == KEPT_MS;
        self.kept
            .fetch_add((is_kept && id != self.current()).into(), Relaxed);
        if id == self.current() || is_kept || !self.purges || !self.ids.contains(&id) {
            self.count(id, |key| key.removed_versions += 1);
            return Ok(Outcome::Unchanged);
        }
        let (bucket, name) = self.job.remote.object(&name)?;
        Ok(self
            .job
            .client
            .purge(bucket, vec![(name, entry.version)])
            .await
            .map(|()| Outcome::Removed)?)
    }

    async fn run(self: &Arc<Self>, workers: &mut Workers) -> Result<(), Failure> {
        let mut objects = Objects::new(&self.job);
        while let Some((name, object)) = objects.next().await? {
            workers
                .start(name, Some(object.size), |name, _| {
                    self.clone().object(name, object.file, object.size)
                })
                .await?;
        }
        workers.finish().await?;
        let mut versions = Versions::new(&self.job, ALL_VERSIONS);
        while let Some((name, entry)) = versions.next().await? {
            workers
                .start(name, Some(entry.record.object.size), |name, _| {
                    self.clone().version(name, entry)
                })
                .await?;
        }
        Ok(())
    }
}

/// Returns the bucket's keys. A key of release 0.2.0 is rotated first, so that the objects get bindings.
async fn keys(job: &Job) -> Result<SealKeys, Failure> {
    let bucket = &job.remote.bucket;
    let read = async || {
        job.client
            .seal_keys(bucket)
            .await?
            .ok_or_else(|| Failure::usage(format!("bucket {bucket} is not sealed")))
    };
    if !job.dry_run && !job.client.supports_attributes().await? {
        return Err(Failure::check("unsupported", "this needs feature level 7")
            .hint("run `wmall upgrade finalize`"));
    }
    if !job.dry_run && !read().await?.binds() {
        job.client
            .change_keyring(bucket, KeyringChange::Rotate(Vec::new()))
            .await?;
    }
    read().await
}

pub(crate) async fn reencrypt(context: &Context, args: ReencryptArgs) -> Result<(), Failure> {
    let remote = Remote {
        bucket: args.bucket.clone(),
        prefix: String::new(),
    };
    let mut job = Job::new(context.connect().await?, PathBuf::new(), remote);
    job.dry_run = args.dry_run;
    if !args.dry_run
        && matches!(
            job.client.versioning(args.bucket.clone()).await?,
            Versioning::Locking(Some(_))
        )
    {
        return Err(Failure::check(
            "locked",
            "the bucket's default retention would lock every rewritten object again",
        )
        .hint("remove the default with S3's PutObjectLockConfiguration while this runs"));
    }
    let keys = keys(&job).await?;
    if args.strict {
        // Running writers use an earlier key for up to two seconds. Their objects must be in the listing.
        tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    }
    let pass = Arc::new(Pass {
        job: Arc::new(job),
        ids: keys.ids(),
        purges: args.purge_removed,
        kept: 0.into(),
        counts: Mutex::default(),
    });
    let report = Report::new(context.format, false, context.quiet);
    let (summary, ended) =
        super::run(&pass.job, report, async |workers| pass.run(workers).await).await?;
    ended?;
    let counts = pass
        .counts
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .clone();
    let shown = Reencrypted {
        current_key: to_hex(&pass.current()),
        keys: counts,
        summary,
    };
    context.format.print(&shown, |shown| {
        let row = |(id, key): (&String, &KeyUse)| {
            let state = if *id == shown.current_key {
                "current"
            } else {
                "earlier"
            };
            vec![
                id.clone(),
                state.into(),
                key.objects.to_string(),
                key.removed_versions.to_string(),
            ]
        };
        format!(
            "{}\n\n{}",
            table(
                &["key", "", "objects", "removed versions"],
                shown.keys.iter().map(row)
            ),
            shown.summary.text()
        )
    })?;
    shown.summary.verdict()?;
    let kept = pass.kept.load(Relaxed);
    if kept > 0 {
        let what = format!("{kept} noncurrent versions keep an earlier key until they are deleted");
        if args.strict && !keys.is_strict() {
            return Err(Failure::check(
                "unsafe",
                format!("{what}, and --strict could make them unreadable"),
            )
            .hint("delete them first, with a lifecycle rule or `wmall rm -r --removed`"));
        }
        eprintln!("warning: {what}");
    } else if !args.dry_run && shown.keys.keys().any(|id| *id != shown.current_key) {
        eprintln!(
            "warning: removed versions keep an earlier key until they expire, or until --purge-removed"
        );
    }
    if shown.summary.has_changes() {
        context.confirm("take a new metadata backup, because earlier ones list only the old files");
    }
    if args.strict && !keys.is_strict() {
        pass.job
            .client
            .change_keyring(&args.bucket, KeyringChange::RequireBinding)
            .await?;
    }
    pass.job.client.close().await;
    Ok(())
}
