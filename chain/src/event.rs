//! Events for the engine, from the validator's own threads and from peers.

use std::time::Instant;

use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use wmall_journal::AppendError;
use wmall_ledger::{CertifiedCheckpoint, Transaction};
use wmall_rbft::{Certificate, Digest, PublicKey, Sequence, Verified};

use crate::error::RunError;
use crate::extend::ExecutedBlock;

/// Messages of peers that may wait for the engine.
const WAITING_VOTES: usize = 4096;
const WAITING_BATCHES: usize = 64;
const WAITING_OF_FOLLOWERS: usize = 64;

/// One end of the queues from peers to the engine, in the order in which it looks at them.
pub(crate) struct Queues<T> {
    pub(crate) votes: T,
    pub(crate) batches: T,
    /// All messages of peers without a seat.
    pub(crate) followers: T,
}

/// Both ends of new queues.
pub(crate) fn queues() -> (Queues<Sender<Hearing>>, Queues<Receiver<Hearing>>) {
    let [votes, batches, followers] = [WAITING_VOTES, WAITING_BATCHES, WAITING_OF_FOLLOWERS].map(channel);
    let senders = Queues { votes: votes.0, batches: batches.0, followers: followers.0 };
    (senders, Queues { votes: votes.1, batches: batches.1, followers: followers.1 })
}

/// From this process.
#[derive(Debug)]
pub(crate) enum Own {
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
    /// The archive has these verified checkpoints above the local stable checkpoint.
    NewerCertificates(Vec<CertifiedCheckpoint>),
    /// The store has all blocks up to this one, and this validator has seen them there.
    Archived(Sequence),
    /// Validators with a seat were asked to take transactions. These wait again.
    Relayed(Vec<Transaction>),
}

/// From a peer, with its share of what may wait: room for others once the engine is done with it.
pub(crate) type Hearing = (Heard, Option<OwnedSemaphorePermit>);

/// From a peer.
#[derive(Debug)]
pub(crate) enum Heard {
    /// A message, with all its signatures checked.
    Message(Box<Verified>),
    /// A message of an epoch that is not known here.
    FutureEpoch(PublicKey),
    /// A peer has sent a message that is no good, such as a batch with a wrongly signed transaction.
    Refused(PublicKey),
    /// This peer is connected to another process that has this validator's key.
    Twin(PublicKey),
    /// Another process with this validator's key has called.
    OwnKey(String),
}
