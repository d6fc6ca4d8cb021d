//! The peer-to-peer network: keeps a link to every other validator, and serves validators and allowed
//! followers.
//!
//! Each validator dials every other one. It sends on the connections that it opened and receives on those
//! that it accepted. Followers are not dialled, so messages to them use the connections that they opened.
//! Incoming messages are verified in parallel before they reach the engine, and a peer that keeps sending
//! invalid ones is disconnected.

#[cfg(any(test, feature = "testing"))]
pub(crate) mod attack;
mod batch_queue;
mod budget;
mod callers;
mod follower_limits;
mod followers;
mod hello;
#[cfg(test)]
mod hostile;
mod inbox;
mod incoming;
mod link;
#[cfg(any(test, feature = "testing"))]
pub(crate) mod lying;
mod requests;
mod rules;
mod socket;
mod survey;
mod tls;
mod upstreams;
mod vote_queue;
mod wire;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use tokio::sync::mpsc::Sender;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use wmall_chain_api::{Hex, LinkView};
use wmall_keys::SigningKey;
use wmall_proto::share::Bounds;
use wmall_rbft::{Digest, PublicKey, To};
use wmall_transport::progress;
use wmall_transport::{Room, admit};

use crate::mempool::TransactionSource;
use crate::session_key::SessionKeys;
use crate::status::ConsensusStatus;
use crate::storage::batch_log::BatchLog;
use crate::storage::ledger::Ledger;
use crate::storage::reader::BlockReader;
use crate::workers::{WorkerPools, WorkerQuota};
use callers::InboundPeers;
use follower_limits::FollowerLimits;
use hello::LocalIdentity;
use link::OutgoingLink;
use socket::Socket;
use wire::{CLOSE_CODE_REFUSED, send_request};

pub(crate) use self::followers::FollowerPolicy;
#[cfg(any(test, feature = "testing"))]
pub(crate) use self::hello::Hello;
pub(crate) use self::inbox::{InboxQueues, PeerEvent, PeerEventWithPermit, create_inbox_queues};
pub(crate) use self::rules::MessageRules;
pub(crate) use self::upstreams::{UpstreamReport, Upstreams};
pub(crate) use self::vote_queue::OutgoingMessage;
pub(crate) use self::wire::{
    ChainTip, MAX_BLOCKS_PER_RESPONSE, MAX_SUBMIT_REQUEST_BYTES, Profile, Request, Response,
    TARGET_RESPONSE_BYTES, Testimony, ValidatorReach,
};

/// Limits on incoming connections that have not completed the handshake, in total and per source address.
const HANDSHAKE_LIMITS: Bounds = Bounds {
    room: 256,
    most: 128,
    kept: 64,
    first: 16,
    reserve: 0,
};
/// How long a request to or from a peer may make no progress.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// A link, and the task that keeps it connected.
struct PeerLink {
    link: Arc<OutgoingLink>,
    /// Addresses at which the peer is dialled. `None` for a follower, which connects by itself.
    addresses: Option<Vec<String>>,
    task: Option<JoinHandle<()>>,
}

impl Drop for PeerLink {
    fn drop(&mut self) {
        self.task.iter().for_each(JoinHandle::abort);
    }
}

/// Responds to a peer's request, on a worker thread. Relayed transactions count against the mempool
/// quota of the given `TransactionSource`.
pub(crate) type PeerRequestHandler =
    Arc<dyn Fn(Request, &TransactionSource) -> Response + Send + Sync>;

/// Handles to the other components that the network needs.
#[derive(Clone)]
pub(crate) struct NetworkHandles {
    pub(crate) rules: Arc<MessageRules>,
    pub(crate) respond: PeerRequestHandler,
    pub(crate) batches: Arc<BatchLog>,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) workers: Arc<WorkerPools>,
    pub(crate) consensus: Arc<ConsensusStatus>,
    pub(crate) session_keys: Arc<SessionKeys>,
}

/// The connections to the other validators and to followers.
pub(crate) struct Peers {
    handles: NetworkHandles,
    own: LocalIdentity,
    socket: Socket,
    links: Mutex<BTreeMap<PublicKey, PeerLink>>,
    /// Incremented whenever the set of dialled validators is updated.
    changed: watch::Sender<u64>,
    callers: Mutex<InboundPeers>,
    handshake_slots: Room<IpAddr>,
    follower_limits: FollowerLimits,
    pub(crate) followers: Arc<FollowerPolicy>,
    /// If there are upstreams, they are dialled in place of the validators.
    pub(crate) upstreams: Upstreams,
    to_engine: InboxQueues<Sender<PeerEventWithPermit>>,
    /// Serves the blocks that the block log no longer has.
    pub(crate) reader: OnceLock<BlockReader>,
    survey: survey::Survey,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Peers {
    /// Binds the UDP socket for peer connections.
    pub(crate) fn bind(
        address: SocketAddr,
        key: SigningKey,
        handles: NetworkHandles,
        to_engine: InboxQueues<Sender<PeerEventWithPermit>>,
        followers: Arc<FollowerPolicy>,
        upstreams: Upstreams,
    ) -> Result<Arc<Self>, String> {
        let socket = Socket::bind(address)?;
        let peers = handles
            .rules
            .validator_sets()
            .iter()
            .last()
            .map_or(0, |set| set.keys().len().saturating_sub(1));
        socket.set_flow_control_window(budget::stream_window_bytes(peers));

        let own = LocalIdentity {
            chain: handles.ledger.chain,
            key,
            process: wmall_runtime::random::bytes(),
            session_keys: handles.session_keys.clone(),
        };

        Ok(Arc::new(Self {
            handles,
            own,
            socket,
            links: Mutex::default(),
            changed: watch::Sender::new(0),
            callers: Mutex::default(),
            handshake_slots: Room::new(HANDSHAKE_LIMITS),
            follower_limits: FollowerLimits::new(),
            followers,
            upstreams,
            to_engine,
            reader: OnceLock::new(),
            survey: survey::Survey::default(),
        }))
    }

    /// Sets the validators to keep links to, and drops the links to any others. Each is connected at the
    /// first of its addresses that responds.
    pub(crate) fn set_validators(self: &Arc<Self>, members: &[(PublicKey, Vec<String>)]) {
        let own = self.own.key.public();
        let peers = members.iter().filter(|(key, _)| *key != own).count();
        self.socket
            .set_flow_control_window(budget::stream_window_bytes(peers));

        let mut links = lock(&self.links);
        links.retain(|key, peer| {
            let now = members
                .iter()
                .find(|(member, _)| member == key)
                .map(|(_, addresses)| addresses);
            peer.addresses.as_ref() == now
        });

        for (key, addresses) in members.iter().filter(|(key, _)| *key != own) {
            links.entry(*key).or_insert_with(|| {
                let link = Arc::new(self.new_link(*key, budget::max_vote_queue_bytes(peers)));
                let dialing = link.clone();
                let socket = self.socket.clone();
                let at = addresses.clone();
                let own = self.own.clone();
                let this = self.clone();
                let is_upstream = !self.upstreams.nodes.is_empty();
                let task = wmall_tasks::spawn(async move {
                    tokio::join!(
                        dialing.run(socket, &at, own, is_upstream),
                        this.report_duplicate_key_rejections(&dialing),
                        this.read_outgoing_connection(&dialing)
                    );
                });

                PeerLink {
                    link,
                    addresses: Some(addresses.clone()),
                    task: Some(task),
                }
            });
        }
        drop(links);

        self.changed.send_modify(|changes| *changes += 1);
    }

    /// Notifies the engine whenever this peer reports that it is connected to another process with this
    /// validator's key.
    async fn report_duplicate_key_rejections(&self, link: &OutgoingLink) {
        loop {
            link.refused_as_twin.notified().await;
            // A send fails only if the engine has stopped.
            let _ = self
                .to_engine
                .votes
                .send((PeerEvent::Twin(link.key), None))
                .await;
        }
    }

    /// Reads what a peer sends back on the connection that this node opened. That is how a follower receives
    /// messages.
    async fn read_outgoing_connection(self: &Arc<Self>, link: &OutgoingLink) {
        let mut connections = link.watch_connection();
        let share = WorkerQuota::new_for_peer();
        loop {
            let connection = connections.borrow_and_update().clone();
            if let Some(connection) = connection {
                self.read_streams(&connection, link.key, &share).await;
            }
            if connections.changed().await.is_err() {
                return;
            }
        }
    }

    pub(crate) fn message_rules(&self) -> &MessageRules {
        &self.handles.rules
    }

    /// Returns the size in bytes of the socket's send or receive buffer, whichever is smaller.
    pub(crate) fn socket_buffer_bytes(&self) -> u64 {
        self.socket.udp.buffer_bytes as u64
    }

    /// Returns the name, length and capacity of each queue to the engine.
    pub(crate) fn engine_queue_usage(&self) -> [(&'static str, u64, u64); 3] {
        let InboxQueues {
            votes,
            batches,
            followers,
        } = &self.to_engine;
        [
            ("votes", votes),
            ("batches", batches),
            ("followers", followers),
        ]
        .map(|(name, queue)| {
            let max = queue.max_capacity() as u64;
            let left = queue.capacity() as u64;
            (name, max - left, max)
        })
    }

    /// Returns how many validators this node reaches, by itself or through an upstream. `None` if it has
    /// upstreams, and none of them works.
    pub(crate) fn validator_reach(&self) -> Option<ValidatorReach> {
        if !self.upstreams.nodes.is_empty() {
            return self.upstreams.reach();
        }

        let sets = self.handles.rules.validator_sets();
        let own = self.own.key.public();
        let has_seat = sets
            .iter()
            .last()
            .is_some_and(|set| set.seat_of(&own).is_some());
        Some(ValidatorReach {
            connected: self.connected_validators().len() as u64 + u64::from(has_seat),
            hops: 0,
        })
    }

    /// Returns the reach that this node reports to its followers, who take a quorum to mean that they are up to date.
    fn reach_for_followers(&self) -> Option<ValidatorReach> {
        let sets = self.handles.rules.validator_sets();
        let quorum = sets.iter().last()?.quorum() as u64;
        self.validator_reach()
            .filter(|reach| reach.connected < quorum || self.handles.consensus.is_current())
    }

    /// Returns the keys of the validators, or of the upstreams, that are currently connected.
    pub(crate) fn connected_validators(&self) -> Vec<PublicKey> {
        let links = lock(&self.links);
        let members = links.values().filter(|peer| peer.addresses.is_some());
        let live = members.filter(|peer| peer.link.connection().is_some());
        live.map(|peer| peer.link.key).collect()
    }

    /// Returns the age of the link to each validator and, if the link is connected, the statistics
    /// of its network path.
    pub(crate) fn validator_link_stats(&self) -> Vec<LinkView> {
        let view = |peer: &PeerLink| LinkView {
            key: Hex(peer.link.key),
            age_ms: peer.link.created.elapsed().as_millis() as u64,
            path: peer
                .link
                .connection()
                .as_ref()
                .map(wmall_transport::path_of),
        };
        lock(&self.links)
            .values()
            .filter(|peer| peer.addresses.is_some())
            .map(view)
            .collect()
    }

    /// Returns the keys of the connected followers.
    pub(crate) fn connected_followers(&self) -> Vec<PublicKey> {
        let links = lock(&self.links);
        links
            .values()
            .filter(|peer| peer.addresses.is_none())
            .map(|peer| peer.link.key)
            .filter(|key| self.followers.node_of_session(key).is_none())
            .collect()
    }

    fn new_link(&self, key: PublicKey, queue_bytes: usize) -> OutgoingLink {
        OutgoingLink::new(
            key,
            self.handles.batches.clone(),
            self.handles.workers.clone(),
            queue_bytes,
        )
    }

    /// Visits the link of each recipient. `To::All` means all validators, without followers.
    fn for_each_recipient_link(&self, to: To, mut with: impl FnMut(&OutgoingLink)) {
        let links = lock(&self.links);
        match to {
            To::One(key) => links.get(&key).iter().for_each(|peer| with(&peer.link)),
            To::All => {
                let members = links.values().filter(|peer| peer.addresses.is_some());
                members.for_each(|peer| with(&peer.link));
            }
        }
    }

    /// Sends a message other than a batch. Delivery is best effort.
    pub(crate) fn send(&self, to: To, message: &OutgoingMessage) {
        self.for_each_recipient_link(to, |link| link.push_message(message.clone()));
    }

    /// Sends a message to all connected followers.
    pub(crate) fn send_to_followers(&self, message: &OutgoingMessage) {
        let links = lock(&self.links);
        let followers = links.values().filter(|peer| peer.addresses.is_none());
        followers.for_each(|peer| peer.link.push_message(message.clone()));
    }

    /// Queues a stored batch for sending, and returns for how many peers it was queued. A peer for which it
    /// is already queued or in flight gets no second copy.
    pub(crate) fn send_batch(&self, to: To, digest: Digest) -> usize {
        let mut copies = 0;
        self.for_each_recipient_link(to, |link| copies += usize::from(link.push_batch(digest)));
        copies
    }

    /// Cancels sending these batches to a peer that has reported them as stored.
    pub(crate) fn cancel_stored_batches(&self, peer: &PublicKey, stored: &[Digest]) {
        self.for_each_recipient_link(To::One(*peer), |link| link.cancel_stored_batches(stored));
    }

    /// Sends a request to a connected peer and waits for the response.
    pub(crate) async fn send_request(
        &self,
        peer: &PublicKey,
        request: &Request,
    ) -> Result<Response, String> {
        let connection = lock(&self.links)
            .get(peer)
            .ok_or("not connected")?
            .link
            .require_connection()?;

        let asked = async {
            let stream = connection.open_bi().await.map_err(|e| e.to_string())?;
            send_request(stream, request)
                .await
                .map_err(|e| e.to_string())
        };
        progress::timeout(REQUEST_TIMEOUT, asked)
            .await
            .map_err(|_| "the request timed out")?
    }

    /// Accepts and serves incoming connections until the endpoint is closed.
    pub(crate) async fn serve(self: Arc<Self>) {
        while let Some(incoming) = self.socket.udp.main.accept().await {
            let Some((incoming, handshake_slot)) = admit(incoming, &self.handshake_slots) else {
                continue;
            };

            let this = self.clone();
            wmall_tasks::spawn(async move {
                let Ok(connecting) = this.socket.accept(incoming) else {
                    return;
                };
                let Ok(connection) = connecting.await else {
                    return;
                };

                let handshake = this.own.handshake_as_acceptor(&connection).await;
                drop(handshake_slot);
                match handshake {
                    Ok(peer) => this.serve_connection(&connection, peer).await,
                    Err(why) => {
                        tracing::debug!(
                            name: "a_peer_is_refused",
                            from = %connection.remote_address(), why,
                            "peer handshake failed"
                        )
                    }
                }

                connection.close(CLOSE_CODE_REFUSED, b"");
            });
        }
    }

    /// Closes all connections.
    pub(crate) async fn close(&self) {
        lock(&self.links).clear();
        let _ = tokio::time::timeout(Duration::from_secs(2), self.socket.udp.close()).await;
    }

    /// Whether the peer is a validator of the current epoch, which this node dials.
    fn is_dialled_validator(&self, key: &PublicKey) -> bool {
        lock(&self.links)
            .get(key)
            .is_some_and(|peer| peer.addresses.is_some())
    }

    /// Waits until a peer joins or leaves the set of dialled validators.
    async fn wait_for_membership_change(&self, key: &PublicKey, was_member: bool) {
        let mut changed = self.changed.subscribe();
        while self.is_dialled_validator(key) == was_member && changed.changed().await.is_ok() {}
    }

    /// Whether the key belongs to a validator of any known epoch.
    fn is_validator_in_known_epoch(&self, key: &PublicKey) -> bool {
        self.handles
            .rules
            .validator_sets()
            .iter()
            .any(|set| set.seat_of(key).is_some())
    }
}
