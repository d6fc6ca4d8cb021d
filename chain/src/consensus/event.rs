//! Events for the consensus driver from the validator's own threads and tasks.

use std::time::Instant;

use wmall_journal::AppendError;
use wmall_ledger::Transaction;
use wmall_rbft::{Certificate, Digest, PublicKey};

use super::guard::OwnVote;
use crate::archive::ArchiveEvent;
use crate::error::RunError;
use crate::execution::ExecutedBlock;

/// What a peer has shown about this validator's earlier votes.
#[derive(Debug)]
pub(crate) struct PeerEvidence {
    pub(super) peer: PublicKey,
    /// What this validator's key has signed. The vote log may or may not have it.
    pub(super) signed: Vec<OwnVote>,
    pub(super) has_current_log: bool,
}

/// An event from a thread or task of this process.
#[derive(Debug)]
pub(crate) enum LocalEvent {
    /// A write to the vote log has finished. Holds the start time of the replica that wrote, and the number
    /// of records.
    VotesSynced(Instant, u64, Result<(), AppendError>),
    /// A write to the batch log has finished. Holds the batch's digest and its size in bytes.
    BatchStored(Digest, usize, Result<(), AppendError>),
    Evidence(PeerEvidence),
    /// The token has produced a signature.
    Signed,
    /// A block has been executed, or the executor has failed.
    Executed(Result<ExecutedBlock, RunError>),
    /// A catch-up to this checkpoint has succeeded or failed.
    Synced(Box<Certificate>, Result<(), String>),
    /// The state was restored from a snapshot, and may be ahead of consensus.
    Restored,
    /// The archive has a certified checkpoint that consensus may not know.
    Found(Box<Certificate>),
    Archive(ArchiveEvent),
    /// A follower's attempt to relay transactions has finished. Holds those that must return to the mempool.
    Relayed(Vec<Transaction>),
}
