//! The secret with which a shop decrypts its buyers' delivery addresses.

use std::path::Path;

use crate::files::{FileError, read_secret, write_secret};
use crate::key_file::KeyFile;

const FILE_HEADER: &str = "wmall address secret 1";

/// An X25519 secret key. It cannot sign anything.
#[derive(Clone)]
pub struct AddressSecret([u8; 32]);

impl AddressSecret {
    /// Derives the secret from a merchant's key.
    pub fn of(key: &KeyFile) -> Self {
        Self(blake3::derive_key(
            "wmall 2026 address secret v1",
            &key.seed(),
        ))
    }

    /// Reads a file that [`Self::save`] wrote.
    pub fn load(path: &Path) -> Result<Self, FileError> {
        read_secret(
            path,
            FILE_HEADER,
            "not an address secret; `wmall mall secret` saves one",
        )
        .map(Self)
    }

    /// Writes the secret to a new file with mode 0600. Fails if the file exists.
    pub fn save(&self, path: &Path) -> Result<(), FileError> {
        write_secret(path, FILE_HEADER, self.0)
    }

    /// Returns the key's bytes.
    pub fn bytes(&self) -> [u8; 32] {
        self.0
    }

    /// Returns the public key to which buyers encrypt their delivery addresses. The shop publishes
    /// it in its terms.
    pub fn public(&self) -> [u8; 32] {
        curve25519_dalek::MontgomeryPoint::mul_base_clamped(self.0).0
    }

    /// Returns the secrets derived from `key` and from each key that it replaced, newest first.
    pub fn all_of(key: &KeyFile) -> Vec<Self> {
        key.lineage().map(|key| Self::of(&key)).collect()
    }
}
