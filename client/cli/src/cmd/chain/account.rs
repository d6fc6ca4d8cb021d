//! Names an account on the command line.

use std::path::{Path, PathBuf};

use clap::Args;
use wmall_chain_api::{Hex, KeyFile, parse_public_key};
use wmall_ledger::AccountId;

use crate::exit::Failure;

/// The key that signs.
#[derive(Debug, Args)]
pub(crate) struct SignArgs {
    /// The account's secret key, as `chain key new` writes it.
    #[arg(long, value_name = "FILE", env = "WMALL_KEY")]
    pub(crate) key: PathBuf,
}

/// An account, by its name or by its key.
#[derive(Debug, Clone)]
pub(crate) enum AccountOf {
    Name(Hex),
    Key(PathBuf),
}

pub(crate) fn load(file: &Path) -> Result<KeyFile, Failure> {
    KeyFile::load(file).map_err(|e| Failure::local("cannot load the key file", &e))
}

/// An account that is given by its name or by its key.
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
