//! Signing keys of validators and accounts. A key is in a file, which can be encrypted, or in a
//! PKCS#11 token. Unlike a file, a token can be slow or absent, so signing can fail.
//!
//! This crate is internal and unstable.

mod certificate;
mod error;
mod key;
mod library;
mod pkcs11;
mod sessions;
mod token;
mod token_file;
mod token_secret;

pub use certificate::authority_pem;
pub use error::KeyError;
pub use key::{NewTokenKey, SigningKey};
pub use token::MAX_CONCURRENT_SIGNATURES;
pub use token_file::TokenLocation;
