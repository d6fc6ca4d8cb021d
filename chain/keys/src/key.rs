//! One interface for a key in a file and a key in a token.

use std::path::Path;
use std::sync::Arc;

use wmall_chain_base::{FileError, Hex, KeyFile, read_private_file, with_fallible_signer};
use wmall_ledger::AccountId;
use wmall_rbft::{PublicKey, Signature, Signer};

use crate::error::KeyError;
use crate::pkcs11::TokenSession;
use crate::token::{PROBE_MESSAGE, TokenKey};
use crate::token_file::{AccountAddress, HexBytes, TokenFile, TokenLocation};
use crate::token_secret::TokenSecret;

#[derive(Clone)]
enum KeyLocation {
    File(Arc<KeyFile>),
    Token(Arc<TokenKey>),
}

/// An Ed25519 key in a file or in a token.
#[derive(Clone)]
pub struct SigningKey(KeyLocation);

impl From<KeyFile> for SigningKey {
    fn from(key: KeyFile) -> Self {
        Self(KeyLocation::File(Arc::new(key)))
    }
}

/// Describes a key that is to be kept in a token.
pub struct NewTokenKey {
    pub token: TokenLocation,
    pub pin: String,
    /// A key that the token already has. Without it, the token generates one.
    pub existing: Option<PublicKey>,
    /// The account for which the key signs, if that is not the key's own.
    pub account: Option<AccountId>,
    /// The seeds of the account's earlier keys, newest first.
    pub previous: Vec<[u8; 32]>,
}

impl SigningKey {
    /// Reads a key file of any kind, with the [configured](KeyFile::configured_passphrase) passphrase or
    /// PIN. This does not use the token.
    pub fn load(path: &Path) -> Result<Self, FileError> {
        Self::load_with_secret(path, || KeyFile::configured_secret_of(path))
    }

    /// Like [`Self::load`]. `secret` is called only if the key needs a passphrase or a PIN.
    pub fn load_with_secret(
        path: &Path,
        secret: impl FnOnce() -> Result<Option<String>, FileError>,
    ) -> Result<Self, FileError> {
        let Some(file) = TokenFile::parse(path, &read_private_file(path)?)? else {
            return KeyFile::load_with_passphrase(path, secret).map(Self::from);
        };

        let key = TokenKey::start(file, secret()?).map_err(|why| FileError::Malformed {
            path: path.display().to_string(),
            why: why.to_string(),
        })?;
        Ok(Self(KeyLocation::Token(Arc::new(key))))
    }

    /// Generates or finds a key in a token, and writes the file that stands in for it.
    pub fn create_in_token(path: &Path, new: NewTokenKey) -> Result<Self, KeyError> {
        let session = TokenSession::open(&new.token, new.existing, &new.pin)?;
        let (public, id) = match new.existing {
            Some(public) => (public, session.id_of(public)?),
            None => session.generate()?,
        };

        let mut file = TokenFile {
            public_key: Hex(public),
            id: HexBytes(id),
            account: new
                .account
                .filter(|account| *account != AccountId::of(&public))
                .map(AccountAddress),
            previous: None,
            token: session.location.clone(),
        };
        drop(session);

        let mut key = TokenKey::start(file.clone(), Some(new.pin))?;
        key.sign(PROBE_MESSAGE)?;
        if !new.previous.is_empty() {
            let sealed = TokenSecret::of(&key)?.seal(&new.previous);
            let sealed =
                sealed.map_err(|_| KeyError::File("cannot encrypt the earlier keys".into()))?;
            file.previous = Some(HexBytes(sealed));
        }

        file.save(path)
            .map_err(|why| KeyError::File(why.to_string()))?;
        key.file = file;
        Ok(Self(KeyLocation::Token(Arc::new(key))))
    }

    /// Returns the key in the form that the SDK takes. This uses the token, if the key is in one.
    pub fn to_account_key(&self) -> Result<KeyFile, KeyError> {
        let key = match &self.0 {
            KeyLocation::File(key) => return Ok(KeyFile::clone(key)),
            KeyLocation::Token(key) => key,
        };

        let secret = TokenSecret::of(key)?;
        let previous = key
            .file
            .previous
            .as_ref()
            .map(|sealed| secret.open(&sealed.0))
            .transpose();
        let previous = previous.map_err(|_| {
            KeyError::File("the field `previous` of the key's file is damaged".into())
        })?;

        // A key that was adopted from its file keeps the keys for encryption that the chain knows.
        let mut previous = previous.unwrap_or_default();
        let secret = match previous.first() {
            Some(seed) if KeyFile::of_seed(*seed).public() == self.public() => previous.remove(0),
            _ => secret.0,
        };

        let external = KeyFile::of_external(key.clone(), secret, previous);
        Ok(external.for_account(self.account()))
    }

    pub fn public(&self) -> PublicKey {
        match &self.0 {
            KeyLocation::File(key) => key.public(),
            KeyLocation::Token(key) => key.file.public_key.0,
        }
    }

    pub fn account(&self) -> AccountId {
        match &self.0 {
            KeyLocation::File(key) => key.account(),
            KeyLocation::Token(key) => key
                .file
                .account
                .map_or_else(|| AccountId::of(&self.public()), |account| account.0),
        }
    }

    /// Returns the token that has the key, if the key is in one.
    pub fn token(&self) -> Option<&TokenLocation> {
        match &self.0 {
            KeyLocation::File(_) => None,
            KeyLocation::Token(key) => Some(&key.file.token),
        }
    }

    /// Returns the key with its secret, unless the key is in a token.
    pub fn file(&self) -> Option<&KeyFile> {
        match &self.0 {
            KeyLocation::File(key) => Some(key),
            KeyLocation::Token(_) => None,
        }
    }

    /// Describes why the key cannot sign promptly, if that is so.
    pub fn problem(&self) -> Option<String> {
        match &self.0 {
            KeyLocation::File(_) => None,
            KeyLocation::Token(key) => key.problem(),
        }
    }

    /// Brings [`Self::problem`] up to date, and then calls `done`.
    pub fn probe_in_background(&self, done: impl FnOnce() + Send + 'static) {
        match &self.0 {
            KeyLocation::Token(key) if !key.is_condition_known() => {
                key.sign_in_background(PROBE_MESSAGE, Box::new(|_| done()))
            }
            _ => done(),
        }
    }

    /// Fails unless the key can sign now.
    pub fn probe(&self) -> Result<(), KeyError> {
        self.sign(PROBE_MESSAGE).map(drop)
    }

    /// Tries once to sign. Blocks while a token works.
    pub fn sign(&self, bytes: &[u8]) -> Result<Signature, KeyError> {
        match &self.0 {
            KeyLocation::File(key) => Ok(key.signer().sign(bytes)),
            KeyLocation::Token(key) => key.sign(bytes),
        }
    }

    /// Tries once to sign, without blocking, and passes the result to `done`. For a key in a file, that happens before
    /// this returns. `done` must not own a copy of this key, whose last copy waits for the threads that sign.
    pub fn sign_in_background(
        &self,
        bytes: &[u8],
        done: impl FnOnce(Result<Signature, KeyError>) + Send + 'static,
    ) {
        match &self.0 {
            KeyLocation::File(_) => done(self.sign(bytes)),
            KeyLocation::Token(key) => key.sign_in_background(bytes, Box::new(done)),
        }
    }

    /// Calls `build` with a signer, and discards its result if a signature has failed.
    pub fn with_signer<T>(&self, build: impl FnOnce(&dyn Signer) -> T) -> Result<T, KeyError> {
        with_fallible_signer(&|bytes| self.sign(bytes), build)
    }
}
