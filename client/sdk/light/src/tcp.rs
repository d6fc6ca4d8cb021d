//! Opens TCP connections to nodes.

use std::time::Duration;

use tokio::net::TcpStream;
use wmall_proto::Address;
use wmall_proto::address::Host;

/// Timeout for each step of establishing a connection.
pub(crate) const DIAL_TIMEOUT: Duration = Duration::from_secs(3);
/// Connect timeout for each IP address that a host name resolves to, except the last.
const PER_ADDRESS_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) fn host_name_or_ip(validator: &Address) -> String {
    match validator.host() {
        Host::Ip(ip) => ip.to_string(),
        Host::Name(name) => name.to_string(),
    }
}

/// Connects to the first resolved address that accepts. Each address has its own timeout, so that a dead one
/// does not block the rest.
pub(crate) async fn connect(validator: &Address) -> std::io::Result<TcpStream> {
    let mut last_error = std::io::ErrorKind::NotFound.into();
    let mut addresses = tokio::net::lookup_host((host_name_or_ip(validator), validator.port()))
        .await?
        .peekable();
    while let Some(address) = addresses.next() {
        // Give the last address more time. TCP resends a lost SYN only after a second, which
        // `PER_ADDRESS_TIMEOUT` does not allow for.
        let limit = if addresses.peek().is_some() {
            PER_ADDRESS_TIMEOUT
        } else {
            DIAL_TIMEOUT
        };
        match tokio::time::timeout(limit, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => return stream.set_nodelay(true).map(|()| stream),
            Ok(Err(error)) => last_error = error,
            Err(_) => last_error = std::io::ErrorKind::TimedOut.into(),
        }
    }

    Err(last_error)
}
