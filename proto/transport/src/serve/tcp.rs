//! Serves calls over TCP, on the same port number as the endpoint's UDP socket. TCP and QUIC share
//! the identities, the handler and the limits on calls.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::io::AsyncBufReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use wmall_proto::chunk::MAX_CHUNK_SIZE;
use wmall_proto::share::Bounds;
use wmall_tasks::SpawnBoxed;

use super::{ConnectionServer, Handler};
use crate::clock::now_ms;
use crate::endpoint::Endpoint;
use crate::holders::{PrincipalBudget, READER_STALL_TIMEOUT, source};
use crate::identity::Peer;
use crate::replier::Replier;
use crate::room::{Reservation, Room};
use crate::stream::{RecvStream, SendStream};
use crate::tcp_framing::{
    CallActivity, DrainLimits, SETUP_TIMEOUT, TcpCallDriver, TcpConnection, prepare_socket,
    receive_greeting, send_greeting,
};
use crate::tls::tcp_peer;

/// Limits on handshakes in progress, by source address. Each takes a file descriptor.
const TCP_HANDSHAKE_LIMITS: Bounds = Bounds {
    room: 40,
    most: 32,
    kept: 8,
    first: 2,
    reserve: 0,
};
/// Time after which the server closes an idle connection. It is much longer than the client's idle
/// timeout, so that no call races with the close.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Limits on draining a rejected request. Its body is read to the end, because closing the
/// connection early could discard the response in transit.
const REJECTED_REQUEST_DRAIN_LIMITS: DrainLimits = DrainLimits {
    time: READER_STALL_TIMEOUT,
    discarded_bytes: 2 * MAX_CHUNK_SIZE as usize,
};

impl Endpoint {
    /// Like [`Endpoint::serve`], and also accepts TCP connections if the port is free. Internal and unstable.
    #[doc(hidden)]
    pub async fn serve_with_tcp<H: Handler>(&self, handler: Arc<H>) {
        let listening = async {
            if let Err(error) = self.listen(&handler).await {
                tracing::warn!(
                    name: "the_tcp_port_is_not_available",
                    %error,
                    "cannot listen on TCP; large transfers use QUIC, which takes more CPU time"
                );
            }
            std::future::pending().await
        };

        tokio::select! {
            biased;
            () = listening => {}
            () = self.serve(handler.clone()) => {}
        }
    }

    /// Keeps this endpoint from opening or accepting TCP connections. Internal and unstable.
    #[doc(hidden)]
    pub fn disable_tcp(&self) {
        self.tcp.is_disabled.store(true, Ordering::Relaxed);
    }

    /// Returns the number of incoming TCP connections, and their limit. Internal and unstable.
    #[doc(hidden)]
    pub fn tcp_connections(&self) -> (u64, u64) {
        self.budgets.tcp_connection_count_and_limit()
    }

    async fn listen<H: Handler>(&self, handler: &Arc<H>) -> io::Result<()> {
        let is_enabled = !self.tcp.is_disabled.load(Ordering::Relaxed);
        let Some(tls) = self.server_tls.as_ref().filter(|_| is_enabled) else {
            return Ok(());
        };
        let listener = TcpListener::bind(self.address()?).await?;
        let handshakes = Room::new(TCP_HANDSHAKE_LIMITS);
        let mut connections = JoinSet::new();

        loop {
            let Ok((socket, from)) = listener.accept().await else {
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            };

            while connections.try_join_next().is_some() {}
            if let Ok(handshake) = handshakes.try_take(source(from.ip()), false, 1) {
                connections.spawn_boxed(self.connection_server(handler).serve_tcp_connection(
                    tls.tcp.clone(),
                    socket,
                    handshake,
                ));
            }
        }
    }
}

impl<H: Handler> ConnectionServer<H> {
    /// Authenticates a TCP connection and serves its calls. A connection that is not admitted is
    /// just closed, and the peer learns the reason over QUIC.
    async fn serve_tcp_connection(
        self,
        acceptor: TlsAcceptor,
        socket: TcpStream,
        handshake: Reservation<IpAddr>,
    ) -> Option<()> {
        let accepting = async {
            let mut connection = acceptor.accept(prepare_socket(socket)?).await?.into();
            receive_greeting(&mut connection)
                .await
                .map(|sends_pings| (connection, sends_pings))
        };
        let (connection, sends_pings) = tokio::time::timeout(SETUP_TIMEOUT, accepting)
            .await
            .ok()?
            .ok()?;

        let peer = tcp_peer(connection.get_ref().1).filter(|peer| peer.cluster == self.cluster)?;
        let budget = self.budgets.for_peer(&peer);
        let _reservation = budget.reserve_tcp_connection().ok()?;
        drop(handshake);

        let chain = connection.get_ref().1.peer_certificates()?.to_vec();
        let mut cas = self.cas.clone();
        let distrusted =
            async { while cas.changed().await.is_ok() && self.trust.current().accepts(&chain) {} };

        let mut revoked = self.revoked.clone();
        tokio::select! {
            biased;
            _ = revoked.wait_for(|list| peer.is_revoked(list)) => None,
            () = distrusted => None,
            served = self.serve_tcp_calls(connection, sends_pings, &peer, &budget) => served.ok(),
        }
    }

    async fn serve_tcp_calls(
        &self,
        mut connection: TcpConnection,
        sends_pings: bool,
        peer: &Peer,
        budget: &PrincipalBudget,
    ) -> io::Result<()> {
        tokio::time::timeout(SETUP_TIMEOUT, send_greeting(&mut connection)).await??;

        loop {
            let start = tokio::time::timeout(IDLE_TIMEOUT, connection.fill_buf()).await??;
            if start.is_empty() || peer.remaining(now_ms()).is_zero() {
                return Ok(());
            }

            let (exchange, sender, receiver) = TcpCallDriver::new();
            let replier = Replier::new(SendStream::Tcp(sender), budget.response_budget(), true);
            let call = self.admit_call(peer, budget, replier, RecvStream::Tcp(receiver));
            let transfer = async move {
                let activity = CallActivity::default();
                tokio::select! {
                    moved = exchange.run(&mut connection, REJECTED_REQUEST_DRAIN_LIMITS, &activity, sends_pings) => moved.map(|()| connection),
                    () = wait_for_quic_disconnect(budget) => Err(io::ErrorKind::ConnectionAborted.into()),
                }
            };

            // The call runs to completion even if the peer disconnects.
            connection = tokio::join!(transfer, call).0?;
        }
    }
}

/// Returns once a principal has no QUIC connection. TCP alone does not notice a peer that has frozen or lost power.
async fn wait_for_quic_disconnect(budget: &PrincipalBudget) {
    while budget.own_and_total_connections().0 > 0 {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

#[cfg(test)]
mod tests;
