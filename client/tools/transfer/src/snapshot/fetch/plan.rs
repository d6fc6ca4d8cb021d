//! Compares a directory with a snapshot, and decides what to write and to remove. Changes nothing.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use wmall_proto::ErrorCode;
use wmall_snapshot::{BLOCK_BYTES, Entry, EntryKind, compare_paths, is_below};

use super::file::{FileCost, FileJob, FileWork, Patch};
use super::options::FetchOptions;
use super::target::{Claim, VerifiedFile};
use crate::error::{TransferCode, TransferError};
use crate::snapshot::node_keys::is_irreplaceable;
use crate::snapshot::stamp::{Digest, LocalFile, digest};
use crate::snapshot::tasks::TaskQueue;
use crate::snapshot::walk::{LocalEntries, LocalKind, OutsideLinks, SourceDirectory};
use crate::tree::PathFilter;

const MAX_FILES_IN_FLIGHT: usize = 32;

#[derive(Default)]
pub(super) struct Plan {
    /// The claims once the removals are done.
    pub(super) claims: BTreeMap<String, Claim>,
    pub(super) patches: HashMap<String, Patch>,
    /// The paths to remove, parents first, and whether each is a directory.
    pub(super) removals: Vec<(String, bool)>,
    /// The large files among the removals that a new path could reuse, by the digest of their kind.
    pub(super) reusable: HashMap<Digest, String>,
    /// The large files to create.
    pub(super) large_creations: Vec<(String, Digest, FileCost)>,
    pub(super) has_writes: bool,
    pub(super) first_difference: Option<String>,
    pub(super) cost: FileCost,
    pub(super) freed_bytes: u64,
    /// The selected entries, and the regular files among them.
    pub(super) entries: u64,
    pub(super) files: u64,
    pub(super) bytes: u64,
    /// The number of files that stay although the snapshot lacks them, and the first of them.
    pub(super) foreign_files: u64,
    pub(super) first_foreign_file: Option<String>,
}

/// Returns whether the user has selected a path.
pub(super) fn is_selected(filter: &PathFilter, path: &str, is_directory: bool) -> bool {
    match is_directory {
        true => filter.selects(&format!("{path}/")),
        false => filter.selects(path),
    }
}

struct Comparison {
    path: String,
    kind: Digest,
    work: FileWork,
    cost: FileCost,
}

pub(super) struct Planner<'a> {
    job: &'a Arc<FileJob>,
    options: &'a FetchOptions,
    earlier_claims: BTreeMap<String, Claim>,
    /// The last local path at which the snapshot has something of another kind.
    obstacle: Option<String>,
    comparisons: TaskQueue<Comparison>,
    plan: Plan,
}

impl<'a> Planner<'a> {
    pub(super) fn new(
        job: &'a Arc<FileJob>,
        options: &'a FetchOptions,
        earlier_claims: BTreeMap<String, Claim>,
    ) -> Self {
        Self {
            job,
            options,
            earlier_claims,
            obstacle: None,
            comparisons: TaskQueue::new(MAX_FILES_IN_FLIGHT),
            plan: Plan::default(),
        }
    }

    /// Merges the directory's entries with the snapshot's, which have the same order.
    pub(super) async fn run(mut self) -> Result<Plan, TransferError> {
        let directory = SourceDirectory {
            path: self.options.directory.clone(),
            filter: PathFilter::default(),
            links: OutsideLinks::Keep,
        };
        let mut locals = LocalEntries::new(directory).await?;
        let mut entries = self.job.tree.entries();
        let mut next_local = locals.next().await?;
        let mut next_entry = entries.next().await?;

        while next_local.is_some() || next_entry.is_some() {
            let order = match (&next_local, &next_entry) {
                (Some((path, _)), Some(entry)) => compare_paths(path, &entry.path),
                _ => Ordering::Equal,
            };
            let local = next_local.take_if(|_| order.is_le());
            let entry = next_entry.take_if(|_| order.is_ge());
            if local.is_some() {
                next_local = locals.next().await?;
            }
            if entry.is_some() {
                next_entry = entries.next().await?;
            }

            let entry = entry.filter(|entry| {
                is_selected(
                    &self.options.filter,
                    &entry.path,
                    entry.kind == EntryKind::Directory,
                )
            });
            match (local, entry) {
                (Some((path, Ok(kind))), None) => self.plan_extra(path, &kind)?,
                // What cannot be read is not a fetch's own, and stays.
                (Some((_, Err(_))) | None, None) => {}
                (local, Some(entry)) => {
                    let local = local.map(|(_, kind)| kind).transpose()?;
                    self.plan_entry(entry, local).await?;
                }
            }
        }

        while let Some(comparison) = self.comparisons.next().await? {
            self.add_comparison(comparison);
        }
        Ok(self.plan)
    }

    async fn plan_entry(
        &mut self,
        entry: Entry,
        local: Option<LocalKind>,
    ) -> Result<(), TransferError> {
        self.plan.entries += 1;
        let mut local_file = None;
        let mut is_present = false;
        match (local, &entry.kind) {
            (None, _) => {}
            (Some(LocalKind::File(file)), EntryKind::File { .. }) => local_file = Some(file),
            (Some(LocalKind::Directory), EntryKind::Directory) => is_present = true,
            (Some(LocalKind::Link(own)), EntryKind::Link { target }) if own == *target => {
                is_present = true;
            }
            (Some(other), _) => {
                self.obstacle = Some(entry.path.clone());
                self.plan_extra(entry.path.clone(), &other)?;
            }
        }

        let claim = match entry.kind {
            EntryKind::Directory => Claim::Directory,
            EntryKind::Link { target }
                if !is_present
                    && !self.options.keeps_links
                    && may_lead_outside(&entry.path, &target) =>
            {
                let reason = format!(
                    "{:?} is a link to {target:?}, through which a node could write outside the directory",
                    entry.path
                );
                return Err(TransferError::new(ErrorCode::Unsafe, reason).with_hint(
                    "nothing was changed; add --keep-links to create the link, or --exclude",
                ));
            }
            EntryKind::Link { .. } => Claim::Link,
            EntryKind::File { .. } => return self.plan_file(entry, local_file).await,
        };
        if !is_present {
            self.plan.has_writes = true;
            self.plan.note_difference(&entry.path);
        }
        self.plan.claims.insert(entry.path, claim);
        Ok(())
    }

    async fn plan_file(
        &mut self,
        entry: Entry,
        local: Option<LocalFile>,
    ) -> Result<(), TransferError> {
        let kind = digest(&entry.kind);
        let path = entry.path;
        let EntryKind::File {
            is_executable,
            content,
        } = entry.kind
        else {
            return Ok(());
        };
        self.plan.files += 1;
        self.plan.bytes += content.size;

        let claim = self.earlier_claims.remove(&path);
        if let (Some(Claim::File(verified)), Some(local)) = (claim, local)
            && verified.kind == kind
            && verified.stamp.matches(local.stamp)
        {
            self.plan.claims.insert(path, Claim::File(verified));
            return Ok(());
        }

        let is_foreign = local.is_some_and(|file| !is_own(claim, &LocalKind::File(file)));
        let root = self.options.directory.clone();
        let job = self.job.clone();
        let comparing = async move {
            let (work, cost) = job.compare(&path, &content, is_executable, local).await?;
            if is_foreign && matches!(work, FileWork::Patch(_)) && is_irreplaceable(&root, &path) {
                let reason = format!(
                    "the snapshot would replace {:?}, which is a key or a validator's state",
                    root.join(path)
                );
                return Err(TransferError::new(ErrorCode::Unsafe, reason).with_hint(
                    "nothing was changed; keep the file with --exclude, or move it away",
                ));
            }
            Ok(Comparison {
                path,
                kind,
                work,
                cost,
            })
        };

        if let Some(comparison) = self.comparisons.push(comparing).await? {
            self.add_comparison(comparison);
        }
        Ok(())
    }

    fn add_comparison(&mut self, comparison: Comparison) {
        let Comparison {
            path,
            kind,
            work,
            cost,
        } = comparison;
        let plan = &mut self.plan;
        plan.cost.download_bytes += cost.download_bytes;
        plan.cost.disk_bytes += cost.disk_bytes;

        match work {
            FileWork::None(stamp) => {
                let claim = Claim::File(VerifiedFile { stamp, kind });
                plan.claims.insert(path, claim);
                return;
            }
            FileWork::Create if cost.download_bytes < BLOCK_BYTES / 4 => {}
            FileWork::Create => plan.large_creations.push((path.clone(), kind, cost)),
            FileWork::Patch(patch) => drop(plan.patches.insert(path.clone(), patch)),
        }
        plan.has_writes = true;
        plan.note_difference(&path);
        plan.claims.insert(path, Claim::UnfinishedFile);
    }

    /// Decides about something local that the selected part of the snapshot lacks.
    fn plan_extra(&mut self, path: String, local: &LocalKind) -> Result<(), TransferError> {
        let claim = self.earlier_claims.remove(&path);
        let is_directory = matches!(local, LocalKind::Directory);
        let obstacle = self.obstacle.as_deref();
        let is_obstacle = obstacle.is_some_and(|top| top == path || is_below(&path, top));
        let is_selected = is_selected(&self.options.filter, &path, is_directory);
        let is_file = matches!(local, LocalKind::File(_));
        if !is_obstacle && !is_selected {
            if is_file && matches!(claim, Some(Claim::UnfinishedFile)) {
                let reason = format!(
                    "an earlier fetch has not finished {path:?}, which is not selected now"
                );
                return Err(TransferError::new(ErrorCode::Unsafe, reason)
                    .with_hint("nothing was changed; select the file too, or remove it"));
            }
            self.plan.claims.extend(claim.map(|claim| (path, claim)));
            return Ok(());
        }

        self.plan.note_difference(&path);
        if !is_own(claim, local) {
            let is_key = is_file && is_irreplaceable(&self.options.directory, &path);
            if is_key && !is_obstacle {
                return Ok(());
            }
            if is_key || !(self.options.deletes && is_selected) {
                return self.keep_foreign(path, local, is_obstacle);
            }
        }

        if let LocalKind::File(file) = local {
            self.plan.freed_bytes += if file.is_linked {
                0
            } else {
                file.allocated_bytes
            };
            if let Some(Claim::File(verified)) = claim
                && verified.stamp.matches(file.stamp)
                && file.size >= BLOCK_BYTES / 4
            {
                self.plan.reusable.insert(verified.kind, path.clone());
            }
        }
        self.plan.removals.push((path, is_directory));
        Ok(())
    }

    fn keep_foreign(
        &mut self,
        path: String,
        local: &LocalKind,
        is_obstacle: bool,
    ) -> Result<(), TransferError> {
        if is_obstacle {
            let path = self.options.directory.join(path);
            let reason =
                format!("{path:?} is in the snapshot's way, and no fetch has put it there");
            let error = TransferError::new(TransferCode::NameConflict, reason);
            return Err(error.with_hint("nothing was changed; move it away, or add --delete"));
        }

        if matches!(local, LocalKind::File(file) if file.size > 0) && is_write_ahead_log(&path) {
            let path = self.options.directory.join(path);
            let reason = format!("a database would replay {path:?} on top of the snapshot");
            return Err(TransferError::new(ErrorCode::Unsafe, reason).with_hint(
                "nothing was changed; add --delete to discard what the node has written, or --exclude to keep the file",
            ));
        }

        if !matches!(local, LocalKind::Directory) {
            self.plan.foreign_files += 1;
            self.plan.first_foreign_file.get_or_insert(path);
        }
        Ok(())
    }
}

/// A `..` after a name counts too, because that name may be another link.
fn may_lead_outside(link: &str, target: &str) -> bool {
    let components = target.split('/').filter(|name| !matches!(*name, "" | "."));
    let levels_up = components.clone().take_while(|name| *name == "..").count();

    target.starts_with('/')
        || levels_up > link.matches('/').count()
        || components.skip(levels_up).any(|name| name == "..")
}

/// Recognises the logs of RocksDB, LevelDB, Pebble and SQLite.
fn is_write_ahead_log(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    let is_file_number =
        |stem: &str| stem.len() >= 6 && stem.bytes().all(|byte| byte.is_ascii_digit());
    name.strip_suffix(".log").is_some_and(is_file_number) || name.ends_with("-wal")
}

/// Returns whether a local entry is still what a fetch has written. A new owner or mode does not count as a change.
fn is_own(claim: Option<Claim>, local: &LocalKind) -> bool {
    match (claim, local) {
        (Some(Claim::File(verified)), LocalKind::File(file)) => {
            verified.stamp.identity == file.stamp.identity
        }
        (Some(Claim::UnfinishedFile), LocalKind::File(_))
        | (Some(Claim::Directory), LocalKind::Directory)
        | (Some(Claim::Link), LocalKind::Link(_)) => true,
        _ => false,
    }
}

impl Plan {
    fn note_difference(&mut self, path: &str) {
        self.first_difference.get_or_insert_with(|| path.into());
    }

    pub(super) fn has_changes(&self) -> bool {
        self.has_writes || !self.removals.is_empty()
    }

    pub(super) fn check_selection(&self) -> Result<(), TransferError> {
        if self.entries > 0 {
            return Ok(());
        }

        let error = TransferError::new(ErrorCode::NotFound, "no path of the snapshot is selected");
        Err(error.with_hint("check --include and --exclude"))
    }

    pub(super) fn check_space(&self, free_bytes: u64) -> Result<(), TransferError> {
        let needed = self.cost.disk_bytes.saturating_sub(self.freed_bytes);
        if needed <= free_bytes {
            return Ok(());
        }

        let [needed, free] = [needed, free_bytes].map(|bytes| bytes.div_ceil(1 << 20));
        let reason = format!("the fetch needs {needed} MiB of disk space, and {free} MiB are free");
        Err(TransferError::new(ErrorCode::DiskFull, reason)
            .with_hint("nothing was changed; free some space, or select paths with --include"))
    }
}
