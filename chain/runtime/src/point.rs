//! What the modules of the points protocol share: their numbers, the asset POINT, and checked arithmetic.
//! docs/design/points.md describes the protocol.

use wmall_ledger::{
    AccountId, AssetId, Context, ModuleParameter, Position, Reader, StateError, Table, fee_pot,
};

use crate::codes::{Code, Failure};

pub(crate) const MEMBERS_MODULE: u16 = 8;
pub(crate) const POINTS_MODULE: u16 = 9;
pub(crate) const RESERVE_MODULE: u16 = 10;
pub(crate) const EXCHANGE_MODULE: u16 = 11;
pub(crate) const SETTLEMENT_MODULE: u16 = 12;
pub(crate) const MALL_MODULE: u16 = 17;

/// The id of POINT, once the council has created it.
pub const POINT: Table<(), AssetId> = Table::new(RESERVE_MODULE, "point");
/// Number of decimals of POINT.
pub const POINT_DECIMALS: u8 = 4;
/// The whole, in basis points.
pub const BPS: u64 = 10_000;

pub(crate) const NO_POINT: Failure = Failure(1000);
pub(crate) const DAY_S: u64 = 86_400;
pub(crate) const DAY_MS: u64 = 86_400_000;
/// Upper bound of the parameters that are amounts: 100 billion POINT.
pub(crate) const MAX_AMOUNT: u64 = 1_000_000_000_000_000;
/// Maximum number of items in the response to a query.
pub(crate) const PAGE: usize = 256;
pub(crate) const AMOUNT_RULE: &str = "the amount must be at least 1 unit";

pub(crate) const fn parameter(
    name: &'static str,
    about: &'static str,
    default: u64,
    range: (u64, u64),
) -> ModuleParameter {
    ModuleParameter { name, about, default, range, since: 2 }
}

pub(crate) fn point(context: &Context<'_, '_>) -> Result<AssetId, Failure> {
    context.get(&POINT, &()).ok_or(NO_POINT)
}

/// Returns the time that lies a parameter's number of seconds after the current block.
pub(crate) fn after(context: &Context<'_, '_>, seconds: &ModuleParameter) -> u64 {
    context.time.plus(context.parameter(seconds).saturating_mul(1000)).0
}

/// Pays POINT to the ledger's fee account.
pub(crate) fn pay_fee(context: &mut Context<'_, '_>, from: &AccountId, units: u64) -> Result<(), Failure> {
    if units > 0 {
        context.transfer((from, &fee_pot()), point(context)?, units)?;
    }
    Ok(())
}

/// Formats units with these decimals as an amount of POINT, for a message.
pub(crate) fn shown(units: u64, decimals: u8) -> String {
    let digits = format!("{units:0>width$}", width = usize::from(decimals).saturating_add(1));
    let (whole, fraction) = digits.split_at(digits.len().saturating_sub(decimals.into()));
    format!("{} POINT", format!("{whole}.{fraction}").trim_end_matches('0').trim_end_matches('.'))
}

pub(crate) fn add(one: u64, other: u64) -> Result<u64, Failure> {
    one.checked_add(other).ok_or(Code::Overflow.into())
}

pub(crate) fn sum(all: impl IntoIterator<Item = u64>) -> u128 {
    all.into_iter().fold(0, |sum, units| sum.saturating_add(units.into()))
}

pub(crate) fn balance(state: Reader<'_>, account: &AccountId, asset: AssetId) -> Result<u128, StateError> {
    Ok(state.holding(account, asset)?.map_or(0, |held| held.balance.into()))
}

/// Returns the position of an item within a group, such as a merchant's staff. Only 96 bits of `item` count.
pub(crate) fn position(group: u32, item: u128) -> Position {
    Position(u128::from(group) << 96 | item & u128::MAX >> 32)
}

/// Returns the positions of a group's items, starting at `item`.
pub(crate) fn positions(group: u32, item: u64) -> std::ops::RangeInclusive<u128> {
    position(group, item.into()).0..=position(group, u128::MAX).0
}

/// Adds `units` to a day's total, which restarts each UTC day. Returns false if that exceeds `limit`.
pub(crate) fn count_today((day, used): (&mut u64, &mut u64), now_ms: u64, units: u64, limit: u64) -> bool {
    if *day != now_ms / DAY_MS {
        (*day, *used) = (now_ms / DAY_MS, 0);
    }
    used.checked_add(units).filter(|total| *total <= limit).map(|total| *used = total).is_some()
}
