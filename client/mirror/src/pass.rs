//! One pass of a mirror: copies what the destination lacks, and reports to the clusters.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use futures_util::TryStreamExt;
use schemars::JsonSchema;
use serde::Serialize;
use tokio::sync::Semaphore;
use wmall_client_store::ClientError;
use wmall_proto::health::MirrorReport;
use wmall_proto::{ErrorCode, PoolName};

use crate::index::Index;
use crate::listing::{Entry, paired};
use crate::object::{Listed, Object, Result, cid_of, error};
use crate::s3::{PART_BYTES, nested_mirror};
use crate::side::Side;

/// Objects that are compared or copied at the same time.
const CONCURRENT: usize = 32;
/// Objects of at least `PART_BYTES` that are copied at the same time.
const LARGE: u64 = 4;
const MAX_LISTED_FAILURES: usize = 1000;
const MAX_REPORTED_NAME: usize = 180;
/// After this many failures in a row, a pass checks that both sides still respond.
const FAILURES_PER_CHECK: u64 = 32;

/// How a mirror works.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct MirrorOptions {
    /// Removes the objects that the source lacks, unless there are more than this many.
    pub max_delete: Option<usize>,
    /// Reads the existing copies, and replaces those whose content has another CID.
    pub verify: bool,
    /// Only counts what a pass would do.
    pub dry_run: bool,
    /// The pool of a bucket that the mirror creates.
    pub pool: Option<PoolName>,
    /// Makes the clusters monitor the mirror, and warn beyond this lag.
    pub max_lag: Option<Duration>,
    /// A directory for the index of compared objects.
    pub cache: Option<PathBuf>,
}

/// The result of one pass of a mirror.
#[derive(Debug, Default, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct MirrorSummary {
    /// Number of objects that were copied.
    pub copied: u64,
    /// Their stored size in bytes.
    pub bytes: u64,
    /// Number of objects that the destination already had.
    pub unchanged: u64,
    /// Number of objects that were removed from the destination.
    pub removed: u64,
    /// Number of directory markers, of objects removed during the pass, and of files that a restore leaves out.
    pub skipped: u64,
    /// Number of objects that failed.
    pub failed: u64,
    /// The first 1,000 of them.
    pub failures: Vec<FailedObject>,
}

/// An object that a mirror could not copy or remove.
#[derive(Debug, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct FailedObject {
    /// Its name, without the mirror's prefix.
    pub name: String,
    /// The error's code.
    pub code: ErrorCode,
    /// The cause.
    pub reason: String,
}

impl std::ops::AddAssign for MirrorSummary {
    fn add_assign(&mut self, other: Self) {
        self.copied += other.copied;
        self.bytes += other.bytes;
        self.unchanged += other.unchanged;
        self.removed += other.removed;
        self.skipped += other.skipped;
        self.failed += other.failed;
        self.failures.extend(other.failures);
        self.failures.truncate(MAX_LISTED_FAILURES);
    }
}

impl MirrorSummary {
    fn fail(&mut self, name: String, why: &ClientError) {
        self.failed += 1;
        self.failures.push(FailedObject {
            name,
            code: why.code(),
            reason: why.to_string(),
        });
        self.failures.truncate(MAX_LISTED_FAILURES);
    }
}

enum Outcome {
    Copied(u64),
    Unchanged,
    Skipped,
    Surplus,
    Kept,
    Vanished,
}

/// Copies the current objects of a source to a destination.
pub struct Mirror {
    /// Names of the source that are not copied.
    pub(crate) excluded: BTreeSet<String>,
    pub(crate) source: Side,
    destination: Side,
    name: String,
    options: MirrorOptions,
    index: Option<Index>,
    window: Semaphore,
}

impl Mirror {
    /// Creates a mirror. Nothing is copied yet.
    ///
    /// # Errors
    ///
    /// `BadRequest` if neither side is a cluster, or one side contains the other.
    pub fn new(source: Side, destination: Side, options: MirrorOptions) -> Result<Self> {
        if source.is_s3() && destination.is_s3() {
            return Err(error(
                ErrorCode::BadRequest,
                "one side of a mirror must be a cluster",
                "name its bucket without s3://",
            ));
        }
        if source.label.starts_with(&destination.label)
            || destination.label.starts_with(&source.label)
        {
            return Err(error(
                ErrorCode::BadRequest,
                "the source and the destination overlap",
                "name another cluster with --source-config or --dest-config",
            ));
        }
        let name = format!("from {} to {}", source.label, destination.label);
        let index = options
            .cache
            .as_ref()
            .filter(|_| !options.verify)
            .and_then(|cache| Index::open(cache, &name));
        Ok(Self {
            excluded: BTreeSet::new(),
            source,
            destination,
            name,
            options,
            index,
            window: Semaphore::new((LARGE * PART_BYTES) as usize),
        })
    }

    /// Makes one pass. An object that fails does not stop the others.
    ///
    /// # Errors
    ///
    /// Fails if a side cannot be listed, or the destination cannot take the source's keyring. `Unsafe` if too many objects
    /// would be removed; the others have been copied then.
    pub async fn pass(&self) -> Result<MirrorSummary> {
        let started = Instant::now();
        self.prepare().await?;
        // Monitoring must not keep the data from being copied. The last report shows its error.
        let _ = self.report(None).await;
        let mut summary = MirrorSummary::default();
        let mut surplus = Vec::new();
        let mut failures_in_a_row = 0;
        let mut has_vanished = false;
        let max_delete = self.options.max_delete.unwrap_or(0);
        let entries = paired([self.source.list(), self.destination.list()]);
        let mut outcomes = std::pin::pin!(
            entries
                .map_ok(async |entry| Ok(Box::pin(self.handle(entry)).await))
                .try_buffer_unordered(CONCURRENT)
        );
        while let Some((name, outcome)) = outcomes.try_next().await? {
            failures_in_a_row = if outcome.is_ok() {
                0
            } else {
                failures_in_a_row + 1
            };
            match outcome {
                Ok(Outcome::Copied(bytes)) => {
                    summary.copied += 1;
                    summary.bytes += bytes;
                }
                Ok(Outcome::Unchanged) => summary.unchanged += 1,
                Ok(Outcome::Vanished) => {
                    summary.skipped += 1;
                    has_vanished = true;
                }
                Ok(Outcome::Skipped) => summary.skipped += 1,
                Ok(Outcome::Surplus) if surplus.len() <= max_delete => surplus.push(name),
                Ok(Outcome::Surplus | Outcome::Kept) => {}
                Err(why) => summary.fail(name, &why),
            }
            if failures_in_a_row == FAILURES_PER_CHECK {
                failures_in_a_row = 0;
                self.prepare().await?;
            }
        }
        self.index.iter().for_each(Index::flush);
        // The source's key may have been rotated during the pass.
        self.prepare().await?;
        // An object that is missing may be the one that replaces a surplus one.
        if summary.failed == 0 && !has_vanished {
            self.remove(surplus, max_delete, &mut summary).await?;
        }
        if summary.failed == 0
            && let Err(why) = self.report(Some(started.elapsed())).await
        {
            summary.fail("(the report for `wmall health`)".into(), &why);
        }
        Ok(summary)
    }

    async fn prepare(&self) -> Result<()> {
        let settings = self.source.settings().await?;
        if self.options.dry_run {
            Ok(())
        } else {
            self.destination
                .prepare(&settings, self.options.pool.as_ref())
                .await
        }
    }

    async fn report(&self, completed_in: Option<Duration>) -> Result<()> {
        let Some(max_lag) = self.options.max_lag.filter(|_| !self.options.dry_run) else {
            return Ok(());
        };
        let report = MirrorReport {
            max_lag_ms: max_lag.as_millis() as u64,
            completed_in_ms: completed_in.map(|time| time.as_millis() as u64),
        };
        let name = &self.name[..self.name.floor_char_boundary(MAX_REPORTED_NAME)];
        self.source
            .report(name, Some(report.clone()))
            .await
            .and(self.destination.report(name, Some(report)).await)
    }

    async fn handle(&self, entry: Entry) -> (String, Result<Outcome>) {
        match entry {
            Entry::Source(listed, copy) => (
                listed.name.clone(),
                self.copy(&listed, copy.as_deref()).await,
            ),
            Entry::Surplus(name) => (name.clone(), self.confirm_surplus(&name).await),
        }
    }

    async fn confirm_surplus(&self, name: &str) -> Result<Outcome> {
        if self.options.max_delete.is_none() || self.source.describe(name).await?.is_some() {
            return Ok(Outcome::Kept);
        }
        match (self.destination.describe(name).await?, nested_mirror(name)) {
            (Some(_), _) => Ok(Outcome::Surplus),
            (None, None) => Ok(Outcome::Kept),
            (None, Some(directory)) => {
                let reason = format!(
                    "the destination contains another mirror in {directory}/, so nothing is removed"
                );
                Err(error(
                    ErrorCode::Unsafe,
                    reason,
                    "give each bucket a prefix of its own",
                ))
            }
        }
    }

    async fn copy(&self, listed: &Listed, copy_version: Option<&str>) -> Result<Outcome> {
        let name = &listed.name;
        let index = self.index.as_ref().zip(copy_version);
        if index.is_some_and(|(index, version)| index.matches(listed, version)) {
            return Ok(Outcome::Unchanged);
        }
        if name.is_empty() || self.excluded.contains(name) {
            return Ok(Outcome::Skipped);
        }
        let (original, copy) =
            tokio::join!(self.source.describe(name), self.destination.describe(name));
        let original = match original? {
            Some(original) => original,
            None if listed.is_empty => return Ok(Outcome::Skipped),
            None if !self.source.is_s3() => return Ok(Outcome::Vanished),
            None => {
                return Err(error(
                    ErrorCode::NotFound,
                    "it was just removed, or its key has a control character, `//`, a `/` at either end, or a directory `.`, `..` or `.wmall`",
                    "rename it, or copy it to a gateway with an S3 client",
                ));
            }
        };
        let copy = match copy {
            Err(why) if why.code() == ErrorCode::Corrupt => None,
            copy => copy?.filter(|copy| copy.is_copy_of(&original)),
        };
        if copy.is_some() && !self.options.verify {
            index.inspect(|(index, version)| index.add(listed, version));
            return Ok(Outcome::Unchanged);
        }
        let _room = self
            .window
            .acquire_many(original.size.min(PART_BYTES) as u32)
            .await;
        if let Some(copy) = copy
            && self.has_same_content(name, &original, &copy).await?
        {
            return Ok(Outcome::Unchanged);
        }
        if !self.options.dry_run {
            self.destination
                .write(name, &original, self.source.read(name, &original).await?)
                .await?;
        }
        Ok(Outcome::Copied(original.size))
    }

    async fn has_same_content(&self, name: &str, original: &Object, copy: &Object) -> Result<bool> {
        let expected = match original.cid {
            Some(cid) => cid,
            None => cid_of(self.source.read(name, original).await?, original.chunk_size).await?,
        };
        Ok(cid_of(
            self.destination.read(name, copy).await?,
            original.chunk_size,
        )
        .await?
            == expected)
    }

    async fn remove(
        &self,
        surplus: Vec<String>,
        max: usize,
        summary: &mut MirrorSummary,
    ) -> Result<()> {
        if surplus.len() > max {
            let reason = format!(
                "the source lacks more than {max} objects of the destination, so none was removed"
            );
            return Err(error(
                ErrorCode::Unsafe,
                reason,
                "check that the source is complete; if it is, raise --max-delete",
            ));
        }
        if !surplus.is_empty() && summary.copied + summary.unchanged == 0 {
            return Err(error(
                ErrorCode::Unsafe,
                "the source has no readable object, so nothing was removed",
                "check the order of SOURCE and DEST",
            ));
        }
        for name in surplus {
            match if self.options.dry_run {
                Ok(())
            } else {
                self.destination.remove(&name).await
            } {
                Ok(()) => summary.removed += 1,
                Err(why) => summary.fail(name, &why),
            }
        }
        Ok(())
    }
}
