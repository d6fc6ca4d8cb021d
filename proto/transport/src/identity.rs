//! The identity of a process: a private key, a certificate with the role in its SAN URI, and the cluster CA
//! certificate.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rcgen::KeyPair;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use wmall_proto::identity::{Actor, Revocation};
use wmall_proto::ids::{ClusterId, parse_hex};
use wmall_proto::trust::TrustStage;
use wmall_proto::{NodeName, Role};
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

use crate::certificate::{
    CA_FILE, CERT_FILE, KEY_FILE, MAX_CLOCK_SKEW, PREVIOUS_CERT_FILE, ends_ms, fingerprint,
    generation_of_ca, is_successor, stage_of_chain,
};
use crate::clock::now_ms;
use crate::error::{IdentityError, TlsError};
use crate::provider::provider;

/// The subject and validity period of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// Id of the cluster that issued the certificate.
    pub cluster: ClusterId,
    /// Role of the principal.
    pub role: Role,
    /// Name of the principal.
    pub node: NodeName,
    /// Version of the cluster map when the certificate was issued, taken from the serial number.
    /// Revoking the principal at a later map version invalidates the certificate. 0 if the
    /// certificate was issued without access to a cluster map.
    pub map_version: u64,
    /// Time of issue in milliseconds since the Unix epoch, taken from the serial number. `notBefore` is
    /// earlier, to allow for slow clocks.
    pub issued_ms: u64,
    /// Start of validity (`notBefore`) in milliseconds since the Unix epoch.
    pub begins_ms: u64,
    /// End of validity (`notAfter`) in milliseconds since the Unix epoch.
    pub expires_ms: u64,
}

/// Formats the SAN URI that identifies a principal.
pub(crate) fn role_uri(cluster: &ClusterId, role: Role, node: &NodeName) -> String {
    format!("wmall://{cluster}/{role}/{node}")
}

impl Peer {
    /// Parses the subject and validity period of a certificate that TLS has already verified.
    pub(crate) fn of_certificate(certificate: &CertificateDer<'_>) -> Result<Self, IdentityError> {
        let (_, parsed) =
            X509Certificate::from_der(certificate).map_err(|_| IdentityError::NoRole)?;
        let names = parsed
            .subject_alternative_name()
            .ok()
            .flatten()
            .ok_or(IdentityError::NoRole)?;
        let uri = names
            .value
            .general_names
            .iter()
            .find_map(|name| match name {
                GeneralName::URI(uri) => Some(*uri),
                _ => None,
            });
        let (cluster, role, node) = uri.and_then(parse_uri).ok_or(IdentityError::NoRole)?;

        let serial = parsed.raw_serial();
        let (map_version, issued_ms) = parse_serial(serial);
        let ms = |seconds: i64| u64::try_from(seconds).unwrap_or(0).saturating_mul(1000);
        let begins_ms = ms(parsed.validity().not_before.timestamp());
        let expires_ms = ms(parsed.validity().not_after.timestamp());

        Ok(Self {
            cluster,
            role,
            node,
            map_version,
            issued_ms,
            begins_ms,
            expires_ms,
        })
    }

    /// Parses a DER certificate whose chain and validity period have already been verified. Returns `None` if
    /// it specifies no role.
    pub fn of_verified(certificate: &[u8]) -> Option<Self> {
        Self::of_certificate(&CertificateDer::from(certificate)).ok()
    }

    /// Returns the principal (role and name), which is the same for all of its certificates.
    pub fn actor(&self) -> Actor {
        Actor {
            role: self.role,
            name: self.node.clone(),
        }
    }

    /// Returns whether this certificate is revoked. `revoked` must be sorted by principal.
    pub fn is_revoked(&self, revoked: &[Revocation]) -> bool {
        let own = (self.role.recorded_as(), &self.node);
        let found = revoked.binary_search_by(|r| (r.actor.role, &r.actor.name).cmp(&own));
        found.is_ok_and(|at| self.map_version < revoked[at].before)
    }

    /// Returns the time until renewal is due, which is after two thirds of the validity period. Returns zero
    /// if the certificate is not valid yet.
    pub fn due_in(&self, now_ms: u64) -> Duration {
        if self.is_ahead(now_ms) {
            return Duration::ZERO;
        }

        // The time of issue is normally `notBefore` plus the tolerated clock skew. If the serial
        // number gives a later time, the two came from different clocks. Use the earlier time.
        let issued = self.issued_ms.min(
            self.begins_ms
                .saturating_add(MAX_CLOCK_SKEW.as_millis() as u64),
        );
        let life = self.expires_ms.saturating_sub(issued);
        Duration::from_millis((issued + life / 3 * 2).saturating_sub(now_ms))
    }

    /// Returns whether the certificate is due for renewal.
    pub fn is_due(&self, now_ms: u64) -> bool {
        self.due_in(now_ms).is_zero()
    }

    /// Returns whether the certificate is not valid yet at `now_ms`. This means that the issuer's clock was
    /// ahead by more than the tolerated skew, or that the local clock is slow.
    pub fn is_ahead(&self, now_ms: u64) -> bool {
        self.begins_ms > now_ms
    }

    /// Returns whether `now_ms` is within the validity period.
    pub(crate) fn is_valid(&self, now_ms: u64) -> bool {
        !self.is_ahead(now_ms) && !self.remaining(now_ms).is_zero()
    }

    /// Returns the time until the certificate expires, or zero if it has expired.
    pub fn remaining(&self, now_ms: u64) -> Duration {
        Duration::from_millis(self.expires_ms.saturating_sub(now_ms))
    }
}

/// Extracts the cluster map version and the time of issue from a serial number written by [`crate::issuer`].
/// The serial is a big-endian integer, so leading zero bytes may be missing.
fn parse_serial(serial: &[u8]) -> (u64, u64) {
    let word = |bytes: &[u8]| bytes.iter().fold(0u64, |n, &b| n << 8 | u64::from(b));
    let (rest, _random) = serial.split_at(serial.len().saturating_sub(6));
    let (version, time) = rest.split_at(rest.len().saturating_sub(6));
    (word(version), word(time))
}

fn parse_uri(uri: &str) -> Option<(ClusterId, Role, NodeName)> {
    let mut parts = uri.strip_prefix("wmall://")?.split('/');
    let cluster = ClusterId(parse_hex(parts.next()?)?);
    let role = parts.next()?.parse().ok()?;
    let node = NodeName::new(parts.next()?).ok()?;
    parts.next().is_none().then_some((cluster, role, node))
}

/// A process's own identity, ready for TLS.
#[derive(Debug)]
pub struct Identity {
    /// The oldest trusted CA.
    pub(crate) ca: CertificateDer<'static>,
    /// The CA that replaces `ca`, during an overlap.
    next_ca: Option<CertificateDer<'static>>,
    /// The process's own certificate, followed by the issuer's.
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub(crate) key: PrivateKeyDer<'static>,
    peer: Peer,
}

impl Identity {
    /// Reads `ca.pem`, `cert.pem` and `key.pem` from a directory. If the certificate is not currently valid
    /// but the previous one is, uses the previous one.
    pub fn load(directory: &Path) -> Result<Self, IdentityError> {
        Self::load_at_time(directory, now_ms())
    }

    /// Like `load`, with `now_ms` as the current time.
    pub(crate) fn load_at_time(directory: &Path, now_ms: u64) -> Result<Self, IdentityError> {
        let newest = Self::load_with_certificate(directory, CERT_FILE)?;
        if newest.peer.is_valid(now_ms) {
            return Ok(newest);
        }

        // Ignore a previous certificate for a different principal or key. It is left over from manually
        // replacing the other files.
        let is_usable_fallback = |former: &Self| {
            former.peer.is_valid(now_ms)
                && former.peer.actor() == newest.peer.actor()
                && former.peer.cluster == newest.peer.cluster
                && certified_key(former).is_ok()
        };
        let former = Self::load_with_certificate(directory, PREVIOUS_CERT_FILE)
            .ok()
            .filter(is_usable_fallback);
        Ok(former.unwrap_or(newest))
    }

    /// Loads the identity using the certificate file named `certificate`.
    pub(crate) fn load_with_certificate(
        directory: &Path,
        certificate: &str,
    ) -> Result<Self, IdentityError> {
        let malformed = |name: &str, what| IdentityError::Malformed {
            path: directory.join(name).display().to_string(),
            what,
        };

        let (ca, next_ca) = read_cas(directory)?;

        let pem = read_pem_file(directory, certificate)?;
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
        let chain = chain.map_err(|_| malformed(certificate, "certificate"))?;
        let own = chain
            .first()
            .ok_or_else(|| malformed(certificate, "certificate"))?;

        let key = PrivateKeyDer::from_pem_slice(&read_pem_file(directory, KEY_FILE)?)
            .map_err(|_| malformed(KEY_FILE, "private key"))?;
        let peer = Peer::of_certificate(own)?;
        Ok(Self {
            ca,
            next_ca,
            chain,
            key,
            peer,
        })
    }

    /// Checks that the private key belongs to the certificate.
    pub fn check_key(&self) -> Result<(), IdentityError> {
        let mismatch = |_| IdentityError::Malformed {
            path: KEY_FILE.into(),
            what: "key that matches the certificate",
        };
        certified_key(self).map(drop).map_err(mismatch)
    }

    /// Returns whether the directory contains an identity.
    pub fn exists(directory: &Path) -> bool {
        directory.join(CERT_FILE).exists()
    }

    /// Returns the subject and validity period of the certificate.
    pub fn peer(&self) -> &Peer {
        &self.peer
    }

    /// Returns the id of the cluster that this identity belongs to.
    pub fn cluster(&self) -> ClusterId {
        self.peer.cluster
    }

    /// Returns the BLAKE3 hash of the CA certificate, as used in join tokens.
    pub fn ca_fingerprint(&self) -> [u8; 32] {
        fingerprint(&self.ca)
    }

    pub(crate) fn cas(&self) -> impl Iterator<Item = &CertificateDer<'static>> {
        std::iter::once(&self.ca).chain(&self.next_ca)
    }

    pub(crate) fn newest_ca(&self) -> &CertificateDer<'static> {
        self.next_ca.as_ref().unwrap_or(&self.ca)
    }

    /// Returns the stage that both the certificate and the CAs have reached. They differ after a crash between the
    /// writes of their files. Internal and unstable.
    #[doc(hidden)]
    pub fn trust_stage(&self) -> TrustStage {
        let of_cas = TrustStage {
            generation: generation_of_ca(self.newest_ca()),
            is_settled: self.next_ca.is_none(),
        };
        stage_of_chain(&self.chain).min(of_cas)
    }

    /// Returns when the first of the certificates above this identity's own expires. Internal and unstable.
    #[doc(hidden)]
    pub fn ca_ends_ms(&self) -> u64 {
        let issuers = self.chain.iter().skip(1).map(|issuer| ends_ms(issuer));
        issuers.fold(ends_ms(self.newest_ca()), u64::min)
    }

    /// Returns the key in the form needed to sign certificate requests.
    pub(crate) fn key_pair(&self) -> Result<KeyPair, rcgen::Error> {
        KeyPair::try_from(&self.key)
    }
}

/// Reads the CA in `directory`, and its successor if there is an overlap. Ignores any other certificate.
pub(crate) fn read_cas(
    directory: &Path,
) -> Result<(CertificateDer<'static>, Option<CertificateDer<'static>>), IdentityError> {
    let pem = read_pem_file(directory, CA_FILE)?;
    let mut all = CertificateDer::pem_slice_iter(&pem).map_while(Result::ok);
    let oldest = all.next().ok_or_else(|| IdentityError::Malformed {
        path: directory.join(CA_FILE).display().to_string(),
        what: "certificate",
    })?;

    let next = all.next().filter(|next| is_successor(&oldest, next));
    Ok((oldest, next))
}

/// Reads a PEM file from `directory`, normalising its text encoding and white space.
pub(crate) fn read_pem_file(directory: &Path, name: &str) -> Result<Vec<u8>, IdentityError> {
    let path = directory.join(name);
    let bytes = fs::read(&path).map_err(|source| IdentityError::Read {
        path: path.display().to_string(),
        source,
    })?;

    // PEM parsers reject a byte order mark, and white space after a label.
    let tidy = |text: String| wmall_proto::text::trim_lines(&text).into_bytes();
    Ok(wmall_proto::text::decode(&bytes).map_or(bytes, tidy))
}

/// Pairs the certificate chain with the private key. Fails if they do not match.
pub(crate) fn certified_key(identity: &Identity) -> Result<Arc<CertifiedKey>, TlsError> {
    let key = CertifiedKey::from_der(
        identity.chain.clone(),
        identity.key.clone_key(),
        &provider(),
    )?;
    Ok(Arc::new(key))
}

#[cfg(test)]
mod tests;
