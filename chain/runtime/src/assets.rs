//! Assets and the units that accounts have of them.

use std::fmt;

use bincode::{Decode, Encode};
use wmall_ledger::{AccountId, AssetId, Body, Context, MAX_NAME, decode, encode, pot};
use wmall_rbft::Time;

use crate::{Code, Module, body};

/// Accounts that one transfer may go to.
pub const MAX_OUTPUTS: usize = 256;
/// How far ahead units may be scheduled: ten years.
pub const MAX_AHEAD_MS: u64 = 10 * 366 * 86_400_000;
/// The most digits behind the point.
const MAX_DECIMALS: u8 = 18;

/// The words of this module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Act {
    /// Moves units from the sender to others: all of it or none.
    Transfer {
        /// Of which asset.
        asset: AssetId,
        /// To whom, and how many; 1 to [`MAX_OUTPUTS`], none of 0 units.
        outputs: Vec<(AccountId, u64)>,
    },
    /// Makes an asset that the sender may issue. An event names its number.
    Create {
        /// 1 to [`MAX_NAME`] bytes.
        name: String,
        /// Digits behind the point when it is shown, 18 at most.
        decimals: u8,
    },
    /// Makes units for an account. The issuer's alone.
    Issue {
        /// Of which asset.
        asset: AssetId,
        /// For whom.
        to: AccountId,
        /// How many.
        units: u64,
    },
    /// Destroys units that the sender has.
    Burn {
        /// Of which asset.
        asset: AssetId,
        /// How many.
        units: u64,
    },
    /// Takes units from the sender now, and gives them to another account at a time: points that count once
    /// goods can't be returned any more.
    Schedule {
        /// Of which asset.
        asset: AssetId,
        /// To whom.
        to: AccountId,
        /// How many.
        units: u64,
        /// The earliest block time at which they are there, in milliseconds since the Unix epoch: later than
        /// now, by [`MAX_AHEAD_MS`] at most.
        at_ms: u64,
    },
}

impl Act {
    /// As the body of a transaction.
    pub fn body(&self) -> Body {
        body::<Assets>(self)
    }

    /// Returns the units of `of` that the act takes from its sender.
    pub(crate) fn outgoing(&self, of: AssetId) -> u64 {
        match self {
            Self::Transfer { asset, outputs } if *asset == of => {
                outputs.iter().fold(0, |sum, (_, units)| sum.saturating_add(*units))
            }
            Self::Burn { asset, units } | Self::Schedule { asset, units, .. } if *asset == of => *units,
            _ => 0,
        }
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

/// The account that has all units which wait for their time.
pub(crate) fn scheduled() -> AccountId {
    pot(Assets::NUMBER, "scheduled")
}

pub(crate) struct Assets;

impl Module for Assets {
    const NUMBER: u16 = 1;
    type Act = Act;

    fn named(act: Act) -> Vec<AccountId> {
        match act {
            Act::Transfer { outputs, .. } => outputs.into_iter().map(|(to, _)| to).collect(),
            Act::Issue { to, .. } | Act::Schedule { to, .. } => vec![to],
            Act::Create { .. } | Act::Burn { .. } => Vec::new(),
        }
    }

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Code> {
        let sender = context.sender;
        match act {
            Act::Transfer { asset, outputs } => {
                let fine = (1..=MAX_OUTPUTS).contains(&outputs.len());
                if !fine || outputs.iter().any(|(_, units)| *units == 0) {
                    let reason = format!(
                        "a transfer needs 1 to {MAX_OUTPUTS} recipients, each receiving at least 1 unit"
                    );
                    return Err(context.reject(Code::OutOfBounds, reason));
                }
                outputs.iter().try_for_each(|(to, units)| context.transfer((&sender, to), asset, *units))?;
            }
            Act::Create { name, decimals } => {
                if !(1..=MAX_NAME).contains(&name.len()) || decimals > MAX_DECIMALS {
                    return Err(Code::OutOfBounds);
                }
                let id = context.create_asset(name, decimals, sender).ok_or(Code::Overflow)?;
                context.emit("asset-created".into(), encode(&id));
            }
            Act::Issue { asset, to, units } => {
                let known = context.asset(asset).ok_or(Code::UnknownAsset)?;
                if known.issuer != sender {
                    return Err(Code::NotIssuer);
                }
                if units == 0 {
                    return Err(Code::OutOfBounds);
                }
                context.issue(&to, asset, units)?;
            }
            Act::Burn { asset, units } => {
                if units == 0 {
                    return Err(Code::OutOfBounds);
                }
                context.burn(&sender, asset, units)?;
            }
            Act::Schedule { asset, to, units, at_ms } => {
                let ahead = at_ms.saturating_sub(context.time.0);
                if units == 0 || !(1..=MAX_AHEAD_MS).contains(&ahead) {
                    let reason =
                        "a scheduled transfer needs at least 1 unit and a time within the next ten years";
                    return Err(context.reject(Code::OutOfBounds, reason));
                }
                context.transfer((&sender, &scheduled()), asset, units)?;
                context.schedule(Time(at_ms), encode(&(asset, to, units)));
            }
        }
        Ok(())
    }

    fn run_due(payload: &[u8], context: &mut Context<'_, '_>) -> Result<(), Code> {
        let (asset, to, units): (AssetId, AccountId, u64) = decode(payload).map_err(|_| Code::Malformed)?;
        Ok(context.transfer((&scheduled(), &to), asset, units)?)
    }
}
