//! The outgoing link to one peer: a vote queue, a batch queue, and a task that keeps a connection open and
//! drains them.
//!
//! Memory is bounded. Queued votes (`vote_queue.rs`) are limited to the peer's share from `budget.rs`, and
//! only one batch body is loaded at a time (`batch_queue.rs`).

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quinn::{Connection, ConnectionError};
use tokio::sync::{Notify, watch};
use wmall_rbft::{Digest, PublicKey};
use wmall_traces::Frame;

use super::batch_queue::BatchQueue;
use super::hello::{KeyUsed, LocalIdentity};
use super::socket::Socket;
use super::vote_queue::{OutgoingMessage, VoteQueue};
use super::wire::{
    CLOSE_CODE_DUPLICATE_KEY, CLOSE_CODE_NOT_ALLOWED, CLOSE_CODE_REFUSED, StreamClass, write_frame,
};
use crate::storage::batch_log::BatchLog;
use crate::workers::WorkerPools;

/// Maximum bytes of messages queued for a follower, which could send requests and never read the responses.
pub(super) const MAX_FOLLOWER_QUEUE_BYTES: usize = 8 << 20;
/// Initial and maximum backoff between attempts to connect to a peer.
const INITIAL_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_secs(2);
/// How often a node that is connected with its session key checks whether its token works again.
const KEY_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);

/// The send queues and the current connection for one peer.
pub(super) struct OutgoingLink {
    pub(super) key: PublicKey,
    pub(super) created: Instant,
    batch_log: Arc<BatchLog>,
    workers: Arc<WorkerPools>,
    votes: Mutex<VoteQueue>,
    batches: Mutex<BatchQueue>,
    /// Notified when a message is queued, indexed by `StreamClass`.
    added: [Notify; StreamClass::ALL.len()],
    /// The current connection, which requests also use.
    connection: watch::Sender<Option<Connection>>,
    /// Why the last attempt to connect has failed.
    dial_failure: Mutex<Option<String>>,
    /// Notified when the peer rejects this process because another one with the same key is connected.
    pub(super) refused_as_twin: Notify,
}

/// Closes a connection that the session key has opened, so that the node reconnects under its own key.
async fn close_when_key_returns(connection: &Connection, own: &LocalIdentity) {
    while connection.close_reason().is_none() {
        tokio::time::sleep(KEY_CHECK_INTERVAL).await;
        if own.key.problem().is_none() {
            connection.close(CLOSE_CODE_REFUSED, b"");
        }
    }
}

impl OutgoingLink {
    pub(super) fn new(
        key: PublicKey,
        batch_log: Arc<BatchLog>,
        workers: Arc<WorkerPools>,
        max_bytes: usize,
    ) -> Self {
        let (batches, added, refused_as_twin) = Default::default();
        let votes = Mutex::new(VoteQueue::new(max_bytes));
        let connection = watch::Sender::new(None);

        Self {
            key,
            created: Instant::now(),
            batch_log,
            workers,
            votes,
            batches,
            added,
            connection,
            dial_failure: Mutex::default(),
            refused_as_twin,
        }
    }

    fn lock_vote_queue(&self) -> MutexGuard<'_, VoteQueue> {
        self.votes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_batch_queue(&self) -> MutexGuard<'_, BatchQueue> {
        self.batches.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues a message other than a batch. Delivery is best effort.
    pub(super) fn push_message(&self, message: OutgoingMessage) {
        self.lock_vote_queue().push(message, Instant::now());
        self.added[StreamClass::Votes as usize].notify_one();
    }

    /// Queues a stored batch. Returns false if it is already queued or in flight, or if the queue is full.
    pub(super) fn push_batch(&self, digest: Digest) -> bool {
        let is_added = self.lock_batch_queue().push(digest, Instant::now());
        self.added[StreamClass::Batches as usize].notify_one();
        is_added
    }

    /// Removes the batches that the peer has reported as stored from the queue.
    pub(super) fn cancel_stored_batches(&self, stored: &[Digest]) {
        self.lock_batch_queue().remove_stored_by_peer(stored);
    }

    /// Returns the current connection, if any.
    pub(super) fn connection(&self) -> Option<Connection> {
        self.connection.borrow().clone()
    }

    fn lock_dial_failure(&self) -> MutexGuard<'_, Option<String>> {
        self.dial_failure
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the current connection, or says why there is none.
    pub(super) fn require_connection(&self) -> Result<Connection, String> {
        self.connection()
            .ok_or_else(|| match &*self.lock_dial_failure() {
                Some(why) => format!("not connected: {why}"),
                None => "not connected".into(),
            })
    }

    /// Subscribes to changes of the current connection.
    pub(super) fn watch_connection(&self) -> watch::Receiver<Option<Connection>> {
        self.connection.subscribe()
    }

    /// Connects to the first of these addresses where the peer responds, and sends queued messages.
    /// Reconnects forever. An upstream is not trusted for anything, so its session key is as good as its own.
    pub(super) async fn run(
        &self,
        socket: Socket,
        addresses: &[String],
        own: LocalIdentity,
        is_upstream: bool,
    ) {
        let _frame = Frame::enter("link");
        let mut pause = INITIAL_BACKOFF;
        loop {
            for address in addresses {
                let (connection, used) = match self.dial(&socket, address, &own, is_upstream).await
                {
                    Ok(dialled) => dialled,
                    Err(why) => {
                        tracing::debug!(
                            name: "a_validator_is_not_reached",
                            %address, why,
                            "cannot connect to a validator"
                        );
                        *self.lock_dial_failure() = Some(why);
                        continue;
                    }
                };

                let begun = Instant::now();
                let sending = self.send_until_connection_closes(&connection);
                match used {
                    KeyUsed::Node => sending.await,
                    KeyUsed::Session => {
                        _ = tokio::join!(sending, close_when_key_returns(&connection, &own))
                    }
                }
                *self.lock_dial_failure() = self.report_rejection(&connection);
                if begun.elapsed() > MAX_BACKOFF {
                    pause = INITIAL_BACKOFF;
                }
                break;
            }

            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(MAX_BACKOFF);
        }
    }

    /// Reports why the peer closed the connection, if it rejected this node. For `CLOSE_CODE_DUPLICATE_KEY` (another
    /// process with this node's key is connected), notifies `refused_as_twin`. For `CLOSE_CODE_NOT_ALLOWED`,
    /// logs a warning and returns the cause.
    fn report_rejection(&self, connection: &Connection) -> Option<String> {
        let Some(ConnectionError::ApplicationClosed(closed)) = connection.close_reason() else {
            return None;
        };

        if closed.error_code == CLOSE_CODE_DUPLICATE_KEY {
            self.refused_as_twin.notify_one();
        } else if closed.error_code == CLOSE_CODE_NOT_ALLOWED {
            let validator = wmall_chain_api::Hex(self.key);
            tracing::warn!(name: "a_validator_rejects_this_node_its_operator_must_add_this_node_s_key_to_followers_allow", %validator, "a validator rejected this node; a follower needs its key in that validator's \
                 `followers.allow`, and a validator needs a seat");
            return Some("its `followers.allow` does not list this node".into());
        }
        None
    }

    async fn dial(
        &self,
        socket: &Socket,
        address: &str,
        own: &LocalIdentity,
        is_upstream: bool,
    ) -> Result<(Connection, KeyUsed), String> {
        let _frame = Frame::enter("dialling");
        let resolving = tokio::time::timeout(DIAL_TIMEOUT, tokio::net::lookup_host(address)).await;
        let resolved = resolving
            .map_err(|_| "name resolution timed out")?
            .map_err(|e| e.to_string())?;

        let mut last_error = format!("{address} does not resolve to an IP address");
        for at in Vec::from_iter(resolved) {
            let connecting = match socket.connect(at) {
                Ok(connecting) => connecting,
                Err(why) => {
                    last_error = why;
                    continue;
                }
            };

            let connected = match tokio::time::timeout(DIAL_TIMEOUT, connecting).await {
                Ok(Ok(connection)) => {
                    let peer = own
                        .handshake_as_dialler(&connection)
                        .await
                        .map_err(|why| self.report_rejection(&connection).unwrap_or(why));
                    peer.map(|peer| (connection, peer))
                }
                Ok(Err(error)) => Err(error.to_string()),
                Err(_) => Err("the connection attempt timed out".into()),
            };

            match connected {
                Ok((connection, (peer, used))) if peer.key == self.key => {
                    return Ok((connection, used));
                }
                Ok((connection, (peer, used))) if peer.node == Some(self.key) => {
                    match is_upstream {
                        true => return Ok((connection, used)),
                        false => last_error = "the peer's key is unavailable".into(),
                    }
                }
                Ok(_) => {
                    last_error = "a peer with a different key is listening at this address".into()
                }
                Err(why) => last_error = why,
            }
        }

        Err(last_error)
    }

    /// Sends the peer's queued votes and batches on this connection until it closes.
    pub(super) async fn send_until_connection_closes(&self, connection: &Connection) {
        self.connection.send_replace(Some(connection.clone()));
        self.lock_vote_queue().forget_in_flight_messages();
        self.lock_batch_queue().forget_in_flight_batches();

        let [votes, batches] =
            StreamClass::ALL.map(|class| self.send_queued_messages(class, connection));
        tokio::select! {
            () = votes => {}
            () = batches => {}
            _ = connection.closed() => {}
        }

        self.connection.send_replace(None);
    }

    /// Opens the stream of one class and writes its queued messages until the stream fails.
    async fn send_queued_messages(&self, class: StreamClass, connection: &Connection) {
        let Ok(mut stream) = connection.open_uni().await else {
            return;
        };
        if stream.write_all(&[class as u8]).await.is_err() {
            return;
        }

        // Votes have priority over batches.
        let _ = stream.set_priority(-(class as i32));

        loop {
            let next = match class {
                StreamClass::Votes => self.lock_vote_queue().pop(Instant::now()),
                StreamClass::Batches => self.next_batch().await,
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

    /// Returns the next queued batch that is still stored, encoded as a message.
    async fn next_batch(&self) -> Option<Bytes> {
        loop {
            let digest = self.lock_batch_queue().pop(Instant::now())?;
            if let Some(message) = self.batch_log.cached_batch_as_peer_message(&digest) {
                return Some(message);
            }

            let log = self.batch_log.clone();
            let reading = self
                .workers
                .reads
                .run(move || log.batch_as_peer_message(&digest));
            if let Ok(Some(message)) = reading.await {
                return Some(message);
            }
        }
    }
}
