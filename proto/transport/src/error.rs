//! Why identities, certificates and TLS can't be used or made.

use quinn::crypto::rustls::NoInitialCipherSuite;

/// Why an identity can't be used.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// A file is missing or unreadable.
    #[error("cannot read {path}")]
    Read {
        /// The file or folder.
        path: String,
        /// The system's error.
        #[source]
        source: std::io::Error,
    },
    /// A file is not what its name says.
    #[error("{path} does not contain a {what}")]
    Malformed {
        /// The file or folder.
        path: String,
        /// The expected contents.
        what: &'static str,
    },
    /// The certificate does not say who its holder is.
    #[error("the certificate has no SAN URI of the form wmall://<cluster>/<role>/<node>")]
    NoRole,
}

/// Why the authority could not do what it was asked.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    /// There is one already, and a second would lock the first one's nodes out.
    #[error("{0} already contains a certificate authority")]
    Exists(String),
    /// The disk's error.
    #[error("cannot write {path}")]
    Write {
        /// The file.
        path: String,
        /// The system's error.
        #[source]
        source: std::io::Error,
    },
    /// Its files do not load.
    #[error(transparent)]
    Load(#[from] IdentityError),
    /// The certificate could not be made.
    #[error("cannot generate the certificate: {0}")]
    Certificate(#[from] rcgen::Error),
}

/// Why an identity makes no TLS configuration.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// rustls refused the certificate or the key.
    #[error("the certificate or key is not usable: {0}")]
    Rustls(#[from] rustls::Error),
    /// The CA's certificate can't verify anybody.
    #[error("the CA's certificate is not usable: {0}")]
    Verifier(#[from] rustls::server::VerifierBuilderError),
    /// The cryptography lacks what QUIC needs.
    #[error("no cipher suite for QUIC: {0}")]
    Cipher(#[from] NoInitialCipherSuite),
}
