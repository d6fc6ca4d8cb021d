//! The only code that changes balances. Amounts are integers, arithmetic is checked, and every debit has a
//! matching credit or supply change, so an asset's supply always equals the sum of its balances.

use crate::account::Holding;
use crate::asset::Asset;
use crate::fault::Fault;
use crate::ids::{AccountId, AssetId, TransactionId};
use crate::keys;
use crate::state::Overlay;

/// Why a transfer, issue or burn failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MoneyError {
    /// There is no such asset.
    #[error("there is no asset {0}")]
    UnknownAsset(AssetId),
    /// The account's balance is insufficient.
    #[error("insufficient balance: has {has}, needs {wanted} (asset {asset})")]
    TooLittle {
        /// The asset being debited.
        asset: AssetId,
        /// The account's balance, in units.
        has: u64,
        /// The amount requested, in units.
        wanted: u64,
    },
    /// A balance or the supply would exceed `u64::MAX`.
    #[error("a balance or the supply of asset {0} would overflow")]
    Overflow(AssetId),
    /// The ledger's rules forbid the step. Only from protocol 2 on.
    #[error(transparent)]
    Denied(#[from] Fault),
}

/// Returns the id of a module account: an account that a module owns and that is not derived from a key.
pub fn pot(module: u16, name: &str) -> AccountId {
    AccountId(blake3::derive_key(
        "wmall 2026 pot v1",
        &[&module.to_le_bytes(), name.as_bytes()].concat(),
    ))
}

/// Returns the account that collects fees.
pub fn fee_pot() -> AccountId {
    pot(0, "fees")
}

/// Returns an account's holding of an asset, with a zero balance if it never held any.
pub(crate) fn load_holding(state: &Overlay<'_>, account: &AccountId, asset: AssetId) -> Holding {
    state
        .read(&keys::holding(account, asset))
        .unwrap_or(Holding::new(asset))
}

fn update_balance(
    state: &mut Overlay<'_>,
    account: &AccountId,
    other: &AccountId,
    asset: AssetId,
    by: Option<&TransactionId>,
    balance: impl FnOnce(u64) -> Result<u64, MoneyError>,
) -> Result<(), MoneyError> {
    let mut holding = load_holding(state, account, asset);
    holding.changed(balance(holding.balance)?, by, other);
    state.write(keys::holding(account, asset), &holding);
    Ok(())
}

/// Debits an account. The caller must credit the units to another account or lower the supply.
pub(crate) fn debit(
    state: &mut Overlay<'_>,
    from: &AccountId,
    to: &AccountId,
    asset: AssetId,
    units: u64,
    by: Option<&TransactionId>,
) -> Result<(), MoneyError> {
    let less = |has: u64| {
        has.checked_sub(units).ok_or(MoneyError::TooLittle {
            asset,
            has,
            wanted: units,
        })
    };
    update_balance(state, from, to, asset, by, less)
}

/// Credits an account. The caller must have debited the units from another account or raised the supply.
pub(crate) fn credit(
    state: &mut Overlay<'_>,
    to: &AccountId,
    from: &AccountId,
    asset: AssetId,
    units: u64,
    by: Option<&TransactionId>,
) -> Result<(), MoneyError> {
    update_balance(state, to, from, asset, by, |has| {
        has.checked_add(units).ok_or(MoneyError::Overflow(asset))
    })
}

/// Updates an asset's supply. `change` returns `None` on overflow.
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
