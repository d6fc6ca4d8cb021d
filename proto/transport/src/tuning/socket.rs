//! Opens and binds UDP sockets.

use std::net::{SocketAddr, UdpSocket};

use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, sockopt};

use super::MIN_ADEQUATE_BUFFER_BYTES;

/// Socket buffer size in bytes to request from the kernel.
const REQUESTED_SOCKET_BUFFER_BYTES: usize = 8 << 20;

/// A UDP socket with the buffer size that the kernel granted.
pub(crate) struct Socket {
    pub(crate) socket: UdpSocket,
    /// The smaller of the send and receive buffer sizes, in bytes.
    pub(crate) buffer_bytes: usize,
}

pub(crate) fn bind(address: SocketAddr) -> std::io::Result<Socket> {
    let socket = open(address)?;

    // The forced variants ignore the sysctl limit but need `CAP_NET_ADMIN`. The normal ones are silently
    // capped.
    if sockopt::set_socket_recv_buffer_size_force(&socket, REQUESTED_SOCKET_BUFFER_BYTES).is_err() {
        sockopt::set_socket_recv_buffer_size(&socket, REQUESTED_SOCKET_BUFFER_BYTES)?;
    }
    if sockopt::set_socket_send_buffer_size_force(&socket, REQUESTED_SOCKET_BUFFER_BYTES).is_err() {
        sockopt::set_socket_send_buffer_size(&socket, REQUESTED_SOCKET_BUFFER_BYTES)?;
    }

    let granted =
        sockopt::socket_recv_buffer_size(&socket)?.min(sockopt::socket_send_buffer_size(&socket)?);
    if granted < MIN_ADEQUATE_BUFFER_BYTES {
        tracing::warn!(
            granted,
            wanted = REQUESTED_SOCKET_BUFFER_BYTES,
            "small UDP buffers; raise net.core.rmem_max and net.core.wmem_max for full speed"
        );
    }

    Ok(Socket {
        socket,
        buffer_bytes: granted,
    })
}

/// Binds a UDP socket. The IPv6 wildcard address is bound dual-stack regardless of the host's default, and
/// falls back to the IPv4 wildcard on a host without IPv6.
pub(crate) fn open(address: SocketAddr) -> std::io::Result<UdpSocket> {
    let SocketAddr::V6(v6) = address else {
        return UdpSocket::bind(address);
    };
    if !v6.ip().is_unspecified() {
        return UdpSocket::bind(address);
    }

    let bind_dual_stack = || {
        let socket = rustix::net::socket_with(
            AddressFamily::INET6,
            SocketType::DGRAM,
            SocketFlags::CLOEXEC,
            None,
        )?;
        sockopt::set_ipv6_v6only(&socket, false)?;
        rustix::net::bind(&socket, &v6)?;
        Ok(UdpSocket::from(socket))
    };

    match bind_dual_stack() {
        Err(Errno::AFNOSUPPORT | Errno::ADDRNOTAVAIL) => {
            UdpSocket::bind((std::net::Ipv4Addr::UNSPECIFIED, v6.port()))
        }
        bound => Ok(bound?),
    }
}

/// Returns the MTU of the loopback interface, if the kernel reports it.
#[cfg(target_os = "linux")]
pub(super) fn loopback_interface_mtu() -> Option<u32> {
    let socket = UdpSocket::bind((std::net::Ipv4Addr::LOCALHOST, 0)).ok()?;
    socket.connect(socket.local_addr().ok()?).ok()?;
    sockopt::ip_mtu(&socket).ok()
}

#[cfg(not(target_os = "linux"))]
pub(super) fn loopback_interface_mtu() -> Option<u32> {
    None
}
