//! Takes a snapshot of the latest certified state at an operator's request, to start a successor chain or to
//! make a copy. A running validator takes the snapshot itself, without pausing the chain.

use std::time::Duration;

use wmall_chain_api::GenesisFiles;
use wmall_keys::SigningKey;
use wmall_rbft::Sequence;
use wmall_runtime::FolderLock;
use wmall_runtime::control::{Answering, ControlError, command};

use super::start::{open_data_dir, real_disk_opener};
use crate::config::Config;
use crate::error::RunError;
use crate::execution::Executor;
use crate::storage::snapshots::take;

/// The command that is sent over the control socket.
const SNAPSHOT_COMMAND: &str = "snapshot";
/// Timeout for the command. A state may have hundreds of millions of accounts.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(6 * 3600);

/// Takes a snapshot of the latest certified state, stores it in the validator's data directory, and returns
/// its height.
///
/// Fails if the chain has no certified checkpoint yet, if the disk fails, or if a running validator does not
/// respond within six hours.
pub fn take_snapshot(config: &Config) -> Result<Sequence, RunError> {
    let refused = |why: &dyn std::fmt::Display| RunError::Snapshot(why.to_string());
    match command(&config.raw.data_dir, SNAPSHOT_COMMAND, SNAPSHOT_TIMEOUT) {
        Ok(height) => height.parse().map(Sequence).map_err(|why| refused(&why)),
        Err(ControlError::NotRunning(_)) => snapshot_stopped_validator(config),
        Err(why) => Err(refused(&why)),
    }
}

/// Takes the snapshot directly from the data directory of a stopped validator.
fn snapshot_stopped_validator(config: &Config) -> Result<Sequence, RunError> {
    let _lock = FolderLock::acquire(&config.raw.data_dir)?;
    let key = SigningKey::load(&config.raw.key)?;
    let genesis = GenesisFiles::new(&config.raw.genesis).load()?;
    let ledger = open_data_dir(
        config,
        &real_disk_opener(&config.raw.data_dir),
        &key,
        &genesis,
    )?
    .parts
    .ledger
    .clone();

    let none = || {
        RunError::Snapshot(
            "the chain has no certified checkpoint yet, or this validator was catching up".into(),
        )
    };
    let frozen = ledger.state().freeze_stable_state()?.ok_or_else(none)?;
    let height = frozen.checkpoint.checkpoint.sequence;

    if ledger.snapshots.snapshot_at_height(height).is_none() {
        let taken = take(&ledger.snapshots, frozen, &ledger.blocks);
        taken.map_err(|error| RunError::Snapshot(error.to_string()))?;
    }
    Ok(height)
}

/// Returns the handler for operators' commands on the control socket.
pub(crate) fn control_socket_handler(
    executor: Executor,
) -> impl Fn(String) -> Answering + Send + Sync + 'static {
    move |line| {
        let executor = executor.clone();
        Box::pin(async move {
            match line.as_str() {
                SNAPSHOT_COMMAND => executor.snapshot().await.map(|height| height.to_string()),
                _ => Err(format!("unknown validator command {line:?}")),
            }
        })
    }
}
