//! The bounded queues from the network to the consensus driver.

use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use wmall_rbft::{PublicKey, Verified};

/// Capacities of the queues to the engine, in messages.
const VOTE_INBOX_CAPACITY: usize = 4096;

const BATCH_INBOX_CAPACITY: usize = 64;

const FOLLOWER_INBOX_CAPACITY: usize = 64;

/// The queues that carry peers' messages to the consensus engine, highest priority first. `T` is
/// either the sending or the receiving end.
pub(crate) struct InboxQueues<T> {
    pub(crate) votes: T,
    pub(crate) batches: T,
    /// All messages from followers.
    pub(crate) followers: T,
}

/// Creates the queues, and returns their sending and receiving ends.
pub(crate) fn create_inbox_queues() -> (
    InboxQueues<Sender<PeerEventWithPermit>>,
    InboxQueues<Receiver<PeerEventWithPermit>>,
) {
    let [votes, batches, followers] = [
        VOTE_INBOX_CAPACITY,
        BATCH_INBOX_CAPACITY,
        FOLLOWER_INBOX_CAPACITY,
    ]
    .map(channel);
    let senders = InboxQueues {
        votes: votes.0,
        batches: batches.0,
        followers: followers.0,
    };
    (
        senders,
        InboxQueues {
            votes: votes.1,
            batches: batches.1,
            followers: followers.1,
        },
    )
}

/// An event from a peer, with the permit for the memory that it occupies. The engine releases the permit by
/// dropping it.
pub(crate) type PeerEventWithPermit = (PeerEvent, Option<OwnedSemaphorePermit>);

/// An event that the network reports to the engine.
#[derive(Debug)]
pub(crate) enum PeerEvent {
    /// A message whose signatures are all verified.
    Message(Box<Verified>),
    /// This peer sent a message from an unknown epoch.
    FutureEpoch(PublicKey),
    /// This peer sent an invalid message, such as a batch with a badly signed transaction.
    Refused(PublicKey),
    /// This peer is connected to another process that has this validator's key.
    Twin(PublicKey),
    /// Another process with this validator's key has connected from this address.
    OwnKey(String),
}
