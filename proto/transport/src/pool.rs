//! A connection pool with one connection per peer. It is dialled on first use and again after it breaks.
//!
//! A failed dial is cached for [`REDIAL_BACKOFF`]. Calls during that time fail immediately, so that only one caller
//! waits for a dead node's timeout.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use quinn::{ClientConfig, Connection, ConnectionError};
use rustls::pki_types::CertificateDer;
use tokio::sync::watch;
use wmall_proto::identity::Revocation;
use wmall_proto::trust::TrustStage;
use wmall_proto::{Address, ErrorCode, NodeName, Role, RpcError};

use crate::credentials::Credentials;
use crate::dial::{DialError, Resolver, dial};
use crate::identity::Peer;
use crate::sockets::Sockets;
use crate::target::Target;

/// Application error codes that tell the peer why a connection was closed.
pub(crate) const CLOSE_CODE_OTHER_CLUSTER: u32 = 1;
pub(crate) const CLOSE_CODE_REVOKED: u32 = 2;
pub(crate) const CLOSE_CODE_EXPIRED: u32 = 3;
pub(crate) const CLOSE_CODE_TOO_MANY_CONNECTIONS: u32 = 4;
pub(crate) const CLOSE_CODE_CAS_CHANGED: u32 = 5;

/// Time after a failed dial during which no new dial is attempted.
const REDIAL_BACKOFF: Duration = Duration::from_millis(500);
/// Minimum interval between background dials of a node.
const BACKGROUND_DIAL_INTERVAL: Duration = Duration::from_secs(5);

/// A pooled connection and the identity of its peer. `generation` is how many times the local
/// certificate had been renewed when the connection was dialled.
#[derive(Clone)]
struct PooledConnection {
    connection: Connection,
    peer: Peer,
    generation: u64,
    /// This process's stage at the dial. At a later stage, it may no longer trust the peer's CA.
    stage: TrustStage,
}

/// The pool's entry for one peer. It stays locked while the peer is dialled.
#[derive(Default)]
struct PeerSlot {
    pooled: Option<PooledConnection>,
    last_failure: Option<(Instant, RpcError)>,
    /// Remote address of the last successful connection.
    last_address: Option<SocketAddr>,
}

/// The outcome of the last dial. Unlike a [`PeerSlot`], it can be read during the next dial.
#[derive(Default)]
struct DialOutcome {
    connection: Option<Connection>,
    has_failed: bool,
    /// When the last background dial started.
    background_dial_at: Option<tokio::time::Instant>,
}

type SlotsByPeer = HashMap<(NodeName, Address), Arc<tokio::sync::Mutex<PeerSlot>>>;
type FallbackAddresses = HashMap<(Role, NodeName), Vec<Address>>;
type ClientConfigFactory = Box<dyn Fn(SocketAddr) -> ClientConfig + Send + Sync>;

pub(crate) struct ConnectionPool {
    sockets: Arc<Sockets>,
    resolver: Resolver,
    configure: ClientConfigFactory,
    credentials: Arc<Credentials>,
    revoked: watch::Receiver<Arc<[Revocation]>>,
    // Bounded by the number of nodes in the cluster map.
    slots: Mutex<SlotsByPeer>,
    dial_outcomes: Mutex<HashMap<Target, DialOutcome>>,
    /// Fallback addresses of nodes. Bounded by the configuration.
    fallbacks: Mutex<FallbackAddresses>,
}

impl ConnectionPool {
    pub(crate) fn new(
        sockets: Arc<Sockets>,
        configure: ClientConfigFactory,
        credentials: Arc<Credentials>,
        revoked: watch::Receiver<Arc<[Revocation]>>,
    ) -> Self {
        let resolver = Resolver::default();
        let slots = Mutex::default();
        let fallbacks = Mutex::default();
        Self {
            sockets,
            resolver,
            configure,
            credentials,
            revoked,
            slots,
            dial_outcomes: Mutex::default(),
            fallbacks,
        }
    }

    fn dial_outcomes(&self) -> MutexGuard<'_, HashMap<Target, DialOutcome>> {
        self.dial_outcomes
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the open connection to the target, without dialling.
    pub(crate) fn existing_connection(&self, target: &Target) -> Option<Connection> {
        let connection = self.dial_outcomes().get(target)?.connection.clone();
        connection.filter(|connection| connection.close_reason().is_none())
    }

    /// Returns the shortest round trip to the target, or `None` if it is not connected. A target on
    /// loopback has distance zero even without a connection, unless its last dial failed.
    pub(crate) fn min_round_trip_to(&self, target: &Target) -> Option<Duration> {
        if target.address.is_loopback() {
            return self
                .dial_outcomes()
                .get(target)
                .is_none_or(|last| !last.has_failed)
                .then_some(Duration::ZERO);
        }

        self.existing_connection(target)
            .as_ref()
            .map(crate::measure::min_round_trip)
    }

    /// Starts a dial unless one has started recently, and returns the start time.
    pub(crate) fn dial_in_background(self: &Arc<Self>, target: &Target) -> tokio::time::Instant {
        let mut outcomes = self.dial_outcomes();
        let started_at = &mut outcomes
            .entry(target.clone())
            .or_default()
            .background_dial_at;
        started_at.take_if(|at| at.elapsed() >= BACKGROUND_DIAL_INTERVAL);
        *started_at.get_or_insert_with(|| {
            let this = self.clone();
            let target = target.clone();
            wmall_tasks::spawn(async move { this.get(&target).await });
            tokio::time::Instant::now()
        })
    }

    pub(crate) fn add_fallback_addresses(&self, targets: &[Target]) {
        let mut fallbacks = self
            .fallbacks
            .lock()
            .unwrap_or_else(PoisonError::into_inner);

        for target in targets {
            let known = fallbacks
                .entry((target.role, target.node.clone()))
                .or_default();
            if !known.contains(&target.address) {
                known.push(target.address.clone());
            }
        }
    }

    /// Returns the target's address, followed by its fallback addresses.
    fn addresses(&self, target: &Target) -> Vec<Address> {
        let fallbacks = self
            .fallbacks
            .lock()
            .unwrap_or_else(PoisonError::into_inner);

        let further = fallbacks.get(&(target.role, target.node.clone()));
        let further = further
            .into_iter()
            .flatten()
            .filter(|address| **address != target.address);
        std::iter::once(&target.address)
            .chain(further)
            .cloned()
            .collect()
    }

    fn is_revoked(&self, peer: &Peer) -> bool {
        peer.is_revoked(&self.revoked.borrow())
    }

    /// Closes the connections to peers whose certificates are revoked. A connection that is still being
    /// dialled is checked once it is established.
    pub(crate) fn drop_revoked(&self) {
        let slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        for slot in slots.values() {
            let Ok(mut slot) = slot.try_lock() else {
                continue;
            };
            if let Some(pooled) = slot.pooled.take_if(|m| self.is_revoked(&m.peer)) {
                pooled
                    .connection
                    .close(CLOSE_CODE_REVOKED.into(), b"revoked");
            }
        }
    }

    /// Returns whether the connection is still open, and its peer is still trusted.
    fn is_usable(&self, pooled: &PooledConnection) -> bool {
        pooled.connection.close_reason().is_none()
            && !self.is_revoked(&pooled.peer)
            && pooled.stage == self.credentials.trust.current().stage
    }

    /// Returns an open, authenticated connection to the target, dialling if necessary.
    pub(crate) async fn get(self: &Arc<Self>, target: &Target) -> Result<Connection, RpcError> {
        let slot = {
            let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
            slots
                .entry((target.node.clone(), target.address.clone()))
                .or_default()
                .clone()
        };

        // The lock is held during the dial, so that concurrent callers share one attempt.
        let mut slot = slot.lock_owned().await;
        let generation = self.credentials.renewal_count();
        let usable = slot.pooled.as_ref().filter(|pooled| self.is_usable(pooled));
        if let Some(pooled) = usable.filter(|made| made.generation == generation) {
            return Ok(pooled.connection.clone());
        }

        if let Some((at, error)) = &slot.last_failure
            && at.elapsed() < REDIAL_BACKOFF
        {
            return usable
                .map(|pooled| pooled.connection.clone())
                .ok_or(error.clone());
        }

        // Dial in a separate task, so that it continues for later callers if this one times out.
        let this = self.clone();
        let target = target.clone();
        let dialling = wmall_tasks::spawn(async move {
            let dialled = this.dial_into_slot(&mut slot, &target, generation).await;
            let mut outcomes = this.dial_outcomes();
            let last = outcomes.entry(target).or_default();
            last.connection = dialled.clone().ok();
            last.has_failed = dialled.is_err();
            dialled
        });
        dialling.await.map_err(RpcError::internal)?
    }

    /// Dials the target and stores the connection or the error in `slot`.
    async fn dial_into_slot(
        &self,
        slot: &mut PeerSlot,
        target: &Target,
        generation: u64,
    ) -> Result<Connection, RpcError> {
        let stage = self.credentials.trust.current().stage;
        match self.dial(target, slot.last_address).await {
            Ok((connection, peer)) => {
                // A dual-stack socket reports IPv4 peers as IPv4-mapped IPv6 addresses.
                let at = connection.remote_address();
                let last_address = Some(SocketAddr::new(at.ip().to_canonical(), at.port()));
                let pooled = Some(PooledConnection {
                    connection: connection.clone(),
                    peer,
                    generation,
                    stage,
                });
                *slot = PeerSlot {
                    pooled,
                    last_failure: None,
                    last_address,
                };
                Ok(connection)
            }
            Err(error) => {
                slot.last_failure = Some((Instant::now(), error.clone()));
                // Fall back to a connection from before the local certificate was renewed. It remains valid
                // for a while.
                slot.pooled.take_if(|pooled| !self.is_usable(pooled));
                slot.pooled
                    .as_ref()
                    .map(|pooled| pooled.connection.clone())
                    .ok_or(error)
            }
        }
    }

    async fn dial(
        &self,
        target: &Target,
        last_address: Option<SocketAddr>,
    ) -> Result<(Connection, Peer), RpcError> {
        let addresses = self.addresses(target);
        let name = target.node.as_str();
        let verify = |connection: &Connection| self.verify_peer(target, connection);
        let candidates = (addresses.as_slice(), last_address);
        let dialling = dial(
            &self.resolver,
            &self.sockets,
            &*self.configure,
            candidates,
            name,
            verify,
        );

        dialling.await.map_err(|error| match error {
            DialError::Refused(error) => connection_error(target, &error),
            DialError::Stranger(error) => error,
            DialError::Nowhere(why) => unreachable_error(target, &why),
            DialError::Late => unreachable_error(target, "no response over UDP"),
        })
    }

    /// Checks the cluster, role and revocation status in the peer's certificate. Closes the connection if a
    /// check fails.
    fn verify_peer(&self, target: &Target, connection: &Connection) -> Result<Peer, RpcError> {
        let cluster = self.credentials.peer().cluster;
        let Some(peer) = authenticated_peer(connection).filter(|p| p.cluster == cluster) else {
            connection.close(CLOSE_CODE_OTHER_CLUSTER.into(), b"another cluster");
            return Err(denied_error(
                target,
                "its certificate belongs to a different cluster",
            ));
        };

        if peer.role != target.role {
            connection.close(CLOSE_CODE_OTHER_CLUSTER.into(), b"another role");
            return Err(denied_error(
                target,
                &format!(
                    "its certificate has the role {}, expected {}",
                    peer.role, target.role
                ),
            ));
        }

        if self.is_revoked(&peer) {
            connection.close(CLOSE_CODE_REVOKED.into(), b"revoked");
            // Treat the node as unreachable, so that the caller tries another one.
            return Err(unreachable_error(target, "its certificate was revoked"));
        }

        self.credentials
            .trust
            .observe(&peer, &peer_chain(connection));
        Ok(peer)
    }
}

/// Returns the certificates that the peer has shown.
pub(crate) fn peer_chain(connection: &Connection) -> Vec<CertificateDer<'static>> {
    let chain = connection
        .peer_identity()
        .and_then(|any| any.downcast().ok());
    chain.map_or_else(Vec::new, |chain| *chain)
}

/// Returns the identity in the peer's certificate.
pub(crate) fn authenticated_peer(connection: &Connection) -> Option<Peer> {
    Peer::of_certificate(peer_chain(connection).first()?).ok()
}

fn unreachable_error(target: &Target, why: &str) -> RpcError {
    RpcError::new(
        ErrorCode::Unreachable,
        format!("{} at {}: {why}", target.node, target.address),
    )
}

fn denied_error(target: &Target, why: &str) -> RpcError {
    RpcError::new(ErrorCode::Denied, format!("{} at {}: {why}", target.node, target.address))
        .hint("check the clocks, and that this identity was issued by that cluster's CA and has not expired; if the CA \
             was replaced, join again with a new token")
}

/// Converts a connection error into an RPC error. A rejected certificate or protocol becomes `Denied`, a
/// connection limit becomes `Busy`, and anything else becomes `Unreachable`.
pub(crate) fn connection_error(target: &Target, error: &ConnectionError) -> RpcError {
    // RFC 9001 section 4.8: a TLS alert travels as transport error 0x0100 plus the alert.
    const TLS_ALERT_ERROR_CODES: std::ops::RangeInclusive<u64> = 0x0100..=0x01ff;
    // RFC 7301 section 3.2: `no_application_protocol`.
    const ALPN_MISMATCH_CODE: u64 = 0x0100 + 120;

    if let ConnectionError::ApplicationClosed(close) = error {
        match u32::try_from(close.error_code.into_inner()) {
            Ok(CLOSE_CODE_OTHER_CLUSTER) => {
                return denied_error(target, "it belongs to a different cluster");
            }
            Ok(CLOSE_CODE_REVOKED) => {
                return RpcError::new(
                    ErrorCode::Denied,
                    format!(
                        "{} at {}: our certificate was revoked",
                        target.node, target.address
                    ),
                )
                .hint("ask an operator for a new token: `wmall node token create`");
            }
            Ok(CLOSE_CODE_TOO_MANY_CONNECTIONS) => {
                let reason = format!(
                    "{} at {} has reached its connection limit",
                    target.node, target.address
                );
                return RpcError::new(ErrorCode::Busy, reason)
                    .hint("stop other processes that use this certificate, then try again");
            }
            _ => return unreachable_error(target, &error.to_string()),
        }
    }

    let code = match error {
        ConnectionError::TransportError(e) => Some(u64::from(e.code)),
        ConnectionError::ConnectionClosed(close) => Some(u64::from(close.error_code)),
        _ => None,
    };
    match code {
        Some(ALPN_MISMATCH_CODE) => {
            let own = wmall_proto::PROTOCOL_VERSION;
            let reason = format!(
                "{} at {} supports no protocol version in common with this release, which supports up to \
                 version {own}",
                target.node, target.address
            );
            // Use `Denied`: a dedicated code would be treated as final for the whole cluster, but other
            // members may be compatible.
            RpcError::new(ErrorCode::Denied, reason).hint(
                "upgrade one release at a time; `wmall upgrade status` shows which releases are \
                     running",
            )
        }
        Some(code) if TLS_ALERT_ERROR_CODES.contains(&code) => {
            denied_error(target, &error.to_string())
        }
        _ => unreachable_error(target, &error.to_string()),
    }
}
