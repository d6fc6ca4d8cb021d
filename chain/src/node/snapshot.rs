//! A snapshot when an operator wants one: of the last state that a quorum has signed, for a successor or for
//! a copy. A validator that runs takes it itself, and the chain goes on meanwhile.

use std::time::Duration;

use wmall_chain_api::{GenesisFiles, KeyFile};
use wmall_rbft::Sequence;
use wmall_runtime::FolderLock;
use wmall_runtime::control::{Answering, ControlError, command};

use super::start::{open, real_disks};
use crate::config::Config;
use crate::error::RunError;
use crate::execution::Executor;
use crate::storage::snapshots::take;

/// The command, as it is sent to the process.
const SNAPSHOT: &str = "snapshot";
/// How long that may take: a state may have hundreds of millions of accounts.
const LIMIT: Duration = Duration::from_secs(6 * 3600);

/// Takes a snapshot of the last state that a quorum has signed, and keeps it in the validator's folder.
/// Returns the height of its block. Fails if no quorum has signed a state yet, if the disk fails, or if a
/// running validator does not answer within six hours.
pub fn take_snapshot(config: &Config) -> Result<Sequence, RunError> {
    let refused = |why: &dyn std::fmt::Display| RunError::Snapshot(why.to_string());
    match command(&config.raw.data_dir, SNAPSHOT, LIMIT) {
        Ok(height) => height.parse().map(Sequence).map_err(|why| refused(&why)),
        Err(ControlError::NotRunning(_)) => take_stopped(config),
        Err(why) => Err(refused(&why)),
    }
}

/// Takes it of a validator that does not run.
fn take_stopped(config: &Config) -> Result<Sequence, RunError> {
    let _lock = FolderLock::acquire(&config.raw.data_dir)?;
    let (key, genesis) = (KeyFile::load(&config.raw.key)?, GenesisFiles::new(&config.raw.genesis).load()?);
    let ledger = open(config, &real_disks(&config.raw.data_dir), &key, &genesis)?.parts.ledger.clone();
    let none = || RunError::Snapshot("the chain has no certified checkpoint yet".into());
    let frozen = ledger.state().freeze()?.ok_or_else(none)?;
    let height = frozen.checkpoint.checkpoint.sequence;
    if ledger.snapshots.at(height).is_none() {
        let taken = take(&ledger.snapshots, frozen, &ledger.blocks);
        taken.map_err(|error| RunError::Snapshot(error.to_string()))?;
    }
    Ok(height)
}

/// The answers of a validator that runs to commands of its operator.
pub(crate) fn answers(executor: Executor) -> impl Fn(String) -> Answering + Send + Sync + 'static {
    move |line| {
        let executor = executor.clone();
        Box::pin(async move {
            match line.as_str() {
                SNAPSHOT => executor.snapshot().await.map(|height| height.to_string()),
                _ => Err(format!("unknown validator command {line:?}")),
            }
        })
    }
}
