//! A pool of TCP connections for calls with large bodies, which cost less CPU time over TCP than
//! over QUIC.
//!
//! If no connection is idle, a call starts a dial. It waits for a connection only while connections to that peer keep
//! becoming idle, and otherwise uses QUIC. A blocked port or a hung disk therefore costs only speed. Each TCP connection
//! ends with the QUIC connection to the same peer, which detects failures and revocations for both. After a call has
//! stalled, TCP to that peer is avoided (`tcp_stalls.rs`).

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use quinn::Connection;
use rustls::pki_types::ServerName;
use tokio::io::AsyncBufReadExt;
use tokio::net::TcpStream;
use tokio::sync::futures::OwnedNotified;
use tokio::sync::{Notify, Semaphore, oneshot, watch};
use tokio_rustls::TlsConnector;
use wmall_proto::Role;
use wmall_proto::identity::Revocation;
use wmall_proto::ids::ClusterId;
use wmall_proto::rpc::{DataRequest, MetadataRequest, Request};

use crate::measure::retransmission_allowance;
use crate::progress;
use crate::stream::{RecvStream, SendStream};
use crate::target::Target;
use crate::tcp_framing::{
    CallActivity, DrainLimits, SETUP_TIMEOUT, TcpCallDriver, TcpConnection, prepare_socket,
    receive_greeting, send_greeting,
};
use crate::tcp_stalls::{Avoidance, responds, wait_for_stall};
use crate::tls::{TCP_AND_SHARDS_PROTOCOL_VERSION, negotiated_version, tcp_peer};

/// Minimum body size for TCP. Smaller bodies stay on QUIC.
const MIN_BODY_BYTES_FOR_TCP: u64 = 192 << 10;
pub(crate) const MAX_CONNECTIONS_PER_PEER: usize = 24;
/// Time after which an idle connection is closed. If a firewall starts to drop the TCP packets of a peer that sends
/// no pings, a put times out. This time is shorter than the put's timeout, so the other idle connections are closed
/// by then and the retry cannot pick one of them.
const IDLE_TIMEOUT: Duration = Duration::from_secs(8);
/// Time after a failed dial during which no new dial is attempted.
const REDIAL_BACKOFF: Duration = Duration::from_secs(10);
/// Calls stop waiting for a peer's connections if none has become idle for this long.
const MAX_TURNOVER_GAP: Duration = Duration::from_secs(1);
/// The first calls of a node to a peer wait this long for the first connection. A blocked port costs it once.
const FIRST_DIAL_WAIT: Duration = Duration::from_millis(500);
/// A call waits at most this long for a connection, and at most a quarter of its timeout.
const MAX_CONNECTION_WAIT: Duration = Duration::from_secs(2);
/// If a peer has fewer connections and gets no more, waiting would serialise its calls, so they use QUIC.
const MIN_CONNECTIONS_TO_WAIT_FOR: usize = 8;
/// Limits on draining a cancelled download. Beyond them, closing the connection and dialling again is cheaper.
/// The time suffices to recognise a stall, also if the caller has turned to another node.
const CANCELLED_CALL_DRAIN_LIMITS: DrainLimits = DrainLimits {
    time: Duration::from_secs(5),
    discarded_bytes: 1 << 20,
};

/// The file descriptors that all endpoints of a process may use for outgoing connections.
static FILE_DESCRIPTOR_PERMITS: Semaphore = Semaphore::const_new(160);
/// The last file descriptors are kept for peers that have no connection.
const RESERVED_FILE_DESCRIPTORS: usize = 32;

/// Returns the body size of a put, or the maximum body size of the response to a read.
fn body_bytes(request: &Request) -> u64 {
    let (Request::Data(request) | Request::Granted(_, request)) = request else {
        return 0;
    };

    match request {
        DataRequest::Put(put) => put.length.into(),
        DataRequest::ReadPiece(read) => read.length.into(),
        DataRequest::PutBatch(puts) => puts.iter().map(|put| u64::from(put.length)).sum(),
        DataRequest::ReadBatch(reads) => reads.iter().map(|read| u64::from(read.length)).sum(),
        _ => 0,
    }
}

/// The connections to one peer.
#[derive(Default)]
struct PeerConnections {
    /// Idle TCP connections, most recently used last, each with the id of the QUIC connection that it depends on.
    idle: Vec<(usize, oneshot::Sender<TcpCallDriver>)>,
    established: usize,
    dialling: usize,
    failed_at: Option<Instant>,
    avoidance: Avoidance,
    /// When a connection last became idle, or a dial began that is likely to succeed. `None` until TCP has worked, and
    /// again after a failure that leaves no connection.
    turnover_at: Option<Instant>,
    /// When the first dial began.
    first_dial_at: Option<Instant>,
    /// Wakes the calls that wait for a connection.
    changed: Arc<Notify>,
}

enum CallStart {
    Tcp(SendStream, RecvStream),
    Quic,
    /// Try again after the notification or at the given time.
    Wait(Pin<Box<OwnedNotified>>, Instant),
}

impl PeerConnections {
    /// Returns whether another TCP connection to this peer may be dialled. The number of concurrent
    /// dials grows with the number of established connections, so the pool about doubles at each
    /// step, and a short transfer makes few handshakes.
    fn may_dial(&self) -> bool {
        let connections = self.dialling + self.established;
        self.dialling <= self.established
            && connections < MAX_CONNECTIONS_PER_PEER
            && (connections == 0
                || FILE_DESCRIPTOR_PERMITS.available_permits() > RESERVED_FILE_DESCRIPTORS)
            && self
                .failed_at
                .is_none_or(|at| at.elapsed() >= REDIAL_BACKOFF)
    }
}

/// Waits for a notification until `deadline`. The wait counts as progress, so that the caller does not take the peer for
/// a straggler.
async fn wait_for_change(mut changed: Pin<Box<OwnedNotified>>, deadline: Instant) {
    loop {
        progress::report();
        let next_report = deadline.min(Instant::now() + progress::STRAGGLER_GRACE / 3);
        let waited = tokio::time::timeout_at(next_report.into(), &mut changed).await;
        if waited.is_ok() || next_report == deadline {
            return;
        }
    }
}

pub(crate) struct TcpPool {
    connector: TlsConnector,
    cluster: ClusterId,
    /// Not set for a command, which would pay for a blocked port each time it runs.
    waits_for_first_dial: bool,
    pub(crate) is_disabled: AtomicBool,
    revoked: watch::Receiver<Arc<[Revocation]>>,
    /// Bounded by the number of nodes in the cluster map.
    peers: Mutex<HashMap<Target, PeerConnections>>,
}

impl TcpPool {
    pub(crate) fn new(
        connector: TlsConnector,
        cluster: ClusterId,
        role: Role,
        revoked: watch::Receiver<Arc<[Revocation]>>,
    ) -> Arc<Self> {
        Arc::new(Self {
            connector,
            cluster,
            waits_for_first_dial: matches!(role, Role::Data | Role::Gateway),
            is_disabled: AtomicBool::new(false),
            revoked,
            peers: Mutex::default(),
        })
    }

    fn peers(&self) -> MutexGuard<'_, HashMap<Target, PeerConnections>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn update_peer(&self, target: &Target, change: impl FnOnce(&mut PeerConnections)) {
        if let Some(peer) = self.peers().get_mut(target) {
            change(peer);
        }
    }

    /// Starts a call with this `timeout` on an idle connection. Returns `None` if the call should use `quic`.
    pub(crate) async fn start_call(
        self: &Arc<Self>,
        target: &Target,
        quic: &Connection,
        request: &Request,
        timeout: Duration,
    ) -> Option<(SendStream, RecvStream)> {
        if body_bytes(request) < MIN_BODY_BYTES_FOR_TCP
            || self.is_disabled.load(Ordering::Relaxed)
            || negotiated_version(quic) < TCP_AND_SHARDS_PROTOCOL_VERSION
            || !retransmission_allowance(quic).is_zero()
        {
            return None;
        }

        let deadline = Instant::now() + MAX_CONNECTION_WAIT.min(timeout / 4);
        loop {
            match self.try_start_call(target, quic) {
                CallStart::Tcp(send, receive) => return Some((send, receive)),
                CallStart::Wait(changed, until) if Instant::now() < until.min(deadline) => {
                    Box::pin(wait_for_change(changed, until.min(deadline))).await;
                }
                CallStart::Wait(..) | CallStart::Quic => return None,
            }
        }
    }

    fn try_start_call(self: &Arc<Self>, target: &Target, quic: &Connection) -> CallStart {
        let mut peers = self.peers();
        let peer = peers.entry(target.clone()).or_default();
        if peer.avoidance.is_active(Instant::now()) || quic.close_reason().is_some() {
            return CallStart::Quic;
        }

        while let Some((quic_id, idle)) = peer.idle.pop() {
            let (exchange, sender, receiver) = TcpCallDriver::new();
            if quic_id == quic.stable_id() && idle.send(exchange).is_ok() {
                return CallStart::Tcp(SendStream::Tcp(sender), RecvStream::Tcp(receiver));
            }
        }

        if peer.may_dial()
            && let Ok(descriptor) = FILE_DESCRIPTOR_PERMITS.try_acquire()
        {
            peer.dialling += 1;
            peer.first_dial_at.get_or_insert_with(Instant::now);
            peer.turnover_at = peer.turnover_at.map(|_| Instant::now());
            let running = self.clone().run_connection(target.clone(), quic.clone());
            wmall_tasks::spawn(async move {
                running.await;
                drop(descriptor);
            });
        }

        let until = match (peer.turnover_at, peer.first_dial_at) {
            (Some(at), _)
                if peer.dialling > 0 || peer.established >= MIN_CONNECTIONS_TO_WAIT_FOR =>
            {
                at + MAX_TURNOVER_GAP
            }
            (None, Some(at)) if peer.dialling > 0 && self.waits_for_first_dial => {
                at + FIRST_DIAL_WAIT
            }
            _ => return CallStart::Quic,
        };
        let mut changed = Box::pin(peer.changed.clone().notified_owned());
        changed.as_mut().enable();
        CallStart::Wait(changed, until)
    }

    /// Dials a TCP connection and carries calls over it until it fails, stays idle for too long, or
    /// `quic` closes.
    async fn run_connection(self: Arc<Self>, target: Target, quic: Connection) {
        let dialling =
            tokio::time::timeout(SETUP_TIMEOUT, self.dial(&target, quic.remote_address()));
        let dialled = dialling.await.map_err(io::Error::from).flatten();

        self.update_peer(&target, |peer| {
            peer.dialling -= 1;
            match &dialled {
                Ok(_) => peer.established += 1,
                Err(error) => {
                    tracing::debug!(node = %target.node, %error, "no further TCP connection; using QUIC");
                    peer.failed_at = Some(Instant::now());
                    peer.turnover_at.take_if(|_| peer.established == 0);
                }
            }
            peer.changed.notify_waiters();
        });
        let Ok((mut connection, has_pings)) = dialled else {
            return;
        };

        let carrying = async {
            while let Some(call) = self.next_call(&target, &quic, &mut connection).await {
                let activity = CallActivity::default();
                let outcome = tokio::select! {
                    outcome = call.run(&mut connection, CANCELLED_CALL_DRAIN_LIMITS, &activity, false) => outcome,
                    () = self.watch_for_stall(&target, &quic, &activity), if has_pings => break,
                };
                if outcome.is_err() {
                    break;
                }
            }
        };
        tokio::select! {
            () = carrying => {}
            _ = quic.closed() => {}
        }

        self.update_peer(&target, |peer| {
            peer.established -= 1;
            peer.idle.retain(|(_, idle)| !idle.is_closed());
            peer.changed.notify_waiters();
        });
    }

    /// Returns once a call has stalled. TCP is avoided by then, so the caller's retry uses QUIC.
    async fn watch_for_stall(&self, target: &Target, quic: &Connection, activity: &CallActivity) {
        wait_for_stall(activity, quic).await;

        self.update_peer(target, |peer| {
            peer.idle.clear();
            if let Some(period) = peer.avoidance.record_stall(Instant::now()) {
                tracing::warn!(node = %target.node, ?period, "a TCP connection has stalled; using QUIC");
                let quic = quic.clone();
                let notice = MetadataRequest::TcpStalled(period.as_millis() as u64);
                wmall_tasks::spawn(async move { responds(&quic, notice).await });
            }
        });
    }

    /// Returns the connection, and whether the peer sends pings.
    async fn dial(
        &self,
        target: &Target,
        address: SocketAddr,
    ) -> io::Result<(TcpConnection, bool)> {
        let name = ServerName::try_from(target.node.to_string()).map_err(io::Error::other)?;
        let socket = TcpStream::connect((address.ip().to_canonical(), address.port())).await?;
        let mut connection = TcpConnection::from(
            self.connector
                .connect(name, prepare_socket(socket)?)
                .await?,
        );

        let is_target = tcp_peer(connection.get_ref().1).is_some_and(|peer| {
            peer.cluster == self.cluster
                && peer.role == target.role
                && !peer.is_revoked(&self.revoked.borrow())
        });
        if !is_target {
            return Err(io::Error::other("the certificate is not that of the node"));
        }

        send_greeting(&mut connection).await?;
        let has_pings = receive_greeting(&mut connection).await?;
        Ok((connection, has_pings))
    }

    /// Registers the connection as idle and waits for its next call. Returns `None` after the idle
    /// timeout, or if the peer closes the connection.
    async fn next_call(
        &self,
        target: &Target,
        quic: &Connection,
        connection: &mut TcpConnection,
    ) -> Option<TcpCallDriver> {
        let (idle, mut call) = oneshot::channel();
        self.update_peer(target, |peer| {
            peer.idle.push((quic.stable_id(), idle));
            peer.turnover_at = Some(Instant::now());
            peer.changed.notify_one();
        });

        tokio::select! {
            call = &mut call => return call.ok(),
            _ = tokio::time::timeout(IDLE_TIMEOUT, connection.fill_buf()) => {}
        }

        // A call may have been handed to this connection just as the wait ended. Close the channel
        // and check it once more, so that the call is not lost.
        call.close();
        call.try_recv().ok()
    }
}
