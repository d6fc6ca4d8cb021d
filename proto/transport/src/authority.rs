//! The cluster CA, as created by `wmall cluster init`. Its key signs only its issuer and the CA that replaces it
//! (`rotation.rs`).

use std::path::Path;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, KeyPair, KeyUsagePurpose, PublicKeyData,
};
use wmall_proto::ids::ClusterId;
use wmall_proto::trust::TrustStage;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::certificate::{
    CA_FILE, GENERATION_PREFIX, MAX_CLOCK_SKEW, cluster_id_from_ca_pem, generate_key,
    generation_of_ca,
};
use crate::error::{AuthorityError, IdentityError};
use crate::files::write_private;
use crate::identity::{read_cas, read_pem_file};
use crate::issuer::Issuer;

pub(crate) const CA_KEY_FILE: &str = "ca.key";
/// Validity period of CA and issuer certificates: ten years, because they are renewed manually.
const CA_LIFETIME: Duration = Duration::from_secs(10 * 365 * 86_400);

/// Creates the CA of a new cluster (`ca.pem` and `ca.key`) and a first issuer in `directory`. Returns the
/// issuer.
pub fn create_authority(directory: &Path, cluster: ClusterId) -> Result<Issuer, AuthorityError> {
    if directory.join(CA_KEY_FILE).exists() || Issuer::exists(directory) {
        return Err(AuthorityError::Exists(directory.display().to_string()));
    }

    let key = generate_key()?;
    let params = ca_params(cluster, TrustStage::FIRST.generation)?;
    let pem = params.self_signed(&key)?.pem();

    write_private(&directory.join(CA_KEY_FILE), key.serialize_pem().as_bytes())?;
    write_private(&directory.join(CA_FILE), pem.as_bytes())?;
    create_issuer(directory)
}

/// Creates a new issuer in `directory`, signed by the CA that is stored there.
pub fn create_issuer(directory: &Path) -> Result<Issuer, AuthorityError> {
    let (cluster, ca) = load_ca(directory)?;
    let generation = generation_of_ca(&read_cas(directory)?.0);

    let issuer_key = generate_key()?;
    let params = issuer_params(cluster, generation)?;
    let certificate = params.signed_by(&issuer_key, &ca)?.pem();

    Issuer::save(directory, &certificate, &issuer_key.serialize_pem())?;
    Issuer::load(directory)
}

/// Loads the CA in `directory` with its key.
pub(crate) fn load_ca(
    directory: &Path,
) -> Result<(ClusterId, rcgen::Issuer<'static, KeyPair>), AuthorityError> {
    let read = |name| {
        read_pem_file(directory, name).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    };
    let malformed = |name: &str, what| IdentityError::Malformed {
        path: directory.join(name).display().to_string(),
        what,
    };

    let pem = read(CA_FILE)?;
    let key = KeyPair::from_pem(&read(CA_KEY_FILE)?)?;
    let cluster = cluster_id_from_ca_pem(&pem)
        .ok_or_else(|| malformed(CA_FILE, "wmall cluster CA certificate"))?;

    let (certificate, _) = read_cas(directory)?;
    let is_own_key = X509Certificate::from_der(&certificate)
        .is_ok_and(|(_, parsed)| parsed.public_key().raw == key.subject_public_key_info());
    if !is_own_key {
        return Err(malformed(CA_KEY_FILE, "key that matches the CA").into());
    }

    Ok((cluster, rcgen::Issuer::from_ca_cert_pem(&pem, key)?))
}

pub(crate) fn ca_params(
    cluster: ClusterId,
    generation: u32,
) -> Result<CertificateParams, rcgen::Error> {
    signer_params(&format!("wmall {cluster}"), generation, 1)
}

pub(crate) fn issuer_params(
    cluster: ClusterId,
    generation: u32,
) -> Result<CertificateParams, rcgen::Error> {
    signer_params(&format!("wmall issuer {cluster}"), generation, 0)
}

/// Returns the parameters of a CA certificate that allows at most `max_path_length` levels of intermediate
/// CAs under it.
fn signer_params(
    name: &str,
    generation: u32,
    max_path_length: u8,
) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(Vec::new())?;
    params.distinguished_name.push(DnType::CommonName, name);
    if generation > TrustStage::FIRST.generation {
        let unit = format!("{GENERATION_PREFIX}{generation}");
        params
            .distinguished_name
            .push(DnType::OrganizationalUnitName, unit);
    }
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(max_path_length));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];

    let now = SystemTime::now();
    params.not_before = (now - MAX_CLOCK_SKEW).into();
    params.not_after = (now + CA_LIFETIME).into();
    Ok(params)
}
