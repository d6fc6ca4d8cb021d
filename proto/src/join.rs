//! Joining the cluster: a process without a certificate exchanges an operator's join token for one.
//!
//! This is the only request that unauthenticated peers may make. It has its own ALPN, port and messages, and
//! nothing else is served on that port.

use std::fmt;
use std::str::FromStr;

use bincode::{Decode, Encode};
use data_encoding::BASE64URL_NOPAD;

use crate::address::{Address, MetadataAddress};
use crate::identity::TokenId;
use crate::ids::ClusterId;
use crate::names::NodeName;
use crate::{Role, RpcError, codec};

/// ALPN token of the join port.
pub const JOIN_ALPN: &[u8] = b"wmall-join/1";
/// Maximum size in bytes of a request or response on the join port.
pub const MAX_JOIN_MESSAGE: usize = 16 << 10;
/// Maximum number of metadata nodes in a token.
const MAX_ADDRESSES_PER_TOKEN: usize = 8;
const TOKEN_PREFIX: &str = "wmall-join-1.";

/// A metadata node as it is listed in a join token.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct JoinAddress {
    /// Name of the metadata node.
    pub name: NodeName,
    /// Address for authenticated calls.
    pub address: Address,
    /// Address for join requests.
    pub join: Address,
}

/// A join token as an operator hands it out. Keep it secret until it has been used.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct JoinToken {
    /// Id of the cluster to join.
    pub cluster: ClusterId,
    /// BLAKE3 hash of the cluster's CA certificate, by which the joining process authenticates the cluster.
    pub ca: [u8; 32],
    /// Secret that authorizes the join.
    pub secret: [u8; 32],
    /// Role that the token grants.
    pub role: Role,
    /// Name that the joining process must use, if the token fixes one.
    pub name: Option<NodeName>,
    /// Metadata nodes to contact.
    pub metadata: Vec<JoinAddress>,
}

impl JoinToken {
    /// Returns the token's public id, by which operators and metadata nodes refer to it.
    pub fn id(&self) -> TokenId {
        TokenId::of(&self.secret)
    }

    /// Returns the addresses of the metadata nodes for authenticated calls, for use in a configuration file.
    pub fn addresses(&self) -> Vec<MetadataAddress> {
        let address = |m: &JoinAddress| MetadataAddress {
            name: m.name.clone(),
            address: m.address.clone(),
        };
        self.metadata.iter().map(address).collect()
    }
}

// Omits the secret.
impl fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JoinToken({}, {})", self.id(), self.role)
    }
}

/// Error from parsing a [`JoinToken`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The text does not start with the token prefix.
    #[error("not a join token; a token starts with {TOKEN_PREFIX}")]
    Prefix,
    /// The token is truncated or altered.
    #[error("the join token is truncated or corrupt; copy the whole token again")]
    Damaged,
}

impl fmt::Display for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = codec::encode(self);
        let checksum = blake3::hash(&bytes);
        bytes.extend_from_slice(&checksum.as_bytes()[..4]);
        write!(f, "{TOKEN_PREFIX}{}", BASE64URL_NOPAD.encode(&bytes))
    }
}

impl FromStr for JoinToken {
    type Err = TokenError;
    fn from_str(text: &str) -> Result<Self, TokenError> {
        let text = crate::text::trim(text)
            .strip_prefix(TOKEN_PREFIX)
            .ok_or(TokenError::Prefix)?;
        if text.len() > MAX_JOIN_MESSAGE {
            return Err(TokenError::Damaged);
        }

        let bytes = BASE64URL_NOPAD
            .decode(text.as_bytes())
            .map_err(|_| TokenError::Damaged)?;
        let (bytes, checksum) = bytes.split_last_chunk::<4>().ok_or(TokenError::Damaged)?;
        if blake3::hash(bytes).as_bytes()[..4] != *checksum {
            return Err(TokenError::Damaged);
        }

        let token: Self = codec::decode(bytes).map_err(|_| TokenError::Damaged)?;
        let has_valid_address_count = (1..=MAX_ADDRESSES_PER_TOKEN).contains(&token.metadata.len());
        has_valid_address_count
            .then_some(token)
            .ok_or(TokenError::Damaged)
    }
}

/// Request to exchange a join token for a certificate.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct JoinRequest {
    /// The token's secret.
    pub secret: [u8; 32],
    /// Name to put in the certificate.
    pub name: NodeName,
    /// DER-encoded PKCS #10 request (RFC 2986). Its signature proves that the sender has the private key.
    pub csr: Vec<u8>,
}

impl fmt::Debug for JoinRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "JoinRequest({}, {})",
            TokenId::of(&self.secret),
            self.name
        )
    }
}

impl JoinRequest {
    /// Decodes a request from an unauthenticated peer.
    ///
    /// # Errors
    ///
    /// Fails if `bytes` is longer than [`MAX_JOIN_MESSAGE`] or is malformed.
    pub fn decode(bytes: &[u8]) -> Result<Self, codec::CodecError> {
        if bytes.len() > MAX_JOIN_MESSAGE {
            return Err(codec::CodecError::TooLarge {
                length: bytes.len(),
                limit: MAX_JOIN_MESSAGE,
            });
        }
        codec::decode(bytes)
    }
}

/// A newly issued certificate with its chain, all DER-encoded.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct IssuedCertificate {
    /// The principal's certificate.
    pub certificate: Vec<u8>,
    /// The issuer's certificate, signed by the cluster CA.
    pub issuer: Vec<u8>,
    /// The cluster CA's certificate.
    pub ca: Vec<u8>,
}

/// Response to a [`JoinRequest`].
pub type JoinReply = Result<IssuedCertificate, RpcError>;

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_join_token() -> JoinToken {
        JoinToken {
            cluster: ClusterId([1; 16]),
            ca: [2; 32],
            secret: [3; 32],
            role: Role::Data,
            name: Some(NodeName::new("data-6").unwrap()),
            metadata: vec![JoinAddress {
                name: NodeName::new("metadata-1").unwrap(),
                address: "10.0.0.1:7001".parse().unwrap(),
                join: "10.0.0.1:7002".parse().unwrap(),
            }],
        }
    }

    #[test]
    fn token_round_trips_and_damage_is_detected() {
        let text = sample_join_token().to_string();
        assert_eq!(format!(" {text}\n").parse(), Ok(sample_join_token()));
        assert_eq!("hello".parse::<JoinToken>(), Err(TokenError::Prefix));

        for cut in TOKEN_PREFIX.len()..text.len() {
            assert_eq!(
                text[..cut].parse::<JoinToken>(),
                Err(TokenError::Damaged),
                "cut at {cut}"
            );
        }

        for at in TOKEN_PREFIX.len()..text.len() {
            let mut other = text.clone().into_bytes();
            other[at] = if other[at] == b'A' { b'B' } else { b'A' };
            let other = String::from_utf8(other).unwrap();
            assert_eq!(
                other.parse::<JoinToken>(),
                Err(TokenError::Damaged),
                "changed at {at}"
            );
        }

        let golden = "wmall-join-1.AQEBAQEBAQEBAQEBAQEBAQICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMBAAAAAQYAAAAAAAAAZGF0YS02AQAAAAAAAAAKAAAAAAAAAG1ldGFkYXRhLTEAAAAAAAAAAAoAAAFZGwAAAAAAAAAACgAAAVobAlTjQg";
        assert_eq!(text, golden, "golden vector of proto/FORMAT.md");
    }

    #[test]
    fn debug_output_omits_secret() {
        let request = JoinRequest {
            secret: [0x33; 32],
            name: NodeName::new("data-6").unwrap(),
            csr: Vec::new(),
        };

        for text in [format!("{:?}", sample_join_token()), format!("{request:?}")] {
            assert!(!text.contains("3333") && !text.contains("51, 51"), "{text}");
        }
    }
}
