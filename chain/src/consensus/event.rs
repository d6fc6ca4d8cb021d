//! Events for the consensus driver from the validator's own threads and tasks.

use std::time::Instant;

use wmall_journal::AppendError;
use wmall_ledger::Transaction;
use wmall_rbft::{Certificate, Digest};

use crate::archive::ArchiveEvent;
use crate::error::RunError;
use crate::execution::ExecutedBlock;

/// From this process.
#[derive(Debug)]
pub(crate) enum LocalEvent {
    /// So many records of the vote log are durable, of those that were written since consensus began.
    VotesSynced(Instant, u64, Result<(), AppendError>),
    /// A batch of so many bytes is durable.
    BatchStored(Digest, usize, Result<(), AppendError>),
    /// A block has been executed, or the executor has failed.
    Executed(Result<ExecutedBlock, RunError>),
    /// The state has come to this checkpoint by blocks of peers, or has not.
    Synced(Box<Certificate>, Result<(), String>),
    /// A state was fetched that may be ahead of all that consensus knows.
    Restored,
    /// The archive has a checkpoint that a quorum has signed, and that consensus may not know.
    Found(Box<Certificate>),
    Archive(ArchiveEvent),
    /// Validators with a seat were asked to take transactions. These wait again.
    Relayed(Vec<Transaction>),
}
