//! The connector's durable queue: one file per sale, named by the hash of its reference.

use std::collections::VecDeque;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use wmall_chain_runtime::points::MemberId;
use wmall_ledger::AccountId;
use wmall_runtime::FolderLock;
use wmall_runtime::folder::write_durably;

const MAX_QUEUED: usize = 100_000;
const PENDING: &str = "pending";
const REJECTED: &str = "rejected";
/// The file that names the queue's format and merchant.
const OWNER: &str = "owner";

/// A sale that waits for the ledger.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Queued {
    pub(crate) reference: String,
    pub(crate) member: MemberId,
    /// Whole points, negative for a refund.
    pub(crate) points: i64,
}

impl Queued {
    fn file_name(&self) -> String {
        format!("{}.json", &blake3::hash(self.reference.as_bytes()).to_hex()[..32])
    }
}

/// The result of [`Queue::push`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Pushed {
    Stored,
    /// A queued sale has the reference with other content.
    Conflict,
    Full,
}

pub(crate) struct Queue {
    directory: PathBuf,
    /// The names of the pending files, oldest first.
    names: VecDeque<String>,
    _lock: FolderLock,
}

impl Queue {
    pub(crate) fn open(directory: &Path, merchant: &AccountId) -> io::Result<Self> {
        for name in [PENDING, REJECTED] {
            fs::create_dir_all(directory.join(name))?;
        }
        let lock = FolderLock::acquire(directory).map_err(io::Error::other)?;
        let owner = format!("wmall connector queue 1\n{}\n", merchant.address());
        match fs::read_to_string(directory.join(OWNER)) {
            Ok(found) if found == owner => {}
            Ok(_) => {
                return Err(io::Error::other(
                    "it is the queue of another merchant or release; use another --dir",
                ));
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                write_durably(directory, OWNER, owner.as_bytes(), 0o600)?;
                fs::File::open(directory.join(".."))?.sync_all()?;
            }
            Err(error) => return Err(error),
        }
        let mut files = Vec::new();
        for entry in fs::read_dir(directory.join(PENDING))? {
            let entry = entry?;
            match entry.file_name().to_string_lossy() {
                // An interrupted write was never acknowledged.
                name if name.ends_with(".new") => fs::remove_file(entry.path())?,
                name => files.push((entry.metadata()?.modified()?, name.into_owned())),
            }
        }
        files.sort_unstable();
        Ok(Self {
            directory: directory.into(),
            names: files.into_iter().map(|(_, name)| name).collect(),
            _lock: lock,
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.names.len()
    }

    /// Returns the number of rejected sales whose files the operator has not deleted.
    pub(crate) fn rejected(&self) -> io::Result<usize> {
        Ok(fs::read_dir(self.directory.join(REJECTED))?.take(MAX_QUEUED).count())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.join(PENDING).join(name)
    }

    /// Returns a pending sale, or `None` if its file is missing or damaged.
    fn load(&self, name: &str) -> io::Result<Option<Queued>> {
        match fs::read(self.path(name)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            bytes => Ok(serde_json::from_slice(&bytes?).ok()),
        }
    }

    /// Stores a sale durably. A sale that is already queued is stored again, in case its first write failed.
    pub(crate) fn push(&mut self, sale: &Queued) -> io::Result<Pushed> {
        let name = sale.file_name();
        let is_listed = match self.load(&name)? {
            Some(first) if first != *sale => return Ok(Pushed::Conflict),
            _ => self.path(&name).exists() && self.names.contains(&name),
        };
        if !is_listed && self.len() >= MAX_QUEUED {
            return Ok(Pushed::Full);
        }
        write_durably(&self.directory.join(PENDING), &name, &serde_json::to_vec(sale)?, 0o600)?;
        self.names.extend((!is_listed).then_some(name));
        Ok(Pushed::Stored)
    }

    /// Returns up to `max` of the oldest sales, and rejects damaged files among them.
    pub(crate) fn front(&mut self, max: usize) -> io::Result<Vec<Queued>> {
        let mut sales = Vec::new();
        while sales.len() < max
            && let Some(name) = self.names.get(sales.len())
        {
            match self.load(name)? {
                Some(sale) => sales.push(sale),
                None => self.reject(sales.len(), "its file is damaged")?,
            }
        }
        Ok(sales)
    }

    /// Deletes the oldest sales. If a crash undoes this, the ledger ignores their repetition.
    pub(crate) fn pop(&mut self, count: usize) -> io::Result<()> {
        let names: Vec<String> = self.names.drain(..count).collect();
        names.iter().try_for_each(|name| fs::remove_file(self.path(name)))
    }

    /// Moves the sale at this index out of the queue, for the operator to inspect.
    pub(crate) fn reject(&mut self, index: usize, reason: &str) -> io::Result<()> {
        let name = &self.names[index];
        // Several rejected sales can have one reference.
        let content = blake3::hash(&fs::read(self.path(name)).unwrap_or_default()).to_hex();
        let kept = self.directory.join(REJECTED).join(format!("{}-{name}", &content[..16]));
        tracing::error!(file = %kept.display(), reason, "a sale was rejected");
        match fs::rename(self.path(name), kept) {
            Err(error) if self.path(name).exists() => return Err(error),
            _ => self.names.remove(index),
        };
        Ok(())
    }
}
