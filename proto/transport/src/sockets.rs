//! The UDP sockets of one endpoint: the one that was asked for, and one more to dial the address family that
//! it does not reach. The second is bound when it is first needed, and answers no calls.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};

use quinn::{Runtime, ServerConfig, TokioRuntime};

use crate::connection_id::ephemeral_config;
use crate::reset::ResetSecret;
use crate::socket::Compact;
use crate::tuning;

/// The sockets of one endpoint.
pub struct Sockets {
    /// Calls are answered here.
    pub main: quinn::Endpoint,
    /// Bytes of the smaller of its two buffers.
    pub buffer_bytes: usize,
    other: Mutex<Option<quinn::Endpoint>>,
    /// None for a process without an identity.
    resets: Option<ResetSecret>,
}

/// Binds an endpoint. Needs a tokio runtime around it.
fn open(address: SocketAddr, resets: Option<ResetSecret>) -> io::Result<(quinn::Endpoint, usize)> {
    let socket = tuning::bind(address)?;
    let port = socket.socket.local_addr()?.port();
    let mut config = resets.map_or_else(ephemeral_config, |resets| resets.endpoint_config(port));
    tuning::take_large_datagrams(&mut config);
    let wrapped = TokioRuntime.wrap_udp_socket(socket.socket)?;
    let runtime = Arc::new(TokioRuntime);
    let quinn = quinn::Endpoint::new_with_abstract_socket(config, None, Arc::new(Compact(wrapped)), runtime)?;
    Ok((quinn, socket.buffer_bytes))
}

/// True if a socket that is bound here reaches this peer. A wildcard of IPv6 has both families.
fn reaches(bound: IpAddr, peer: IpAddr) -> bool {
    bound.is_ipv4() == peer.is_ipv4() || bound == IpAddr::V6(Ipv6Addr::UNSPECIFIED)
}

impl Sockets {
    /// Binds an address for connections that are not of this crate, with the buffers and datagrams of its own
    /// ones. Needs a tokio runtime around it.
    pub fn open(address: SocketAddr) -> io::Result<Self> {
        Self::bind(address, None)
    }

    pub(crate) fn bind(address: SocketAddr, resets: Option<ResetSecret>) -> io::Result<Self> {
        let (main, buffer_bytes) = open(address, resets)?;
        Ok(Self { main, buffer_bytes, other: Mutex::default(), resets })
    }

    /// Whether the system grants less than is needed under load.
    pub(crate) fn small_buffers(&self) -> bool {
        self.buffer_bytes < tuning::SMALL_BUFFER
    }

    /// Answers calls from now on.
    pub fn serve(&self, config: ServerConfig) {
        self.main.set_server_config(Some(config));
    }

    /// The endpoint that reaches this peer.
    pub fn for_peer(&self, peer: IpAddr) -> io::Result<quinn::Endpoint> {
        if reaches(self.main.local_addr()?.ip(), peer) {
            return Ok(self.main.clone());
        }
        let mut other = self.other.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(other) = &*other {
            return Ok(other.clone());
        }
        let any: IpAddr =
            if peer.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        Ok(other.insert(open(SocketAddr::new(any, 0), self.resets)?.0).clone())
    }

    /// Closes all connections and waits until the peers have heard.
    pub async fn close(&self) {
        let other = self.other.lock().unwrap_or_else(PoisonError::into_inner).clone();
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
    fn a_wildcard_of_ipv6_reaches_both_families() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        for (bound, peer, expected) in [
            ("0.0.0.0", "10.0.0.1", true),
            ("0.0.0.0", "fd00::1", false),
            ("::", "10.0.0.1", true),
            ("::", "fd00::1", true),
            ("fd00::2", "fd00::1", true),
            ("fd00::2", "10.0.0.1", false),
        ] {
            assert_eq!(reaches(ip(bound), ip(peer)), expected, "{bound} to {peer}");
        }
    }
}
