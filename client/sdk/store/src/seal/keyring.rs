//! A keyring: secrets that are encrypted to a list of readers, and signed by whoever chose those readers.

use bincode::{Decode, Encode};
use wmall_chain_base::KeyFile;
use wmall_ledger::{decode, encode};
use wmall_proto::{ErrorCode, RpcError};
use wmall_rbft::{Checker, PublicKey, Signature, Zip215};

use super::reader::{ReaderId, ReaderKey};

const KEYRING_MAGIC: &[u8] = b"wmall keyring 1\n";

/// A keyring whose signature has been verified. The caller decides whether to trust its signer.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Keyring {
    /// The bucket that the secrets are for.
    pub bucket: String,
    /// A later keyring of the bucket has a higher version.
    pub version: u64,
    /// Who can decrypt the secrets.
    pub readers: Vec<ReaderId>,
    /// The ed25519 key that signed the keyring.
    pub signer: PublicKey,
    /// The secrets, encrypted to `readers` as an age file.
    secrets: Vec<u8>,
}

impl Keyring {
    /// Returns the bytes of a new keyring.
    ///
    /// # Errors
    ///
    /// As [`ReaderId::encrypt`].
    pub fn write(
        (bucket, version): (&str, u64),
        readers: Vec<ReaderId>,
        secrets: &impl Encode,
        signer: &KeyFile,
    ) -> Result<Vec<u8>, RpcError> {
        let secrets = ReaderId::encrypt(&readers, &encode(secrets))?;
        let keyring = Self {
            bucket: bucket.into(),
            version,
            readers,
            signer: signer.public(),
            secrets,
        };

        let signature = signer.sign_bytes(&keyring.signing_digest());
        let signature =
            signature.map_err(|why| RpcError::new(ErrorCode::Unavailable, why.to_string()))?;
        Ok([KEYRING_MAGIC, &encode(&(keyring, signature))].concat())
    }

    /// Returns `None` unless `bytes` are a keyring of this bucket with a valid signature.
    pub fn read(bytes: &[u8], bucket: &str) -> Option<Self> {
        let (keyring, signature): (Self, Signature) =
            decode(bytes.strip_prefix(KEYRING_MAGIC)?).ok()?;
        (keyring.bucket == bucket
            && Zip215.check(&keyring.signer, &keyring.signing_digest(), &signature))
        .then_some(keyring)
    }

    fn signing_digest(&self) -> [u8; 32] {
        blake3::derive_key("wmall 2026 keyring v1", &encode(self))
    }

    /// Decrypts the secrets. Returns `None` if `key` does not belong to one of the readers.
    pub fn open<T: Decode<()>>(&self, key: &ReaderKey) -> Option<T> {
        decode(&key.decrypt(&self.secrets)?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keyring_rejects_altered_bytes_and_other_bucket() {
        let reader = ReaderKey::generate();
        let bytes = Keyring::write(
            ("a", 1),
            vec![reader.id()],
            &7u8,
            &KeyFile::of_seed([1; 32]),
        )
        .unwrap();

        let keyring = Keyring::read(&bytes, "a").unwrap();
        assert_eq!(
            [&reader, &ReaderKey::generate()].map(|key| keyring.open(key)),
            [Some(7u8), None]
        );
        assert_eq!(Keyring::read(&bytes, "b"), None);

        for at in 0..bytes.len() {
            let mut altered = bytes.clone();
            altered[at] ^= 1;
            assert_eq!(
                [
                    Keyring::read(&altered, "a"),
                    Keyring::read(&bytes[..at], "a")
                ],
                [None, None]
            );
        }
    }
}
