//! Command-line arguments that identify an account or its signing key.

use std::path::{Path, PathBuf};

use clap::Args;
use wmall_chain_api::{Hex, KeyFile, parse_public_key};
use wmall_ledger::AccountId;

use crate::exit::Failure;

/// The option that selects the signing key.
#[derive(Debug, Args)]
pub(crate) struct SignArgs {
    /// File with the secret key to sign with, as created by `chain key new`.
    #[arg(long, value_name = "FILE", env = "WMALL_KEY")]
    pub(crate) key: PathBuf,
}

/// An account, given by its id or by the path of its key file.
#[derive(Debug, Clone)]
pub(crate) enum AccountOf {
    Name(Hex),
    Key(PathBuf),
}

pub(crate) fn load(file: &Path) -> Result<KeyFile, Failure> {
    KeyFile::load(file).map_err(|e| Failure::local("cannot load the key file", &e))
}

/// Returns the account's id, loading its key file if necessary.
pub(crate) fn id_of(account: AccountOf) -> Result<AccountId, Failure> {
    Ok(match account {
        AccountOf::Name(id) => AccountId(id.0),
        AccountOf::Key(file) => load(&file)?.account(),
    })
}

pub(crate) fn parse_account(text: &str) -> Result<AccountOf, String> {
    Ok(text.parse().map_or_else(|_| AccountOf::Key(text.into()), AccountOf::Name))
}

pub(crate) fn parse_key(text: &str) -> Result<Hex, String> {
    parse_public_key(text).map(Hex)
}
