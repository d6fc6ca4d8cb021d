//! Copies a running cluster of the first release (format 1) into a current one.
//!
//! 1. A metadata snapshot of the old cluster lists its content.
//! 2. Every file is streamed into a staging bucket, one per pool, and read back.
//! 3. Objects, removed versions and pins are imported with their original times.
//! 4. Snapshots from before and after the import must show that the old cluster has not changed.
//! 5. Scopes, retention and quotas are applied, and the staging buckets are removed.
//!
//! Every step is idempotent, and the new cluster holds all progress, so running the command again resumes it.
//! Nothing that the new cluster had before is overwritten or removed. Retention comes last because it cannot be
//! undone.

mod copy;
mod references;
mod report;
mod snapshot;
mod source;
mod tasks;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use wmall_client_store::Client;
use wmall_proto::ids::to_hex;
use wmall_proto::pool::{Bucket, BucketChange, BucketRules};
use wmall_proto::release::IMPORTS;
use wmall_proto::rpc::Condition;
use wmall_proto::{BucketName, ErrorCode, FileId, PoolName};
use wmall_runtime::ScratchFolder;
use wmall_runtime::clock::now_ms;

use crate::error::TransferError;
use copy::CopyOutcome;
use report::MigrationReport;
use snapshot::{OldBucket, OldFile, OldPool, Snapshot};
use source::{OldCluster, snapshot_error};
use tasks::for_each_concurrent;

pub use report::{MigrationEvent, MigrationSummary};

/// The options of [`migrate`].
pub struct MigrationOptions {
    /// The `wmall` binary that the old cluster runs.
    pub old_binary: PathBuf,
    /// An admin's client configuration for the old cluster.
    pub old_config: PathBuf,
    /// Number of files to copy concurrently.
    pub jobs: usize,
    pub dry_run: bool,
    /// Files to skip if the old cluster cannot read them.
    pub skip_unreadable: Vec<FileId>,
}

/// Maximum amount by which the old cluster's clock may be ahead of this machine's, in milliseconds.
const MAX_CLOCK_SKEW_MS: u64 = 600_000;

struct Migration {
    old: Arc<OldCluster>,
    new: Client,
    snapshot: Snapshot,
    pools: Vec<OldPool>,
    buckets: Vec<OldBucket>,
    /// The staging bucket of each old pool.
    staging: BTreeMap<u16, BucketName>,
}

/// Copies the old cluster into the cluster of `client`, or resumes an earlier run.
pub async fn migrate(
    client: Client,
    options: MigrationOptions,
    on_event: &mut dyn FnMut(MigrationEvent),
) -> Result<MigrationSummary, TransferError> {
    let scratch = ScratchFolder::beside(&std::env::temp_dir().join("wmall-migrate"));
    let scratch = scratch
        .map_err(|e| TransferError::local_io_error("cannot create a temporary directory", &e))?;

    let old = OldCluster {
        binary: options.old_binary,
        config: options.old_config,
    };
    let snapshot = old.save_snapshot(&scratch.path().join("before")).await?;
    let mut report =
        MigrationReport::from_snapshot(&snapshot, now_ms(), options.skip_unreadable, on_event)
            .map_err(snapshot_error)?;

    let migration = Migration::new(old, client, snapshot)?;
    let Migration {
        old, new, snapshot, ..
    } = &migration;

    migration.check_new_cluster_compatible(&mut report).await?;
    warn_of_chunks_served_as_files(snapshot, &mut report)?;

    if !options.dry_run {
        migration.create_pools_and_buckets().await?;
        migration.copy_files(options.jobs, &mut report).await?;
        let advice = "stop all writes to the old cluster and run the same command again; files that were already \
             copied are skipped";
        check_old_cluster_unchanged(
            snapshot,
            old.save_snapshot(&scratch.path().join("copied")).await?,
            advice,
        )?;

        report.emit_event(MigrationEvent::Importing);
        references::import_removed_versions(new, snapshot, now_ms()).await?;
        references::import_objects(new, snapshot, &mut report).await?;
        references::import_pins(new, snapshot, now_ms()).await?;
        let advice = "stop all writes to the old cluster and run the same command again; if anything was removed \
             from it, start over with an empty new cluster, because imports are never undone";
        check_old_cluster_unchanged(
            snapshot,
            old.save_snapshot(&scratch.path().join("imported")).await?,
            advice,
        )?;

        migration.check_object_counts(&mut report).await?;
        migration.apply_scopes_and_bucket_rules().await?;
        migration.remove_staging_buckets().await?;
        report.summary.complete = true;
    }

    Ok(report.summary)
}

fn check_old_cluster_unchanged(
    before: &Snapshot,
    after: Snapshot,
    advice: &str,
) -> Result<(), TransferError> {
    let cutoff_ms = now_ms() + MAX_CLOCK_SKEW_MS;
    if before.digest(cutoff_ms).map_err(snapshot_error)?
        == after.digest(cutoff_ms).map_err(snapshot_error)?
    {
        return Ok(());
    }

    Err(TransferError::new(
        ErrorCode::Changed,
        "the migration is not finished, because the old cluster changed while it was being copied",
    )
    .with_hint(advice))
}

/// Warns if the old cluster's metadata was rebuilt. After a rebuild, the first release also served every
/// chunk as a file, and there is no record of which ones were really uploaded as files.
fn warn_of_chunks_served_as_files(
    snapshot: &Snapshot,
    report: &mut MigrationReport<'_>,
) -> Result<(), TransferError> {
    let count = snapshot
        .count_chunks_served_as_files()
        .map_err(snapshot_error)?;
    if count > 0 {
        report.emit_event(MigrationEvent::Warning(format!("the old cluster's metadata was rebuilt, so it serves {count} chunks of other files under CIDs of \
             their own; those CIDs are not migrated unless you `get` and `put` them"
        )));
    }
    Ok(())
}

impl Migration {
    fn new(old: OldCluster, new: Client, snapshot: Snapshot) -> Result<Self, TransferError> {
        let pools = snapshot.pools().map_err(snapshot_error)?;
        let buckets = snapshot.buckets().map_err(snapshot_error)?;

        let mut staging = BTreeMap::new();
        for pool in &pools {
            let name = BucketName::new(format!(
                "migrate-{}-{}",
                to_hex(&snapshot.cluster[..8]),
                pool.id
            ));
            staging.insert(pool.id, name.map_err(TransferError::usage_error)?);
        }

        Ok(Self {
            old: Arc::new(old),
            new,
            snapshot,
            pools,
            buckets,
            staging,
        })
    }

    fn pool_name(&self, id: u16) -> Result<&PoolName, TransferError> {
        let pool = self
            .pools
            .iter()
            .find(|pool| pool.id == id)
            .map(|pool| &pool.name);
        pool.ok_or_else(|| {
            TransferError::new(
                ErrorCode::Corrupt,
                format!("the old cluster's snapshot lacks pool {id}"),
            )
        })
    }

    async fn buckets_of_new_cluster(&self) -> Result<BTreeMap<BucketName, Bucket>, TransferError> {
        Ok(self
            .new
            .buckets()
            .await?
            .into_iter()
            .map(|bucket| (bucket.name.clone(), bucket))
            .collect())
    }

    /// Rejects a new cluster whose feature level is too low, or whose existing buckets or users conflict with
    /// the old cluster's.
    async fn check_new_cluster_compatible(
        &self,
        report: &mut MigrationReport<'_>,
    ) -> Result<(), TransferError> {
        let mut status = self.new.status().await?;
        // A cluster that has just been created is at level 0 until its first leader has set one.
        for _ in 0..100 {
            if status.feature_level > 0 {
                break;
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
            status = self.new.status().await?;
        }

        if status.feature_level < IMPORTS {
            let reason = format!(
                "the new cluster is at feature level {}, but migration needs level {IMPORTS}",
                status.feature_level
            );
            return Err(TransferError::new(ErrorCode::Unsupported, reason)
                .with_hint("`wmall upgrade finalize`"));
        }

        for old in &self.pools {
            if let Some(new) = status.pools.iter().find(|new| {
                new.name == old.name && (new.scheme, new.pg_bits) != (old.scheme, old.pg_bits)
            }) {
                report.emit_event(MigrationEvent::Warning(format!(
                    "pool {} already exists in the new cluster and stays {} with {} placement \
                     groups; in the old cluster it is {} with {}",
                    old.name,
                    new.scheme,
                    1u64 << new.pg_bits,
                    old.scheme,
                    1u64 << old.pg_bits
                )));
            }
        }

        let existing = self.buckets_of_new_cluster().await?;
        let is_resumed = self
            .staging
            .values()
            .any(|name| existing.contains_key(name));
        for old in &self.buckets {
            let Some(new) = existing.get(&old.name) else {
                continue;
            };

            let pool = self.pool_name(old.pool)?;
            if !status
                .pools
                .iter()
                .any(|known| known.id == new.pool && known.name == *pool)
            {
                report.add_problem(format!(
                    "bucket {} already exists in the new cluster, but not in pool {pool}",
                    old.name
                ))?;
            } else if !is_resumed && new.objects != 0 && new.objects != old.objects {
                report.add_problem(format!(
                    "bucket {} already exists in the new cluster, with different objects",
                    old.name
                ))?;
            } else if new.rules != old.rules && new.rules != BucketRules::default() {
                report.add_problem(format!(
                    "bucket {} already exists in the new cluster, with different rules",
                    old.name
                ))?;
            } else if new.rules.retention_ms > 0
                && new.objects < old.objects
                && !report.may_skip_files()
            {
                report.add_problem(format!(
                    "bucket {} already has a retention period in the new cluster, so it accepts no imports",
                    old.name
                ))?;
            }
        }

        let users = self.new.users().await?;
        for old in self.snapshot.users().map_err(snapshot_error)? {
            if users.iter().any(|new| {
                new.name == old.name && !new.scopes.is_empty() && new.scopes != old.scopes
            }) {
                let name = old.name;
                report.add_problem(format!(
                    "user {name} has different scopes in the new cluster; clear them with `wmall user set \
                     {name}`"
                ))?;
            }
        }

        report.check_no_problems()
    }

    async fn create_pools_and_buckets(&self) -> Result<(), TransferError> {
        let existing = self.new.pools().await?;
        for pool in self
            .pools
            .iter()
            .filter(|old| existing.iter().all(|new| new.name != old.name))
        {
            self.new
                .create_pool(pool.name.clone(), pool.scheme, pool.pg_bits)
                .await
                .map_err(|error| {
                    let hint = format!(
                        "add data nodes, or create the pool {} yourself with another scheme",
                        pool.name
                    );
                    TransferError::from(error).with_hint(hint)
                })?;
        }

        let existing = self.buckets_of_new_cluster().await?;
        let transient = BucketRules {
            undelete_ms: 0,
            ..BucketRules::default()
        };
        let staging = self
            .staging
            .iter()
            .map(|(pool, name)| (name, *pool, transient));
        let plain = self
            .buckets
            .iter()
            .map(|bucket| (&bucket.name, bucket.pool, BucketRules::default()));

        for (name, pool, rules) in staging
            .chain(plain)
            .filter(|(name, ..)| !existing.contains_key(*name))
        {
            self.new
                .create_bucket(name.clone(), Some(self.pool_name(pool)?), rules)
                .await?;
        }

        Ok(())
    }

    async fn copy_files(
        &self,
        jobs: usize,
        report: &mut MigrationReport<'_>,
    ) -> Result<(), TransferError> {
        report.emit_event(MigrationEvent::Copying {
            bytes: report.summary.bytes,
        });

        let start = |file: OldFile| {
            let old = self.old.clone();
            let new = self.new.clone();
            let buckets: Vec<_> = file
                .pools
                .iter()
                .filter_map(|pool| self.staging.get(pool).cloned())
                .collect();
            async move {
                let mut outcomes = Vec::new();
                for staging in buckets {
                    outcomes.push(copy::copy_to_staging_bucket(&old, &new, &file, staging).await?);
                }
                Ok((file, outcomes))
            }
        };

        let finish = |(file, outcomes): (OldFile, Vec<CopyOutcome>)| {
            report.emit_event(MigrationEvent::Copied {
                bytes: file.size * file.pools.len() as u64,
            });
            for outcome in outcomes {
                match outcome {
                    CopyOutcome::New(bytes) => report.summary.copied_bytes += bytes,
                    // A file that is gone is assumed to have expired. If a user removed it instead,
                    // the comparison of snapshots after the copy detects that.
                    CopyOutcome::Present | CopyOutcome::Expired => {}
                    CopyOutcome::Unreadable(why) => {
                        return report.record_unreadable_file(file.id, &why);
                    }
                }
            }
            Ok(())
        };

        for_each_concurrent(
            self.snapshot.files().map_err(snapshot_error)?,
            jobs,
            start,
            finish,
        )
        .await
    }

    /// Compares each bucket's object count with the old cluster's. All old objects have been imported by now,
    /// so a higher count means that the bucket also contains other objects.
    async fn check_object_counts(
        &self,
        report: &mut MigrationReport<'_>,
    ) -> Result<(), TransferError> {
        let found = self.buckets_of_new_cluster().await?;
        for OldBucket { name, objects, .. } in &self.buckets {
            let expected = objects.saturating_sub(report.omitted.get(name).copied().unwrap_or(0));
            let found = found.get(name).map_or(0, |bucket| bucket.objects);
            if found != expected {
                report.add_problem(format!(
                    "bucket {name} has {found} objects in the new cluster instead of {expected}; compare `wmall ls` \
                     on both, and `wmall rm --purge` the extra ones"
                ))?;
            }
        }

        report.check_no_problems()
    }

    async fn apply_scopes_and_bucket_rules(&self) -> Result<(), TransferError> {
        for user in self.snapshot.users().map_err(snapshot_error)? {
            self.new.set_scopes(user).await?;
        }

        for OldBucket { name, rules, .. } in &self.buckets {
            let change = BucketChange {
                retention_ms: Some(rules.retention_ms),
                undelete_ms: Some(rules.undelete_ms),
                max_objects: Some(rules.max_objects),
                max_bytes: Some(rules.max_bytes),
            };
            self.new.change_bucket(name.clone(), change).await?;
        }

        Ok(())
    }

    async fn remove_staging_buckets(&self) -> Result<(), TransferError> {
        for bucket in self.staging.values() {
            let mut more = true;
            while more {
                let page;
                (page, more) = self
                    .new
                    .list(bucket.clone(), String::new(), None, 1000)
                    .await?;

                // Remove the objects without purging them, because each purge would add a line to
                // the audit log.
                let remove = |name| {
                    let new = self.new.clone();
                    let bucket = bucket.clone();
                    async move { Ok(new.remove(bucket, name, Condition::None, false).await?) }
                };
                for_each_concurrent(page.into_iter().map(|entry| Ok(entry.name)), 32, remove, Ok)
                    .await?;
            }

            self.new.remove_bucket(bucket.clone(), true).await?;
        }
        Ok(())
    }
}
