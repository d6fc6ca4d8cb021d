//! Encrypts short messages to one X25519 key, with HPKE (RFC 9180).

use rustls::crypto::aws_lc_rs::hpke::DH_KEM_X25519_HKDF_SHA256_AES_128 as SUITE;
use rustls::crypto::hpke::{EncapsulatedSecret, Hpke, HpkePublicKey};

const KEY_BYTES: usize = 32;
/// Bytes that encryption adds: the encapsulated key and a tag.
pub(crate) const OVERHEAD_BYTES: usize = KEY_BYTES + 16;

/// Encrypts `message` to the public `key`. Returns `None` if the key is invalid. Decryption
/// requires the same `info`.
pub(crate) fn seal(key: [u8; 32], info: &[u8], message: &[u8]) -> Option<Vec<u8>> {
    let (key, ciphertext) = SUITE
        .seal(info, &[], message, &HpkePublicKey(key.into()))
        .ok()?;
    Some([key.0, ciphertext].concat())
}

pub(crate) fn open(secret: [u8; 32], info: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
    let (key, ciphertext) = sealed.split_at_checked(KEY_BYTES)?;
    SUITE
        .open(
            &EncapsulatedSecret(key.into()),
            info,
            &[],
            ciphertext,
            &secret.to_vec().into(),
        )
        .ok()
}
