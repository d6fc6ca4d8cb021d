//! Actions of the assets module, and their descriptions.

use std::fmt;

use wmall_ledger::json::DecimalPairs;

use crate::modules::prelude::*;

/// Maximum number of recipients of one transfer.
pub const MAX_OUTPUTS: usize = 256;
/// How far in the future a transfer may be scheduled, in milliseconds: about ten years.
pub const MAX_AHEAD_MS: u64 = 10 * 366 * 86_400_000;
/// Maximum number of decimal places of an asset.
pub const MAX_DECIMALS: u8 = 18;

/// An action of the assets module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "AssetsAction")]
pub enum Act {
    /// Transfers units from the sender to one or more recipients, atomically.
    Transfer {
        /// The asset to transfer.
        asset: AssetId,
        /// Recipients and amounts: 1 to [`MAX_OUTPUTS`] entries of at least 1 unit each.
        #[serde(with = "DecimalPairs")]
        outputs: Vec<(AccountId, u64)>,
    },
    /// Creates an asset with the sender as its issuer. An `asset-created` event carries the new asset's id.
    Create {
        /// Display name, 1 to [`MAX_NAME`](wmall_ledger::MAX_NAME) characters long.
        name: String,
        /// Number of decimal places for display, at most 18.
        decimals: u8,
    },
    /// Issues new units to an account. Only the asset's issuer may do this.
    Issue {
        /// The asset to issue.
        asset: AssetId,
        /// The account that receives the units.
        to: AccountId,
        /// Number of units to issue, at least 1.
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// Destroys units from the sender's balance.
    Burn {
        /// The asset to burn.
        asset: AssetId,
        /// Number of units to burn, at least 1.
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// Debits the sender now, and credits the recipient at a later time. An example is loyalty points that
    /// become available when the return period ends.
    Schedule {
        /// The asset to transfer.
        asset: AssetId,
        /// The account that receives the units.
        to: AccountId,
        /// Number of units to transfer, at least 1.
        #[serde(with = "Decimal")]
        units: u64,
        /// Earliest block time at which the recipient is credited, in milliseconds since the Unix epoch. Must
        /// be in the future, by at most [`MAX_AHEAD_MS`].
        at_ms: u64,
    },
    /// Cancels the sender's scheduled transfer, and returns its units. `at_ms` is the time at which it is due.
    Cancel {
        /// The transaction that scheduled the transfer.
        transaction: TransactionId,
        /// Milliseconds since the Unix epoch.
        at_ms: u64,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(ASSETS_MODULE, self)
    }

    /// Decodes a body if it is an action of this module.
    pub fn of(body: &Body) -> Option<Self> {
        decode_module_action(ASSETS_MODULE, body)
    }
}

impl fmt::Display for Act {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Transfer { asset, outputs } => match outputs.as_slice() {
                [(to, units)] => write!(f, "{units} units of asset {asset} to {to}"),
                several => write!(f, "units of asset {asset} to {} accounts", several.len()),
            },
            Self::Create { name, .. } => write!(f, "a new asset, {name:?}"),
            Self::Issue { asset, to, units } => {
                write!(f, "{units} new units of asset {asset} for {to}")
            }
            Self::Schedule {
                asset, to, units, ..
            } => {
                write!(f, "{units} units of asset {asset} to {to}, later")
            }
            Self::Burn { asset, units } => write!(f, "{units} units of asset {asset} burnt"),
            Self::Cancel { .. } => f.write_str("a scheduled transfer cancelled"),
        }
    }
}

/// The data of the event `asset-created`.
#[derive(Encode, Decode, Serialize, JsonSchema)]
pub(crate) struct AssetCreated {
    pub(super) asset: AssetId,
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Transfer { asset, outputs } => {
                let total = outputs
                    .iter()
                    .map(|(_, units)| *units)
                    .fold(0, u64::saturating_add);
                let to: Part = match outputs[..] {
                    [(to, _)] => to.into(),
                    _ => message!("{count} accounts", count = outputs.len()).into(),
                };
                say!(
                    "[Send|Sent] {amount} to {to}",
                    amount = describe_amount(asset, &total),
                    to
                )
            }
            Self::Create { name, .. } => say!("[Create|Created] the asset {name}", name),
            Self::Issue { asset, to, units } => {
                say!(
                    "[Issue|Issued] {amount} to {to}",
                    amount = describe_amount(asset, units),
                    to
                )
            }
            Self::Burn { asset, units } => {
                say!(
                    "[Burn|Burnt] {amount}",
                    amount = describe_amount(asset, units)
                )
            }
            Self::Schedule {
                asset,
                to,
                units,
                at_ms,
            } => {
                let time = Time(*at_ms);
                say!(
                    "[Send|Sent] {amount} to {to}, payable on {time}",
                    amount = describe_amount(asset, units),
                    to,
                    time
                )
            }
            Self::Cancel { transaction, .. } => {
                say!(
                    "[Cancel|Cancelled] the scheduled transfer {id}",
                    id = transaction.0
                )
            }
        }
    }

    fn needs_permit(&self) -> bool {
        matches!(self, Self::Create { .. })
    }

    fn outgoing(&self, of: AssetId) -> u64 {
        match self {
            Self::Transfer { asset, outputs } if *asset == of => outputs
                .iter()
                .fold(0, |sum, (_, units)| sum.saturating_add(*units)),
            Self::Burn { asset, units } | Self::Schedule { asset, units, .. } if *asset == of => {
                *units
            }
            _ => 0,
        }
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::Transfer { outputs, .. } => outputs.into_iter().map(|(to, _)| to).collect(),
            Self::Issue { to, .. } | Self::Schedule { to, .. } => vec![to],
            Self::Create { .. } | Self::Cancel { .. } | Self::Burn { .. } => Vec::new(),
        }
    }

    fn summary(&self) -> String {
        self.to_string()
    }

    fn visibility(&self) -> Option<Visibility> {
        let Self::Transfer { outputs, .. } = self else {
            return None;
        };
        Some(Visibility {
            audience: Audience::Auditors,
            is_batch: outputs.len() > 1,
        })
    }

    fn since(&self) -> u16 {
        if matches!(self, Self::Cancel { .. }) {
            4
        } else {
            0
        }
    }
}
