//! Where a process is reached: `HOST:PORT`, with a name, an IPv4 address or an IPv6 address in brackets.
//!
//! A name stays a name: it is resolved anew at each dial, so that the addresses behind it may change.
//! Deliberately absent: the address that a process binds (`listen` in its configuration), for that is an IP
//! address.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::names::{HostName, NameError, NodeName};
use crate::schema::text_schema;

/// The part before the port.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum Host {
    /// An IP address; never an IPv4 address in the clothes of an IPv6 one.
    Ip(IpAddr),
    /// A name, to be resolved.
    Name(HostName),
}

/// A host and a port.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct Address {
    host: Host,
    port: u16,
}

/// Why a text is no address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// No port, or no number in its place.
    #[error("{0:?} is not HOST:PORT")]
    Port(String),
    /// An IPv6 address whose end can't be told from the port.
    #[error("{0:?} is not HOST:PORT; put an IPv6 address in brackets, as in [::1]:7400")]
    Brackets(String),
    /// The host is neither an IP address nor a name.
    #[error(transparent)]
    Host(#[from] NameError),
    /// No process is reached there.
    #[error("{0} cannot be dialled: it has a wildcard host or port 0")]
    Undialable(Address),
}

impl Address {
    /// Puts them together.
    pub fn new(host: Host, port: u16) -> Self {
        Self { host, port }
    }

    /// The part before the port.
    pub fn host(&self) -> &Host {
        &self.host
    }

    /// The port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// This host at another port.
    pub fn at_port(&self, port: u16) -> Self {
        Self { host: self.host.clone(), port }
    }

    /// False for what can only be bound: a wildcard, or port 0.
    pub fn can_be_dialled(&self) -> bool {
        self.port != 0 && !matches!(self.host, Host::Ip(ip) if ip.is_unspecified())
    }

    /// The address that a process binds unless told otherwise: the IP address itself, and all addresses of
    /// the machine where a name leads to it.
    pub fn to_bind(&self) -> SocketAddr {
        match self.host {
            Host::Ip(ip) => SocketAddr::new(ip, self.port),
            Host::Name(_) => SocketAddr::new(std::net::Ipv6Addr::UNSPECIFIED.into(), self.port),
        }
    }

    /// Reads an address that others are to dial.
    pub fn parse_dialled(text: &str) -> Result<Self, AddressError> {
        let address: Self = text.parse()?;
        if address.can_be_dialled() { Ok(address) } else { Err(AddressError::Undialable(address)) }
    }
}

impl From<SocketAddr> for Address {
    fn from(address: SocketAddr) -> Self {
        Self { host: Host::Ip(address.ip().to_canonical()), port: address.port() }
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
        Ok(Self { host: Host::Name(HostName::new(host.to_ascii_lowercase())?), port })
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
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

/// A metadata node and where it is reached. As text: `NAME=HOST:PORT`.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct MetadataAddress {
    /// Its name.
    pub name: NodeName,
    /// Where the others reach it.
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
        let (name, address) =
            text.split_once('=').ok_or_else(|| format!("{text:?} is not NAME=HOST:PORT"))?;
        let name = NodeName::new(name).map_err(|e| e.to_string())?;
        Ok(Self { name, address: Address::parse_dialled(address).map_err(|e| e.to_string())? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;

    #[test]
    fn names_and_both_families_are_addresses() {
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
            assert_eq!(codec::decode::<Address>(&codec::encode(&address)), Ok(address));
        }
        for text in
            ["", "7400", "a", "a:", "a:b", "a:70000", "::1:7400", "10.0.0:7400", "a b:1", "a..b:1", "-a:1"]
        {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
        assert_eq!("::1:7400".parse::<Address>(), Err(AddressError::Brackets("::1:7400".into())));
    }

    #[test]
    fn wildcards_can_be_bound_and_not_dialled() {
        for text in ["0.0.0.0:7400", "[::]:7400", "10.0.0.1:0"] {
            assert!(Address::parse_dialled(text).is_err(), "{text}");
        }
        let bound = |text: &str| Address::parse_dialled(text).unwrap().to_bind().to_string();
        assert_eq!((bound("10.0.0.1:1"), bound("meta-1:1")), ("10.0.0.1:1".into(), "[::]:1".into()));
    }

    #[test]
    fn a_member_reads_as_it_is_written() {
        let member: MetadataAddress = "metadata-1=meta-1:7400".parse().unwrap();
        assert_eq!(member.to_string().parse(), Ok(member));
        assert!("metadata-1".parse::<MetadataAddress>().is_err());
    }
}
