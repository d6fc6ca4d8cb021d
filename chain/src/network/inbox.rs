//! The bounded queues from the network to the consensus driver.

use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use wmall_rbft::{PublicKey, Verified};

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
pub(crate) fn queues() -> (Queues<Sender<Inbound>>, Queues<Receiver<Inbound>>) {
    let [votes, batches, followers] = [WAITING_VOTES, WAITING_BATCHES, WAITING_OF_FOLLOWERS].map(channel);
    let senders = Queues { votes: votes.0, batches: batches.0, followers: followers.0 };
    (senders, Queues { votes: votes.1, batches: batches.1, followers: followers.1 })
}

/// From a peer, with its share of what may wait: room for others once the engine is done with it.
pub(crate) type Inbound = (PeerEvent, Option<OwnedSemaphorePermit>);

/// From a peer.
#[derive(Debug)]
pub(crate) enum PeerEvent {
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
