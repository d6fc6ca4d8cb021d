//! One interface for a key in a file and a key in a token.

use std::cell::RefCell;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

use wmall_chain_base::{FileError, Hex, KeyFile, read_private_file};
use wmall_ledger::AccountId;
use wmall_rbft::{PublicKey, Signature, Signer};

use crate::error::KeyError;
use crate::pkcs11::TokenSession;
use crate::token::{PROBE_MESSAGE, TokenKey};
use crate::token_file::{TokenFile, TokenLocation};

/// How long [`SigningKey::sign`] waits for a token.
const SIGN_TIMEOUT: Duration = Duration::from_secs(30);
/// How often [`SigningKey::sign_patiently`] asks whether to keep waiting.
const WAIT_STEP: Duration = Duration::from_millis(200);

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

/// Adapts a key to an interface whose signing cannot fail, and keeps the failure for the caller.
struct RecordingSigner<'a> {
    key: &'a SigningKey,
    failure: RefCell<Option<KeyError>>,
}

impl Signer for RecordingSigner<'_> {
    fn sign(&self, bytes: &[u8]) -> Signature {
        self.key.sign(bytes).unwrap_or_else(|error| {
            self.failure.replace(Some(error));
            [0; 64]
        })
    }
}

impl SigningKey {
    /// Reads a key file of any kind, with the [configured](KeyFile::configured_passphrase) passphrase or
    /// PIN. This does not use the token.
    pub fn load(path: &Path) -> Result<Self, FileError> {
        Self::load_with_secret(path, KeyFile::configured_passphrase)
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

    /// Generates a key inside a token, and writes the file that stands in for it.
    pub fn generate_in_token(
        path: &Path,
        token: TokenLocation,
        pin: String,
    ) -> Result<Self, KeyError> {
        let id = wmall_base::random::bytes::<32>();
        let public = TokenSession::open(&token, &pin, true)?.generate(&id)?;

        let file = TokenFile {
            public_key: Hex(public),
            id: Hex(id),
            token,
        };
        file.save(path)
            .map_err(|why| KeyError::File(why.to_string()))?;

        let key = TokenKey::start(file, Some(pin))?;
        Ok(Self(KeyLocation::Token(Arc::new(key))))
    }

    pub fn public(&self) -> PublicKey {
        match &self.0 {
            KeyLocation::File(key) => key.public(),
            KeyLocation::Token(key) => key.public,
        }
    }

    pub fn account(&self) -> AccountId {
        self.file()
            .map_or_else(|| AccountId::of(&self.public()), KeyFile::account)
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

    /// Fails unless the key can sign now.
    pub fn probe(&self) -> Result<(), KeyError> {
        self.sign(PROBE_MESSAGE).map(drop)
    }

    /// Tries once to sign. Blocks while a token works.
    pub fn sign(&self, bytes: &[u8]) -> Result<Signature, KeyError> {
        match &self.0 {
            KeyLocation::File(key) => Ok(key.signer().sign(bytes)),
            KeyLocation::Token(key) => key
                .request_signature(bytes)?
                .recv_timeout(SIGN_TIMEOUT)
                .unwrap_or(Err(KeyError::Timeout)),
        }
    }

    /// Blocks until the key has signed, through any failures of a token. Returns `None` once
    /// `keep_waiting` returns false.
    pub fn sign_patiently(
        &self,
        bytes: &[u8],
        keep_waiting: impl Fn() -> bool,
    ) -> Option<Signature> {
        let KeyLocation::Token(key) = &self.0 else {
            return self.sign(bytes).ok();
        };

        let mut pending = None;
        loop {
            let request = pending.take().or_else(|| key.request_signature(bytes).ok());
            match request.as_ref().map(|reply| reply.recv_timeout(WAIT_STEP)) {
                Some(Ok(Ok(signature))) => return Some(signature),
                Some(Err(RecvTimeoutError::Timeout)) => pending = request,
                _ => std::thread::sleep(WAIT_STEP),
            }

            if !keep_waiting() {
                return None;
            }
        }
    }

    /// Calls `build` with a signer, and discards its result if a signature has failed.
    pub fn with_signer<T>(&self, build: impl FnOnce(&dyn Signer) -> T) -> Result<T, KeyError> {
        let signer = RecordingSigner {
            key: self,
            failure: RefCell::default(),
        };
        let built = build(&signer);
        signer.failure.into_inner().map_or(Ok(built), Err)
    }
}
