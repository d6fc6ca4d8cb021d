//! The validator's UDP socket. Each QUIC connection is tuned for the path to its peer: within one machine,
//! datagrams are as large as UDP allows, so a batch needs few of them.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use quinn::{ClientConfig, Connecting, Incoming, ServerConfig};
use wmall_transport::{Sockets, tune_path};

use super::budget::MAX_STREAM_WINDOW_BYTES;
use super::tls;

/// The socket, with the QUIC configurations for accepting and for dialling.
#[derive(Clone)]
pub(super) struct Socket {
    pub(super) udp: Arc<Sockets>,
    server: ServerConfig,
    client: ClientConfig,
    /// Flow-control window in bytes for data from the dialling end to the accepting end, which is
    /// the direction of votes and batches. Responses flow the other way and always use
    /// `MAX_STREAM_WINDOW_BYTES`, because they are read immediately.
    window: Arc<AtomicU32>,
}

impl Socket {
    /// Binds the socket. Must be called within a Tokio runtime.
    pub(super) fn bind(address: SocketAddr) -> Result<Self, String> {
        let (server, client) = tls::server_and_client_configs()?;
        let udp = Arc::new(Sockets::open(address).map_err(|e| e.to_string())?);
        udp.serve(server.clone());
        Ok(Self {
            udp,
            server,
            client,
            window: Arc::new(AtomicU32::new(MAX_STREAM_WINDOW_BYTES)),
        })
    }

    pub(super) fn flow_control_window(&self) -> u32 {
        self.window.load(Ordering::Relaxed)
    }

    /// Sets the flow-control window for new connections.
    pub(super) fn set_flow_control_window(&self, bytes: u32) {
        self.window.store(bytes, Ordering::Relaxed);
    }

    fn transport_config_for_peer(
        &self,
        peer: IpAddr,
        send: u32,
        receive: u32,
    ) -> Arc<quinn::TransportConfig> {
        let mut config = tls::transport_config(send, receive);
        tune_path(&mut config, peer, self.udp.buffer_bytes);
        Arc::new(config)
    }

    /// Dials a peer over IPv4 or IPv6.
    pub(super) fn connect(&self, peer: SocketAddr) -> Result<Connecting, String> {
        let mut config = self.client.clone();
        config.transport_config(self.transport_config_for_peer(
            peer.ip(),
            self.flow_control_window(),
            MAX_STREAM_WINDOW_BYTES,
        ));
        let endpoint = self.udp.for_peer(peer.ip()).map_err(|e| e.to_string())?;
        endpoint
            .connect_with(config, peer, tls::SERVER_NAME)
            .map_err(|e| e.to_string())
    }

    /// Accepts an incoming connection.
    pub(super) fn accept(&self, incoming: Incoming) -> Result<Connecting, String> {
        let mut config = self.server.clone();
        config.transport_config(self.transport_config_for_peer(
            incoming.remote_address().ip(),
            MAX_STREAM_WINDOW_BYTES,
            self.flow_control_window(),
        ));
        incoming
            .accept_with(Arc::new(config))
            .map_err(|e| e.to_string())
    }
}
