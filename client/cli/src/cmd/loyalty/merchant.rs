//! Arguments that name a merchant, its member numbers and quantities.

use wmall_chain_api::MemberSecret;
use wmall_chain_runtime::point::POINT_DECIMALS;
use wmall_chain_runtime::points::Program;

use crate::cmd::chain::amount::parse_symbol;
use crate::cmd::chain::prelude::*;

/// A merchant on the command line: the symbol of its points, or its address, id or key file.
#[derive(Debug, Clone)]
pub(crate) enum MerchantArg {
    Symbol(String),
    Account(AccountArg),
}

impl std::str::FromStr for MerchantArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse_symbol(text)
            .map(Self::Symbol)
            .or_else(|_| parse_account(text).map(Self::Account))
    }
}

impl MerchantArg {
    pub(crate) async fn resolve_account(&self, chain: &ChainClient) -> Outcome<AccountId> {
        match self {
            Self::Symbol(symbol) => Ok(chain.merchant_by_symbol(symbol).await?),
            Self::Account(account) => account_id_of(account.clone()),
        }
    }

    pub(crate) async fn fetch_points_program(&self, chain: &ChainClient) -> Outcome<Program> {
        Ok(chain.points(&self.resolve_account(chain).await?).await?)
    }
}

/// Returns the named merchant, or else the key's own account.
pub(crate) async fn resolve_merchant_account(
    chain: &ChainClient,
    named: Option<&MerchantArg>,
    key: Option<&KeyFile>,
) -> Outcome<AccountId> {
    match (named, key) {
        (Some(named), _) => named.resolve_account(chain).await,
        (None, Some(key)) => Ok(key.account()),
        (None, None) => {
            Err(Failure::usage("no merchant is given")
                .hint("add --merchant, or the merchant's --key"))
        }
    }
}

/// Returns the points program of the merchant that [`resolve_merchant_account`] selects.
pub(crate) async fn resolve_points_program(
    chain: &ChainClient,
    named: Option<&MerchantArg>,
    key: Option<&KeyFile>,
) -> Outcome<Program> {
    let merchant = resolve_merchant_account(chain, named, key).await?;
    let hint = "staff and customers name the merchant with --merchant; a merchant starts with `wmall points create`";

    let found = chain.points(&merchant).await;
    found.map_err(|error| Failure::from(error).hint_for("not_found", hint))
}

/// The options of a command that a merchant or its staff signs.
#[derive(Debug, Args)]
pub(crate) struct MerchantActionArgs {
    /// Symbol of the merchant's points, or its address. [default: the account of --key]
    #[arg(long, env = "WMALL_MERCHANT")]
    merchant: Option<MerchantArg>,
    #[command(flatten)]
    pub(crate) execute: ExecuteArgs,
}

impl MerchantActionArgs {
    pub(crate) fn load_signing_key(&self) -> Outcome<KeyFile> {
        self.execute.load_signing_key()
    }

    pub(crate) async fn resolve_merchant(&self, chain: &ChainClient) -> Outcome<AccountId> {
        resolve_merchant_account(
            chain,
            self.merchant.as_ref(),
            Some(&self.load_signing_key()?),
        )
        .await
    }

    pub(crate) async fn fetch_points_program(&self, chain: &ChainClient) -> Outcome<Program> {
        resolve_points_program(
            chain,
            self.merchant.as_ref(),
            Some(&self.load_signing_key()?),
        )
        .await
    }
}

/// The option that gives a staff key the secret for member numbers.
#[derive(Debug, Default, Args)]
pub(crate) struct MemberSecretArgs {
    /// File from `wmall points secret`. [default: derived from --key, which must then be the merchant's]
    #[arg(long, value_name = "FILE", env = "WMALL_MEMBER_SECRET")]
    member_secret: Option<PathBuf>,
}

impl MemberSecretArgs {
    /// Loads the member secret, with which the merchant hashes its customers' member numbers. Fails
    /// unless it matches the fingerprint that the merchant's points program has on the chain.
    pub(crate) fn load_verified(
        &self,
        program: &Program,
        key: Option<&KeyFile>,
    ) -> Outcome<MemberSecret> {
        self.load_unverified(key)?.filter(|secret| secret.fingerprint() == program.fingerprint).ok_or_else(|| {
            let why = match &self.member_secret {
                Some(file) => format!("{} is not this merchant's member secret", file.display()),
                None => "member numbers need the merchant's key or its member secret, and after `points rotate-secret` \
                         the new secret".into(),
            };
            Failure::with_error_code("wrong_secret", why).hint(
                "pass --member-secret with the file from the last `wmall points rotate-secret` or, if there was none, from \
                 `wmall points secret`; if it is lost, run `wmall points rotate-secret --lost-secret`",
            )
        })
    }

    /// Loads the secret from `--member-secret`, or else derives it from `key`.
    pub(crate) fn load_unverified(&self, key: Option<&KeyFile>) -> Outcome<Option<MemberSecret>> {
        let saved = self
            .member_secret
            .as_deref()
            .map(MemberSecret::load)
            .transpose();
        Ok(saved
            .map_err(|e| Failure::local("cannot load the member secret", &e))?
            .or(key.map(MemberSecret::of)))
    }
}

pub(crate) fn parse_member_number(text: &str) -> Result<String, String> {
    Ok(wmall_till::member_number(text)?
        .ok_or("this stands for no member")?
        .into())
}

/// Parses an amount of POINT.
pub(crate) fn parse_point_amount(text: &str) -> Result<u64, String> {
    parse_amount(text, POINT_DECIMALS).map_err(|failure| failure.reason().into())
}

/// Parses a percentage below 100 into basis points.
pub(crate) fn parse_percent_as_bps(text: &str) -> Result<u16, String> {
    let bps = parse_amount(text.trim_end_matches('%'), 2)
        .ok()
        .filter(|bps| *bps < 10_000);
    bps.map(|bps| bps as u16)
        .ok_or_else(|| "write a percentage below 100 with at most two decimals, such as 0.5".into())
}

/// Formats units of POINT.
pub(crate) fn format_point_amount(units: impl Into<i128>) -> String {
    let units = units.into();
    let sign = if units < 0 { "-" } else { "" };
    format!(
        "{sign}{}",
        show_amount(
            units.unsigned_abs().try_into().unwrap_or(u64::MAX),
            POINT_DECIMALS
        )
    )
}
