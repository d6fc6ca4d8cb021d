//! Compares two snapshots, and checks that a snapshot is readable.

use std::cmp::Ordering;
use std::sync::Arc;

use aws_lc_rs::digest::{Context, SHA256};
use schemars::JsonSchema;
use serde::Serialize;
use wmall_snapshot::{Entry, FileContent, FormatError, compare_paths};

use super::observer::SnapshotObserver;
use super::tasks::TaskQueue;
use super::tree::{Entries, Tree};
use crate::error::TransferError;

const MAX_FILES_IN_FLIGHT: usize = 8;
const MAX_BLOCKS_PER_FILE: usize = 4;

#[derive(Debug, Clone, Copy, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "SnapshotChangeKind")]
pub enum ChangeKind {
    Added,
    Removed,
    Changed,
}

/// A path at which two snapshots differ.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "SnapshotChange")]
pub struct Change {
    pub path: String,
    pub change: ChangeKind,
    /// The size of the file, in the newer snapshot if that has it.
    pub bytes: u64,
}

/// The changes from one snapshot to another, in the order of their paths.
pub struct Differences<'a> {
    old: Entries<'a>,
    new: Entries<'a>,
    next_old: Option<Entry>,
    next_new: Option<Entry>,
}

impl<'a> Differences<'a> {
    pub fn new(old: &'a Tree, new: &'a Tree) -> Self {
        Self {
            old: old.entries(),
            new: new.entries(),
            next_old: None,
            next_new: None,
        }
    }

    pub async fn next(&mut self) -> Result<Option<Change>, TransferError> {
        loop {
            if self.next_old.is_none() {
                self.next_old = self.old.next().await?;
            }
            if self.next_new.is_none() {
                self.next_new = self.new.next().await?;
            }

            let order = match (&self.next_old, &self.next_new) {
                (Some(old), Some(new)) => compare_paths(&old.path, &new.path),
                _ => Ordering::Equal,
            };
            let old = self.next_old.take_if(|_| order.is_le());
            let new = self.next_new.take_if(|_| order.is_ge());

            let (entry, change) = match (old, new) {
                (None, None) => return Ok(None),
                (Some(old), Some(new)) if old == new => continue,
                (Some(_), Some(new)) => (new, ChangeKind::Changed),
                (None, Some(new)) => (new, ChangeKind::Added),
                (Some(old), None) => (old, ChangeKind::Removed),
            };
            return Ok(Some(Change {
                bytes: entry.size(),
                path: entry.path,
                change,
            }));
        }
    }
}

/// Reads every block of a snapshot, and checks each file's size and SHA-256.
pub async fn verify(
    tree: &Arc<Tree>,
    observer: Arc<dyn SnapshotObserver>,
) -> Result<(), TransferError> {
    observer.start_phase("verify", tree.root().bytes());
    let mut files = TaskQueue::new(MAX_FILES_IN_FLIGHT);
    let mut entries = tree.entries();

    while let Some(entry) = entries.next().await? {
        let tree = tree.clone();
        let observer = observer.clone();
        let verifying = async move {
            let Some(content) = entry.content() else {
                return Ok(());
            };
            let verified = verify_content(&tree, content, &*observer).await;
            verified.map_err(|error| error.about(&entry.path))
        };
        files.push(verifying).await?;
    }
    files.finish().await
}

async fn verify_content(
    tree: &Tree,
    content: &FileContent,
    observer: &dyn SnapshotObserver,
) -> Result<(), TransferError> {
    let mut sha256 = Context::new(&SHA256);
    let mut size = 0;
    let mut add = |block: Vec<u8>| {
        sha256.update(&block);
        size += block.len() as u64;
        observer.advance(block.len() as u64);
    };

    let mut blocks = TaskQueue::new(MAX_BLOCKS_PER_FILE);
    for id in tree.block_ids(content).await? {
        let source = tree.source.clone();
        if let Some(block) = blocks.push(async move { source.read(id).await }).await? {
            add(block);
        }
    }
    while let Some(block) = blocks.next().await? {
        add(block);
    }

    match size == content.size && sha256.finish().as_ref() == content.sha256 {
        true => Ok(()),
        false => Err(FormatError::Malformed("a file's size or SHA-256 is wrong".into()).into()),
    }
}
