//! Passphrase-encrypted keys for backup: PKCS#8 (RFC 5958) with PBES2, scrypt and AES-256 (RFC 8018), which
//! `openssl pkey` and other tools can read.

use std::path::Path;

use pkcs8::der::asn1::OctetStringRef;
use pkcs8::der::pem::{LineEnding, PemLabel};
use pkcs8::pkcs5::{pbes2, scrypt};
use pkcs8::spki::AlgorithmIdentifierRef;
use pkcs8::{EncryptedPrivateKeyInfoRef, ObjectIdentifier, PrivateKeyInfoRef, SecretDocument};

use crate::files::{FileError, malformed_file_error, read_key, write_new_file};
use crate::key_file::{KeyFile, random_bytes};

/// Object identifier of Ed25519 (RFC 8410).
const ED25519_OID: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.101.112");
/// DER header that precedes the key: an OCTET STRING of 32 bytes.
const OCTET_STRING_HEADER: [u8; 2] = [4, 32];

/// An error reading or writing an encrypted key.
#[derive(Debug, thiserror::Error)]
pub enum SealError {
    /// The file cannot be read or written, or is not an encrypted Ed25519 key.
    #[error(transparent)]
    File(#[from] FileError),
    /// The passphrase is wrong, or the file was modified. Contains the path.
    #[error("{0}: wrong passphrase, or the file is damaged")]
    Passphrase(String),
}

/// Chooses a salt and an initialisation vector. OpenSSL gives scrypt at most 32 MiB, so the work of the recommended
/// N = 2^17 is split into eight passes of 16 MiB.
fn fresh_parameters() -> Result<pbes2::Parameters, Box<dyn std::error::Error>> {
    let random = random_bytes()?;
    let (salt, vector) = random.split_at(16);

    let cost = scrypt::Params::new(14, 8, 8)?;
    Ok(pbes2::Parameters::generate_scrypt_aes256cbc(
        cost,
        salt,
        vector.try_into()?,
    )?)
}

impl KeyFile {
    /// Encrypts the key with `passphrase` and writes it to a new file. Fails if the file exists.
    pub fn seal(&self, path: &Path, passphrase: &str) -> Result<(), SealError> {
        self.check_exportable(path)?;

        let blocks: Result<String, _> = self
            .lineage()
            .map(|key| key.encrypt_to_pem_block(path, passphrase))
            .collect();
        Ok(write_new_file(
            path,
            &(blocks? + &self.account_line()),
            0o600,
        )?)
    }

    /// Encrypts this key, without the keys that it replaced, as one PEM block.
    fn encrypt_to_pem_block(&self, path: &Path, passphrase: &str) -> Result<String, SealError> {
        let failed = |why: &dyn std::fmt::Display| malformed_file_error(path, why);
        let key = [&OCTET_STRING_HEADER[..], &self.seed()].concat();
        let algorithm = AlgorithmIdentifierRef {
            oid: ED25519_OID,
            parameters: None,
        };

        let key = OctetStringRef::new(&key).map_err(|e| failed(&e))?;
        let parameters = fresh_parameters().map_err(|e| failed(&e))?;
        let sealed =
            PrivateKeyInfoRef::new(algorithm, key).encrypt_with_params(parameters, passphrase);
        let text = sealed
            .map_err(|e| failed(&e))?
            .to_pem(EncryptedPrivateKeyInfoRef::PEM_LABEL, LineEnding::LF);
        Ok(text.map_err(|e| failed(&e))?.to_string())
    }

    /// Reads an encrypted PKCS#8 key written by [`KeyFile::seal`] or by another tool.
    pub fn unseal(path: &Path, passphrase: &str) -> Result<Self, SealError> {
        const PEM_END_LINE: &str = "-----END ENCRYPTED PRIVATE KEY-----";
        let text = read_key(path)?;
        let mut blocks = text.split_inclusive(PEM_END_LINE).map(str::trim);
        let mut key = Self::decrypt_pem_block(path, blocks.next().unwrap_or_default(), passphrase)?;

        for block in blocks.filter(|block| block.ends_with(PEM_END_LINE)) {
            key.previous
                .push(Self::decrypt_pem_block(path, block, passphrase)?.seed());
        }
        Ok(key.with_metadata_lines(path, text.lines())?)
    }

    /// Like [`Self::unseal`], with the errors of [`Self::load`].
    pub(crate) fn load_encrypted(path: &Path, passphrase: &str) -> Result<Self, FileError> {
        Self::unseal(path, passphrase).map_err(|error| match error {
            SealError::File(error) => error,
            SealError::Passphrase(_) => {
                malformed_file_error(path, "wrong passphrase, or the file is damaged")
            }
        })
    }

    fn decrypt_pem_block(path: &Path, text: &str, passphrase: &str) -> Result<Self, SealError> {
        let wrong_format = || malformed_file_error(path, "not a passphrase-encrypted Ed25519 key");
        let (label, sealed) = SecretDocument::from_pem(text).map_err(|_| wrong_format())?;
        EncryptedPrivateKeyInfoRef::validate_pem_label(label).map_err(|_| wrong_format())?;
        let sealed =
            EncryptedPrivateKeyInfoRef::try_from(sealed.as_bytes()).map_err(|_| wrong_format())?;

        let opened = sealed.decrypt(passphrase);
        let opened = opened.map_err(|_| SealError::Passphrase(path.display().to_string()))?;

        let key = PrivateKeyInfoRef::try_from(opened.as_bytes()).map_err(|_| wrong_format())?;
        let seed = key
            .private_key
            .as_bytes()
            .strip_prefix(&OCTET_STRING_HEADER)
            .filter(|_| key.algorithm.oid == ED25519_OID);
        let seed = seed
            .and_then(|seed| <[u8; 32]>::try_from(seed).ok())
            .ok_or_else(wrong_format)?;
        Ok(Self::of_seed(seed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sealed_key_needs_its_passphrase() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("sealed");
        let key = KeyFile::generate().unwrap();
        key.seal(&path, "correct horse").unwrap();
        assert!(
            read_key(&path)
                .unwrap()
                .starts_with("-----BEGIN ENCRYPTED PRIVATE KEY-----\n")
        );

        assert_eq!(
            KeyFile::unseal(&path, "correct horse").unwrap().public(),
            key.public()
        );
        assert!(matches!(
            KeyFile::unseal(&path, "battery"),
            Err(SealError::Passphrase(_))
        ));

        assert!(
            matches!(key.seal(&path, "again"), Err(SealError::File(_))),
            "a key is never overwritten"
        );
    }

    /// The fixture was created with `openssl genpkey -algorithm ed25519 | openssl pkcs8 -topk8 -scrypt`.
    #[test]
    fn key_sealed_by_openssl_is_readable() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("sealed");
        std::fs::write(&path, include_str!("../tests/openssl.pem")).unwrap();
        let key = KeyFile::unseal(&path, "correct horse").unwrap();
        assert_eq!(
            crate::Hex(key.public()).to_string(),
            include_str!("../tests/openssl.pub").trim()
        );
    }
}
