//! The validator's copy of the chain: the state, the block log and the snapshots.
//!
//! Only the executor and start-up change the state. Every other part reads it, and waits for progress with
//! [`Ledger::subscribe_to_heights`]. Do not wait for another lock while holding the state's, and use [`Ledger::view`] for
//! a read that may take long.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use tokio::sync::watch;
use wmall_ledger::{AccountId, LightClient, Reader, StateError};
use wmall_rbft::{ChainId, Config, Digest, Sequence};
use wmall_runtime::folder::write_durably;

use super::block_log::BlockLog;
use super::key_records::KeyRecords;
use super::snapshots::Snapshots;
use super::state::LedgerState;
use super::view::StateView;

/// The file that records a fork. It contains the description, and survives restarts.
const FORK_FILE: &str = "fork";

/// A nonce lane of an account.
pub(crate) type NonceLane = (AccountId, u8);

/// The last executed block, and the last block under a stable checkpoint.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct LedgerHeights {
    pub(crate) executed: u64,
    pub(crate) stable: u64,
}

pub(crate) struct Ledger {
    /// The validator's data directory.
    pub(crate) directory: PathBuf,
    pub(crate) chain: ChainId,
    /// The encoded genesis.
    pub(crate) genesis: Vec<u8>,
    /// The consensus parameters as they were when the process started. This copy is not updated, so
    /// use it only for parameters that cannot change.
    pub(crate) config: Config,
    /// A light client that trusts the validators of the genesis.
    pub(crate) client: LightClient,
    state: RwLock<LedgerState>,
    pub(crate) blocks: BlockLog,
    pub(crate) snapshots: Arc<Snapshots>,
    /// Set if the chain is a channel, whose archive is encrypted.
    pub(crate) key_records: Option<Arc<KeyRecords>>,
    heights: watch::Sender<LedgerHeights>,
    /// The height of the last snapshot that this process restored, or 0.
    restored: AtomicU64,
    fork: OnceLock<String>,
}

impl Ledger {
    /// Assembles the ledger, and reads the directory's fork record if there is one.
    pub(crate) fn new(
        directory: &Path,
        (genesis, client, config): (Vec<u8>, LightClient, Config),
        state: LedgerState,
        blocks: BlockLog,
        snapshots: Arc<Snapshots>,
        key_records: Option<Arc<KeyRecords>>,
    ) -> std::io::Result<Self> {
        let fork = match std::fs::read_to_string(directory.join(FORK_FILE)) {
            Ok(description) => OnceLock::from(description),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => OnceLock::new(),
            Err(error) => return Err(error),
        };

        let stable = state
            .stable_checkpoint()
            .map_or(0, |stable| stable.checkpoint.sequence.0);
        Ok(Self {
            directory: directory.into(),
            chain: *client.chain(),
            genesis,
            config,
            client,
            heights: watch::Sender::new(LedgerHeights {
                executed: state.head().sequence.0,
                stable,
            }),
            state: RwLock::new(state),
            blocks,
            snapshots,
            key_records,
            restored: AtomicU64::new(0),
            fork,
        })
    }

    pub(crate) fn state(&self) -> RwLockReadGuard<'_, LedgerState> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the state after the last executed block, for a read that may take long.
    pub(crate) fn view(&self) -> StateView {
        self.state().view()
    }

    pub(crate) fn state_mut(&self) -> RwLockWriteGuard<'_, LedgerState> {
        self.state.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the next nonce of a lane after the last executed block.
    pub(crate) fn next_nonce(&self, (account, lane): &NonceLane) -> Result<u64, StateError> {
        let account = Reader(&*self.state()).account(account)?;
        Ok(account
            .and_then(|account| account.nonce(*lane))
            .unwrap_or(0))
    }

    pub(crate) fn heights(&self) -> LedgerHeights {
        *self.heights.borrow()
    }

    /// Returns a receiver that wakes when a height changes or a snapshot is complete.
    pub(crate) fn subscribe_to_heights(&self) -> watch::Receiver<LedgerHeights> {
        self.heights.subscribe()
    }

    #[cfg(test)]
    pub(crate) fn subscribers(&self) -> usize {
        self.heights.receiver_count()
    }

    /// Changes the heights and wakes the subscribers.
    pub(crate) fn update_heights(&self, change: impl FnOnce(&mut LedgerHeights)) {
        self.heights.send_modify(change);
    }

    /// Returns the height of the last snapshot that this process restored, or 0.
    pub(crate) fn restored_snapshot_height(&self) -> Sequence {
        Sequence(self.restored.load(Ordering::Relaxed))
    }

    pub(crate) fn record_snapshot_restored(&self, height: Sequence) {
        self.restored.store(height.0, Ordering::Relaxed);
    }

    /// Records a fork if `hash` differs from the local final block at `height`. The caller must have proven
    /// that a quorum certified `hash`. The error describes the fork.
    pub(crate) fn check_for_fork_at(&self, height: Sequence, hash: &Digest) -> Result<(), String> {
        let is_final = height.0 <= self.heights().stable;
        if is_final
            && self
                .blocks
                .block_hash_matches(height, hash)
                .is_ok_and(|is_same| !is_same)
        {
            return Err(self.record_fork(height).into());
        }
        Ok(())
    }

    /// Returns the description of the fork, if one was found.
    pub(crate) fn fork_description(&self) -> Option<&str> {
        self.fork.get().map(String::as_str)
    }

    /// Records that a quorum has certified another block at a height that is final here. The validator then
    /// stops voting, archiving and serving state. Returns the description.
    pub(crate) fn record_fork(&self, height: Sequence) -> &str {
        self.fork.get_or_init(|| {
            let description = format!(
                "a quorum has certified a block {height} that differs from this validator's final block"
            );
            if let Err(error) = write_durably(&self.directory, FORK_FILE, description.as_bytes(), 0o644) {
                tracing::error!(%error, "cannot record the fork in the data directory");
            }
            description
        })
    }

    /// Writes out the state database and the block index, so that the next start replays less.
    pub(crate) async fn flush(&self) {
        // A snapshot thread that still reads the state would block the next start.
        let snapshots = self.snapshots.clone();
        let _ = wmall_tasks::blocking(move || snapshots.abort_snapshot_in_progress()).await;
        self.state().flush();
        self.blocks.flush();
    }
}
