//! Signing keys of validators and accounts. A key is in a file, which can be encrypted, or in a
//! PKCS#11 token. Unlike a file, a token can be slow or absent, so signing can fail.
//!
//! This crate is internal and unstable.

mod error;
mod key;
mod library;
mod pkcs11;
mod token;
mod token_file;
mod token_secret;

pub use error::KeyError;
pub use key::{NewTokenKey, SigningKey};
pub use token_file::TokenLocation;
