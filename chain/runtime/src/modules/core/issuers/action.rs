//! Actions of the issuers module, and their descriptions.

use wmall_ledger::AssetTerms;

use crate::modules::prelude::*;

/// The module's name, which is the topic of its events.
pub(super) const NAME: &str = "issuers";

/// An action of the issuers module. All but `Create` must be sent by the asset's issuer.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "IssuersAction")]
#[non_exhaustive]
pub enum Act {
    /// Creates an asset with the sender as its issuer.
    Create {
        /// Display name: 1 to [`MAX_NAME`](wmall_ledger::MAX_NAME) characters, without control characters.
        name: String,
        /// Number of decimal places for display, at most [`MAX_DECIMALS`](crate::assets::MAX_DECIMALS).
        decimals: u8,
        /// The asset's symbol, its maximum supply, and whether its issuer may freeze accounts.
        terms: AssetTerms,
    },
    /// Gives a symbol to an asset that has none. Such an asset has no cap and is not freezable.
    SetSymbol {
        /// The asset.
        asset: AssetId,
        /// Its symbol.
        symbol: String,
    },
    /// Makes another account the issuer.
    SetIssuer {
        /// The asset.
        asset: AssetId,
        /// The new issuer.
        issuer: AccountId,
    },
    /// Stops an account from spending a freezable asset, or allows it again.
    Freeze {
        /// The asset.
        asset: AssetId,
        /// The account concerned.
        account: AccountId,
        /// Whether the account is frozen from now on.
        frozen: bool,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(ISSUERS_MODULE, self)
    }
}

#[derive(Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "IssuersEvent")]
pub(crate) enum Event {
    /// An asset was created, or got its symbol.
    Defined { asset: AssetId, symbol: String },
    /// An asset has a new issuer.
    IssuerChanged { asset: AssetId, issuer: AccountId },
    /// An issuer has frozen or unfrozen an account.
    Frozen {
        asset: AssetId,
        account: AccountId,
        frozen: bool,
    },
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Create { name, terms, .. } => {
                say!(
                    "[Create|Created] the asset {symbol} ({name})",
                    symbol = &terms.symbol,
                    name
                )
            }
            Self::SetSymbol { asset, symbol } => {
                say!("Set the symbol of {asset} to {symbol}", asset, symbol)
            }
            Self::SetIssuer { asset, issuer } => {
                say!("Set the issuer of {asset} to {issuer}", asset, issuer)
            }
            Self::Freeze {
                asset,
                account,
                frozen: true,
            } => {
                say!("[Freeze|Froze] {asset} of {account}", asset, account)
            }
            Self::Freeze { asset, account, .. } => {
                say!("[Unfreeze|Unfroze] {asset} of {account}", asset, account)
            }
        }
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::SetIssuer {
                issuer: account, ..
            }
            | Self::Freeze { account, .. } => vec![account],
            Self::Create { .. } | Self::SetSymbol { .. } => Vec::new(),
        }
    }

    fn needs_permit(&self) -> bool {
        matches!(self, Self::Create { .. })
    }
}
