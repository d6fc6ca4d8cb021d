//! The secret with which a merchant hashes its member numbers.

use std::path::Path;

use wmall_chain_runtime::points::MemberId;

use crate::encoded::Hex;
use crate::files::{FileError, malformed, read_key, write_new};
use crate::key_file::KeyFile;

const HEAD: &str = "wmall member secret 1";

/// The key of the hash that hides a merchant's member numbers. It cannot sign anything.
#[derive(Clone)]
pub struct MemberSecret([u8; 32]);

impl MemberSecret {
    /// Derives the secret from a merchant's key.
    pub fn of(key: &KeyFile) -> Self {
        Self(blake3::derive_key("wmall 2026 member secret v1", &key.seed()))
    }

    /// Reads a file that [`Self::save`] wrote.
    pub fn load(path: &Path) -> Result<Self, FileError> {
        let secret = read_key(path)?.strip_prefix(HEAD).and_then(|hex| hex.trim().parse().ok());
        secret
            .map(|Hex(secret)| Self(secret))
            .ok_or_else(|| malformed(path, "not a member secret; `wmall points secret` saves one"))
    }

    /// Writes the secret to a new file with mode 0600. Fails if the file exists.
    pub fn save(&self, path: &Path) -> Result<(), FileError> {
        write_new(path, &format!("{HEAD}\n{}\n", Hex(self.0)), 0o600)
    }

    /// Returns the public value that identifies the secret on the chain.
    pub fn fingerprint(&self) -> [u8; 32] {
        blake3::derive_key("wmall 2026 member fingerprint v1", &self.0)
    }

    /// Returns what the chain sees of a member number.
    pub fn member(&self, number: &str) -> MemberId {
        MemberId(
            blake3::keyed_hash(&self.0, number.as_bytes())
                .as_bytes()
                .first_chunk()
                .copied()
                .unwrap_or_default(),
        )
    }
}
