//! A key under a passphrase, to be kept elsewhere: PKCS#8 (RFC 5958) with PBES2, scrypt and AES-256 (RFC
//! 8018), which `openssl pkey` and others read.

use std::path::Path;

use pkcs8::der::pem::{LineEnding, PemLabel};
use pkcs8::spki::AlgorithmIdentifierRef;
use pkcs8::{EncryptedPrivateKeyInfo, ObjectIdentifier, PrivateKeyInfo, SecretDocument};
use rand_core::OsRng;

use crate::files::{FileError, malformed, read_key, write_new};
use crate::key_file::KeyFile;

/// Ed25519, as RFC 8410 names it.
const ED25519: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.101.112");
/// In front of the key's 32 bytes: an octet string of so many.
const OCTETS: [u8; 2] = [4, 32];

/// Why a sealed key can't be read or written.
#[derive(Debug, thiserror::Error)]
pub enum SealError {
    /// The file.
    #[error(transparent)]
    File(#[from] FileError),
    /// The passphrase is another one, or the file was changed.
    #[error("{0}: wrong passphrase, or the file is damaged")]
    Passphrase(String),
}

impl KeyFile {
    /// Writes the key to a file that is not there yet, under a passphrase.
    pub fn seal(&self, path: &Path, passphrase: &str) -> Result<(), SealError> {
        let failed = |why: &dyn std::fmt::Display| malformed(path, why);
        let key = [&OCTETS[..], &self.seed()].concat();
        let algorithm = AlgorithmIdentifierRef { oid: ED25519, parameters: None };
        let sealed = PrivateKeyInfo::new(algorithm, &key).encrypt(OsRng, passphrase);
        let text = sealed.map_err(|e| failed(&e))?.to_pem(EncryptedPrivateKeyInfo::PEM_LABEL, LineEnding::LF);
        Ok(write_new(path, &text.map_err(|e| failed(&e))?, 0o600)?)
    }

    /// Reads a key that [`KeyFile::seal`] has written, or another program.
    pub fn unseal(path: &Path, passphrase: &str) -> Result<Self, SealError> {
        let text = read_key(path)?;
        let other = || malformed(path, "not a passphrase-encrypted Ed25519 key");
        let (label, sealed) = SecretDocument::from_pem(&text).map_err(|_| other())?;
        EncryptedPrivateKeyInfo::validate_pem_label(label).map_err(|_| other())?;
        let sealed = EncryptedPrivateKeyInfo::try_from(sealed.as_bytes()).map_err(|_| other())?;
        let opened = sealed.decrypt(passphrase);
        let opened = opened.map_err(|_| SealError::Passphrase(path.display().to_string()))?;
        let key = PrivateKeyInfo::try_from(opened.as_bytes()).map_err(|_| other())?;
        let seed = key.private_key.strip_prefix(&OCTETS).filter(|_| key.algorithm.oid == ED25519);
        let seed = seed.and_then(|seed| <[u8; 32]>::try_from(seed).ok()).ok_or_else(other)?;
        Ok(Self::of_seed(seed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sealed_key_opens_by_its_passphrase_alone() {
        let folder = tempfile::tempdir().unwrap();
        let (path, key) = (folder.path().join("sealed"), KeyFile::generate().unwrap());
        key.seal(&path, "correct horse").unwrap();
        assert!(read_key(&path).unwrap().starts_with("-----BEGIN ENCRYPTED PRIVATE KEY-----\n"));
        assert_eq!(KeyFile::unseal(&path, "correct horse").unwrap().public(), key.public());
        assert!(matches!(KeyFile::unseal(&path, "battery"), Err(SealError::Passphrase(_))));
        assert!(matches!(key.seal(&path, "again"), Err(SealError::File(_))), "a key is never overwritten");
    }

    /// `openssl genpkey -algorithm ed25519 | openssl pkcs8 -topk8 -scrypt`.
    #[test]
    fn a_key_that_openssl_has_sealed_is_read() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("sealed");
        std::fs::write(&path, include_str!("../tests/openssl.pem")).unwrap();
        let key = KeyFile::unseal(&path, "correct horse").unwrap();
        assert_eq!(crate::Hex(key.public()).to_string(), include_str!("../tests/openssl.pub").trim());
    }
}
