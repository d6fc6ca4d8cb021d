//! `wmall chain key`: creates and shows account keys, and exports and imports passphrase-encrypted copies.

use wmall_chain_api::SealError;
use wmall_keys::SigningKey;

use super::account::{load_key_file, parse_key};
use super::protected_key::{
    AccountProtectionArgs, EarlierKey, NewKey, PassphraseArgs, open_public_key,
};
use super::transaction::ExecuteArgs;
use crate::cmd::prelude::*;

#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// Generate a key and write it to a new file that only you can read.
    New {
        /// Key file to create.
        file: PathBuf,
        /// The existing account that the key will sign for, once its guardians or the council have agreed.
        #[arg(long)]
        account: Option<AccountId>,
        /// Use a key that the token already has: its public key, or the key file from which it was imported.
        #[arg(long, value_name = "KEY", requires = "pkcs11_module")]
        adopt: Option<String>,
        #[command(flatten)]
        protection: AccountProtectionArgs,
    },
    /// Print the public key and the account's address of a key file.
    Show {
        /// Key file to read.
        file: PathBuf,
    },
    /// Write a passphrase-encrypted backup of a key.
    ///
    /// The backup can also be read with `openssl pkey`.
    Export {
        /// Key file to export.
        file: PathBuf,
        /// Encrypted backup file to create.
        out: PathBuf,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Restore a key file from a passphrase-encrypted backup.
    Import {
        /// Encrypted backup, as written by `chain key export`.
        file: PathBuf,
        /// Key file to create.
        out: PathBuf,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Replace an account's key. Its address, funds and roles stay, and the new file opens what the old one did.
    ///
    /// The new key is kept like the old one, unless --encrypt or --pkcs11-module is given.
    #[command(after_help = "wmall chain key rotate --key alice.key -O alice-2.key")]
    Rotate {
        /// File to create for the new key.
        #[arg(short = 'O', long, value_name = "FILE")]
        out: PathBuf,
        #[command(flatten)]
        protection: AccountProtectionArgs,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
}

/// A public key and the id of its account.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Key")]
pub(crate) struct KeySummary {
    key: Hex,
    account: Hex,
    /// The checksummed form of `key`.
    public_key: String,
    /// The checksummed form of `account`.
    address: String,
}

pub(crate) async fn run_key_command(context: &Context, command: KeyCommand) -> Outcome {
    let key: SigningKey = match command {
        KeyCommand::Rotate {
            out,
            protection,
            execute,
        } => {
            return super::recovery::rotate_account_key(context, &out, &protection, &execute).await;
        }
        KeyCommand::New {
            file,
            account,
            adopt,
            protection,
        } => {
            let key = create_account_key(&file, account, adopt.as_deref(), &protection)?;
            context.print_notice(format!("created {}", file.display()));
            key
        }
        KeyCommand::Show { file } => open_public_key(&file)?,
        KeyCommand::Export {
            file,
            out,
            passphrase,
        } => {
            let key = load_key_file(&file)?;
            key.seal(&out, &passphrase.read_passphrase(true)?)
                .map_err(encrypted_key_failure)?;
            context.print_notice(format!("created {}", out.display()));
            key.into()
        }
        KeyCommand::Import {
            file,
            out,
            passphrase,
        } => {
            let passphrase = passphrase.read_passphrase(false)?;
            // Earlier releases treated a byte order mark in the passphrase file as part of the passphrase.
            let key = KeyFile::unseal(&file, &passphrase)
                .or_else(|_| KeyFile::unseal(&file, &format!("\u{feff}{passphrase}")));
            let key = key.map_err(encrypted_key_failure)?;

            key.save(&out)
                .map_err(|e| Failure::local("cannot write the key file", &e))?;
            context.print_notice(format!("created {}", out.display()));
            key.into()
        }
    };

    let shown = KeySummary {
        key: Hex(key.public()),
        account: key.account().into(),
        public_key: wmall_ledger::show_key(&key.public()),
        address: key.account().address(),
    };
    context.format.print(&shown, |shown| {
        format!("key      {}\naccount  {}", shown.public_key, shown.address)
    })
}

fn create_account_key(
    file: &Path,
    account: Option<AccountId>,
    adopt: Option<&str>,
    args: &AccountProtectionArgs,
) -> Outcome<SigningKey> {
    // With the key's file, the account can still read what was encrypted to it.
    let adopted_file = adopt.map(Path::new).filter(|path| path.exists());
    let earlier = adopted_file.map(EarlierKey::open).transpose()?;
    let adopted = match &earlier {
        Some(earlier) => Some(Hex(earlier.key.public())),
        None => adopt.map(parse_key).transpose().map_err(|why| {
            Failure::usage(why).hint("--adopt takes a public key, or the path of a key file")
        })?,
    };

    let new = NewKey {
        account,
        earlier: earlier.as_ref(),
        adopted,
        secret_file: args.new_passphrase_file.as_deref(),
    };
    let key = args.protection.create_key(file, &new)?;

    if let Err(why) = key.to_account_key() {
        eprintln!("warning: this key cannot spend: {why}");
    }
    Ok(key)
}

fn encrypted_key_failure(error: SealError) -> Failure {
    match error {
        SealError::Passphrase(_) => Failure::with_error_code("denied", error.to_string()),
        SealError::File(error) => Failure::local("cannot use the encrypted key file", &error),
    }
}
