//! Network addresses of processes: `HOST:PORT`, where the host is a name, an IPv4 address, or an IPv6 address
//! in brackets.
//!
//! A host name is resolved again at every dial, so its IP addresses may change. The address that a process
//! binds (`listen` in its configuration) is always an IP address and does not use these types.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::names::{HostName, NameError, NodeName};
use crate::schema::text_schema;

/// Host part of an [`Address`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum Host {
    /// An IP address. IPv4-mapped IPv6 addresses are stored as IPv4.
    Ip(IpAddr),
    /// A host name, resolved at each dial.
    Name(HostName),
}

/// A host and a port.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct Address {
    host: Host,
    port: u16,
}

/// Error from parsing an [`Address`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// The port is missing or is not a valid port number.
    #[error("{0:?} is not HOST:PORT")]
    Port(String),
    /// An IPv6 address lacks the brackets that separate it from the port.
    #[error("{0:?} is not HOST:PORT; put an IPv6 address in brackets, as in [::1]:7400")]
    Brackets(String),
    /// The host is neither an IP address nor a valid host name.
    #[error(transparent)]
    Host(#[from] NameError),
    /// The address has a wildcard host or port 0, so no peer can connect to it.
    #[error("{0} cannot be dialled: it has a wildcard host or port 0")]
    Undialable(Address),
}

impl Address {
    /// Returns whether the host is a loopback IP address.
    pub fn is_loopback(&self) -> bool {
        matches!(self.host(), Host::Ip(ip) if ip.to_canonical().is_loopback())
    }

    /// Creates an address from a host and a port.
    pub fn new(host: Host, port: u16) -> Self {
        Self { host, port }
    }

    /// Returns the host.
    pub fn host(&self) -> &Host {
        &self.host
    }

    /// Returns the port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns an address with the same host and the given port.
    pub fn at_port(&self, port: u16) -> Self {
        Self {
            host: self.host.clone(),
            port,
        }
    }

    /// Returns false for a wildcard host or port 0, which can only be bound.
    pub fn can_be_dialled(&self) -> bool {
        self.port != 0 && !matches!(self.host, Host::Ip(ip) if ip.is_unspecified())
    }

    /// Returns the socket address to bind. For a host name or a public IPv4 address, that is every interface.
    pub fn to_bind(&self) -> SocketAddr {
        match self.host {
            // Addresses in 100.64.0.0/10, the shared range of RFC 6598, are used by VPNs. Bind them
            // directly, like private addresses.
            Host::Ip(IpAddr::V4(ip)) if matches!(ip.octets(), [100, 64..128, ..]) => {
                SocketAddr::from((ip, self.port))
            }
            // A public IPv4 address often belongs to a NAT router and not to this machine, so bind
            // every interface instead.
            Host::Ip(IpAddr::V4(ip))
                if !(ip.is_private() || ip.is_loopback() || ip.is_link_local()) =>
            {
                SocketAddr::from(([0; 4], self.port))
            }
            Host::Ip(ip) => SocketAddr::new(ip, self.port),
            Host::Name(_) => SocketAddr::new(std::net::Ipv6Addr::UNSPECIFIED.into(), self.port),
        }
    }

    /// Parses an address that peers will dial.
    ///
    /// # Errors
    ///
    /// Fails if `text` is not `HOST:PORT`, and with [`AddressError::Undialable`] for a wildcard host or port
    /// 0.
    pub fn parse_dialled(text: &str) -> Result<Self, AddressError> {
        let address: Self = text.parse()?;
        if address.can_be_dialled() {
            Ok(address)
        } else {
            Err(AddressError::Undialable(address))
        }
    }
}

impl From<SocketAddr> for Address {
    fn from(address: SocketAddr) -> Self {
        Self {
            host: Host::Ip(address.ip().to_canonical()),
            port: address.port(),
        }
    }
}

impl<I: Into<IpAddr>> From<(I, u16)> for Address {
    fn from((ip, port): (I, u16)) -> Self {
        SocketAddr::new(ip.into(), port).into()
    }
}

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        if let Ok(address) = text.parse::<SocketAddr>() {
            return Ok(address.into());
        }

        let malformed = || AddressError::Port(text.to_string());
        let (host, port) = text.rsplit_once(':').ok_or_else(malformed)?;
        if host.contains(':') {
            return Err(AddressError::Brackets(text.to_string()));
        }

        let port = port.parse().map_err(|_| malformed())?;
        Ok(Self {
            host: Host::Name(HostName::new(host.to_ascii_lowercase())?),
            port,
        })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            Host::Ip(ip) => SocketAddr::new(*ip, self.port).fmt(f),
            Host::Name(name) => write!(f, "{name}:{}", self.port),
        }
    }
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for Address {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

text_schema!(Address, "HOST:PORT, with an IPv6 address in brackets.");

impl<'de> Deserialize<'de> for Address {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(serde::de::Error::custom)
    }
}

/// Name and address of a metadata node. The text form is `NAME=HOST:PORT`.
#[derive(
    Debug,
    Clone,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Encode,
    Decode,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct MetadataAddress {
    /// Name of the metadata node.
    pub name: NodeName,
    /// Address at which other processes reach the node.
    pub address: Address,
}

impl fmt::Display for MetadataAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.address)
    }
}

impl FromStr for MetadataAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, address) = text
            .split_once('=')
            .ok_or_else(|| format!("{text:?} is not NAME=HOST:PORT"))?;
        let name = NodeName::new(name).map_err(|e| e.to_string())?;
        Ok(Self {
            name,
            address: Address::parse_dialled(address).map_err(|e| e.to_string())?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;

    #[test]
    fn host_names_ipv4_and_ipv6_parse() {
        for (text, shown) in [
            ("10.0.0.1:7400", "10.0.0.1:7400"),
            ("[fd00::1]:7400", "[fd00::1]:7400"),
            ("[::ffff:10.0.0.1]:7400", "10.0.0.1:7400"),
            ("Meta-1.storage.svc:7400", "meta-1.storage.svc:7400"),
            ("wmall_meta_1:7400", "wmall_meta_1:7400"),
            ("localhost:1", "localhost:1"),
        ] {
            let address: Address = text.parse().unwrap();
            assert_eq!(address.to_string(), shown);
            assert_eq!(shown.parse(), Ok(address.clone()));
            assert_eq!(
                codec::decode::<Address>(&codec::encode(&address)),
                Ok(address)
            );
        }

        for text in [
            "",
            "7400",
            "a",
            "a:",
            "a:b",
            "a:70000",
            "::1:7400",
            "10.0.0:7400",
            "a b:1",
            "a..b:1",
            "-a:1",
        ] {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
        assert_eq!(
            "::1:7400".parse::<Address>(),
            Err(AddressError::Brackets("::1:7400".into()))
        );
    }

    #[test]
    fn wildcards_can_be_bound_and_not_dialled() {
        for text in ["0.0.0.0:7400", "[::]:7400", "10.0.0.1:0"] {
            assert!(Address::parse_dialled(text).is_err(), "{text}");
        }

        let bound = |text: &str| Address::parse_dialled(text).unwrap().to_bind().to_string();
        assert_eq!(bound("203.0.113.7:7400"), "0.0.0.0:7400");
        assert_eq!(
            (bound("10.0.0.1:1"), bound("meta-1:1")),
            ("10.0.0.1:1".into(), "[::]:1".into())
        );
    }

    #[test]
    fn metadata_address_round_trips() {
        let member: MetadataAddress = "metadata-1=meta-1:7400".parse().unwrap();
        assert_eq!(member.to_string().parse(), Ok(member));
        assert!("metadata-1".parse::<MetadataAddress>().is_err());
    }
}
