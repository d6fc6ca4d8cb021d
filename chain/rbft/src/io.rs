//! Inputs and outputs of the state machine. Outputs are ordered: those after an [`Output::Persist`] must wait
//! until its record is on disk.

use crate::certificate::Certificate;
use crate::durable::Record;
use crate::evidence::Evidence;
use crate::ids::{Digest, Epoch, Nonce, Sequence};
use crate::message::{Committed, Message};
use crate::proposal::Batch;
use crate::signature::PublicKey;
use crate::validators::{ValidatorSet, ValidatorSetError};
use crate::verify::Verified;

/// A pending validator set change, as reported by block execution.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetChange {
    /// Sequence of the block that requested the change.
    pub(crate) asked: Sequence,
    /// Validator set of the next epoch. Its epoch number is a placeholder.
    pub(crate) set: ValidatorSet,
    /// Validators that rejoin, with the nonces of their requests.
    pub(crate) rejoined: Vec<(PublicKey, Nonce)>,
}

impl SetChange {
    /// Whether this validator lost its vote log and resumes voting with this change.
    pub fn rejoins(&self, key: &PublicKey) -> bool {
        self.rejoined.iter().any(|(rejoined, _)| rejoined == key)
    }

    /// Creates a change to `keys`, in order of validator index. Rejects an invalid validator set up front,
    /// because an epoch that ends must have a successor.
    pub fn new(
        asked: Sequence,
        keys: Vec<PublicKey>,
        rejoined: Vec<(PublicKey, Nonce)>,
    ) -> Result<Self, ValidatorSetError> {
        Ok(Self {
            asked,
            set: ValidatorSet::new(Epoch(0), keys)?,
            rejoined,
        })
    }

    /// Returns the sequence of the block that requested the change.
    pub fn asked(&self) -> Sequence {
        self.asked
    }

    /// Returns the keys of the next epoch, in order of validator index.
    pub fn keys(&self) -> &[PublicKey] {
        self.set.keys()
    }
}

/// A batch found on disk at startup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KnownBatch {
    /// The batch's digest.
    pub digest: Digest,
    /// Key of the validator that created the batch.
    pub origin: PublicKey,
    /// Whether all its transactions were executed at or before the stable checkpoint.
    pub done: bool,
}

/// An event that a replica reacts to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// The replica starts or restarts, with the state of its stable checkpoint.
    Start {
        /// Random seed for recovery nonces.
        secret: Nonce,
        /// The validator set change that is pending in that state, if any.
        change: Option<SetChange>,
        /// The batches that are on disk.
        batches: Vec<KnownBatch>,
    },
    /// A timer tick. Must be delivered no later than [`crate::Rbft::next_deadline`].
    Tick,
    /// A verified message from a peer.
    Message(Verified),
    /// This peer sent a message from an epoch that the replica does not know.
    FutureEpoch(PublicKey),
    /// A new batch of requests from this validator's own clients.
    Submit(Batch),
    /// A batch from [`Output::StoreBatch`] has reached the disk.
    BatchStored {
        /// The batch's digest.
        digest: Digest,
        /// Whether all its transactions have already been executed.
        done: bool,
    },
    /// The next block has been executed.
    Executed {
        /// Sequence of the block.
        sequence: Sequence,
        /// Digest of the state after the block.
        state: Digest,
        /// The pending validator set change, if any. Every block from the one that requested it to the end of
        /// the epoch reports the same change.
        change: Option<SetChange>,
        /// Stored batches whose transactions have all been executed, possibly as part of other batches. They
        /// no longer need to be proposed. Later inputs may list a batch again.
        done: Vec<Digest>,
    },
    /// This replica has confirmed that the chain is archived up to this sequence.
    Archived(Sequence),
    /// The vote log is proven to be out of date. The replica stops voting until it has rejoined with this
    /// random nonce.
    VotesLost(Nonce),
    /// A state transfer has finished, skipping the execution of the blocks up to a checkpoint.
    StateSynced {
        /// Certificate of the checkpoint.
        certificate: Certificate,
        /// The validator set change that is pending in that state, if any.
        change: Option<SetChange>,
        /// Stored batches whose transactions are all executed in that state.
        done: Vec<Digest>,
    },
}

/// Recipients of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum To {
    /// Every other validator of the current epoch.
    All,
    /// The peer with this key.
    One(PublicKey),
}

/// Why a replica started a view change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ViewCause {
    /// The primary skipped a batch that has been waiting for a long time.
    PassedOver,
    /// A block was expected, but none was executed in time.
    Standstill,
    /// The view-change timer expired before a `NewView` arrived.
    Late,
    /// Other validators requested a later view.
    Others,
}

impl ViewCause {
    /// Every cause.
    pub const ALL: [Self; 4] = [Self::PassedOver, Self::Standstill, Self::Late, Self::Others];

    /// Returns the label used in metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::PassedOver => "passed_over",
            Self::Standstill => "standstill",
            Self::Late => "late",
            Self::Others => "others",
        }
    }
}

/// An action for the engine to perform.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Write this record to disk before performing any later output. The validator must stop if the write
    /// fails.
    Persist(Record),
    /// Send a message. Delivery is best effort.
    Send {
        /// Recipients of the message.
        to: To,
        /// The message to send.
        message: Message,
    },
    /// Write a batch to the separate batch log, then respond with [`Input::BatchStored`].
    StoreBatch(Digest, Batch),
    /// Send a batch that is stored on disk.
    SendBatch {
        /// Recipients of the batch.
        to: To,
        /// The batch's digest.
        digest: Digest,
    },
    /// A submitted batch was not accepted: this validator has too many uncommitted batches, or already holds
    /// this one.
    Busy(Digest),
    /// Delete a batch that is no longer needed.
    DropBatch(Digest),
    /// Execute the next block, whose batches are all on disk, then respond with [`Input::Executed`]. Ignore
    /// it if a state transfer has already covered the block.
    Execute(Committed),
    /// Fetch the state of this checkpoint from any source, then respond with [`Input::StateSynced`]. Repeated
    /// periodically until the state arrives. A later checkpoint supersedes an earlier one.
    SyncState(Certificate),
    /// Submit a request to rejoin with this nonce.
    Rejoin(Nonce),
    /// A validator signed two conflicting votes.
    Evidence(Box<Evidence>),
    /// The local state differs from the one that a quorum certified. The replica stops voting, and keeps its
    /// state for investigation.
    Diverged {
        /// Sequence of the checkpoint.
        sequence: Sequence,
        /// Digest of the local state.
        ours: Digest,
        /// Digest that the quorum certified.
        theirs: Digest,
    },
    /// A new epoch has started with this validator set.
    Epoch(ValidatorSet),
}
