//! The other validators: a link to each that has a seat, and responses to them and to allowed followers.
//!
//! Each validator dials every other one and sends on the connection that it made; it reads on those that
//! others made. Peers without a seat are answered on their own connections. Messages are checked where they
//! are read, on as many processors as there are, and a peer whose messages are no good is cut off.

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
mod tls;
mod vote_queue;
mod wire;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::mpsc::Sender;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use wmall_chain_api::KeyFile;
use wmall_proto::share::Bounds;
use wmall_rbft::{Digest, PublicKey, To};
use wmall_transport::{Room, admit};

use crate::storage::batch_log::BatchLog;
use crate::storage::ledger::Ledger;
use crate::workers::{Share, Workers};
use callers::Callers;
use follower_limits::FollowerLimits;
use hello::Introduction;
use link::Link;
use socket::Socket;
use wire::{REFUSED, ask};

pub(crate) use self::followers::Followers;
#[cfg(any(test, feature = "testing"))]
pub(crate) use self::hello::Hello;
pub(crate) use self::inbox::{Inbound, PeerEvent, Queues, queues};
pub(crate) use self::rules::MessageRules;
pub(crate) use self::vote_queue::Outgoing;
pub(crate) use self::wire::{MAX_SUBMITTED, Request, Response};

/// Connections whose ends have not introduced themselves yet, by source address.
const INTRODUCTIONS: Bounds = Bounds { room: 256, most: 128, kept: 64, first: 16, reserve: 0 };
/// How long a question may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// A link, and the task that keeps it connected.
struct Reached {
    link: Arc<Link>,
    /// None for a peer that has come by itself.
    addresses: Option<Vec<String>>,
    task: Option<JoinHandle<()>>,
}

impl Drop for Reached {
    fn drop(&mut self) {
        self.task.iter().for_each(JoinHandle::abort);
    }
}

/// Responds to a peer's request, on a worker thread. The flag is true if the peer is a follower.
pub(crate) type Responder = Arc<dyn Fn(Request, bool) -> Response + Send + Sync>;

/// What the network needs of the other parts.
#[derive(Clone)]
pub(crate) struct NetworkHandles {
    pub(crate) rules: Arc<MessageRules>,
    pub(crate) respond: Responder,
    pub(crate) batches: Arc<BatchLog>,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) workers: Arc<Workers>,
}

/// The connections to the other validators and to followers.
pub(crate) struct Peers {
    handles: NetworkHandles,
    own: Introduction,
    socket: Socket,
    links: Mutex<BTreeMap<PublicKey, Reached>>,
    /// Counts how often the members among them have changed.
    changed: watch::Sender<u64>,
    callers: Mutex<Callers>,
    introductions: Room<IpAddr>,
    follower_limits: FollowerLimits,
    pub(crate) followers: Arc<Followers>,
    heard: Queues<Sender<Inbound>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Peers {
    /// Binds the socket.
    pub(crate) fn bind(
        address: SocketAddr,
        key: KeyFile,
        handles: NetworkHandles,
        heard: Queues<Sender<Inbound>>,
        followers: Arc<Followers>,
    ) -> Result<Arc<Self>, String> {
        let socket = Socket::bind(address)?;
        let peers = handles.rules.sets().iter().last().map_or(0, |set| set.keys().len().saturating_sub(1));
        socket.set_window(budget::window(peers));
        let own = Introduction { chain: handles.ledger.chain, key, process: wmall_runtime::random::bytes() };
        Ok(Arc::new(Self {
            handles,
            own,
            socket,
            links: Mutex::default(),
            changed: watch::Sender::new(0),
            callers: Mutex::default(),
            introductions: Room::new(INTRODUCTIONS),
            follower_limits: FollowerLimits::new(),
            followers,
            heard,
        }))
    }

    /// Keeps links to these validators, each at the first of its addresses where it answers, and to no
    /// others.
    pub(crate) fn keep(self: &Arc<Self>, members: &[(PublicKey, Vec<String>)]) {
        let own = self.own.key.public();
        let peers = members.iter().filter(|(key, _)| *key != own).count();
        self.socket.set_window(budget::window(peers));
        let mut links = lock(&self.links);
        links.retain(|key, reached| {
            let now = members.iter().find(|(member, _)| member == key).map(|(_, addresses)| addresses);
            reached.addresses.as_ref() == now
        });
        for (key, addresses) in members.iter().filter(|(key, _)| *key != own) {
            links.entry(*key).or_insert_with(|| {
                let link = Arc::new(self.new_link(*key, budget::vote_queue(peers)));
                let (dialing, socket) = (link.clone(), self.socket.clone());
                let (at, own, this) = (addresses.clone(), self.own.clone(), self.clone());
                let task = tokio::spawn(async move {
                    tokio::join!(
                        dialing.run(socket, &at, own),
                        this.watch(&dialing),
                        this.hear_back(&dialing)
                    );
                });
                Reached { link, addresses: Some(addresses.clone()), task: Some(task) }
            });
        }
        drop(links);
        self.changed.send_modify(|changes| *changes += 1);
    }

    /// Reports a peer that is connected to another process with this validator's key.
    async fn watch(&self, link: &Link) {
        loop {
            link.refused_as_twin.notified().await;
            // An engine that is gone needs no report.
            let _ = self.heard.votes.send((PeerEvent::Twin(link.key), None)).await;
        }
    }

    /// Reads what a peer sends on the connection that was made to it: answers, where this validator has no
    /// seat.
    async fn hear_back(self: &Arc<Self>, link: &Link) {
        let (mut connections, share) = (link.connections(), Share::of_a_peer());
        loop {
            let connection = connections.borrow_and_update().clone();
            if let Some(connection) = connection {
                self.read_streams(&connection, (link.key, &share)).await;
            }
            if connections.changed().await.is_err() {
                return;
            }
        }
    }

    pub(crate) fn rules(&self) -> &MessageRules {
        &self.handles.rules
    }

    /// Bytes of the smaller buffer of the socket.
    pub(crate) fn buffer_bytes(&self) -> u64 {
        self.socket.udp.buffer_bytes as u64
    }

    /// Messages that wait for the engine, by queue: its name, how many they are, and how many may wait.
    pub(crate) fn queues(&self) -> [(&'static str, u64, u64); 3] {
        let Queues { votes, batches, followers } = &self.heard;
        [("votes", votes), ("batches", batches), ("followers", followers)].map(|(name, queue)| {
            let (max, left) = (queue.max_capacity() as u64, queue.capacity() as u64);
            (name, max - left, max)
        })
    }

    /// Validators that are reached now.
    pub(crate) fn connected(&self) -> Vec<PublicKey> {
        let links = lock(&self.links);
        let members = links.values().filter(|reached| reached.addresses.is_some());
        let live = members.filter(|reached| reached.link.connection().is_some());
        live.map(|reached| reached.link.key).collect()
    }

    /// Returns the keys of the connected peers that have no seat.
    pub(crate) fn connected_followers(&self) -> Vec<PublicKey> {
        let links = lock(&self.links);
        links.values().filter(|reached| reached.addresses.is_none()).map(|reached| reached.link.key).collect()
    }

    fn new_link(&self, key: PublicKey, queue_bytes: usize) -> Link {
        Link::new(key, (self.handles.batches.clone(), self.handles.workers.clone()), queue_bytes)
    }

    fn each_link(&self, to: To, mut with: impl FnMut(&Link)) {
        let links = lock(&self.links);
        match to {
            To::One(key) => links.get(&key).iter().for_each(|reached| with(&reached.link)),
            To::All => {
                let members = links.values().filter(|reached| reached.addresses.is_some());
                members.for_each(|reached| with(&reached.link));
            }
        }
    }

    /// Sends a message that is no batch. It may be lost.
    pub(crate) fn send(&self, to: To, message: &Outgoing) {
        self.each_link(to, |link| link.push(message.clone()));
    }

    /// Sends a message to those without a seat, who follow the chain.
    pub(crate) fn send_to_followers(&self, message: &Outgoing) {
        let links = lock(&self.links);
        let followers = links.values().filter(|reached| reached.addresses.is_none());
        followers.for_each(|reached| reached.link.push(message.clone()));
    }

    /// Sends a batch that is on disk. Returns to how many peers: one that has it on its way gets no other
    /// copy.
    pub(crate) fn send_batch(&self, to: To, digest: Digest) -> usize {
        let mut copies = 0;
        self.each_link(to, |link| copies += usize::from(link.push_batch(digest)));
        copies
    }

    /// Sends a peer none of these batches any more: it has stored them.
    pub(crate) fn withdraw(&self, peer: &PublicKey, stored: &[Digest]) {
        self.each_link(To::One(*peer), |link| link.withdraw(stored));
    }

    /// Asks one of the connected peers.
    pub(crate) async fn ask(&self, peer: &PublicKey, request: &Request) -> Result<Response, String> {
        let connection = lock(&self.links).get(peer).and_then(|reached| reached.link.connection());
        let connection = connection.ok_or("not connected")?;
        let asked = async {
            let stream = connection.open_bi().await.map_err(|e| e.to_string())?;
            ask(stream, request).await.map_err(|e| e.to_string())
        };
        tokio::time::timeout(REQUEST_TIMEOUT, asked).await.map_err(|_| "the request timed out")?
    }

    /// Answers until the endpoint is closed.
    pub(crate) async fn serve(self: Arc<Self>) {
        while let Some(incoming) = self.socket.udp.main.accept().await {
            let Some((incoming, introducing)) = admit(incoming, &self.introductions) else { continue };
            let this = self.clone();
            tokio::spawn(async move {
                let Ok(connecting) = this.socket.accept(incoming) else { return };
                let Ok(connection) = connecting.await else { return };
                let introduced = this.own.accept(&connection).await;
                drop(introducing);
                match introduced {
                    Ok(peer) => this.read_from(&connection, peer).await,
                    Err(why) => {
                        tracing::debug!(from = %connection.remote_address(), why, "peer handshake failed")
                    }
                }
                connection.close(REFUSED, b"");
            });
        }
    }

    /// Closes all connections.
    pub(crate) async fn close(&self) {
        lock(&self.links).clear();
        let _ = tokio::time::timeout(Duration::from_secs(2), self.socket.udp.close()).await;
    }

    /// Whether this validator dials the peer by itself.
    fn is_member(&self, key: &PublicKey) -> bool {
        lock(&self.links).get(key).is_some_and(|reached| reached.addresses.is_some())
    }

    /// Returns once a peer has become a member, or is one no more.
    async fn change_of(&self, key: &PublicKey, was_member: bool) {
        let mut changed = self.changed.subscribe();
        while self.is_member(key) == was_member && changed.changed().await.is_ok() {}
    }

    fn has_seat(&self, key: &PublicKey) -> bool {
        self.handles.rules.sets().iter().any(|set| set.seat_of(key).is_some())
    }
}
