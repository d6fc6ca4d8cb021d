//! `wmall validator init`: the key, the folder, and the record of whether this key can have voted before.
//!
//! A validator that can't know its old votes must cast none (`wmall_rbft::Record::Amnesia`). So a key counts
//! as new only where it was made by the same `init` as the folder, and only until the first start.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};
use wmall_chain_api::{FileError, Hex, KeyFile};
use wmall_rbft::{ChainId, PublicKey};
use wmall_runtime::folder::write_durably;

use crate::config::Config;
use crate::error::RunError;
use crate::storage::vote_log::DIRECTORY;

const BORN: &str = "born.json";

/// How a folder is made.
#[derive(Debug, Clone, Copy, Default)]
pub struct InitOptions {
    /// In the place of one that is there: its votes are put aside, and the validator stays silent until it
    /// has rejoined.
    pub rejoin: bool,
}

/// Why there is no folder.
#[derive(Debug, thiserror::Error)]
pub enum InitError {
    /// The key.
    #[error(transparent)]
    Key(#[from] FileError),
    /// There is one already.
    #[error("{0} is already initialised as a validator's data directory")]
    Exists(String),
    /// The system's error.
    #[error("{path}: {source}")]
    Io {
        /// The file or folder.
        path: String,
        /// The error.
        source: std::io::Error,
    },
}

/// The record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Born {
    version: u8,
    key: Hex,
    /// The chain; none before the first start.
    chain: Option<Hex>,
    /// Whether the key can't have voted before.
    fresh: bool,
    /// Whether the validator was created with a new key and without a `[followers]` section. Validators that
    /// predate that section lack this field and stay open.
    #[serde(default)]
    closed: bool,
}

fn at(path: &Path) -> impl FnOnce(std::io::Error) -> InitError + '_ {
    |source| InitError::Io { path: path.display().to_string(), source }
}

/// Makes the validator's folder, and its key if there is none. Returns the public key.
pub fn init(config: &Config, options: InitOptions) -> Result<Hex, InitError> {
    let (directory, key_path) = (&config.raw.data_dir, &config.raw.key);
    if Born::exists(directory) && !options.rejoin {
        return Err(InitError::Exists(directory.display().to_string()));
    }
    fs::create_dir_all(directory).map_err(at(directory))?;
    let fresh = !key_path.exists();
    let key = if fresh {
        let key = KeyFile::generate().map_err(at(key_path))?;
        key.save(key_path)?;
        key
    } else {
        KeyFile::load(key_path)?
    };
    put_votes_aside(directory).map_err(at(directory))?;
    let was_closed =
        || Some(serde_json::from_slice::<Born>(&fs::read(directory.join(BORN)).ok()?).ok()?.closed);
    let closed = (fresh && config.raw.followers.is_none()) || was_closed() == Some(true);
    let born = Born { version: 1, key: Hex(key.public()), chain: None, fresh, closed };
    born.write(directory).map_err(at(directory))?;
    Ok(born.key)
}

/// Moves a log of votes out of the way, for inquiry. The one that was there before goes.
pub(crate) fn put_votes_aside(directory: &Path) -> std::io::Result<()> {
    let (votes, aside) = (directory.join(DIRECTORY), directory.join("votes.former"));
    if !votes.exists() {
        return Ok(());
    }
    if aside.exists() {
        fs::remove_dir_all(&aside)?;
    }
    fs::rename(votes, aside)?;
    fs::File::open(directory)?.sync_all()
}

impl Born {
    fn write(&self, directory: &Path) -> std::io::Result<()> {
        write_durably(directory, BORN, &serde_json::to_vec_pretty(self)?, 0o644)
    }

    pub(crate) fn exists(directory: &Path) -> bool {
        directory.join(BORN).exists()
    }

    /// Reads the record of a folder, which must be that of this key and chain.
    pub(crate) fn read(directory: &Path, key: &KeyFile, chain: &ChainId) -> Result<Self, RunError> {
        let shown = directory.display();
        let text = fs::read(directory.join(BORN))
            .map_err(|e| RunError::Folders(format!("{shown} is not a validator's data directory: {e}")))?;
        let born: Self = serde_json::from_slice(&text)
            .map_err(|e| RunError::Folders(format!("cannot parse {shown}/{BORN}: {e}")))?;
        if born.key != Hex(key.public()) {
            return Err(RunError::Folders(format!(
                "{shown} belongs to a different validator, with key {}",
                born.key
            )));
        }
        match born.chain {
            Some(known) if known != Hex::from(chain.0) => Err(RunError::Folders(format!(
                "{shown} belongs to chain {known}, but the genesis is for a different chain"
            ))),
            _ => Ok(born),
        }
    }

    pub(crate) fn key(&self) -> PublicKey {
        self.key.0
    }

    /// Whether this folder can have written a log of votes. A fresh one does so just before its first start
    /// is noted, any other only behind that.
    pub(crate) fn may_have_votes(&self) -> bool {
        self.fresh || self.chain.is_some()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed
    }

    /// Whether the key can't have voted before.
    pub(crate) fn is_fresh(&self) -> bool {
        self.fresh
    }

    /// Notes the first start: from now on the key may have voted. Returns whether it can't have voted before.
    pub(crate) fn begin(&mut self, directory: &Path, chain: &ChainId) -> Result<bool, RunError> {
        self.chain = Some(chain.0.into());
        let fresh = std::mem::take(&mut self.fresh);
        let failed = |e| RunError::Folders(format!("{}: {e}", directory.display()));
        self.write(directory).map_err(failed)?;
        Ok(fresh)
    }
}
