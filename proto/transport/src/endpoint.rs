//! A bound socket with an identity. It dials peers, pools connections and optionally serves calls.

use std::net::SocketAddr;
use std::sync::Arc;

use quinn::{ClientConfig, ServerConfig};
use tokio::sync::watch;
use wmall_proto::identity::Revocation;
use wmall_proto::ids::ClusterId;
use wmall_proto::status::ProcessFacts;
use wmall_proto::trust::{TrustReport, TrustStage};

use crate::credentials::Credentials;
use crate::error::TlsError;
use crate::holders::ServerBudgets;
use crate::identity::{Identity, Peer};
use crate::pool::ConnectionPool;
use crate::reset::ResetSecret;
use crate::sockets::Sockets;
use crate::target::Target;
use crate::tcp_pool::TcpPool;
use crate::{tls, tuning};

/// Maximum number of incoming connection attempts that may wait to be accepted.
const MAX_PENDING_CONNECTIONS: usize = 1024;
/// Maximum bytes buffered for one waiting connection attempt.
const MAX_BYTES_PER_PENDING_CONNECTION: u64 = 64 << 10;
/// Maximum bytes buffered for all waiting connection attempts together.
const MAX_TOTAL_PENDING_CONNECTION_BYTES: u64 = 16 << 20;

/// An error from creating an endpoint.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// The socket cannot be bound, for example because the address is in use or is not local.
    #[error("cannot listen on UDP {address}")]
    Socket {
        /// The address that could not be bound.
        address: SocketAddr,
        /// The operating system's error.
        #[source]
        source: std::io::Error,
    },
    /// The identity cannot be used for TLS.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// A QUIC endpoint that carries all RPC connections of a process.
#[derive(Clone)]
pub struct Endpoint {
    pub(crate) sockets: Arc<Sockets>,
    pub(crate) credentials: Arc<Credentials>,
    cluster: ClusterId,
    /// The revocation list. Every open connection is checked again whenever the list changes.
    pub(crate) revoked: Arc<watch::Sender<Arc<[Revocation]>>>,
    pub(crate) server_tls: Option<tls::ServerTls>,
    pub(crate) pool: Arc<ConnectionPool>,
    pub(crate) tcp: Arc<TcpPool>,
    /// The connections, calls and memory that each principal is using.
    pub(crate) budgets: ServerBudgets,
}

impl Endpoint {
    /// Binds a socket on which [`Endpoint::serve`] will accept calls. Must be called within a tokio runtime.
    pub fn server(address: SocketAddr, identity: &Identity) -> Result<Self, BindError> {
        let credentials = Credentials::new(identity)?;
        let tls = tls::server_tls_configs(credentials.clone())?;
        Self::bind(address, identity, credentials, Some(tls))
    }

    /// Binds a socket for outgoing calls only.
    pub fn client(identity: &Identity) -> Result<Self, BindError> {
        let credentials = Credentials::new(identity)?;
        Self::bind(
            SocketAddr::from(([0, 0, 0, 0], 0)),
            identity,
            credentials,
            None,
        )
    }

    fn bind(
        address: SocketAddr,
        identity: &Identity,
        credentials: Arc<Credentials>,
        server_tls: Option<tls::ServerTls>,
    ) -> Result<Self, BindError> {
        let sockets = Sockets::bind(address, Some(ResetSecret::of(identity)));
        let sockets = sockets.map_err(|source| BindError::Socket { address, source })?;
        let small_buffers = sockets.has_undersized_buffers();
        let (client_tls, connector) = tls::client_tls_configs(credentials.clone())?;

        // This is only the default configuration. `serve` tunes each accepted connection for its peer.
        if let Some(tls) = &server_tls {
            sockets.serve(server_config(
                &tls.quic,
                address.ip(),
                small_buffers,
                tuning::MAX_WINDOW_BYTES,
            ));
        }

        let configure = move |address: SocketAddr| {
            let mut config = ClientConfig::new(client_tls.clone());
            config.transport_config(tuning::transport_config_for_peer(
                address.ip(),
                small_buffers,
                tuning::MAX_WINDOW_BYTES,
            ));
            config
        };

        let revoked = Arc::new(watch::Sender::new(Arc::from([])));
        let sockets = Arc::new(sockets);
        let pool = ConnectionPool::new(
            sockets.clone(),
            Box::new(configure),
            credentials.clone(),
            revoked.subscribe(),
        );
        let pool = Arc::new(pool);

        let cluster = identity.cluster();
        let budgets = ServerBudgets::default();
        Ok(Self {
            tcp: TcpPool::new(
                connector,
                cluster,
                identity.peer().role,
                revoked.subscribe(),
            ),
            sockets,
            credentials,
            cluster,
            revoked,
            server_tls,
            pool,
            budgets,
        })
    }

    /// Returns the local address of the socket.
    pub fn address(&self) -> std::io::Result<SocketAddr> {
        self.sockets.main.local_addr()
    }

    /// Returns the identity in this endpoint's current certificate.
    pub fn peer(&self) -> Peer {
        self.credentials.peer()
    }

    /// Returns the state of this process's certificate and sockets at time `now_ms`. `changed_settings` is
    /// always zero, because the transport does not know the settings.
    pub fn facts(&self, now_ms: u64) -> ProcessFacts {
        let peer = self.peer();
        ProcessFacts {
            certificate_ms: peer.remaining(now_ms).as_millis() as u64,
            certificate_life_ms: peer.expires_ms.saturating_sub(peer.issued_ms),
            small_buffers: self.sockets.has_undersized_buffers(),
            changed_settings: 0,
        }
    }

    /// Returns the smaller of the socket's send and receive buffer sizes in bytes, as granted by the kernel.
    pub fn buffer_bytes(&self) -> u64 {
        self.sockets.buffer_bytes as u64
    }

    /// Returns the name, current usage and capacity of each server resource that peers consume.
    pub fn queues(&self) -> [(&'static str, u64, u64); 4] {
        self.budgets.usage_by_resource()
    }

    /// Returns the id of the cluster that this endpoint belongs to.
    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// Returns the BLAKE3 hash of the CA certificate, as used in join tokens.
    pub fn ca_fingerprint(&self) -> [u8; 32] {
        self.credentials.trust.current().oldest_fingerprint
    }

    /// Returns this process's stage, and when its CA or issuer expires. Internal and unstable.
    #[doc(hidden)]
    pub fn trust_stage_and_end(&self) -> (TrustStage, u64) {
        let cas = self.credentials.trust.current();
        (cas.stage, cas.ends_ms)
    }

    /// Returns what this process trusts and, on a metadata node, who has called it. Internal and unstable.
    #[doc(hidden)]
    pub fn trust_report(&self) -> TrustReport {
        let revoked = self.revoked.borrow().clone();
        self.credentials.trust.report(&revoked)
    }

    /// Makes the running [`crate::Renewal`] move to `stage`. Internal and unstable.
    #[doc(hidden)]
    pub fn announce_trust_stage(&self, stage: TrustStage) {
        self.credentials.trust.announce(stage);
    }

    /// Waits until this process has reached the latest stage that it has seen. Returns whether it had to wait.
    /// Internal and unstable.
    #[doc(hidden)]
    pub async fn wait_for_latest_trust(&self) -> bool {
        let trust = &self.credentials.trust;
        let mut changes = trust.cas.subscribe();
        let was_behind = trust.is_behind();
        while trust.is_behind() && changes.changed().await.is_ok() {}
        was_behind
    }

    /// Presents `identity` from now on. Calls in flight finish on their existing connections; later calls use
    /// new connections.
    pub fn renew(&self, identity: &Identity) -> Result<(), BindError> {
        Ok(self.credentials.renew(identity)?)
    }

    /// Replaces the revocation list and closes the connections that use a revoked certificate. The list must
    /// be sorted by principal.
    pub fn set_revoked(&self, revoked: &[Revocation]) {
        let has_changed = self.revoked.send_if_modified(|current| {
            let differs = **current != *revoked;
            if differs {
                *current = revoked.into();
            }
            differs
        });

        if has_changed {
            self.pool.drop_revoked();
        }
    }

    /// Registers fallback addresses for nodes, such as those in the configuration. A dial tries them if the
    /// given address does not respond, so a node is reachable as long as one of its addresses is correct.
    pub fn also_at(&self, targets: &[Target]) {
        self.pool.add_fallback_addresses(targets);
    }

    /// Closes all connections and waits briefly for the peers to be notified.
    pub async fn close(&self) {
        // A client waits only long enough to send its close frames. Waiting to retransmit lost
        // frames would add round trips to every command.
        let ms = if self.server_tls.is_some() { 500 } else { 20 };
        let _ =
            tokio::time::timeout(std::time::Duration::from_millis(ms), self.sockets.close()).await;
    }
}

pub(crate) fn server_config(
    tls: &Arc<quinn::crypto::rustls::QuicServerConfig>,
    peer: std::net::IpAddr,
    small_buffers: bool,
    window: u64,
) -> ServerConfig {
    let mut config = ServerConfig::with_crypto(tls.clone());
    config
        .transport_config(tuning::transport_config_for_peer(
            peer,
            small_buffers,
            window,
        ))
        // A NAT may give a client a new port at any time.
        .migration(true)
        .max_incoming(MAX_PENDING_CONNECTIONS)
        .incoming_buffer_size(MAX_BYTES_PER_PENDING_CONNECTION)
        .incoming_buffer_size_total(MAX_TOTAL_PENDING_CONNECTION_BYTES);
    config
}
