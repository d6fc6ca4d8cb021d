//! Writes the X.509 certificates that [`wmall_chain_base::NodeCertificate`] verifies.

use std::ops::Range;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyUsagePurpose, PKCS_ED25519, PublicKeyData, SignatureAlgorithm,
};
use time::OffsetDateTime;
use wmall_chain_base::Hex;
use wmall_rbft::{PublicKey, Signer};

use crate::error::KeyError;
use crate::key::SigningKey;

/// An Ed25519 key in the form that rcgen takes. Without a signer, its signature is all zeros.
struct CertificateKey<'a> {
    public: PublicKey,
    signer: Option<&'a dyn Signer>,
}

impl PublicKeyData for CertificateKey<'_> {
    fn der_bytes(&self) -> &[u8] {
        &self.public
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ED25519
    }
}

impl rcgen::SigningKey for CertificateKey<'_> {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        let signature = self.signer.map_or([0; 64], |signer| signer.sign(message));
        Ok(signature.into())
    }
}

fn certificate_error(error: impl std::fmt::Display) -> KeyError {
    KeyError::File(format!("cannot create a certificate: {error}"))
}

fn name(common_name: String) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    name.push(DnType::CommonName, common_name);
    name
}

fn authority_parameters(node: PublicKey) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name = name(Hex(node).to_string());
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    parameters
}

/// Returns a root certificate for a node's key, with which any TLS library verifies that node. It never expires.
///
/// Libraries trust a root as it is configured, and do not check its own signature, so the public key is enough.
pub fn authority_pem(node: PublicKey) -> Result<String, KeyError> {
    let key = CertificateKey {
        public: node,
        signer: None,
    };
    let certificate = authority_parameters(node).self_signed(&key);
    Ok(certificate.map_err(certificate_error)?.pem())
}

impl SigningKey {
    /// Returns a certificate, in DER, that lets `session` speak for this key. Blocks while a token works.
    pub fn certify(
        &self,
        session: PublicKey,
        hosts: &[String],
        validity_ms: Range<u64>,
    ) -> Result<Vec<u8>, KeyError> {
        let time = |ms: u64| OffsetDateTime::from_unix_timestamp((ms / 1000) as i64);
        let mut parameters = CertificateParams::new(hosts).map_err(certificate_error)?;
        parameters.distinguished_name = name("wmall node".into());
        parameters.not_before = time(validity_ms.start).map_err(certificate_error)?;
        parameters.not_after = time(validity_ms.end).map_err(certificate_error)?;
        parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        parameters.use_authority_key_identifier_extension = true;

        let subject = CertificateKey {
            public: session,
            signer: None,
        };
        let certificate = self.with_signer(|signer| {
            let key = CertificateKey {
                public: self.public(),
                signer: Some(signer),
            };
            let issuer = Issuer::new(authority_parameters(self.public()), key);
            parameters.signed_by(&subject, &issuer)
        })?;
        Ok(certificate.map_err(certificate_error)?.der().to_vec())
    }
}
