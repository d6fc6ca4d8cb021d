//! Creates and opens the keys of validators and council members, which can be encrypted or in a PKCS#11 token.

use std::io::IsTerminal;

use wmall_chain_api::FileError;
use wmall_keys::{SigningKey, TokenLocation};

use super::account::key_file_failure;
use crate::cmd::prelude::*;

/// Where a new key is kept. The passphrase or PIN comes from WMALL_KEY_PASSPHRASE_FILE, or from the terminal.
#[derive(Debug, Args)]
pub(crate) struct ProtectionArgs {
    /// Encrypt the key file. The passphrase is read from the file that WMALL_KEY_PASSPHRASE_FILE names.
    #[arg(long, conflicts_with = "pkcs11_module")]
    encrypt: bool,
    /// Generate the key in a PKCS#11 token, through this library. The PIN is read like a passphrase.
    #[arg(long, value_name = "FILE", requires = "pkcs11_token")]
    pkcs11_module: Option<PathBuf>,
    /// The label of that token.
    #[arg(long, value_name = "LABEL", requires = "pkcs11_module")]
    pkcs11_token: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct PassphraseArgs {
    /// Read the passphrase from the first line of this file. [default: prompt for it]
    #[arg(long, value_name = "FILE")]
    pub(crate) passphrase_file: Option<PathBuf>,
}

impl PassphraseArgs {
    /// Reads the passphrase from the file or the terminal. At the terminal, a new passphrase must be entered
    /// twice.
    pub(super) fn read_passphrase(&self, is_new: bool) -> Outcome<String> {
        let found = match &self.passphrase_file {
            Some(file) => {
                let text = wmall_runtime::text::read(file)
                    .map_err(|e| Failure::local(format!("cannot read {}", file.display()), &e))?;
                text.lines().next().unwrap_or_default().to_string()
            }
            None => {
                let ask = |what: &str| {
                    rpassword::prompt_password(what).map_err(|e| {
                        Failure::local(
                            "cannot prompt for the passphrase (use --passphrase-file instead)",
                            &e,
                        )
                    })
                };

                let first = ask("Passphrase: ")?;
                if is_new && ask("Repeat the passphrase: ")? != first {
                    return Err(Failure::usage("the passphrases do not match"));
                }
                first
            }
        };

        if found.is_empty() {
            Err(Failure::usage("the passphrase must not be empty"))
        } else {
            Ok(found)
        }
    }
}

impl ProtectionArgs {
    pub(crate) fn is_plain(&self) -> bool {
        !self.encrypt && self.pkcs11_module.is_none()
    }

    /// Returns the passphrase or the PIN of a new key.
    fn read_secret(&self) -> Outcome<String> {
        let configured = KeyFile::configured_passphrase()
            .map_err(|e| Failure::local("cannot read the passphrase or PIN", &e))?;
        match configured {
            Some(secret) => Ok(secret),
            None if std::io::stdin().is_terminal() => PassphraseArgs {
                passphrase_file: None,
            }
            .read_passphrase(self.encrypt),
            None => Err(Failure::usage("the key needs a passphrase or a PIN")
                .hint("set WMALL_KEY_PASSPHRASE_FILE to a file whose first line holds it")),
        }
    }

    /// Creates an encrypted key file, or a key in the token and the file that stands in for it.
    pub(crate) fn create_key(&self, file: &Path) -> Outcome<SigningKey> {
        if file.exists() {
            let why = format!("{} exists, so no key is generated", file.display());
            return Err(
                Failure::usage(why).hint("`wmall chain key export` encrypts an existing key")
            );
        }

        let secret = self.read_secret()?;
        let Some((module, label)) = self.pkcs11_module.as_ref().zip(self.pkcs11_token.clone())
        else {
            let key =
                KeyFile::generate().map_err(|e| Failure::local("cannot generate a key", &e))?;
            key.seal(file, &secret)
                .map_err(|e| Failure::local("cannot write the key file", &e))?;
            return Ok(key.into());
        };

        let module =
            std::path::absolute(module).map_err(|e| Failure::local(module.display(), &e))?;
        Ok(SigningKey::generate_in_token(
            file,
            TokenLocation { module, label },
            secret,
        )?)
    }
}

/// Returns the configured passphrase or PIN, or else asks for it if there is a terminal.
fn configured_or_typed_secret() -> Result<Option<String>, FileError> {
    let typed = || {
        let is_terminal = std::io::stdin().is_terminal();
        is_terminal.then(|| rpassword::prompt_password("Passphrase or PIN: ").ok())?
    };
    Ok(KeyFile::configured_passphrase()?.or_else(typed))
}

/// Opens a key of any kind, in order to sign with it.
pub(crate) fn open_signing_key(file: &Path) -> Outcome<SigningKey> {
    SigningKey::load_with_secret(file, configured_or_typed_secret)
        .map_err(|error| key_file_failure(file, &error))
}

/// Opens a key of any kind for its public key, which for a token needs no PIN.
pub(crate) fn open_public_key(file: &Path) -> Outcome<SigningKey> {
    SigningKey::load_with_secret(file, || Ok(None)).or_else(|_| open_signing_key(file))
}
