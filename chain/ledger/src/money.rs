//! The only code that changes balances. Units are whole, sums are checked, and what one account loses another
//! one gets, so an asset's supply is always the sum of its balances.

use crate::account::Holding;
use crate::asset::Asset;
use crate::ids::{AccountId, AssetId, TransactionId};
use crate::keys;
use crate::state::Overlay;

/// Why no money moved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MoneyError {
    /// There is no such asset.
    #[error("there is no asset {0}")]
    UnknownAsset(AssetId),
    /// The account has less than that.
    #[error("insufficient balance: has {has}, needs {wanted} (asset {asset})")]
    TooLittle {
        /// The asset.
        asset: AssetId,
        /// Its units.
        has: u64,
        /// Those asked for.
        wanted: u64,
    },
    /// There would be more units than can be counted.
    #[error("a balance or the supply of asset {0} would overflow")]
    Overflow(AssetId),
}

/// An account without a key, which a module owns.
pub fn pot(module: u16, name: &str) -> AccountId {
    AccountId(blake3::derive_key("wmall 2026 pot v1", &[&module.to_le_bytes(), name.as_bytes()].concat()))
}

/// An account's balance of an asset.
pub(crate) fn holding(state: &Overlay<'_>, account: &AccountId, asset: AssetId) -> Holding {
    state.read(&keys::holding(account, asset)).unwrap_or(Holding::new(asset))
}

fn change(
    state: &mut Overlay<'_>,
    (account, other): (&AccountId, &AccountId),
    asset: AssetId,
    by: Option<&TransactionId>,
    balance: impl FnOnce(u64) -> Result<u64, MoneyError>,
) -> Result<(), MoneyError> {
    let mut holding = holding(state, account, asset);
    holding.changed(balance(holding.balance)?, by, other);
    state.write(keys::holding(account, asset), &holding);
    Ok(())
}

/// Takes units from an account. The caller gives them to others, or lowers the supply.
pub(crate) fn take(
    state: &mut Overlay<'_>,
    (from, to): (&AccountId, &AccountId),
    (asset, units): (AssetId, u64),
    by: Option<&TransactionId>,
) -> Result<(), MoneyError> {
    let less = |has: u64| has.checked_sub(units).ok_or(MoneyError::TooLittle { asset, has, wanted: units });
    change(state, (from, to), asset, by, less)
}

/// Gives units to an account, which were taken from others or raised the supply.
pub(crate) fn give(
    state: &mut Overlay<'_>,
    (to, from): (&AccountId, &AccountId),
    (asset, units): (AssetId, u64),
    by: Option<&TransactionId>,
) -> Result<(), MoneyError> {
    change(state, (to, from), asset, by, |has| has.checked_add(units).ok_or(MoneyError::Overflow(asset)))
}

/// Changes how many units of an asset there are.
pub(crate) fn change_supply(
    state: &mut Overlay<'_>,
    asset: AssetId,
    change: impl FnOnce(u64) -> Option<u64>,
) -> Result<(), MoneyError> {
    let key = keys::asset(asset);
    let known: Asset = state.read(&key).ok_or(MoneyError::UnknownAsset(asset))?;
    let supply = change(known.supply).ok_or(MoneyError::Overflow(asset))?;
    state.write(key, &Asset { supply, ..known });
    Ok(())
}
