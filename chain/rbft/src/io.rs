//! Inputs and outputs of the core. Outputs are in order: those behind an [`Output::Persist`] wait until that
//! is on disk.

use crate::certificate::Certificate;
use crate::durable::Record;
use crate::evidence::Evidence;
use crate::ids::{Digest, Epoch, Nonce, Sequence};
use crate::message::{Committed, Message};
use crate::proposal::Batch;
use crate::signature::PublicKey;
use crate::validators::{ValidatorSet, ValidatorSetError};
use crate::verify::Verified;

/// A change of validators, as execution tells of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetChange {
    /// The sequence whose block asked for it first.
    pub(crate) asked: Sequence,
    /// The next epoch's. Its number is not known yet.
    pub(crate) set: ValidatorSet,
    /// Those of them that rejoin, with the nonces that they gave.
    pub(crate) rejoined: Vec<(PublicKey, Nonce)>,
}

impl SetChange {
    /// Whether this validator has lost the memory of its votes, and takes part again from then on.
    pub fn rejoins(&self, key: &PublicKey) -> bool {
        self.rejoined.iter().any(|(rejoined, _)| rejoined == key)
    }

    /// The next epoch has these keys, seat by seat. Keys that are no set of validators are refused here,
    /// since an epoch that ends has to have a next one.
    pub fn new(
        asked: Sequence,
        keys: Vec<PublicKey>,
        rejoined: Vec<(PublicKey, Nonce)>,
    ) -> Result<Self, ValidatorSetError> {
        Ok(Self { asked, set: ValidatorSet::new(Epoch(0), keys)?, rejoined })
    }

    /// The sequence whose block asked for it first.
    pub fn asked(&self) -> Sequence {
        self.asked
    }

    /// The keys of the next epoch, seat by seat.
    pub fn keys(&self) -> &[PublicKey] {
        self.set.keys()
    }
}

/// A batch that was on disk before a start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KnownBatch {
    /// The batch's digest.
    pub digest: Digest,
    /// The validator that gathered it, by key.
    pub origin: PublicKey,
    /// Whether everything in it is executed in the state of the stable checkpoint.
    pub done: bool,
}

/// An event that a replica reacts to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// It begins, or begins again, with the state of its stable checkpoint.
    Start {
        /// A random number.
        secret: Nonce,
        /// The change of validators that is due by that state, if there is one.
        change: Option<SetChange>,
        /// The batches that are on disk.
        batches: Vec<KnownBatch>,
    },
    /// Time has gone by; at least as often as [`crate::Rbft::next_deadline`] asks for.
    Tick,
    /// A message has come, and was checked.
    Message(Verified),
    /// A message of an epoch that this replica does not know has come from this peer.
    FutureEpoch(PublicKey),
    /// The shell has gathered a batch of its own clients.
    Submit(Batch),
    /// A batch that [`Output::StoreBatch`] handed over is on disk.
    BatchStored {
        /// The batch's digest.
        digest: Digest,
        /// Whether the state has executed all of it already.
        done: bool,
    },
    /// A block has been executed, in order.
    Executed {
        /// The sequence.
        sequence: Sequence,
        /// Digest of the state behind it.
        state: Digest,
        /// The change of validators that is due by then, if there is one: the same in every block from the
        /// one that asked for it to the end of the epoch.
        change: Option<SetChange>,
        /// Batches on disk whose transactions are all executed by now, in whichever batch: they need not be
        /// proposed any more. A batch may be named again in later inputs.
        done: Vec<Digest>,
    },
    /// The chain is archived up to here, and this replica has seen to it.
    Archived(Sequence),
    /// The vote log is proven to be out of date. The replica stops voting until it has rejoined with this
    /// random nonce.
    VotesLost(Nonce),
    /// The state of a checkpoint is here, in place of executing.
    StateSynced {
        /// Of which checkpoint.
        certificate: Certificate,
        /// The change that is due by its state.
        change: Option<SetChange>,
        /// Batches on disk of which everything is executed in that state.
        done: Vec<Digest>,
    },
}

/// Whom a message is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum To {
    /// Every other validator of the present epoch.
    All,
    /// One peer.
    One(PublicKey),
}

/// Why a replica asks for another view.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ViewCause {
    /// The primary has proposed others' batches, and not one that it has had for long.
    PassedOver,
    /// A block was due, and none came.
    Standstill,
    /// The view that was asked for has not begun in time.
    Late,
    /// Enough others ask for it.
    Others,
}

impl ViewCause {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::PassedOver, Self::Standstill, Self::Late, Self::Others];

    /// The word, as metrics have it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::PassedOver => "passed_over",
            Self::Standstill => "standstill",
            Self::Late => "late",
            Self::Others => "others",
        }
    }
}

/// A task for the shell.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// To be on disk before anything behind it is done: sent, dropped or executed. An error of that stops the
    /// validator.
    Persist(Record),
    /// To be sent. It may be lost.
    Send {
        /// To whom.
        to: To,
        /// The message.
        message: Message,
    },
    /// A batch with its digest, to be put on disk in a log of its own; [`Input::BatchStored`] answers.
    StoreBatch(Digest, Batch),
    /// A batch that is on disk, to be sent.
    SendBatch {
        /// To whom.
        to: To,
        /// The batch's digest.
        digest: Digest,
    },
    /// A batch that was submitted is not taken: too many of this validator's are not committed yet.
    Busy(Digest),
    /// A batch that is no longer needed.
    DropBatch(Digest),
    /// The next block. Its batches are on disk; [`Input::Executed`] answers. Void if a state was fetched that
    /// has it.
    Execute(Committed),
    /// The state of this checkpoint is needed, from whom it can be had; [`Input::StateSynced`] answers. Said
    /// again now and then as long as it does not come; a later checkpoint takes the place of an earlier one.
    SyncState(Certificate),
    /// This nonce is to be ordered, as a request to rejoin.
    Rejoin(Nonce),
    /// Somebody has voted for two things at once.
    Evidence(Box<Evidence>),
    /// A quorum's state is not ours. The replica votes no more; what it has is kept for inquiry.
    Diverged {
        /// At which sequence.
        sequence: Sequence,
        /// Ours.
        ours: Digest,
        /// Theirs.
        theirs: Digest,
    },
    /// An epoch has begun.
    Epoch(ValidatorSet),
}
