//! Makes a local directory match a snapshot.
//!
//! A fetch first compares, and changes nothing until it knows that the update fits. It then marks the directory as
//! incomplete, removes what is outdated, and patches files in place. The mark goes once everything is durable.
//!
//! The snapshot is untrusted. Every write goes through directory descriptors that follow no symbolic link.

mod file;
mod options;
mod plan;
mod target;

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::fs::{AtFlags, Mode};
use rustix::io::Errno;
use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::{ErrorCode, FileId};
use wmall_snapshot::{Entry, EntryKind};

use self::file::{FileJob, Patch};
pub use self::options::FetchOptions;
use self::plan::{Plan, Planner, is_selected};
use self::target::{Claim, State, Target, VerifiedFile};
use super::address::OpenSnapshot;
use super::errors::cannot;
use super::observer::SnapshotObserver;
use super::stamp::{Stamp, digest};
use super::tasks::{TaskQueue, blocking};
use crate::error::TransferError;
use crate::local_files::{file_open_for_writing_below, open_parent_directory, unlink};
use crate::tree::PathFilter;

const MAX_FILES_IN_FLIGHT: usize = 32;
/// How often finished files are made durable and recorded.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(30);

/// The result of a fetch.
#[derive(Debug, Serialize, JsonSchema)]
pub struct FetchSummary {
    pub cid: FileId,
    /// The number of selected regular files.
    pub files: u64,
    /// The total size of those files.
    pub bytes: u64,
    /// The bytes of content that the directory lacked.
    pub fetched_bytes: u64,
    /// The files and links that were removed.
    pub removed_files: u64,
    /// The files other than keys that remain although the snapshot lacks them, because no fetch has written them.
    pub foreign_files: u64,
}

pub async fn fetch(
    snapshot: &OpenSnapshot,
    options: FetchOptions,
    observer: Arc<dyn SnapshotObserver>,
) -> Result<FetchSummary, TransferError> {
    let root = options.directory.clone();
    let opening = move || Target::lock(&root).map(|target| (target.load_state(), target));
    let (earlier, target) = blocking(opening).await?;
    let target = Arc::new(target);
    let signed = check_not_older(snapshot, earlier.signed)?;

    observer.start_phase("compare", 0);
    let tree = snapshot.tree.clone();
    let job = FileJob::new(
        tree,
        observer.clone(),
        options.directory.clone(),
        options.bytes_per_second,
    );
    let planner = Planner::new(&job, &options, earlier.claims);
    let plan = planner.run().await?;
    plan.check_selection()?;

    let locked = target.clone();
    let (mut plan, state) = blocking(move || prepare(&locked, plan, signed)).await?;

    observer.start_phase("fetch", plan.cost.download_bytes);
    let mut writer = Writer {
        job,
        target: target.clone(),
        state,
        patches: std::mem::take(&mut plan.patches),
        unrecorded: Vec::new(),
        recorded_at: Instant::now(),
    };
    if plan.has_writes {
        writer.write_entries(&options.filter).await?;
    }

    let finishing = move || {
        let saved = target.save_state(&writer.state);
        let finished = saved.and_then(|()| target.mark_complete());
        finished.map_err(cannot("write to", &target.path))
    };
    blocking(finishing).await?;

    if let Some(first) = &plan.first_foreign_file {
        observer.warn(&format!(
            "the directory also has files that the snapshot lacks, such as {first:?} ({} in all); --delete removes them",
            plan.foreign_files
        ));
    }
    let removals = plan.removals.iter();
    Ok(FetchSummary {
        cid: snapshot.tree.cid(),
        files: plan.files,
        bytes: plan.bytes,
        fetched_bytes: plan.cost.download_bytes,
        removed_files: removals.filter(|(_, is_directory)| !is_directory).count() as u64,
        foreign_files: plan.foreign_files,
    })
}

/// Returns a path at which a directory differs from a snapshot. Changes nothing.
pub async fn find_difference(
    snapshot: &OpenSnapshot,
    directory: PathBuf,
    observer: Arc<dyn SnapshotObserver>,
) -> Result<Option<String>, TransferError> {
    observer.start_phase("compare", 0);
    let job = FileJob::new(snapshot.tree.clone(), observer, directory.clone(), None);
    let options = FetchOptions {
        directory,
        filter: PathFilter::default(),
        deletes: true,
        keeps_links: true,
        bytes_per_second: None,
    };

    let plan = Planner::new(&job, &options, BTreeMap::new()).run().await?;
    Ok(plan.first_difference)
}

/// Rejects a server that offers an old signed snapshot, or one of another name, as the newest.
/// Returns the publication to remember.
fn check_not_older(
    snapshot: &OpenSnapshot,
    earlier: Option<(String, u64)>,
) -> Result<Option<(String, u64)>, TransferError> {
    let Some(offered) = &snapshot.signed else {
        return Ok(earlier);
    };

    let reason = match earlier.filter(|_| snapshot.is_newest) {
        Some((name, _)) if name != offered.published_as() => {
            format!(
                "the directory has a snapshot of {name:?}, and the source offers one of {:?}",
                offered.published_as()
            )
        }
        Some((_, at_ms)) if at_ms > offered.published_ms => {
            "the source's snapshot is older than the directory's".into()
        }
        _ => return Ok(Some((offered.published_as(), offered.published_ms))),
    };
    let hint = format!(
        "use another source, or accept it with --cid {}",
        offered.cid
    );
    Err(TransferError::new(ErrorCode::Unsafe, reason).with_hint(hint))
}

/// Makes the last checks, marks the directory, and carries out the renames and removals.
fn prepare(
    target: &Target,
    mut plan: Plan,
    signed: Option<(String, u64)>,
) -> Result<(Plan, State), TransferError> {
    let root = &target.path;
    let failed = cannot("write to", root);
    let has_changes = plan.has_changes();
    if has_changes {
        plan.check_space(target.free_bytes().map_err(failed)?)?;
        check_not_in_use(root)?;
        target.mark_incomplete().map_err(failed)?;
    }

    for (path, kind, cost) in std::mem::take(&mut plan.large_creations) {
        // If something is still in the way, the file is downloaded instead.
        if let Some(from) = plan.reusable.remove(&kind)
            && let Ok(stamp) = rename(root, &from, &path)
        {
            let claim = Claim::File(VerifiedFile { stamp, kind });
            plan.claims.insert(path, claim);
            plan.cost.download_bytes -= cost.download_bytes;
        }
    }

    for (path, is_directory) in plan.removals.iter().rev() {
        let flags = match is_directory {
            true => AtFlags::REMOVEDIR,
            false => AtFlags::empty(),
        };
        match unlink(root, path, flags) {
            // The file was renamed, or the directory has files that stay.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::DirectoryNotEmpty
                ) => {}
            removed => removed.map_err(cannot("remove", &root.join(path)))?,
        }
    }

    // The paths are claimed before they are written, so that a later fetch may remove what a killed one has left.
    let claims = std::mem::take(&mut plan.claims);
    let state = State { claims, signed };
    if has_changes {
        target.save_state(&state).map_err(failed)?;
    }
    Ok((plan, state))
}

fn check_not_in_use(root: &Path) -> Result<(), TransferError> {
    let Some(path) = file_open_for_writing_below(root) else {
        return Ok(());
    };
    let reason = format!("a process has {path:?} open for writing");
    Err(TransferError::new(ErrorCode::Unsafe, reason)
        .with_hint("nothing was changed; stop the node first, or fetch into another directory"))
}

fn rename(root: &Path, from: &str, to: &str) -> io::Result<Stamp> {
    let (old_directory, old) = open_parent_directory(root, from, false)?;
    let (new_directory, new) = open_parent_directory(root, to, true)?;
    let flags = rustix::fs::RenameFlags::NOREPLACE;
    rustix::fs::renameat_with(old_directory, old, new_directory, new, flags)?;
    Ok(Stamp::of(&root.join(to).symlink_metadata()?))
}

/// Creates a link to `link_target`, or a directory. The plan has removed anything else at the path.
fn create_link_or_directory(root: &Path, path: &str, link_target: Option<&str>) -> io::Result<()> {
    let (directory, name) = open_parent_directory(root, path, true)?;
    let created = match link_target {
        Some(target) => rustix::fs::symlinkat(target, directory, name),
        None => rustix::fs::mkdirat(directory, name, Mode::from_raw_mode(0o777)),
    };
    match created {
        Ok(()) | Err(Errno::EXIST) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Writes what a plan found missing.
struct Writer {
    job: Arc<FileJob>,
    target: Arc<Target>,
    state: State,
    patches: HashMap<String, Patch>,
    /// The finished files that may not be durable yet.
    unrecorded: Vec<(String, VerifiedFile)>,
    recorded_at: Instant,
}

impl Writer {
    async fn write_entries(&mut self, filter: &PathFilter) -> Result<(), TransferError> {
        let tree = self.job.tree.clone();
        let mut entries = tree.entries();
        let mut tasks = TaskQueue::new(MAX_FILES_IN_FLIGHT);

        while let Some(entry) = entries.next().await? {
            let is_current = matches!(self.state.claims.get(&entry.path), Some(Claim::File(_)));
            if is_current || !is_selected(filter, &entry.path, entry.kind == EntryKind::Directory) {
                continue;
            }

            let patch = self.patches.remove(&entry.path);
            let root = self.target.path.clone();
            let writing = write_entry(self.job.clone(), root, entry, patch);
            let finished = tasks.push(writing).await?;
            self.record(finished.flatten()).await?;
        }
        while let Some(finished) = tasks.next().await? {
            self.record(finished).await?;
        }
        Ok(())
    }

    async fn record(&mut self, file: Option<(String, VerifiedFile)>) -> Result<(), TransferError> {
        let Some((path, file)) = file else {
            return Ok(());
        };
        self.state.claims.insert(path.clone(), Claim::File(file));
        self.unrecorded.push((path, file));
        if self.recorded_at.elapsed() < CHECKPOINT_INTERVAL {
            return Ok(());
        }

        let files = std::mem::take(&mut self.unrecorded);
        let target = self.target.clone();
        let recording = move || {
            let recorded = target.record_files(files);
            recorded.map_err(cannot("write to", &target.path))
        };
        blocking(recording).await?;
        self.recorded_at = Instant::now();
        Ok(())
    }
}

async fn write_entry(
    job: Arc<FileJob>,
    root: PathBuf,
    entry: Entry,
    patch: Option<Patch>,
) -> Result<Option<(String, VerifiedFile)>, TransferError> {
    let kind = digest(&entry.kind);
    let path = entry.path;
    let link_target = match entry.kind {
        EntryKind::Directory => None,
        EntryKind::Link { target } => Some(target),
        EntryKind::File {
            is_executable,
            content,
        } => {
            let stamp = job.write(&path, &content, is_executable, patch).await?;
            return Ok(Some((path, VerifiedFile { stamp, kind })));
        }
    };

    let creating = move || {
        let created = create_link_or_directory(&root, &path, link_target.as_deref());
        created.map_err(cannot("create", &root.join(&path)))
    };
    blocking(creating).await.map(|()| None)
}
