//! Certificate helpers and file names that several modules share.

use std::time::Duration;

use rcgen::KeyPair;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use wmall_proto::ids::ClusterId;
use wmall_proto::trust::TrustStage;
use x509_parser::prelude::{FromDer, X509Certificate};

/// Tolerated clock skew between peers. A certificate's validity starts this long before it is issued.
pub(crate) const MAX_CLOCK_SKEW: Duration =
    Duration::from_millis(wmall_proto::clock::UPLOAD_SKEW_MS);

/// The file in an identity directory that holds the cluster CA's certificate, followed by the new CA's during an overlap.
pub(crate) const CA_FILE: &str = "ca.pem";

/// The process's certificate, followed by the issuer's.
pub(crate) const CERT_FILE: &str = "cert.pem";

/// The previous certificate, used while the newest one is not valid by the local clock.
pub(crate) const PREVIOUS_CERT_FILE: &str = "cert.former.pem";

pub(crate) const KEY_FILE: &str = "key.pem";

/// The organizational unit in the name of a CA or an issuer is this prefix and the generation. The first has none.
pub(crate) const GENERATION_PREFIX: &str = "generation ";

/// Generates the key of a certificate. Encrypted backups depend on the curve.
pub(crate) fn generate_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

/// Extracts the cluster id from the common name of a PEM-encoded CA certificate.
pub(crate) fn cluster_id_from_ca_pem(pem: &str) -> Option<ClusterId> {
    let der = CertificateDer::from_pem_slice(pem.as_bytes()).ok()?;
    let (_, parsed) = X509Certificate::from_der(&der).ok()?;
    let name = parsed.subject().iter_common_name().next()?.as_str().ok()?;
    wmall_proto::ids::parse_hex(name.strip_prefix("wmall ")?).map(ClusterId)
}

/// Returns the BLAKE3 hash of a certificate.
pub(crate) fn fingerprint(certificate: &[u8]) -> [u8; 32] {
    wmall_proto::ChunkId::of(certificate).0
}

pub(crate) fn parse(certificate: &[u8]) -> Option<X509Certificate<'_>> {
    Some(X509Certificate::from_der(certificate).ok()?.1)
}

/// Returns a certificate's `notAfter` in milliseconds since the Unix epoch, or 0 if it is malformed.
pub(crate) fn ends_ms(certificate: &[u8]) -> u64 {
    let seconds = parse(certificate).map(|parsed| parsed.validity().not_after.timestamp());
    let seconds = seconds.and_then(|seconds| u64::try_from(seconds).ok());
    seconds.unwrap_or(0).saturating_mul(1000)
}

/// Returns the generation in the name of a certificate's signer. A CA signs its own certificate.
pub(crate) fn generation_of_ca(certificate: &[u8]) -> u32 {
    let named = parse(certificate).and_then(|parsed| {
        let unit = parsed.issuer().iter_organizational_unit().next()?;
        unit.as_str()
            .ok()?
            .strip_prefix(GENERATION_PREFIX)?
            .parse()
            .ok()
    });
    named.unwrap_or(TrustStage::FIRST.generation)
}

/// Returns the stage that a chain shows. During an overlap, the endorsement of the new CA is its third certificate.
pub(crate) fn stage_of_chain(chain: &[impl AsRef<[u8]>]) -> TrustStage {
    let generation = chain.first().map(|own| generation_of_ca(own.as_ref()));
    match generation {
        Some(generation) if generation > TrustStage::FIRST.generation => TrustStage {
            generation,
            is_settled: chain.len() < 3,
        },
        _ => TrustStage::FIRST,
    }
}

/// Returns whether the CA `new` is of the same cluster as `old`, and of the next generation.
pub(crate) fn is_successor(old: &[u8], new: &[u8]) -> bool {
    let cluster_name = |ca| {
        let parsed = parse(ca)?;
        let name = parsed.subject().iter_common_name().next()?;
        Some(name.as_str().ok()?.to_string())
    };
    generation_of_ca(old).checked_add(1) == Some(generation_of_ca(new))
        && cluster_name(old) == cluster_name(new)
}

/// Returns whether `signed` is a certificate in which the CA `old` vouches for its successor `new`.
pub(crate) fn is_endorsement(signed: &[u8], old: &[u8], new: &[u8]) -> bool {
    let is_successor = is_successor(old, new);
    let (Some(signed), Some(old), Some(new)) = (parse(signed), parse(old), parse(new)) else {
        return false;
    };

    // The old CA has also signed its issuer, whose key a thief may have, so the names must match too.
    is_successor
        && signed.subject().as_raw() == new.subject().as_raw()
        && signed.public_key().raw == new.public_key().raw
        && signed.verify_signature(Some(old.public_key())).is_ok()
}
