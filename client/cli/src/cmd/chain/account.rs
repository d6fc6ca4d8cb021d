//! Command-line arguments that identify an account or its signing key.

use wmall_chain_api::{ChainApiClient, parse_public_key};
use wmall_chain_runtime::{account_name, wmall};
use wmall_ledger::{BadAddress, fee_pot};

use super::protected_key::{open_public_key, open_signing_key};
use crate::cmd::prelude::*;

/// The option that selects the signing key.
#[derive(Debug, Args)]
pub(crate) struct SignArgs {
    /// File with the secret key to sign with, as created by `chain key new`.
    #[arg(long, value_name = "FILE", env = "WMALL_KEY")]
    pub(crate) key: PathBuf,
}

/// An account, given by its address, its id or the path of its key file.
#[derive(Debug, Clone)]
pub(crate) enum AccountArg {
    /// The account's id, parsed from an address or from hexadecimal digits.
    Name(Hex),
    Key(PathBuf),
}

/// Opens a key of any kind, in order to act for its account.
pub(crate) fn load_key_file(file: &Path) -> Outcome<KeyFile> {
    Ok(open_signing_key(file)?.to_account_key()?)
}

/// Returns the account's id, loading its key file if necessary.
pub(crate) fn account_id_of(account: AccountArg) -> Outcome<AccountId> {
    Ok(match account {
        AccountArg::Name(id) => AccountId(id.0),
        AccountArg::Key(file) => open_public_key(&file)?.account(),
    })
}

/// Parses an account given as an address, an account id or the path of a key file.
///
/// Text that looks like an address but is invalid is an error, unless a file has that path. Any
/// other text is taken as a path.
pub(crate) fn parse_account(text: &str) -> Result<AccountArg, String> {
    match text.parse::<AccountId>() {
        Ok(id) => Ok(AccountArg::Name(id.into())),
        Err(why) if matches!(why, BadAddress::Malformed(_)) || Path::new(text).exists() => {
            Ok(AccountArg::Key(text.into()))
        }
        Err(why) => Err(why.to_string()),
    }
}

/// Formats an account for display: its address or, for one of the ledger's built-in accounts, its
/// name in parentheses.
pub(crate) fn format_account(id: impl Into<Hex>) -> String {
    let id = AccountId(id.into().0);
    account_name(&id).map_or_else(
        || id.address(),
        |name| format!("({})", name.trim_start_matches("the ")),
    )
}

/// An account that is to receive funds or rights.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Recipient {
    id: AccountId,
    /// Whether the account was given as an address. Unlike hexadecimal digits, an address cannot be
    /// confused with a public key.
    is_address: bool,
}

impl std::str::FromStr for Recipient {
    type Err = BadAddress;

    fn from_str(text: &str) -> Result<Self, BadAddress> {
        let id: AccountId = text.parse()?;
        Ok(Self {
            id,
            is_address: text.trim().eq_ignore_ascii_case(&id.address()),
        })
    }
}

impl Recipient {
    /// Returns the account id, after checking for mistakes that would lose funds. Rejects the
    /// ledger's escrow accounts, and a known public key that was given in place of an account id.
    pub(crate) async fn checked_account_id(self, chain: &ChainClient) -> Outcome<AccountId> {
        if let Some(name) =
            account_name(&self.id).filter(|_| ![fee_pot(), wmall::treasury()].contains(&self.id))
        {
            let why = format!(
                "this is the ledger's own account ({name}), from which nothing sent can be recovered"
            );
            return Err(Failure::usage(why).hint("nothing was sent; use the payee's address"));
        }

        // A public key and an account id look alike in hexadecimal. If the user gave a public key
        // by mistake, this is the account that they meant.
        let owner = AccountId::of(&self.id.0);
        let genesis = chain.genesis();
        let is_used = async |account: AccountId| {
            let found = chain
                .any()
                .await
                .ok()?
                .account(account.into(), None)
                .await
                .ok()?;
            Some(!found.holdings.is_empty() || found.nonces.iter().any(|nonce| *nonce > 0))
        };

        let mut founders = genesis
            .validators
            .iter()
            .map(|validator| &validator.key)
            .chain(&genesis.council.keys);
        let is_founder = founders.any(|key| *key == self.id.0);
        if !self.is_address && (is_founder || is_used(owner).await == Some(true)) {
            return Err(Failure::usage(BadAddress::KeyAsAccount(owner))
                .hint("nothing was sent; use the address"));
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

/// Loads a key file, to sign for `account`. With `None`, the key signs for its own account.
pub(crate) fn load_key_for_account(file: &Path, account: Option<AccountId>) -> Outcome<KeyFile> {
    load_key_file(file).map(|key| key.for_account(account.unwrap_or(key.account())))
}
