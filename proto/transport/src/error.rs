//! Errors of identities, the certificate authority and TLS setup.

use quinn::crypto::rustls::NoInitialCipherSuite;

/// An error from loading an identity.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// A file is missing or unreadable.
    #[error("cannot read {path}")]
    Read {
        /// Path of the file or directory.
        path: String,
        /// The operating system's error.
        #[source]
        source: std::io::Error,
    },
    /// A file does not have the expected contents.
    #[error("{path} does not contain a {what}")]
    Malformed {
        /// Path of the file or directory.
        path: String,
        /// Description of the expected contents.
        what: &'static str,
    },
    /// The certificate does not identify a cluster, role and node.
    #[error("the certificate has no SAN URI of the form wmall://<cluster>/<role>/<node>")]
    NoRole,
}

/// An error from creating or using the cluster CA or an issuer.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    /// The directory already contains a CA. Replacing it would lock out the existing nodes.
    #[error("{0} already contains a certificate authority")]
    Exists(String),
    /// A file could not be written.
    #[error("cannot write {path}")]
    Write {
        /// Path of the file.
        path: String,
        /// The operating system's error.
        #[source]
        source: std::io::Error,
    },
    /// The files of the CA or issuer could not be loaded.
    #[error(transparent)]
    Load(#[from] IdentityError),
    /// The certificate could not be generated.
    #[error("cannot generate the certificate: {0}")]
    Certificate(#[from] rcgen::Error),
}

/// An error from building a TLS configuration for an identity.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// rustls rejected the certificate or the key.
    #[error("the certificate or key is not usable: {0}")]
    Rustls(#[from] rustls::Error),
    /// No certificate verifier can be built from the CA certificate.
    #[error("the CA's certificate is not usable: {0}")]
    Verifier(#[from] rustls::server::VerifierBuilderError),
    /// The crypto provider lacks the cipher suite that QUIC requires.
    #[error("no cipher suite for QUIC: {0}")]
    Cipher(#[from] NoInitialCipherSuite),
}
