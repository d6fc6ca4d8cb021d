//! `wmall validator resume`: restarts consensus from a final block after too many validators lost their votes.
//!
//! Rejoining needs a quorum that still has its votes. Without one, every member runs this command with the
//! same height. It discards the votes, batches and transaction index above that block, so all validators
//! continue as if nothing had been proposed after it. A block above that height that was final, but reached
//! neither the archive nor a surviving validator, is lost, and another block takes its place.

use std::io::ErrorKind;

use wmall_chain_api::GenesisFiles;
use wmall_keys::SigningKey;
use wmall_ledger::Reader;
use wmall_runtime::FolderLock;

use super::start::{OpenedDataDir, open_data_dir, real_disk_opener};
use crate::config::Config;
use crate::error::RunError;
use crate::storage::copy_marker;

/// Prepares a stopped validator to vote again after block `height`.
///
/// # Errors
///
/// Fails without changing anything if the validator is running, has recorded a fork, or its last final block
/// is not `height`.
pub fn resume(config: &Config, height: u64) -> Result<(), RunError> {
    let directory = &config.raw.data_dir;
    let _lock = FolderLock::acquire(directory)?;
    let key = SigningKey::load(&config.raw.key)?;
    let genesis = GenesisFiles::new(&config.raw.genesis).load()?;
    let OpenedDataDir {
        parts, mut votes, ..
    } = open_data_dir(config, &real_disk_opener(directory), &key, &genesis)?;

    if let Some(fork) = parts.ledger.fork_description() {
        return Err(RunError::Resume(format!("the chain has forked: {fork}")));
    }
    let last = votes.logged_state().low().0;
    if last != height {
        return Err(RunError::Resume(format!(
            "this validator's last final block is {last}, not {height}"
        )));
    }

    let seats = Reader(&*parts.ledger.state()).seats()?;
    let accepted = seats
        .next
        .filter(|_| seats.epoch == votes.logged_state().set.epoch());
    let own_rejoin = accepted.and_then(|next| {
        next.rejoined
            .into_iter()
            .find(|(who, _)| *who == key.public())
    });
    drop(parts);

    // Delete the stored batches and the transaction index. The batches contain rejoin requests. If
    // those executed after the resume, they would stop the validators that sent them.
    for name in ["batches", "transactions"] {
        match std::fs::remove_dir_all(directory.join(name)) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(RunError::Resume(format!(
                    "cannot remove {}/{name}: {error}",
                    directory.display()
                )));
            }
            _ => {}
        }
    }

    let synced = std::fs::File::open(directory).and_then(|directory| directory.sync_all());
    synced.map_err(|error| {
        RunError::Resume(format!("cannot sync {}: {error}", directory.display()))
    })?;

    votes.discard_votes(own_rejoin.map(|(_, nonce)| nonce))?;
    copy_marker::mark_in_place(directory)
        .map_err(|error| RunError::Resume(format!("{}: {error}", directory.display())))
}
