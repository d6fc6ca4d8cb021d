//! The connector's durable queues: one file per item, named by the hash of its key.

use std::collections::VecDeque;
use std::fs;
use std::io::{self, ErrorKind};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use serde::Serialize;
use serde::de::DeserializeOwned;
use wmall_chain_api::MemberIds;
use wmall_ledger::AccountId;
use wmall_runtime::FolderLock;
use wmall_runtime::folder::write_durably;

use crate::sale::Sale;

const MAX_QUEUED_ITEMS: usize = 100_000;
const PENDING_DIR: &str = "pending";
const REJECTED_DIR: &str = "rejected";
/// The file that names the queue's format and merchant.
const OWNER_FILE: &str = "owner";

pub(crate) trait QueueItem:
    Serialize + DeserializeOwned + PartialEq + Send + 'static
{
    /// Returns the key that identifies the item. A queue holds at most one item per key.
    fn key(&self) -> String;
}

/// A sale that waits for the ledger.
pub(crate) type QueuedSale = Sale<MemberIds>;

impl QueueItem for QueuedSale {
    fn key(&self) -> String {
        match &self.refund {
            None => self.reference.clone(),
            Some(refund) => serde_json::json!([self.reference, self.points, refund]).to_string(),
        }
    }
}

/// Locks the queue and runs `work` on a thread that may block.
pub(crate) async fn with_lock<I: QueueItem, T: Send + 'static>(
    queue: &Arc<Mutex<Queue<I>>>,
    work: impl FnOnce(&mut Queue<I>) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let queue = queue.clone();
    tokio::task::spawn_blocking(move || {
        work(&mut queue.lock().unwrap_or_else(PoisonError::into_inner))
    })
    .await?
}

/// The result of [`Queue::push`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum PushOutcome {
    Stored,
    /// A queued item has the same key but different content.
    Conflict,
    Full,
}

pub(crate) struct Queue<I> {
    items: PhantomData<I>,
    directory: PathBuf,
    /// The names of the pending files, oldest first.
    names: VecDeque<String>,
    _lock: FolderLock,
}

impl<I: QueueItem> Queue<I> {
    pub(crate) fn open(directory: &Path, merchant: &AccountId) -> io::Result<Self> {
        for name in [PENDING_DIR, REJECTED_DIR] {
            fs::create_dir_all(directory.join(name))?;
        }
        let lock = FolderLock::acquire(directory).map_err(io::Error::other)?;

        let owner = format!("wmall connector queue 1\n{}\n", merchant.address());
        match fs::read_to_string(directory.join(OWNER_FILE)) {
            Ok(found) if found == owner => {}
            Ok(_) => {
                return Err(io::Error::other(
                    "it is the queue of another merchant or release; use another --dir",
                ));
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                write_durably(directory, OWNER_FILE, owner.as_bytes(), 0o600)?;
                fs::File::open(directory.join(".."))?.sync_all()?;
            }
            Err(error) => return Err(error),
        }

        let mut files = Vec::new();
        for entry in fs::read_dir(directory.join(PENDING_DIR))? {
            let entry = entry?;
            match entry.file_name().to_string_lossy() {
                // A `.new` file is left by an interrupted write. Its item was never acknowledged,
                // so the file can be deleted.
                name if name.ends_with(".new") => fs::remove_file(entry.path())?,
                name => files.push((entry.metadata()?.modified()?, name.into_owned())),
            }
        }
        files.sort_unstable();

        Ok(Self {
            directory: directory.into(),
            names: files.into_iter().map(|(_, name)| name).collect(),
            items: PhantomData,
            _lock: lock,
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.names.len()
    }

    /// Returns the number of rejected items whose files the operator has not deleted.
    pub(crate) fn rejected_count(&self) -> io::Result<usize> {
        Ok(fs::read_dir(self.directory.join(REJECTED_DIR))?
            .take(MAX_QUEUED_ITEMS)
            .count())
    }

    fn pending_file_path(&self, name: &str) -> PathBuf {
        self.directory.join(PENDING_DIR).join(name)
    }

    /// Returns a pending item, or `None` if its file is missing or damaged.
    fn load(&self, name: &str) -> io::Result<Option<I>> {
        match fs::read(self.pending_file_path(name)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            bytes => Ok(serde_json::from_slice(&bytes?).ok()),
        }
    }

    /// Stores an item durably. An item that is already queued keeps its position.
    pub(crate) fn push(&mut self, item: &I) -> io::Result<PushOutcome> {
        let name = format!(
            "{}.json",
            &blake3::hash(item.key().as_bytes()).to_hex()[..32]
        );
        let is_listed = match self.load(&name)? {
            Some(first) if first != *item => return Ok(PushOutcome::Conflict),
            _ => self.pending_file_path(&name).exists() && self.names.contains(&name),
        };
        if !is_listed && self.len() >= MAX_QUEUED_ITEMS {
            return Ok(PushOutcome::Full);
        }

        // Modification times restore the order after a restart. They are set explicitly, because
        // the file system's own timestamps are too coarse.
        if !is_listed || self.load(&name)?.is_none() {
            write_durably(
                &self.directory.join(PENDING_DIR),
                &name,
                &serde_json::to_vec(item)?,
                0o600,
            )?;
            fs::File::open(self.pending_file_path(&name))?
                .set_modified(std::time::SystemTime::now())?;
        }

        self.names.extend((!is_listed).then_some(name));
        Ok(PushOutcome::Stored)
    }

    /// Returns up to `max` items in queue order, starting at index `from`. An item whose file is
    /// damaged is moved to the directory of rejected items instead.
    pub(crate) fn peek_items(&mut self, from: usize, max: usize) -> io::Result<Vec<I>> {
        let mut items = Vec::new();
        while items.len() < max
            && let Some(name) = self.names.get(from + items.len())
        {
            match self.load(name)? {
                Some(item) => items.push(item),
                None => self.reject(from + items.len(), "its file is damaged")?,
            }
        }
        Ok(items)
    }

    /// Deletes an item. If a crash undoes the deletion, the item is sent again, and its receiver
    /// ignores the duplicate.
    pub(crate) fn remove(&mut self, index: usize) -> io::Result<()> {
        self.names.remove(index).map_or(Ok(()), |name| {
            fs::remove_file(self.pending_file_path(&name))
        })
    }

    /// Moves the item at this index out of the queue, for the operator to inspect.
    pub(crate) fn reject(&mut self, index: usize, reason: &str) -> io::Result<()> {
        let name = &self.names[index];
        // Put a hash of the content into the file name, so that rejected items with the same
        // reference do not overwrite each other.
        let content =
            blake3::hash(&fs::read(self.pending_file_path(name)).unwrap_or_default()).to_hex();
        let rejected_path = self
            .directory
            .join(REJECTED_DIR)
            .join(format!("{}-{name}", &content[..16]));
        tracing::error!(file = %rejected_path.display(), reason, "a sale or a notice was rejected");
        match fs::rename(self.pending_file_path(name), rejected_path) {
            Err(error) if self.pending_file_path(name).exists() => return Err(error),
            _ => self.names.remove(index),
        };
        Ok(())
    }
}
