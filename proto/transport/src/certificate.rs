//! Certificate helpers and file names that several modules share.

use std::time::Duration;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use wmall_proto::ids::ClusterId;
use x509_parser::prelude::{FromDer, X509Certificate};

/// Tolerated clock skew between peers. A certificate's validity starts this long before it is issued.
pub(crate) const MAX_CLOCK_SKEW: Duration =
    Duration::from_millis(wmall_proto::clock::UPLOAD_SKEW_MS);

/// The file in an identity directory that holds the cluster CA's certificate.
pub(crate) const CA_FILE: &str = "ca.pem";

/// The process's certificate, followed by the issuer's.
pub(crate) const CERT_FILE: &str = "cert.pem";

/// The previous certificate, used while the newest one is not valid by the local clock.
pub(crate) const PREVIOUS_CERT_FILE: &str = "cert.former.pem";

pub(crate) const KEY_FILE: &str = "key.pem";

/// Extracts the cluster id from the common name of a PEM-encoded CA certificate.
pub(crate) fn cluster_id_from_ca_pem(pem: &str) -> Option<ClusterId> {
    let der = CertificateDer::from_pem_slice(pem.as_bytes()).ok()?;
    let (_, parsed) = X509Certificate::from_der(&der).ok()?;
    let name = parsed.subject().iter_common_name().next()?.as_str().ok()?;
    wmall_proto::ids::parse_hex(name.strip_prefix("wmall ")?).map(ClusterId)
}
