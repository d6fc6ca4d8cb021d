//! Creates and opens keys, which can be encrypted or in a PKCS#11 token.

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::sync::{Mutex, MutexGuard, PoisonError};

use wmall_chain_api::FileError;
use wmall_keys::{NewTokenKey, SigningKey, TokenLocation};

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
    /// The label of that token, or its serial number.
    #[arg(long, value_name = "LABEL", requires = "pkcs11_module")]
    pkcs11_token: Option<String>,
}

/// Where the new key of an account is kept.
#[derive(Debug, Args)]
pub(crate) struct AccountProtectionArgs {
    #[command(flatten)]
    pub(super) protection: ProtectionArgs,
    /// Read the new key's passphrase or PIN from the first line of this file, if it differs from the old key's.
    #[arg(long, value_name = "FILE")]
    pub(super) new_passphrase_file: Option<PathBuf>,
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

/// How a key is kept.
#[derive(Clone)]
enum Protection {
    Plain,
    Encrypted,
    Token(TokenLocation),
}

/// An existing key, from which a new one takes over.
pub(super) struct EarlierKey {
    pub(super) key: KeyFile,
    protection: Protection,
    /// The passphrase or the PIN.
    secret: Option<String>,
}

impl EarlierKey {
    pub(super) fn open(file: &Path) -> Outcome<Self> {
        let key = open_signing_key(file)?;
        let secret = known_secrets().get(file).cloned();
        let protection = match (key.token(), &secret) {
            (Some(token), _) => Protection::Token(token.clone()),
            (None, Some(_)) => Protection::Encrypted,
            (None, None) => Protection::Plain,
        };

        Ok(Self {
            key: key.to_account_key()?,
            protection,
            secret,
        })
    }
}

/// What a new key's file has besides the key.
#[derive(Default)]
pub(super) struct NewKey<'a> {
    pub(super) account: Option<AccountId>,
    /// Its secrets go into the file, so the file gets its protection unless the user chooses another.
    pub(super) earlier: Option<&'a EarlierKey>,
    /// The public key of a key that the token already has.
    pub(super) adopted: Option<Hex>,
    pub(super) secret_file: Option<&'a Path>,
}

impl NewKey<'_> {
    /// Returns the passphrase or the PIN. The secret of one kind of key is never tried for another, because a token
    /// would count it as a failed attempt.
    fn read_secret(&self, key_file: &Path, protection: &Protection) -> Outcome<String> {
        let read = |file: Option<&Path>| {
            let passphrase_file = file.map(PathBuf::from);
            PassphraseArgs { passphrase_file }
                .read_passphrase(matches!(protection, Protection::Encrypted))
        };
        if self.secret_file.is_some() {
            return read(self.secret_file);
        }

        let earlier = self
            .earlier
            .map(|earlier| (&earlier.protection, &earlier.secret));
        let (known, hint) = match (earlier, protection) {
            (None | Some((Protection::Plain, _)), _) => (
                KeyFile::configured_secret_of(key_file)
                    .map_err(|e| Failure::local("cannot read the passphrase or PIN", &e))?,
                "set WMALL_KEY_PASSPHRASE_FILE to a file whose first line holds it",
            ),
            (Some((Protection::Encrypted, Some(secret))), Protection::Encrypted) => {
                return Ok(secret.clone());
            }
            (Some((Protection::Token(old), Some(secret))), Protection::Token(new))
                if (&old.module, &old.label) == (&new.module, &new.label) =>
            {
                return Ok(secret.clone());
            }
            _ => (
                None,
                "name a file whose first line holds it with --new-passphrase-file",
            ),
        };

        match known {
            Some(secret) => Ok(secret),
            None if std::io::stdin().is_terminal() => read(None),
            None => Err(Failure::usage("the key needs a passphrase or a PIN").hint(hint)),
        }
    }

    fn generate_key_file(&self) -> Outcome<KeyFile> {
        let key = match self.earlier {
            Some(earlier) => earlier.key.successor(),
            None => KeyFile::generate(),
        };
        let key = key.map_err(|e| Failure::local("cannot generate a key", &e))?;
        Ok(key.for_account(self.account.unwrap_or(key.account())))
    }
}

impl ProtectionArgs {
    pub(crate) fn is_plain(&self) -> bool {
        !self.encrypt && self.pkcs11_module.is_none()
    }

    fn protection_of(&self, new: &NewKey<'_>) -> Outcome<Protection> {
        let Some((module, label)) = self.pkcs11_module.as_ref().zip(self.pkcs11_token.clone())
        else {
            return Ok(match new.earlier {
                _ if self.encrypt => Protection::Encrypted,
                Some(earlier) => earlier.protection.clone(),
                None => Protection::Plain,
            });
        };

        let module =
            std::path::absolute(module).map_err(|e| Failure::local(module.display(), &e))?;
        Ok(Protection::Token(TokenLocation {
            module,
            label,
            serial: None,
        }))
    }

    /// Creates a key that only signs, such as a validator's or a publisher's.
    pub(crate) fn create_signing_key(&self, file: &Path) -> Outcome<SigningKey> {
        self.create_key(file, &NewKey::default())
    }

    /// Creates a key file, or a key in a token and the file that stands in for it.
    pub(super) fn create_key(&self, file: &Path, new: &NewKey<'_>) -> Outcome<SigningKey> {
        let protection = self.protection_of(new)?;
        if let Protection::Plain = protection {
            let key = new.generate_key_file()?;
            key.save(file)
                .map_err(|e| Failure::local("cannot write the key file", &e))?;
            return Ok(key.into());
        }

        if file.exists() {
            let why = format!("{} exists, so no key is generated", file.display());
            return Err(
                Failure::usage(why).hint("`wmall chain key export` encrypts an existing key")
            );
        }

        let secret = new.read_secret(file, &protection)?;
        let Protection::Token(token) = protection else {
            let key = new.generate_key_file()?;
            key.seal(file, &secret)
                .map_err(|e| Failure::local("cannot write the key file", &e))?;
            return Ok(key.into());
        };

        let earlier = new.earlier.map(|earlier| &earlier.key);
        let in_token = NewTokenKey {
            token,
            pin: secret,
            existing: new.adopted.map(|key| key.0),
            account: new.account.or(earlier.map(KeyFile::account)),
            previous: earlier
                .into_iter()
                .flat_map(KeyFile::lineage)
                .map(|key| key.seed())
                .collect(),
        };
        Ok(SigningKey::create_in_token(file, in_token)?)
    }

    /// Opens a key that an earlier call of [`Self::create_key`] with the same arguments has created.
    pub(super) fn reopen_key(&self, file: &Path, new: &NewKey<'_>) -> Outcome<SigningKey> {
        let protection = self.protection_of(new)?;
        let without_secret = SigningKey::load_with_secret(file, || Ok(None));
        let is_kept_as_wanted = match without_secret.as_ref().map(SigningKey::token) {
            Ok(Some(_)) => matches!(protection, Protection::Token(_)),
            Ok(None) => matches!(protection, Protection::Plain),
            Err(_) => !matches!(protection, Protection::Token(_)),
        };
        if !is_kept_as_wanted {
            let why = format!(
                "{} exists, and its key is protected in another way",
                file.display()
            );
            return Err(Failure::usage(why).hint(
                "repeat the first command with all its options, or choose a new file for -O",
            ));
        }

        if !matches!(protection, Protection::Plain) {
            let secret = new.read_secret(file, &protection)?;
            known_secrets().insert(file.into(), secret);
        }
        open_signing_key(file)
    }
}

/// The passphrase or PIN of each key that was opened. A command opens its key several times, and should ask once.
fn known_secrets() -> MutexGuard<'static, BTreeMap<PathBuf, String>> {
    static SECRETS: Mutex<BTreeMap<PathBuf, String>> = Mutex::new(BTreeMap::new());
    SECRETS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the configured passphrase or PIN, or else asks for it if there is a terminal.
fn configured_or_typed_secret(file: &Path) -> Result<Option<String>, FileError> {
    let mut known = known_secrets();
    if let Some(secret) = known.get(file) {
        return Ok(Some(secret.clone()));
    }

    let typed = || {
        let prompt = format!("Passphrase or PIN for {}: ", file.display());
        std::io::stdin()
            .is_terminal()
            .then(|| rpassword::prompt_password(prompt).ok())?
    };
    let secret = KeyFile::configured_secret_of(file)?.or_else(typed);
    known.extend(secret.clone().map(|secret| (file.into(), secret)));
    Ok(secret)
}

fn key_file_failure(file: &Path, error: &FileError) -> Failure {
    let failure = Failure::local("cannot load the key file", error);
    if file.exists() {
        failure
    } else {
        failure.hint("check the path; `wmall chain key new FILE` creates a key")
    }
}

/// Opens a key of any kind, in order to sign with it.
pub(crate) fn open_signing_key(file: &Path) -> Outcome<SigningKey> {
    SigningKey::load_with_secret(file, || configured_or_typed_secret(file))
        .map_err(|error| key_file_failure(file, &error))
}

/// Opens a key of any kind for its public key, which for a token needs no PIN.
pub(crate) fn open_public_key(file: &Path) -> Outcome<SigningKey> {
    SigningKey::load_with_secret(file, || Ok(None)).or_else(|_| open_signing_key(file))
}
