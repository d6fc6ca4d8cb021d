//! The cluster CA, as created by `wmall cluster init`. Its key signs only issuer certificates. It is needed
//! again only to replace an issuer, or when a node was offline for so long that its certificate expired.

use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair, KeyUsagePurpose};
use wmall_proto::ids::ClusterId;

use crate::certificate::{CA_FILE, MAX_CLOCK_SKEW, cluster_id_from_ca_pem};
use crate::error::{AuthorityError, IdentityError};
use crate::files::write_private;
use crate::issuer::Issuer;

const CA_KEY_FILE: &str = "ca.key";
/// Validity period of CA and issuer certificates: ten years, because they are renewed manually.
const CA_LIFETIME: Duration = Duration::from_secs(10 * 365 * 86_400);

/// Creates the CA of a new cluster (`ca.pem` and `ca.key`) and a first issuer in `directory`. Returns the
/// issuer.
pub fn create_authority(directory: &Path, cluster: ClusterId) -> Result<Issuer, AuthorityError> {
    if directory.join(CA_KEY_FILE).exists() || Issuer::exists(directory) {
        return Err(AuthorityError::Exists(directory.display().to_string()));
    }

    let key = KeyPair::generate()?;
    let params = ca_params(&format!("wmall {cluster}"), 1)?;
    let pem = params.self_signed(&key)?.pem();

    write_private(&directory.join(CA_KEY_FILE), key.serialize_pem().as_bytes())?;
    write_private(&directory.join(CA_FILE), pem.as_bytes())?;
    create_issuer(directory)
}

/// Creates a new issuer in `directory`, signed by the CA that is stored there.
pub fn create_issuer(directory: &Path) -> Result<Issuer, AuthorityError> {
    let read = |name: &str| {
        let path = directory.join(name);
        fs::read_to_string(&path).map_err(|source| IdentityError::Read {
            path: path.display().to_string(),
            source,
        })
    };

    let pem = read(CA_FILE)?;
    let key = read(CA_KEY_FILE)?;
    let cluster = cluster_id_from_ca_pem(&pem).ok_or_else(|| IdentityError::Malformed {
        path: directory.join(CA_FILE).display().to_string(),
        what: "wmall cluster CA certificate",
    })?;
    let ca = rcgen::Issuer::from_ca_cert_pem(&pem, KeyPair::from_pem(&key)?)?;

    let issuer_key = KeyPair::generate()?;
    let params = ca_params(&format!("wmall issuer {cluster}"), 0)?;
    let certificate = params.signed_by(&issuer_key, &ca)?.pem();

    Issuer::save(directory, &certificate, &issuer_key.serialize_pem())?;
    Issuer::load(directory)
}

/// Returns the parameters of a CA certificate that allows at most `max_path_length` levels of intermediate
/// CAs under it.
fn ca_params(name: &str, max_path_length: u8) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(Vec::new())?;
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(max_path_length));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];

    let now = SystemTime::now();
    params.not_before = (now - MAX_CLOCK_SKEW).into();
    params.not_after = (now + CA_LIFETIME).into();
    Ok(params)
}
