//! The certificate with which a node's key vouches for a short-lived **session key** of that node. The session key
//! serves TLS, so a handshake needs no token, and clients need no certificate authority. Internal and unstable.

use wmall_rbft::{Checker, PublicKey, Zip215};
use x509_parser::certificate::X509Certificate;
use x509_parser::x509::X509Name;

use crate::encoded::Hex;

/// The TLS server name with which a client asks for the node's certificate, and not for the operator's own.
pub const NODE_SERVER_NAME: &str = "node.wmall.invalid";

/// A certificate whose signature has been verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeCertificate {
    /// The key of the validator or the follower.
    pub node: PublicKey,
    /// The key that the certificate is for.
    pub session: PublicKey,
    /// The end of its validity, in milliseconds since the Unix epoch.
    pub expires_ms: u64,
}

/// The issuer of a node's certificate has the node's key as its common name.
fn key_in_name(name: &X509Name<'_>) -> Option<PublicKey> {
    let Hex(key) = name
        .iter_common_name()
        .next()?
        .as_str()
        .ok()?
        .parse()
        .ok()?;
    Some(key)
}

fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    Some(x509_parser::parse_x509_certificate(der).ok()?.1)
}

impl NodeCertificate {
    /// Returns `None` unless `der` is an X.509 certificate that the key in its issuer's name has signed. The caller checks
    /// the expiry, and whether it trusts that key.
    pub fn verify(der: &[u8]) -> Option<Self> {
        let certificate = parse(der)?;
        let node = key_in_name(certificate.issuer())?;
        let session = certificate.public_key().subject_public_key.as_ref();
        let signature = certificate.signature_value.as_ref().try_into().ok()?;

        let verified = Self {
            node,
            session: session.try_into().ok()?,
            expires_ms: certificate_validity_ms(der)?.end,
        };
        let signed = certificate.tbs_certificate.as_ref();
        Zip215.check(&node, signed, &signature).then_some(verified)
    }

    /// Returns the node whose key a root certificate stands for, if it is one from `wmall chain authorities`.
    pub fn node_of_authority(der: &[u8]) -> Option<PublicKey> {
        let certificate = parse(der)?;
        let key = key_in_name(certificate.subject())?;
        (certificate.public_key().subject_public_key.as_ref() == key).then_some(key)
    }
}

/// Returns when any X.509 certificate is valid, in milliseconds since the Unix epoch.
pub fn certificate_validity_ms(der: &[u8]) -> Option<std::ops::Range<u64>> {
    let validity = parse(der)?.validity().clone();
    let [start, end] = [validity.not_before, validity.not_after]
        .map(|at| u64::try_from(at.timestamp()).unwrap_or(0) * 1000);
    Some(start..end)
}
