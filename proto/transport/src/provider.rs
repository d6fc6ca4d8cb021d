//! The crypto provider for all TLS connections.

use rustls::CipherSuite;
use rustls::crypto::CryptoProvider;

/// Returns the crypto provider. It prefers AES-128, which is as strong as the certificates' keys
/// and needs ten rounds where AES-256 needs fourteen.
pub(crate) fn provider() -> CryptoProvider {
    let mut provider = rustls::crypto::aws_lc_rs::default_provider();
    provider
        .cipher_suites
        .sort_by_key(|suite| suite.suite() != CipherSuite::TLS13_AES_128_GCM_SHA256);
    provider
}
