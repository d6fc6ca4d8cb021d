//! The crypto provider for all TLS connections.

use rustls::crypto::CryptoProvider;

pub(crate) fn provider() -> CryptoProvider {
    rustls::crypto::aws_lc_rs::default_provider()
}
