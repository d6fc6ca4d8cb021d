//! The crypto provider for all TLS connections.

use rustls::CipherSuite;
use rustls::crypto::CryptoProvider;

/// Prefers AES-128, which is as strong as the certificates' keys, and has ten rounds instead of fourteen.
pub(crate) fn provider() -> CryptoProvider {
    let mut provider = rustls::crypto::aws_lc_rs::default_provider();
    provider
        .cipher_suites
        .sort_by_key(|suite| suite.suite() != CipherSuite::TLS13_AES_128_GCM_SHA256);
    provider
}
