//! Counts what a migration covers, and collects its problems.

use std::collections::BTreeMap;
use std::io;

use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::{BucketName, FileId, ObjectName};

use super::snapshot::{Snapshot, is_pinned};
use crate::error::{TransferCode, TransferError};

/// A run stops after this many problems.
const MAX_PROBLEMS: u64 = 100;

/// What a running migration tells its caller.
pub enum MigrationEvent {
    /// A difference between the clusters that does not stop the migration.
    Warning(String),
    /// A problem that keeps the migration from finishing.
    Problem(String),
    /// A file or object that was left out, as the operator has allowed.
    Skipped(String),
    /// Copying starts. The files have this total size.
    Copying { bytes: u64 },
    /// One more file of this size is done.
    Copied { bytes: u64 },
    /// All files are copied, and their names are imported next.
    Importing,
}

/// The content of the old cluster, and what this run did with it.
#[derive(Default, Serialize, JsonSchema)]
#[schemars(rename = "Migration")]
pub struct MigrationSummary {
    /// Whether the migration has finished. False for a dry run.
    pub complete: bool,
    pub pools: u64,
    pub buckets: u64,
    pub users: u64,
    pub files: u64,
    /// Total size of the files in bytes, counted once per pool that stores them.
    pub bytes: u64,
    pub objects: u64,
    /// Number of removed objects that can still be restored.
    pub removed_objects: u64,
    pub pins: u64,
    /// Bytes that this run transferred. The rest were already in the new cluster.
    pub copied_bytes: u64,
    /// Number of files that `--skip-unreadable` left out.
    pub skipped_files: u64,
}

/// The summary and the problems of a running migration.
pub(super) struct MigrationReport<'a> {
    pub(super) summary: MigrationSummary,
    on_event: &'a mut dyn FnMut(MigrationEvent),
    /// Files that the operator allows to be skipped. Each is listed explicitly, so that an outage cannot
    /// cause healthy files to be omitted.
    may_skip: Vec<FileId>,
    problems: u64,
    /// Number of objects in each bucket that were omitted because their file was not copied.
    pub(super) omitted: BTreeMap<BucketName, u64>,
}

impl<'a> MigrationReport<'a> {
    /// Starts a report by counting the snapshot's content.
    pub(super) fn from_snapshot(
        snapshot: &Snapshot,
        now_ms: u64,
        may_skip: Vec<FileId>,
        on_event: &'a mut dyn FnMut(MigrationEvent),
    ) -> io::Result<Self> {
        let buckets = snapshot.buckets()?;
        let mut summary = MigrationSummary {
            pools: snapshot.pools()?.len() as u64,
            buckets: buckets.len() as u64,
            users: snapshot.users()?.len() as u64,
            objects: buckets.iter().map(|bucket| bucket.objects).sum(),
            ..MigrationSummary::default()
        };

        for file in snapshot.files()? {
            let file = file?;
            summary.files += 1;
            summary.bytes += file.size * file.pools.len() as u64;
            summary.pins += u64::from(is_pinned(file.pin, now_ms));
        }
        for removed in snapshot.removed_versions()? {
            summary.removed_objects += u64::from(removed?.2.due_ms > now_ms);
        }

        Ok(Self {
            summary,
            on_event,
            may_skip,
            problems: 0,
            omitted: BTreeMap::new(),
        })
    }

    pub(super) fn emit_event(&mut self, event: MigrationEvent) {
        (self.on_event)(event);
    }

    /// Returns whether files may be skipped, in which case the new cluster may have fewer objects than the
    /// old one.
    pub(super) fn may_skip_files(&self) -> bool {
        !self.may_skip.is_empty()
    }

    /// Reports a problem that keeps the migration from finishing. The run continues, to find the others.
    pub(super) fn add_problem(&mut self, problem: String) -> Result<(), TransferError> {
        self.emit_event(MigrationEvent::Problem(problem));
        self.problems += 1;
        if self.problems < MAX_PROBLEMS {
            Ok(())
        } else {
            self.check_no_problems()
        }
    }

    pub(super) fn record_unreadable_file(
        &mut self,
        file: FileId,
        why: &str,
    ) -> Result<(), TransferError> {
        if !self.may_skip.contains(&file) {
            return self.add_problem(format!(
                "the old cluster cannot read {file}: {why} (if the file is permanently lost, add \
                 --skip-unreadable {file})"
            ));
        }

        self.emit_event(MigrationEvent::Skipped(format!("file {file}: {why}")));
        self.summary.skipped_files += 1;
        Ok(())
    }

    pub(super) fn omit_object(
        &mut self,
        bucket: BucketName,
        name: &ObjectName,
        file: FileId,
    ) -> Result<(), TransferError> {
        if self.may_skip.contains(&file) {
            self.emit_event(MigrationEvent::Skipped(format!("object {bucket}/{name}")));
        } else {
            self.add_problem(format!("the file of {bucket}/{name} was not copied"))?;
        }
        *self.omitted.entry(bucket).or_default() += 1;
        Ok(())
    }

    /// Fails if any problem has been reported.
    pub(super) fn check_no_problems(&self) -> Result<(), TransferError> {
        if self.problems == 0 {
            return Ok(());
        }

        let reason = format!(
            "the migration is not finished; problems listed above: {}",
            self.problems
        );
        Err(TransferError::new(TransferCode::MigrationIncomplete, reason).with_hint(
            "check `wmall health` on the old cluster, resolve the problems and run the same command again; \
             if an earlier run completed, there is nothing to do",
        ))
    }
}
