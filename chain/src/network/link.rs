//! The way to one peer: queues of votes and of batches, and a task that keeps a connection and sends them.
//!
//! Bounds: a share of `budget.rs` for votes (`vote_queue.rs`). Of batches one body at a time is in memory
//! (`batch_queue.rs`).

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quinn::{Connection, ConnectionError};
use tokio::sync::{Notify, watch};
use wmall_rbft::{Digest, PublicKey};
use wmall_traces::Frame;

use super::batch_queue::BatchQueue;
use super::hello::Introduction;
use super::socket::Socket;
use super::vote_queue::{Outgoing, VoteQueue};
use super::wire::{Class, NOT_ALLOWED, TWIN, write_frame};
use crate::storage::batch_log::BatchLog;
use crate::workers::Workers;

/// Bytes of votes that may wait for a follower, which can send requests and never read.
pub(super) const FOLLOWER_QUEUE_BYTES: usize = 8 << 20;
/// Between attempts to reach a peer: the first, and the longest.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);

/// The way to one peer.
pub(super) struct Link {
    pub(super) key: PublicKey,
    batch_log: Arc<BatchLog>,
    workers: Arc<Workers>,
    votes: Mutex<VoteQueue>,
    batches: Mutex<BatchQueue>,
    /// Told when something is queued, by class.
    added: [Notify; Class::ALL.len()],
    /// The present connection, for questions.
    connection: watch::Sender<Option<Connection>>,
    /// The peer has refused this process, since another one with its key is connected.
    pub(super) refused_as_twin: Notify,
}

impl Link {
    pub(super) fn new(
        key: PublicKey,
        (batch_log, workers): (Arc<BatchLog>, Arc<Workers>),
        max_bytes: usize,
    ) -> Self {
        let (batches, added, refused_as_twin) = Default::default();
        let (votes, connection) = (Mutex::new(VoteQueue::new(max_bytes)), watch::Sender::new(None));

        Self { key, batch_log, workers, votes, batches, added, connection, refused_as_twin }
    }

    fn votes(&self) -> MutexGuard<'_, VoteQueue> {
        self.votes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn batches(&self) -> MutexGuard<'_, BatchQueue> {
        self.batches.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues a message that is no batch. It may be lost.
    pub(super) fn push(&self, message: Outgoing) {
        self.votes().push(message, Instant::now());
        self.added[Class::Votes as usize].notify_one();
    }

    /// Queues a batch that is on disk. Returns false if no copy of it is added.
    pub(super) fn push_batch(&self, digest: Digest) -> bool {
        let is_added = self.batches().push(digest, Instant::now());
        self.added[Class::Batches as usize].notify_one();
        is_added
    }

    /// Takes batches out of the queue that the peer has stored.
    pub(super) fn withdraw(&self, stored: &[Digest]) {
        self.batches().withdraw(stored);
    }

    /// The present connection, if there is one.
    pub(super) fn connection(&self) -> Option<Connection> {
        self.connection.borrow().clone()
    }

    /// The present connection and all later ones.
    pub(super) fn connections(&self) -> watch::Receiver<Option<Connection>> {
        self.connection.subscribe()
    }

    /// Keeps a connection to the first of these addresses where the peer answers, and sends what is queued.
    pub(super) async fn run(&self, socket: Socket, addresses: &[String], own: Introduction) {
        let _frame = Frame::enter("link");
        let mut pause = FIRST_PAUSE;
        loop {
            for address in addresses {
                let connection = match self.dial(&socket, address, &own).await {
                    Ok(connection) => connection,
                    Err(why) => {
                        tracing::debug!(%address, why, "cannot connect to a validator");
                        continue;
                    }
                };
                let begun = Instant::now();
                self.send_on(&connection).await;
                self.record_end(&connection);
                if begun.elapsed() > LONGEST_PAUSE {
                    pause = FIRST_PAUSE;
                }
                break;
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }

    fn record_end(&self, connection: &Connection) {
        let Some(ConnectionError::ApplicationClosed(closed)) = connection.close_reason() else { return };
        if closed.error_code == TWIN {
            self.refused_as_twin.notify_one();
        } else if closed.error_code == NOT_ALLOWED {
            let validator = wmall_chain_api::Hex(self.key);
            tracing::warn!(%validator, "a validator rejected this node; its operator must add this node's key to \
                 `followers.allow`");
        }
    }

    async fn dial(&self, socket: &Socket, address: &str, own: &Introduction) -> Result<Connection, String> {
        let _frame = Frame::enter("dialling");
        let resolving = tokio::time::timeout(DIAL_TIMEOUT, tokio::net::lookup_host(address)).await;
        let resolved = resolving.map_err(|_| "name resolution timed out")?.map_err(|e| e.to_string())?;
        let mut last = format!("{address} does not resolve to an IP address");
        for at in Vec::from_iter(resolved) {
            let connecting = match socket.connect(at) {
                Ok(connecting) => connecting,
                Err(why) => {
                    last = why;
                    continue;
                }
            };
            let connected = match tokio::time::timeout(DIAL_TIMEOUT, connecting).await {
                Ok(Ok(connection)) => {
                    let peer = own.dial(&connection).await.inspect_err(|_| self.record_end(&connection));
                    peer.map(|peer| (connection, peer))
                }
                Ok(Err(error)) => Err(error.to_string()),
                Err(_) => Err("the connection attempt timed out".into()),
            };
            match connected {
                Ok((connection, peer)) if peer.key == self.key => return Ok(connection),
                Ok(_) => last = "a peer with a different key is listening at this address".into(),
                Err(why) => last = why,
            }
        }
        Err(last)
    }

    /// Sends what is queued, until the connection ends.
    pub(super) async fn send_on(&self, connection: &Connection) {
        self.connection.send_replace(Some(connection.clone()));
        self.votes().forget_sent();
        self.batches().forget_sent();
        let [votes, batches] = Class::ALL.map(|class| self.drain(class, connection));
        tokio::select! {
            () = votes => {}
            () = batches => {}
            _ = connection.closed() => {}
        }
        self.connection.send_replace(None);
    }

    async fn drain(&self, class: Class, connection: &Connection) {
        let Ok(mut stream) = connection.open_uni().await else { return };
        if stream.write_all(&[class as u8]).await.is_err() {
            return;
        }
        // Votes overtake bulk on the way.
        let _ = stream.set_priority(-(class as i32));
        loop {
            let next = match class {
                Class::Votes => self.votes().pop(Instant::now()),
                Class::Batches => self.next_batch().await,
            };
            let Some(message) = next else {
                self.added[class as usize].notified().await;
                continue;
            };
            if write_frame(&mut stream, message).await.is_err() {
                return;
            }
        }
    }

    /// The next batch that waits and is still on disk, as a message.
    async fn next_batch(&self) -> Option<Bytes> {
        loop {
            let digest = self.batches().pop(Instant::now())?;
            if let Some(message) = self.batch_log.message_in_memory(&digest) {
                return Some(message);
            }
            let log = self.batch_log.clone();
            let reading = self.workers.reads.run(move || log.message(&digest));
            if let Ok(Some(message)) = reading.await {
                return Some(message);
            }
        }
    }
}
