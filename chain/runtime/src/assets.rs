//! The assets module: creates assets, and issues, burns and transfers their units.

use std::fmt;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::Serialize;
use wmall_ledger::json::{Decimal, DecimalPairs};
use wmall_ledger::{AccountId, AssetId, Body, Context, MAX_NAME, Reader, StateError, encode, pot};
use wmall_rbft::Time;

use crate::codes::{Code, Failure};
use crate::module::{Module, NoQuery, NoSection, body};

/// Maximum number of recipients of one transfer.
pub const MAX_OUTPUTS: usize = 256;
/// How far in the future a transfer may be scheduled, in milliseconds: about ten years.
pub const MAX_AHEAD_MS: u64 = 10 * 366 * 86_400_000;
/// Maximum number of decimal places of an asset.
pub const MAX_DECIMALS: u8 = 18;
const SCHEDULED: &str = "scheduled";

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
        /// Display name, 1 to [`MAX_NAME`] bytes long.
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
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        body::<Assets>(self)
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
            Self::Issue { asset, to, units } => write!(f, "{units} new units of asset {asset} for {to}"),
            Self::Schedule { asset, to, units, .. } => {
                write!(f, "{units} units of asset {asset} to {to}, later")
            }
            Self::Burn { asset, units } => write!(f, "{units} units of asset {asset} burnt"),
        }
    }
}

/// Returns the module account that holds the units of scheduled transfers until they are due.
pub(crate) fn scheduled() -> AccountId {
    pot(Assets::NUMBER, SCHEDULED)
}

/// The data of the event `asset-created`.
#[derive(Encode, Decode, Serialize, JsonSchema)]
pub(crate) struct AssetCreated {
    asset: AssetId,
}

pub(crate) struct Assets;

impl Module for Assets {
    const NUMBER: u16 = 1;
    const NAME: &'static str = "assets";
    const SINCE: u16 = 1;
    const HAS_TOPICS: bool = true;

    type Act = Act;
    type Due = (AssetId, AccountId, u64);
    type Event = AssetCreated;
    type Query = NoQuery;
    type Response = ();
    type Section = NoSection;

    fn query(query: NoQuery, _: Reader<'_>) -> Result<(), StateError> {
        match query {}
    }

    fn describe(act: &Act) -> String {
        act.to_string()
    }

    fn needs_permit(act: &Act) -> bool {
        matches!(act, Act::Create { .. })
    }

    fn outgoing(act: &Act, of: AssetId) -> u64 {
        match act {
            Act::Transfer { asset, outputs } if *asset == of => {
                outputs.iter().fold(0, |sum, (_, units)| sum.saturating_add(*units))
            }
            Act::Burn { asset, units } | Act::Schedule { asset, units, .. } if *asset == of => *units,
            _ => 0,
        }
    }

    fn named(act: Act) -> Vec<AccountId> {
        match act {
            Act::Transfer { outputs, .. } => outputs.into_iter().map(|(to, _)| to).collect(),
            Act::Issue { to, .. } | Act::Schedule { to, .. } => vec![to],
            Act::Create { .. } | Act::Burn { .. } => Vec::new(),
        }
    }

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        let sender = context.sender;
        match act {
            Act::Transfer { asset, outputs } => {
                let fine = (1..=MAX_OUTPUTS).contains(&outputs.len());
                if !fine || outputs.iter().any(|(_, units)| *units == 0) {
                    let reason = format!(
                        "a transfer needs 1 to {MAX_OUTPUTS} recipients, each receiving at least 1 unit"
                    );
                    return Err(context.reject(Code::OutOfBounds, reason).into());
                }
                outputs.iter().try_for_each(|(to, units)| context.transfer((&sender, to), asset, *units))?;
            }
            Act::Create { name, decimals } => {
                if !(1..=MAX_NAME).contains(&name.len()) || decimals > MAX_DECIMALS {
                    return Err(Code::OutOfBounds.into());
                }
                let id = context.create_asset(name, decimals, sender).ok_or(Code::Overflow)?;
                context.emit("asset-created".into(), encode(&AssetCreated { asset: id }));
            }
            Act::Issue { asset, to, units } => {
                let known = context.asset(asset).ok_or(Code::UnknownAsset)?;
                if known.issuer != sender {
                    return Err(Code::NotIssuer.into());
                }
                if units == 0 {
                    return Err(Code::OutOfBounds.into());
                }
                context.issue(&to, asset, units)?;
            }
            Act::Burn { asset, units } => {
                if units == 0 {
                    return Err(Code::OutOfBounds.into());
                }
                context.burn(&sender, asset, units)?;
            }
            Act::Schedule { asset, to, units, at_ms } => {
                let ahead = at_ms.saturating_sub(context.time.0);
                if units == 0 || !(1..=MAX_AHEAD_MS).contains(&ahead) {
                    let reason =
                        "a scheduled transfer needs at least 1 unit and a time within the next ten years";
                    return Err(context.reject(Code::OutOfBounds, reason).into());
                }
                context.check_account(&to)?;
                context.transfer((&sender, &scheduled()), asset, units)?;
                context.schedule(Time(at_ms), encode(&(asset, to, units)));
            }
        }
        Ok(())
    }

    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        let (asset, to, units) = due;
        let pot = context.pot(SCHEDULED);
        Ok(context.transfer((&pot, &to), asset, units)?)
    }
}
