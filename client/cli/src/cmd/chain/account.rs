//! Command-line arguments that identify an account or its signing key.

use std::path::{Path, PathBuf};

use clap::Args;
use wmall_chain_api::{ChainApiClient, Hex, KeyFile, parse_public_key};
use wmall_chain_runtime::{points, reserve, settlement, wmall};
use wmall_client::ChainClient;
use wmall_ledger::{AccountId, BadAddress, fee_pot, held, pot};

use crate::exit::{Failure, Outcome};

const ASSETS_MODULE: u16 = 1;

/// The option that selects the signing key.
#[derive(Debug, Args)]
pub(crate) struct SignArgs {
    /// File with the secret key to sign with, as created by `chain key new`.
    #[arg(long, value_name = "FILE", env = "WMALL_KEY")]
    pub(crate) key: PathBuf,
}

/// An account, given by its address, its id or the path of its key file.
#[derive(Debug, Clone)]
pub(crate) enum AccountOf {
    Name(Hex),
    Key(PathBuf),
}

pub(crate) fn load(file: &Path) -> Outcome<KeyFile> {
    KeyFile::load(file).map_err(|e| Failure::local("cannot load the key file", &e))
}

/// Returns the account's id, loading its key file if necessary.
pub(crate) fn id_of(account: AccountOf) -> Outcome<AccountId> {
    Ok(match account {
        AccountOf::Name(id) => AccountId(id.0),
        AccountOf::Key(file) => load(&file)?.account(),
    })
}

pub(crate) fn parse_account(text: &str) -> Result<AccountOf, String> {
    match text.parse::<AccountId>() {
        Ok(id) => Ok(AccountOf::Name(id.into())),
        Err(why) if matches!(why, BadAddress::Malformed(_)) || Path::new(text).exists() => {
            Ok(AccountOf::Key(text.into()))
        }
        Err(why) => Err(why.to_string()),
    }
}

/// Returns the name of an account in which the ledger keeps units for others. No key can spend from it.
fn escrow_name(id: AccountId) -> Option<String> {
    let all = [
        (held(), "(holds)"),
        (pot(ASSETS_MODULE, "scheduled"), "(scheduled transfers)"),
        (points::members_account(), "(member numbers)"),
        (reserve::basket_account(), "(basket)"),
        (settlement::deposits_account(), "(deposits)"),
        (reserve::withdrawals_account(), "(withdrawals)"),
    ];
    let of_wmall =
        wmall::module_accounts().into_iter().find(|(account, _)| *account == id && id != wmall::treasury());
    let of_wmall = of_wmall.map(|(_, name)| format!("({})", name.trim_start_matches("the ")));
    all.into_iter().find_map(|(account, name)| (account == id).then(|| name.into())).or(of_wmall)
}

/// Returns the address of an account, or its name if it belongs to the ledger.
pub(crate) fn address(id: impl Into<Hex>) -> String {
    let id = AccountId(id.into().0);
    let of_income = [(fee_pot(), "(fees)"), (wmall::treasury(), "(treasury)")]
        .into_iter()
        .find(|(account, _)| *account == id);
    escrow_name(id).or(of_income.map(|(_, name)| name.into())).unwrap_or_else(|| id.address())
}

/// An account that is to receive funds or rights.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Recipient {
    id: AccountId,
    /// Whether it was given as an address, which cannot be a public key.
    is_address: bool,
}

impl std::str::FromStr for Recipient {
    type Err = BadAddress;

    fn from_str(text: &str) -> Result<Self, BadAddress> {
        let id: AccountId = text.parse()?;
        Ok(Self { id, is_address: text.trim().eq_ignore_ascii_case(&id.address()) })
    }
}

impl Recipient {
    /// Returns the account. Rejects an escrow account of the ledger, and hexadecimal digits that are a public key
    /// which the chain knows.
    pub(crate) async fn checked(self, chain: &ChainClient) -> Outcome<AccountId> {
        if let Some(name) = escrow_name(self.id) {
            let why =
                format!("this is the ledger's own account {name}, from which nothing sent can be recovered");
            return Err(Failure::usage(why).hint("nothing was sent; use the payee's address"));
        }
        let owner = AccountId::of(&self.id.0);
        let genesis = chain.genesis();
        let is_used = async |account: AccountId| {
            let found = chain.any().await.ok()?.account(account.into(), None).await.ok()?;
            Some(!found.holdings.is_empty() || found.nonces.iter().any(|nonce| *nonce > 0))
        };
        let mut founders =
            genesis.validators.iter().map(|validator| &validator.key).chain(&genesis.council.keys);
        let is_founder = founders.any(|key| *key == self.id.0);
        if !self.is_address && (is_founder || is_used(owner).await == Some(true)) {
            return Err(
                Failure::usage(BadAddress::KeyAsAccount(owner)).hint("nothing was sent; use the address")
            );
        }
        if !self.is_address
            && std::io::IsTerminal::is_terminal(&std::io::stderr())
            && is_used(self.id).await == Some(false)
        {
            eprintln!(
                "warning: this account is unused, and hexadecimal digits could be a public key; prefer addresses"
            );
        }
        Ok(self.id)
    }
}

pub(crate) fn parse_key(text: &str) -> Result<Hex, String> {
    parse_public_key(text).map(Hex)
}

/// Loads a key as a signer of `account`, or of its own account.
pub(crate) fn load_for(file: &Path, account: Option<AccountId>) -> Outcome<KeyFile> {
    load(file).map(|key| key.for_account(account.unwrap_or(key.account())))
}
