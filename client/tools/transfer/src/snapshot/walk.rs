//! Lists a local directory in the order of a snapshot's entries.

use std::collections::VecDeque;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use wmall_proto::ErrorCode;
use wmall_snapshot::{INCOMPLETE_MARKER, STATE_DIRECTORY};

use super::errors::cannot;
use super::stamp::LocalFile;
use super::tasks::blocking;
use crate::error::{TransferCode, TransferError};
use crate::tree::PathFilter;

const ENTRIES_PER_BATCH: usize = 1000;
/// The directory at which an ext4 file system is mounted. Its `lost+found` belongs to the file system.
const EXT4_ROOT_INODE: u64 = 2;

/// What to do with a symbolic link that leads out of the directory. Other links are stored as links.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutsideLinks {
    Reject,
    Follow,
    Keep,
}

/// A directory, and the rules by which it becomes a snapshot.
#[derive(Debug, Clone)]
pub struct SourceDirectory {
    pub path: PathBuf,
    pub filter: PathFilter,
    pub links: OutsideLinks,
}

pub(super) enum LocalKind {
    Directory,
    File(LocalFile),
    Link(String),
    /// A socket, pipe or device.
    Special,
}

/// A path below the directory, and what is there.
pub(super) type LocalEntry = (String, Result<LocalKind, TransferError>);

struct OpenDirectory {
    /// Empty for the top directory, and otherwise the path with a final slash.
    prefix: String,
    device_and_inode: (u64, u64),
    /// The names still to visit, the next one last, and whether each is valid UTF-8.
    names: Vec<(String, bool)>,
}

/// Only the directories on the current path are in memory.
pub(super) struct Walk {
    source: SourceDirectory,
    open: Vec<OpenDirectory>,
}

impl Walk {
    pub(super) fn new(source: SourceDirectory) -> Result<Self, TransferError> {
        let metadata = fs::metadata(&source.path).map_err(cannot("read", &source.path))?;
        let open = Vec::new();
        let mut walk = Self { source, open };
        walk.enter(String::new(), &metadata)?;
        Ok(walk)
    }

    fn enter(&mut self, prefix: String, metadata: &Metadata) -> Result<(), TransferError> {
        let directory = self.source.path.join(&prefix);
        let device_and_inode = (metadata.dev(), metadata.ino());
        let is_same = |open: &OpenDirectory| open.device_and_inode == device_and_inode;
        if self.open.iter().any(is_same) {
            let reason = format!("{directory:?} leads back to one of its parent directories");
            let error = TransferError::new(TransferCode::BadName, reason);
            return Err(error.with_hint("leave it out with --exclude"));
        }

        let failed = |error| {
            cannot("read", &directory)(error)
                .with_hint("check the path and its permissions, or leave it out with --exclude")
        };
        let mut names = Vec::new();
        for entry in fs::read_dir(&directory).map_err(failed)? {
            let name = entry.map_err(failed)?.file_name();
            names.push((name.to_string_lossy().into_owned(), name.to_str().is_some()));
        }

        if prefix.is_empty() {
            names.retain(|(name, _)| name != STATE_DIRECTORY && name != INCOMPLETE_MARKER);
        }
        if metadata.ino() == EXT4_ROOT_INODE {
            names.retain(|(name, _)| name != "lost+found");
        }
        names.sort_unstable_by(|a, b| b.cmp(a));
        self.open.push(OpenDirectory {
            prefix,
            device_and_inode,
            names,
        });
        Ok(())
    }

    /// Returns `None` for an excluded directory.
    fn visit(&mut self, path: &str) -> Result<Option<LocalKind>, TransferError> {
        let full_path = self.source.path.join(path);
        let failed = cannot("read", &full_path);
        let mut metadata = fs::symlink_metadata(&full_path).map_err(failed)?;

        let prefix = format!("{path}/");
        if !metadata.is_file() && self.source.filter.excludes(&prefix) && full_path.is_dir() {
            return Ok(None);
        }

        if metadata.is_symlink() {
            let target = fs::read_link(&full_path).map_err(failed)?;
            let links = self.source.links;
            if links == OutsideLinks::Keep || stays_inside(&self.source.path, path, &target) {
                let target = target.to_str().ok_or_else(|| not_utf8(&target))?;
                return Ok(Some(LocalKind::Link(target.into())));
            }
            if links == OutsideLinks::Reject {
                return Err(outside_link(&full_path, &target));
            }
            metadata = fs::metadata(&full_path).map_err(failed)?;
        }

        Ok(Some(if metadata.is_dir() {
            self.enter(prefix, &metadata)?;
            LocalKind::Directory
        } else if metadata.is_file() {
            LocalKind::File(LocalFile::of(&metadata))
        } else {
            LocalKind::Special
        }))
    }
}

impl Iterator for Walk {
    type Item = LocalEntry;

    fn next(&mut self) -> Option<LocalEntry> {
        loop {
            let directory = self.open.last_mut()?;
            let Some((name, is_utf8)) = directory.names.pop() else {
                self.open.pop();
                continue;
            };

            let path = format!("{}{name}", directory.prefix);
            let kind = match is_utf8 {
                _ if self.source.filter.excludes(&path) => None,
                true => self.visit(&path).transpose(),
                false => Some(Err(not_utf8(path.as_ref()))),
            };
            if let Some(kind) = kind {
                return Some((path, kind));
            }
        }
    }
}

/// Returns whether a link would lead to the same place in a copy of the directory.
fn stays_inside(root: &Path, link: &str, target: &Path) -> bool {
    use std::path::Component::{CurDir, Normal, ParentDir};

    let mut resolved = PathBuf::from(link);
    resolved.pop();
    for component in target.components() {
        match component {
            Normal(name) => resolved.push(name),
            CurDir => {}
            ParentDir if resolved.pop() => {}
            _ => return false,
        }
    }

    // `..` leads elsewhere if an earlier component is a link.
    root.join(link).canonicalize().ok() == root.join(resolved).canonicalize().ok()
}

fn not_utf8(path: &Path) -> TransferError {
    TransferError::new(TransferCode::BadName, format!("{path:?} is not UTF-8"))
        .with_hint("rename it, or leave it out with --exclude")
}

fn outside_link(link: &Path, target: &Path) -> TransferError {
    let reason = format!("{link:?} is a link to {target:?}, which a copy would not contain");
    TransferError::new(ErrorCode::Unsafe, reason).with_hint(
        "add --follow-links to include what it leads to, --keep-links to store only the link, or --exclude",
    )
}

/// A [`Walk`] for asynchronous callers.
pub(super) struct LocalEntries {
    walk: Option<Walk>,
    batch: VecDeque<LocalEntry>,
}

impl LocalEntries {
    pub(super) async fn new(source: SourceDirectory) -> Result<Self, TransferError> {
        Ok(Self {
            walk: Some(blocking(move || Walk::new(source)).await?),
            batch: VecDeque::new(),
        })
    }

    pub(super) async fn next(&mut self) -> Result<Option<LocalEntry>, TransferError> {
        if let Some(mut walk) = self.walk.take_if(|_| self.batch.is_empty()) {
            let reading = move || Ok((walk.by_ref().take(ENTRIES_PER_BATCH).collect(), walk));
            let (batch, walk): (VecDeque<_>, _) = blocking(reading).await?;
            self.walk = (!batch.is_empty()).then_some(walk);
            self.batch = batch;
        }
        Ok(self.batch.pop_front())
    }
}
