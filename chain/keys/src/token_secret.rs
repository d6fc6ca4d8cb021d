//! The secret from which the holder of a key in a token derives its keys for encryption.
//!
//! A token only signs. Ed25519 signatures are deterministic, so the signature of a fixed message is a secret that only
//! the token can produce, and that needs no backup of its own.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::error::Unspecified;
use wmall_rbft::PublicKey;

use crate::error::KeyError;
use crate::token::TokenKey;

/// No protocol signs a message of this form.
const SECRET_MESSAGE: &[u8] = b"wmall token secret v1, whose signature must never be revealed";

#[derive(Clone, Copy)]
pub(crate) struct TokenSecret(pub(crate) [u8; 32]);

/// A command opens its key several times, and a token is slow.
fn known_secrets() -> MutexGuard<'static, BTreeMap<PublicKey, TokenSecret>> {
    static SECRETS: Mutex<BTreeMap<PublicKey, TokenSecret>> = Mutex::new(BTreeMap::new());
    SECRETS.lock().unwrap_or_else(PoisonError::into_inner)
}

impl TokenSecret {
    pub(crate) fn of(key: &TokenKey) -> Result<Self, KeyError> {
        let public = key.file.public_key.0;
        if let Some(secret) = known_secrets().get(&public) {
            return Ok(*secret);
        }

        // Data that was encrypted under a random secret could never be read again.
        let signature = key.sign(SECRET_MESSAGE)?;
        if key.sign(SECRET_MESSAGE)? != signature {
            let why = "it randomises its signatures, so it can hold only a validator's or a council member's key";
            return Err(KeyError::Token(why.into()));
        }

        let secret = Self(blake3::derive_key("wmall 2027 token secret v1", &signature));
        known_secrets().insert(public, secret);
        Ok(secret)
    }

    fn cipher(self) -> Result<RandomizedNonceKey, Unspecified> {
        let key = blake3::derive_key("wmall 2027 earlier secrets v1", &self.0);
        RandomizedNonceKey::new(&AES_256_GCM, &key)
    }

    /// Encrypts the secrets of an account's earlier keys.
    pub(crate) fn seal(self, secrets: &[[u8; 32]]) -> Result<Vec<u8>, Unspecified> {
        let mut sealed = secrets.concat();
        let nonce = self
            .cipher()?
            .seal_in_place_append_tag(Aad::empty(), &mut sealed)?;
        Ok([&nonce.as_ref()[..], &sealed].concat())
    }

    pub(crate) fn open(self, sealed: &[u8]) -> Result<Vec<[u8; 32]>, Unspecified> {
        let (nonce, encrypted) = sealed.split_first_chunk::<NONCE_LEN>().ok_or(Unspecified)?;
        let mut buffer = encrypted.to_vec();

        let opened = self
            .cipher()?
            .open_in_place(Nonce::from(nonce), Aad::empty(), &mut buffer)?;
        Ok(opened.as_chunks().0.to_vec())
    }
}
