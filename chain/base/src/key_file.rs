//! Key files: the secret key of an account or validator, readable only by the file's owner.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ed25519_zebra::{SigningKey, VerificationKey};
use rustix::rand::{GetRandomFlags, getrandom};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use wmall_ledger::{AccountId, Signed, Transaction, Unsigned, parse_key};
use wmall_rbft::{Ed25519Signer, PublicKey, Signature, Signer};

use crate::encoded::Hex;
use crate::external_key::{ExternalKey, SigningError, with_fallible_signer};
use crate::files::{FileError, io_error_at, malformed_file_error, read_key, write_new_file};

const FILE_HEADER: &str = "wmall ed25519 secret key v1";
/// The first line of a file that stands in for a key in a PKCS#11 token. Internal and unstable.
pub const TOKEN_KEY_HEADER: &str = "wmall pkcs11 key v1";
/// Permission bits that must be clear on a key file: all group and world access.
const FORBIDDEN_MODE_BITS: u32 = 0o077;
/// Permission bits that must be clear on a systemd credential. systemd grants read access with an ACL, which
/// appears as group read permission.
const FORBIDDEN_CREDENTIAL_MODE_BITS: u32 = 0o037;

/// Returns 32 random bytes from the operating system.
pub(crate) fn random_bytes() -> std::io::Result<[u8; 32]> {
    let mut bytes = [0u8; 32];
    let mut filled = 0;
    while filled < bytes.len() {
        filled += getrandom(&mut bytes[filled..], GetRandomFlags::empty())?;
    }
    Ok(bytes)
}

/// Reads a key file's text, unless other users can access the file. Internal and unstable.
pub fn read_private_file(path: &Path) -> Result<String, FileError> {
    let metadata = fs::metadata(path).map_err(io_error_at(path))?;
    let credentials = std::env::var_os("CREDENTIALS_DIRECTORY");
    let forbidden = if credentials.is_some_and(|directory| path.starts_with(directory)) {
        FORBIDDEN_CREDENTIAL_MODE_BITS
    } else {
        FORBIDDEN_MODE_BITS
    };

    if metadata.permissions().mode() & forbidden != 0 {
        return Err(malformed_file_error(
            path,
            "other users can access this key file; restrict it with `chmod 600`",
        ));
    }
    read_key(path)
}

/// Durably creates a file that only its owner can access. Internal and unstable.
pub fn write_private_file(path: &Path, text: &str) -> Result<(), FileError> {
    write_new_file(path, text, 0o600)
}

/// Adds a signature by `key` to a transaction, replacing any earlier one by that key. Internal and unstable.
pub fn add_signature(transaction: &mut Transaction, key: PublicKey, signer: &dyn Signer) {
    let signature = signer.sign(&transaction.unsigned.id().0);

    let signatures = &mut transaction.signatures;
    signatures.retain(|signed| signed.key != key);
    signatures.push(Signed { key, signature });
    signatures.sort_by_key(|signed| signed.key);
}

/// An Ed25519 secret key, and the account for which it signs.
#[derive(Clone)]
pub struct KeyFile {
    key: SigningKey,
    /// If set, this key signs, and `key` only yields the keys for encryption. No public function returns such a value.
    external: Option<Arc<dyn ExternalKey>>,
    account: Option<AccountId>,
    /// The seeds of the keys that this one replaced, newest first.
    pub(crate) previous: Vec<[u8; 32]>,
}

impl KeyFile {
    /// Generates a random key.
    pub fn generate() -> std::io::Result<Self> {
        Ok(Self::of_seed(random_bytes()?))
    }

    /// Reads a key file. Rejects a file that other users can access. An encrypted file is opened with
    /// the [configured passphrase](Self::configured_passphrase).
    pub fn load(path: &Path) -> Result<Self, FileError> {
        Self::load_with_passphrase(path, || Self::configured_secret_of(path))
    }

    /// Returns the first line of the file that `WMALL_KEY_PASSPHRASE_FILE` names, or else of the
    /// systemd credential `key-passphrase`. It is the passphrase of an encrypted key, or a token's PIN.
    ///
    /// # Errors
    ///
    /// Fails if that file cannot be read.
    pub fn configured_passphrase() -> Result<Option<String>, FileError> {
        Self::configured_secret_of(Path::new("key-passphrase"))
    }

    /// Like [`Self::configured_passphrase`], for the key in `key_file`. If the variable names a directory, each key's
    /// secret is in the file that has the key file's name. Internal and unstable.
    #[doc(hidden)]
    pub fn configured_secret_of(key_file: &Path) -> Result<Option<String>, FileError> {
        let credential = std::env::var_os("CREDENTIALS_DIRECTORY")
            .map(|directory| Path::new(&directory).join("key-passphrase"))
            .filter(|path| path.exists());
        let named = std::env::var_os("WMALL_KEY_PASSPHRASE_FILE").filter(|name| !name.is_empty());
        let Some(mut path) = named.map(PathBuf::from).or(credential) else {
            return Ok(None);
        };
        if path.is_dir() {
            path.push(key_file.file_name().unwrap_or_default());
        }

        let text = wmall_base::text::read(&path).map_err(|why| {
            let why =
                format!("cannot read the key's passphrase (WMALL_KEY_PASSPHRASE_FILE): {why}");
            malformed_file_error(&path, why)
        })?;
        match text.lines().next() {
            None | Some("") => Err(malformed_file_error(&path, "its first line is empty")),
            Some(passphrase) => Ok(Some(passphrase.into())),
        }
    }

    /// Like [`Self::load`]. `passphrase` is called only for an encrypted file. Internal and unstable.
    #[doc(hidden)]
    pub fn load_with_passphrase(
        path: &Path,
        passphrase: impl FnOnce() -> Result<Option<String>, FileError>,
    ) -> Result<Self, FileError> {
        let text = read_private_file(path)?;
        if text.starts_with(TOKEN_KEY_HEADER) {
            let why = "this key is in a PKCS#11 token, and a key file is needed here";
            return Err(malformed_file_error(path, why));
        }

        if text.starts_with("-----BEGIN ENCRYPTED PRIVATE KEY-----") {
            let why = "this key is encrypted; WMALL_KEY_PASSPHRASE_FILE names the file with its passphrase, \
                       `wmall chain key import FILE OUT` writes a plain key file, and `wmall wallet open --keystore FILE` \
                       opens a wallet's keystore";
            let passphrase = passphrase()?.ok_or_else(|| malformed_file_error(path, why))?;
            return Self::load_encrypted(path, &passphrase);
        }

        let mut lines = text.lines();
        let seed = match (lines.next(), lines.next()) {
            (Some(FILE_HEADER), Some(hex)) => hex.parse().ok(),
            _ => None,
        };
        seed.map(|Hex(seed)| Self::of_seed(seed))
            .ok_or_else(|| {
                malformed_file_error(path, "not a key file; `wmall chain key new` creates one")
            })?
            .with_metadata_lines(path, lines)
    }

    /// Writes the key to a new file with mode 0600. Fails if the file exists.
    pub fn save(&self, path: &Path) -> Result<(), FileError> {
        self.check_exportable(path)?;

        let previous = String::from_iter(
            self.previous
                .iter()
                .map(|seed| format!("previous {}\n", Hex(*seed))),
        );
        let text = format!(
            "{FILE_HEADER}\n{}\n{}{previous}",
            Hex(self.seed()),
            self.account_line()
        );
        write_new_file(path, &text, 0o600)
    }

    /// Returns the key with these 32 secret bytes.
    pub fn of_seed(seed: [u8; 32]) -> Self {
        Self {
            key: SigningKey::from(seed),
            external: None,
            account: None,
            previous: Vec::new(),
        }
    }

    /// Returns a key for which `key` signs. `secret` takes the place of its seed wherever a key for encryption is derived,
    /// and `previous` has the seeds of the keys that it replaced. Internal and unstable.
    #[doc(hidden)]
    pub fn of_external(
        key: Arc<dyn ExternalKey>,
        secret: [u8; 32],
        previous: Vec<[u8; 32]>,
    ) -> Self {
        Self {
            external: Some(key),
            previous,
            ..Self::of_seed(secret)
        }
    }

    /// Fails for an external key, whose copy at `path` would look like a backup and could not sign.
    pub(crate) fn check_exportable(&self, path: &Path) -> Result<(), FileError> {
        match self.external {
            Some(_) => Err(malformed_file_error(
                path,
                "a key cannot leave its token; back it up with the vendor's tools",
            )),
            None => Ok(()),
        }
    }

    /// Returns the 32 secret bytes.
    pub fn seed(&self) -> [u8; 32] {
        self.key.into()
    }

    /// Returns the public key.
    pub fn public(&self) -> PublicKey {
        match &self.external {
            Some(key) => key.public(),
            None => VerificationKey::from(&self.key).into(),
        }
    }

    /// Returns the account for which the key signs: the account set by [`Self::for_account`], or
    /// else the account derived from the public key.
    pub fn account(&self) -> AccountId {
        self.account
            .unwrap_or_else(|| AccountId::of(&self.public()))
    }

    /// Returns a copy of the key that signs for `account`, for use when the key has replaced the
    /// account's original key or is one of several. Every call that takes the copy acts for that
    /// account, and [`Self::save`] records the account.
    #[must_use]
    pub fn for_account(&self, account: AccountId) -> Self {
        Self {
            account: Some(account),
            ..self.clone()
        }
    }

    /// Returns a signer that uses this key.
    pub fn signer(&self) -> Ed25519Signer {
        Ed25519Signer(self.key)
    }

    /// Signs with a key of any kind. Internal and unstable.
    #[doc(hidden)]
    pub fn sign_bytes(&self, bytes: &[u8]) -> Result<Signature, SigningError> {
        match &self.external {
            Some(key) => key.sign(bytes),
            None => Ok(self.signer().sign(bytes)),
        }
    }

    /// Calls `build` with the signer of a key of any kind. Internal and unstable.
    #[doc(hidden)]
    pub fn with_signer<T>(&self, build: impl FnOnce(&dyn Signer) -> T) -> Result<T, SigningError> {
        with_fallible_signer(&|bytes| self.sign_bytes(bytes), build)
    }

    /// Like [`Self::add_to`], for a key of any kind. Internal and unstable.
    #[doc(hidden)]
    pub fn try_add_to(&self, transaction: &mut Transaction) -> Result<(), SigningError> {
        self.with_signer(|signer| add_signature(transaction, self.public(), signer))
    }

    /// Signs a transaction as its only signer.
    pub fn sign(&self, unsigned: Unsigned) -> Transaction {
        let mut transaction = Transaction {
            unsigned: Unsigned {
                signatures: 1,
                ..unsigned
            },
            signatures: Vec::new(),
        };
        self.add_to(&mut transaction);
        transaction
    }

    /// Adds this key's signature to a transaction, replacing any earlier signature by the same key.
    pub fn add_to(&self, transaction: &mut Transaction) {
        add_signature(transaction, self.public(), &self.signer());
    }

    /// Generates a replacement key for the same account. The result keeps the replaced keys, so
    /// that data encrypted to them can still be decrypted.
    ///
    /// # Errors
    ///
    /// Fails if the operating system gives no random numbers.
    pub fn successor(&self) -> std::io::Result<Self> {
        let previous = self.lineage().map(|key| key.seed()).collect();
        Ok(Self {
            previous,
            ..Self::generate()?.for_account(self.account())
        })
    }

    /// Returns this key, followed by the keys that it replaced, newest first.
    pub fn lineage(&self) -> impl Iterator<Item = Self> {
        [self.seed()]
            .into_iter()
            .chain(self.previous.iter().copied())
            .map(|seed| Self::of_seed(seed).for_account(self.account()))
    }

    /// Returns the key file's `account` line, or an empty string if the account is derived from the
    /// key.
    pub(crate) fn account_line(&self) -> String {
        let other = self
            .account
            .filter(|account| *account != AccountId::of(&self.public()));
        other
            .map(|account| format!("account {}\n", account.address()))
            .unwrap_or_default()
    }

    /// Applies the `account` and `previous` lines that follow the key. Other lines are ignored as
    /// comments.
    pub(crate) fn with_metadata_lines<'a>(
        mut self,
        path: &Path,
        lines: impl Iterator<Item = &'a str>,
    ) -> Result<Self, FileError> {
        for line in lines {
            match Vec::from_iter(line.split_whitespace())[..] {
                ["account", address] => {
                    self.account = Some(
                        address
                            .parse()
                            .map_err(|why| malformed_file_error(path, why))?,
                    )
                }
                ["previous", seed] => self.previous.push(
                    seed.parse::<Hex>()
                        .map_err(|_| malformed_file_error(path, "a previous key is damaged"))?
                        .0,
                ),
                _ => {}
            }
        }
        Ok(self)
    }
}

/// Parses and validates an Ed25519 public key, in its checksummed form or as hexadecimal digits.
pub fn parse_public_key(text: &str) -> Result<PublicKey, String> {
    let key = parse_key(text).map_err(|error| error.to_string())?;
    VerificationKey::try_from(key)
        .map(|_| key)
        .map_err(|_| format!("{text} is not a valid Ed25519 public key"))
}

/// Reads a public key in either form, for `#[serde(deserialize_with)]`.
pub fn deserialize_key<'de, D: Deserializer<'de>>(from: D) -> Result<Hex, D::Error> {
    parse_key(&String::deserialize(from)?)
        .map(Hex)
        .map_err(D::Error::custom)
}

/// Reads a list of public keys in either form, for `#[serde(deserialize_with)]`.
pub fn deserialize_keys<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Hex>, D::Error> {
    Vec::<String>::deserialize(from)?
        .iter()
        .map(|key| parse_key(key).map(Hex).map_err(D::Error::custom))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_file_round_trips_and_must_be_private() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("key");
        let key = KeyFile::generate().unwrap();
        key.save(&path).unwrap();
        assert_eq!(KeyFile::load(&path).unwrap().public(), key.public());
        assert!(
            KeyFile::generate().unwrap().save(&path).is_err(),
            "a key is never overwritten"
        );

        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        assert!(matches!(
            KeyFile::load(&path),
            Err(FileError::Malformed { .. })
        ));

        assert_eq!(
            parse_public_key(&Hex(key.public()).to_string()),
            Ok(key.public())
        );
        assert!(parse_public_key("00").is_err());
    }
}
