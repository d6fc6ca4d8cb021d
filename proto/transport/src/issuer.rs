//! The issuer: an intermediate CA that the cluster CA has signed. The metadata nodes hold its key. The
//! cluster CA's own key stays with the operator and is not stored on any node.

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rcgen::{
    CertificateParams, CertificateSigningRequestParams, DnType, ExtendedKeyUsagePurpose, KeyPair,
    KeyUsagePurpose, PublicKeyData, SanType, SerialNumber,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateSigningRequestDer};
use wmall_proto::identity::LONGEST_LIFE_MS;
use wmall_proto::ids::ClusterId;
use wmall_proto::join::IssuedCertificate;
use wmall_proto::{ErrorCode, NodeName, Role, RpcError};

use crate::certificate::{
    CA_FILE, CERT_FILE, KEY_FILE, MAX_CLOCK_SKEW, PREVIOUS_CERT_FILE, cluster_id_from_ca_pem,
    generate_key,
};
use crate::error::{AuthorityError, IdentityError};
use crate::files::{remove_if_exists, write_private};
use crate::identity::{read_pem_file, role_uri};

pub(crate) const ISSUER_FILE: &str = "issuer.pem";
pub(crate) const ISSUER_KEY_FILE: &str = "issuer.key";

/// An intermediate CA that issues the certificates of one cluster.
pub struct Issuer {
    cluster: ClusterId,
    pub(crate) ca: CertificateDer<'static>,
    pem: String,
    key_pem: String,
    pub(crate) certificate: CertificateDer<'static>,
    issuer: rcgen::Issuer<'static, KeyPair>,
}

/// The principal and validity period of a certificate to be issued.
#[derive(Debug, Clone)]
pub struct Subject {
    /// Role of the principal.
    pub role: Role,
    /// Name of the principal.
    pub node: NodeName,
    /// Validity period of the certificate.
    pub lifetime: Duration,
    /// Current cluster map version, or 0 if unknown. Revoking the principal at a later version invalidates
    /// the certificate.
    pub map_version: u64,
}

impl Issuer {
    /// Loads the issuer and the CA certificate from a directory.
    pub fn load(directory: &Path) -> Result<Self, AuthorityError> {
        let text = |name| {
            read_pem_file(directory, name).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
        };

        let ca = text(CA_FILE)?;
        Self::from_pem(directory, &ca, text(ISSUER_FILE)?, text(ISSUER_KEY_FILE)?)
    }

    /// Parses the CA's certificate, and the issuer's certificate and key. Errors name the files in `directory`.
    pub(crate) fn from_pem(
        directory: &Path,
        ca: &str,
        pem: String,
        key_pem: String,
    ) -> Result<Self, AuthorityError> {
        let malformed = |name: &str, what| IdentityError::Malformed {
            path: directory.join(name).display().to_string(),
            what,
        };

        let cluster = cluster_id_from_ca_pem(ca)
            .ok_or_else(|| malformed(CA_FILE, "wmall cluster CA certificate"))?;
        let ca = CertificateDer::from_pem_slice(ca.as_bytes())
            .map_err(|_| malformed(CA_FILE, "certificate"))?;
        let certificate = CertificateDer::from_pem_slice(pem.as_bytes())
            .map_err(|_| malformed(ISSUER_FILE, "certificate"))?;
        let issuer = rcgen::Issuer::from_ca_cert_pem(&pem, KeyPair::from_pem(&key_pem)?)?;

        Ok(Self {
            cluster,
            ca,
            pem,
            key_pem,
            certificate,
            issuer,
        })
    }

    /// Returns whether the directory contains an issuer.
    pub fn exists(directory: &Path) -> bool {
        directory.join(ISSUER_KEY_FILE).exists()
    }

    /// Returns the issuer's certificate and private key, both as PEM.
    pub fn to_pem(&self) -> (String, String) {
        (self.pem.clone(), self.key_pem.clone())
    }

    /// Writes an issuer's PEM certificate and key to the directory that holds the CA certificate.
    pub fn save(directory: &Path, certificate: &str, key: &str) -> Result<(), AuthorityError> {
        write_private(&directory.join(ISSUER_FILE), certificate.as_bytes())?;
        // Write the key last, because `exists` checks for it.
        write_private(&directory.join(ISSUER_KEY_FILE), key.as_bytes())
    }

    /// Issues a certificate for a signing request (PKCS #10, DER). Only the request's public key is used; its
    /// signature proves possession of the private key.
    pub fn answer(&self, csr: &[u8], subject: &Subject) -> Result<IssuedCertificate, RpcError> {
        self.issue_for_request_at(csr, subject, SystemTime::now())
    }

    /// Like `answer`, with `now` as the current time.
    pub(crate) fn issue_for_request_at(
        &self,
        csr: &[u8],
        subject: &Subject,
        now: SystemTime,
    ) -> Result<IssuedCertificate, RpcError> {
        let request = parse_signing_request(csr)?;
        let certificate = self
            .sign_certificate(subject, &request.public_key, now)
            .map_err(RpcError::internal)?;
        Ok(IssuedCertificate {
            certificate: certificate.to_vec(),
            issuer: self.certificate.to_vec(),
            ca: self.ca.to_vec(),
        })
    }

    /// Generates a key and a certificate, and writes them to a directory that [`crate::Identity::load`] can
    /// read.
    pub fn issue(
        &self,
        directory: &Path,
        role: Role,
        node: &NodeName,
        lifetime: Duration,
    ) -> Result<(), AuthorityError> {
        let subject = Subject {
            role,
            node: node.clone(),
            lifetime,
            map_version: 0,
        };
        self.issue_at(directory, &subject, SystemTime::now())
    }

    /// Like `issue`, with `now` as the current time.
    pub(crate) fn issue_at(
        &self,
        directory: &Path,
        subject: &Subject,
        now: SystemTime,
    ) -> Result<(), AuthorityError> {
        let key = generate_key()?;
        let certificate = self.sign_certificate(subject, &key, now)?;

        remove_if_exists(&directory.join(PREVIOUS_CERT_FILE))?;
        write_private(&directory.join(KEY_FILE), key.serialize_pem().as_bytes())?;
        write_chain(
            directory,
            CERT_FILE,
            &[certificate.as_ref(), self.certificate.as_ref()],
        )?;
        write_private(
            &directory.join(CA_FILE),
            certificate_to_pem(&self.ca).as_bytes(),
        )
    }

    fn sign_certificate(
        &self,
        subject: &Subject,
        key: &impl PublicKeyData,
        now: SystemTime,
    ) -> Result<CertificateDer<'static>, rcgen::Error> {
        let Subject {
            role,
            node,
            lifetime,
            map_version,
        } = subject;

        let mut params = CertificateParams::new(vec![node.to_string()])?;
        params
            .distinguished_name
            .push(DnType::CommonName, node.to_string());
        let uri = role_uri(&self.cluster, *role, node);
        params
            .subject_alt_names
            .push(SanType::URI(uri.as_str().try_into()?));

        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];

        params.serial_number = Some(new_serial_number(*map_version, now));
        params.not_before = (now - MAX_CLOCK_SKEW).into();
        params.not_after = (now + (*lifetime).min(Duration::from_millis(LONGEST_LIFE_MS))).into();
        Ok(params.signed_by(key, &self.issuer)?.der().clone())
    }
}

/// Builds a big-endian serial number from the cluster map version (8 bytes), the time of issue in
/// milliseconds (6 bytes) and 6 random bytes. These 20 bytes are the maximum in RFC 5280, section 4.1.2.2.
fn new_serial_number(map_version: u64, issued: SystemTime) -> SerialNumber {
    let issued_ms = issued
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_millis() as u64;
    // Map versions use at most 63 bits, so the serial number is positive.
    let mut bytes = map_version.to_be_bytes().to_vec();
    bytes.extend_from_slice(&issued_ms.to_be_bytes()[2..]);

    let mut random = [0u8; 6];
    // If this fails, certificates issued in the same millisecond share a serial number. Nothing here needs it
    // to be unique.
    let _ = rustls::crypto::aws_lc_rs::default_provider()
        .secure_random
        .fill(&mut random);
    bytes.extend_from_slice(&random);
    SerialNumber::from(bytes)
}

/// Returns the public key (SubjectPublicKeyInfo, DER) in a certificate signing request.
pub fn requested_key(csr: &[u8]) -> Result<Vec<u8>, RpcError> {
    let request = parse_signing_request(csr)?;
    Ok(request.public_key.subject_public_key_info())
}

/// Parses a certificate signing request and verifies its signature.
fn parse_signing_request(csr: &[u8]) -> Result<CertificateSigningRequestParams, RpcError> {
    let bad = |e: rcgen::Error| {
        RpcError::new(
            ErrorCode::BadRequest,
            format!("invalid certificate signing request: {e}"),
        )
    };
    CertificateSigningRequestParams::from_der(&CertificateSigningRequestDer::from(csr)).map_err(bad)
}

/// Encodes one certificate as PEM (RFC 7468).
pub(crate) fn certificate_to_pem(der: &[u8]) -> String {
    pem::encode(&pem::Pem::new("CERTIFICATE", der))
}

/// Writes a certificate followed by the issuer's into a single file, so that a crash leaves either the old
/// chain or the new one.
pub(crate) fn write_chain(
    directory: &Path,
    file: &str,
    chain: &[impl AsRef<[u8]>],
) -> Result<(), AuthorityError> {
    let text = String::from_iter(chain.iter().map(|der| certificate_to_pem(der.as_ref())));
    write_private(&directory.join(file), text.as_bytes())
}
