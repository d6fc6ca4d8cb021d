//! `wmall validator init`: creates the key, the data directory, and the record of whether the key may have
//! voted before.
//!
//! A validator that does not know its earlier votes must not vote (`wmall_rbft::Record::Amnesia`). A key
//! therefore counts as new only if the same `init` created both it and the data directory, and only until the
//! first start.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};
use wmall_chain_api::{FileError, Hex, KeyFile};
use wmall_chain_base::{ACCEPT_SIGNED_LINE, append_to_token_file};
use wmall_keys::SigningKey;
use wmall_rbft::{ChainId, PublicKey};
use wmall_runtime::folder::write_durably;

use crate::config::Config;
use crate::error::RunError;
use crate::storage::vote_log::VOTE_LOG_DIRECTORY;

const INIT_RECORD_FILE: &str = "born.json";

/// Options for initialising a validator's data directory.
#[derive(Debug, Clone, Copy, Default)]
pub struct InitOptions {
    /// Allows reinitialising an existing data directory. Its vote log is moved aside, and the validator does
    /// not vote until it has rejoined.
    pub rejoin: bool,
}

/// Why a data directory could not be initialised.
#[derive(Debug, thiserror::Error)]
pub enum InitError {
    /// The key file could not be read or written.
    #[error(transparent)]
    Key(#[from] FileError),
    /// The directory is already initialised.
    #[error("{0} is already initialised as a validator's data directory")]
    Exists(String),
    /// A file system operation failed.
    #[error("{path}: {source}")]
    Io {
        /// Path of the file or directory.
        path: String,
        /// The underlying I/O error.
        source: std::io::Error,
    },
}

/// Contents of `born.json`, the identity record that ties a data directory to one key and one chain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InitRecord {
    version: u8,
    key: Hex,
    /// Id of the chain. `None` before the first start.
    chain: Option<Hex>,
    /// Whether the key is new, so that it cannot have voted yet.
    fresh: bool,
    /// Whether the validator was created with a new key and without a `[followers]` section, and so rejects
    /// followers by default. Records that lack this field accept any follower.
    #[serde(default)]
    closed: bool,
}

fn io_error_at(path: &Path) -> impl FnOnce(std::io::Error) -> InitError + '_ {
    |source| InitError::Io {
        path: path.display().to_string(),
        source,
    }
}

/// Creates the validator's data directory, and its key if there is none. Returns the public key.
pub fn init(config: &Config, options: InitOptions) -> Result<Hex, InitError> {
    prepare_directory(config, options)?;

    let path = &config.raw.key;
    if path.exists() {
        return init_data_dir(config, SigningKey::load(path)?.public(), false);
    }

    let key = KeyFile::generate().map_err(io_error_at(path))?;
    key.save(path)?;
    init_data_dir(config, key.public(), true)
}

/// Like [`init`], with a function that generates the key and writes its file. Internal and unstable.
#[doc(hidden)]
pub fn init_with_new_key<E: From<InitError>>(
    config: &Config,
    options: InitOptions,
    create_key: impl FnOnce(&Path) -> Result<PublicKey, E>,
) -> Result<Hex, E> {
    prepare_directory(config, options)?;
    Ok(init_data_dir(config, create_key(&config.raw.key)?, true)?)
}

/// Fails if the data directory is initialised, and otherwise creates it. The key can be inside it. Also creates a
/// missing token file.
fn prepare_directory(config: &Config, options: InitOptions) -> Result<(), InitError> {
    let directory = &config.raw.data_dir;
    if InitRecord::exists(directory) && !options.rejoin {
        return Err(InitError::Exists(directory.display().to_string()));
    }
    fs::create_dir_all(directory).map_err(io_error_at(directory))?;

    let access = config.raw.rpc.as_ref().and_then(|rpc| rpc.access.as_ref());
    if let Some(access) = access.filter(|access| !access.tokens.exists()) {
        append_to_token_file(&access.tokens, ACCEPT_SIGNED_LINE, |_| false)?;
    }
    Ok(())
}

/// Writes the identity record. `fresh` says that the key was just generated.
fn init_data_dir(config: &Config, key: PublicKey, fresh: bool) -> Result<Hex, InitError> {
    let directory = &config.raw.data_dir;
    move_vote_log_aside(directory).map_err(io_error_at(directory))?;

    let was_closed = || {
        Some(
            serde_json::from_slice::<InitRecord>(&fs::read(directory.join(INIT_RECORD_FILE)).ok()?)
                .ok()?
                .closed,
        )
    };
    let closed = (fresh && config.raw.followers.is_none()) || was_closed() == Some(true);
    let record = InitRecord {
        version: 1,
        key: Hex(key),
        chain: None,
        fresh,
        closed,
    };
    record.write(directory).map_err(io_error_at(directory))?;
    Ok(record.key)
}

/// Moves the vote log to `votes.former` for later inspection, replacing any log that is already there.
pub(crate) fn move_vote_log_aside(directory: &Path) -> std::io::Result<()> {
    let votes = directory.join(VOTE_LOG_DIRECTORY);
    let aside = directory.join("votes.former");
    if !votes.exists() {
        return Ok(());
    }

    if aside.exists() {
        fs::remove_dir_all(&aside)?;
    }
    fs::rename(votes, aside)?;
    fs::File::open(directory)?.sync_all()
}

impl InitRecord {
    fn write(&self, directory: &Path) -> std::io::Result<()> {
        write_durably(
            directory,
            INIT_RECORD_FILE,
            &serde_json::to_vec_pretty(self)?,
            0o644,
        )
    }

    pub(crate) fn exists(directory: &Path) -> bool {
        directory.join(INIT_RECORD_FILE).exists()
    }

    /// Reads a data directory's identity record. Fails if it belongs to another key or chain.
    pub(crate) fn read(
        directory: &Path,
        key: &SigningKey,
        chain: &ChainId,
    ) -> Result<Self, RunError> {
        let shown = directory.display();
        let text = fs::read(directory.join(INIT_RECORD_FILE)).map_err(|e| {
            RunError::Folders(format!("{shown} is not a validator's data directory: {e}"))
        })?;
        let record: Self = serde_json::from_slice(&text).map_err(|e| {
            RunError::Folders(format!("cannot parse {shown}/{INIT_RECORD_FILE}: {e}"))
        })?;

        if record.key != Hex(key.public()) {
            return Err(RunError::Folders(format!(
                "{shown} belongs to a different validator, with key {}",
                record.key
            )));
        }
        match record.chain {
            Some(known) if known != Hex::from(chain.0) => Err(RunError::Folders(format!(
                "{shown} belongs to chain {known}, but the genesis is for a different chain"
            ))),
            _ => Ok(record),
        }
    }

    pub(crate) fn key(&self) -> PublicKey {
        self.key.0
    }

    /// Whether this validator could have written a vote log in this directory. If not, any log
    /// found here comes from elsewhere.
    ///
    /// A validator with a new key creates its log just before it records its first start, so the
    /// log may always exist. A validator with an existing key writes its log only after that start
    /// is recorded in `chain`.
    pub(crate) fn may_have_vote_log(&self) -> bool {
        self.fresh || self.chain.is_some()
    }

    /// Whether followers are rejected by default.
    pub(crate) fn rejects_followers_by_default(&self) -> bool {
        self.closed
    }

    /// Whether the key is new, so that it cannot have voted yet.
    pub(crate) fn has_new_key(&self) -> bool {
        self.fresh
    }

    /// Records a start on this chain, after which the key may have voted. Returns whether the key was new
    /// until now.
    pub(crate) fn record_start(
        &mut self,
        directory: &Path,
        chain: &ChainId,
    ) -> Result<bool, RunError> {
        self.chain = Some(chain.0.into());
        let fresh = std::mem::take(&mut self.fresh);
        let failed = |e| RunError::Folders(format!("{}: {e}", directory.display()));
        self.write(directory).map_err(failed)?;
        Ok(fresh)
    }
}
