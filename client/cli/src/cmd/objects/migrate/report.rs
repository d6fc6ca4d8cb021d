//! Counts what a migration covers, and collects its problems.

use std::collections::BTreeMap;
use std::io;

use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::{BucketName, FileId, ObjectName};

use super::snapshot::{Snapshot, is_pinned};
use crate::exit::Failure;
use crate::output::bytes;

/// A run stops after this many problems.
const MAX_PROBLEMS: u64 = 100;

/// The content of the old cluster, and what this run did with it.
#[derive(Default, Serialize, JsonSchema)]
#[schemars(rename = "Migration")]
pub(crate) struct Report {
    /// Whether the migration has finished. False for a dry run.
    pub(super) complete: bool,
    pools: u64,
    buckets: u64,
    users: u64,
    files: u64,
    /// Total size of the files in bytes, counted once per pool that stores them.
    pub(super) bytes: u64,
    objects: u64,
    /// Number of removed objects that can still be restored.
    removed_objects: u64,
    pins: u64,
    /// Bytes that this run transferred. The rest were already in the new cluster.
    pub(super) copied_bytes: u64,
    /// Number of files that `--skip-unreadable` left out.
    skipped_files: u64,
    /// Files that the operator allows to be skipped. Each is listed explicitly, so that an outage cannot
    /// cause healthy files to be omitted.
    #[serde(skip)]
    may_skip: Vec<FileId>,
    #[serde(skip)]
    problems: u64,
    /// Number of objects in each bucket that were omitted because their file was not copied.
    #[serde(skip)]
    pub(super) omitted: BTreeMap<BucketName, u64>,
}

impl Report {
    pub(super) fn count(
        snapshot: &Snapshot,
        now_ms: u64,
        may_skip: Vec<FileId>,
    ) -> io::Result<Self> {
        let buckets = snapshot.buckets()?;
        let mut report = Self {
            pools: snapshot.pools()?.len() as u64,
            buckets: buckets.len() as u64,
            users: snapshot.users()?.len() as u64,
            objects: buckets.iter().map(|bucket| bucket.objects).sum(),
            may_skip,
            ..Self::default()
        };
        for file in snapshot.files()? {
            let file = file?;
            report.files += 1;
            report.bytes += file.size * file.pools.len() as u64;
            report.pins += u64::from(is_pinned(file.pin, now_ms));
        }
        for removed in snapshot.removed()? {
            report.removed_objects += u64::from(removed?.2.due_ms > now_ms);
        }
        Ok(report)
    }

    /// Returns whether files may be skipped, in which case the new cluster may have fewer objects than the
    /// old one.
    pub(super) fn may_skip(&self) -> bool {
        !self.may_skip.is_empty()
    }

    /// Prints a problem that keeps the migration from finishing. The run continues, to find the others.
    pub(super) fn conflict(&mut self, problem: String) -> Result<(), Failure> {
        eprintln!("problem: {problem}");
        self.problems += 1;
        if self.problems < MAX_PROBLEMS {
            Ok(())
        } else {
            self.check()
        }
    }

    pub(super) fn unreadable_file(&mut self, file: FileId, why: &str) -> Result<(), Failure> {
        if !self.may_skip.contains(&file) {
            return self.conflict(format!(
                "the old cluster cannot read {file}: {why} (if the file is permanently lost, add \
                 --skip-unreadable {file})"
            ));
        }
        eprintln!("skipped file {file}: {why}");
        self.skipped_files += 1;
        Ok(())
    }

    pub(super) fn omit_object(
        &mut self,
        bucket: BucketName,
        name: &ObjectName,
        file: FileId,
    ) -> Result<(), Failure> {
        if self.may_skip.contains(&file) {
            eprintln!("skipped object {bucket}/{name}");
        } else {
            self.conflict(format!("the file of {bucket}/{name} was not copied"))?;
        }
        *self.omitted.entry(bucket).or_default() += 1;
        Ok(())
    }

    /// Fails if any problem has been reported.
    pub(super) fn check(&self) -> Result<(), Failure> {
        if self.problems == 0 {
            return Ok(());
        }
        let reason = format!(
            "the migration is not finished; problems listed above: {}",
            self.problems
        );
        Err(Failure::check("migration_incomplete", reason).hint(
            "check `wmall health` on the old cluster, resolve the problems and run the same command again; \
             if an earlier run completed, there is nothing to do",
        ))
    }

    pub(super) fn describe(&self) -> String {
        let outcome = match (self.complete, self.skipped_files) {
            (false, _) => "dry run: nothing was changed".into(),
            (true, 0) => "the migration is complete, and every file was verified".into(),
            (true, skipped) => {
                format!(
                    "the migration is complete, except for {skipped} unreadable files that were skipped"
                )
            }
        };
        let rows = [
            ("pools", self.pools.to_string()),
            ("buckets", self.buckets.to_string()),
            ("users", self.users.to_string()),
            (
                "files",
                format!(
                    "{} ({}; {} copied in this run)",
                    self.files,
                    bytes(self.bytes),
                    bytes(self.copied_bytes)
                ),
            ),
            ("objects", self.objects.to_string()),
            ("removed objects", self.removed_objects.to_string()),
            ("pins", self.pins.to_string()),
        ];
        rows.map(|(what, count)| format!("{what:<17}{count}\n"))
            .concat()
            + &outcome
    }
}
