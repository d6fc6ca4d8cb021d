//! Validates the listen addresses of a configuration without binding their ports, which a running node may
//! hold.

use std::net::{SocketAddr, UdpSocket};

/// Checks the listen addresses of one protocol, each paired with its configuration key.
///
/// # Errors
///
/// Fails if an IP address does not belong to this machine, or if two listeners would share a port. A port
/// that is already in use is not an error, because the node itself may be running.
pub fn check<'a>(
    listeners: impl IntoIterator<Item = (&'a str, Option<SocketAddr>)>,
) -> Result<(), String> {
    let mut seen: Vec<(&str, SocketAddr)> = Vec::new();
    for (key, address) in listeners
        .into_iter()
        .filter_map(|(key, address)| Some((key, address?)))
    {
        let is_wildcard = address.ip().is_unspecified();
        let mut any_port = address;
        any_port.set_port(0);
        if !is_wildcard && let Err(error) = UdpSocket::bind(any_port) {
            return Err(format!(
                "`{key}` is {address}, which this machine cannot bind: {error}"
            ));
        }

        let collides = |other: &SocketAddr| {
            let overlaps = other.ip() == address.ip() || is_wildcard || other.ip().is_unspecified();
            overlaps
                && other.is_ipv4() == address.is_ipv4()
                && other.port() == address.port()
                && address.port() != 0
        };
        if let Some((other, _)) = seen.iter().find(|(_, other)| collides(other)) {
            return Err(format!(
                "`{other}` and `{key}` both use port {}",
                address.port()
            ));
        }

        seen.push((key, address));
    }
    Ok(())
}
