//! The UDP sockets of one endpoint: the main socket, and a second one for dialling peers in the address
//! family that the main socket cannot reach. The second socket is bound on first use and accepts no
//! connections.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};

use quinn::{Runtime, ServerConfig, TokioRuntime};

use crate::connection_id::ephemeral_config;
use crate::reset::ResetSecret;
use crate::socket::SmallReceiveBufferSocket;
use crate::tuning;

/// The main UDP socket of an endpoint, and an optional second one for the other address family.
pub struct Sockets {
    /// The main socket, on which connections are accepted.
    pub main: quinn::Endpoint,
    /// The smaller of the main socket's send and receive buffer sizes, in bytes.
    pub buffer_bytes: usize,
    other_family: Mutex<Option<quinn::Endpoint>>,
    /// Secret for stateless resets. `None` for a process without an identity.
    resets: Option<ResetSecret>,
}

/// Binds an endpoint and returns it with its socket buffer size. Must be called within a tokio runtime.
fn bind_quic_endpoint(
    address: SocketAddr,
    resets: Option<ResetSecret>,
) -> io::Result<(quinn::Endpoint, usize)> {
    let socket = tuning::bind(address)?;
    let port = socket.socket.local_addr()?.port();
    let mut config = resets.map_or_else(ephemeral_config, |resets| resets.endpoint_config(port));
    tuning::accept_large_datagrams(&mut config);

    let wrapped = TokioRuntime.wrap_udp_socket(socket.socket)?;
    let runtime = Arc::new(TokioRuntime);
    let quinn = quinn::Endpoint::new_with_abstract_socket(
        config,
        None,
        Arc::new(SmallReceiveBufferSocket(wrapped)),
        runtime,
    )?;
    Ok((quinn, socket.buffer_bytes))
}

/// Returns whether a socket bound to `bound` can reach `peer`. The IPv6 wildcard address reaches both
/// families.
fn can_reach_address_family(bound: IpAddr, peer: IpAddr) -> bool {
    bound.is_ipv4() == peer.is_ipv4() || bound == IpAddr::V6(Ipv6Addr::UNSPECIFIED)
}

impl Sockets {
    /// Binds an address for another crate's QUIC connections, with the same buffer and datagram sizes as this
    /// crate's. Must be called within a tokio runtime.
    pub fn open(address: SocketAddr) -> io::Result<Self> {
        Self::bind(address, None)
    }

    pub(crate) fn bind(address: SocketAddr, resets: Option<ResetSecret>) -> io::Result<Self> {
        let (main, buffer_bytes) = bind_quic_endpoint(address, resets)?;
        Ok(Self {
            main,
            buffer_bytes,
            other_family: Mutex::default(),
            resets,
        })
    }

    /// Returns whether the kernel granted smaller socket buffers than are needed under load.
    pub(crate) fn has_undersized_buffers(&self) -> bool {
        self.buffer_bytes < tuning::MIN_ADEQUATE_BUFFER_BYTES
    }

    /// Starts accepting connections on the main socket.
    pub fn serve(&self, config: ServerConfig) {
        self.main.set_server_config(Some(config));
    }

    /// Returns an endpoint that can reach `peer`, binding the second socket if necessary.
    pub fn for_peer(&self, peer: IpAddr) -> io::Result<quinn::Endpoint> {
        if can_reach_address_family(self.main.local_addr()?.ip(), peer) {
            return Ok(self.main.clone());
        }

        let mut other = self
            .other_family
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if let Some(other) = &*other {
            return Ok(other.clone());
        }

        let any: IpAddr = if peer.is_ipv4() {
            Ipv4Addr::UNSPECIFIED.into()
        } else {
            Ipv6Addr::UNSPECIFIED.into()
        };
        Ok(other
            .insert(bind_quic_endpoint(SocketAddr::new(any, 0), self.resets)?.0)
            .clone())
    }

    /// Closes all connections and waits for the peers to be notified.
    pub async fn close(&self) {
        let other = self
            .other_family
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        for endpoint in std::iter::once(&self.main).chain(&other) {
            endpoint.close(0u32.into(), b"closing");
        }

        for endpoint in std::iter::once(&self.main).chain(&other) {
            endpoint.wait_idle().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv6_wildcard_reaches_both_families() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        for (bound, peer, expected) in [
            ("0.0.0.0", "10.0.0.1", true),
            ("0.0.0.0", "fd00::1", false),
            ("::", "10.0.0.1", true),
            ("::", "fd00::1", true),
            ("fd00::2", "fd00::1", true),
            ("fd00::2", "10.0.0.1", false),
        ] {
            assert_eq!(
                can_reach_address_family(ip(bound), ip(peer)),
                expected,
                "{bound} to {peer}"
            );
        }
    }
}
