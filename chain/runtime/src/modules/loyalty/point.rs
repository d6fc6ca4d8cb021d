//! What the modules share about the asset POINT.
//! docs/business/design/points.md describes the protocol.

use wmall_ledger::fee_pot;

pub use crate::framework::helpers::BPS;
use crate::modules::prelude::*;

/// The id of POINT, once the council has created it.
pub const POINT: Table<(), AssetId> = Table::new(RESERVE_MODULE, "point");
/// Number of decimals of POINT.
pub const POINT_DECIMALS: u8 = 4;

/// Upper bound of the parameters that are amounts: 100 billion POINT.
pub(crate) const MAX_AMOUNT: u64 = 1_000_000_000_000_000;

pub(crate) fn point_asset_id(context: &Context<'_, '_>) -> Outcome<AssetId> {
    context
        .get(&POINT, &())
        .ok_or(crate::reserve::Error::NoPoint.into())
}

/// Pays POINT to the ledger's fee account.
pub(crate) fn pay_fee(context: &mut Context<'_, '_>, from: &AccountId, units: u64) -> Outcome {
    if units > 0 {
        context.transfer((from, &fee_pot()), point_asset_id(context)?, units)?;
    }
    Ok(())
}

/// Returns the units in a part that is an amount of POINT. Internal and unstable.
#[doc(hidden)]
pub fn point_units_in(part: &Part) -> Option<u64> {
    match part {
        Part::Quantity { units, .. } if *part == describe_point_amount(units) => Some(*units),
        _ => None,
    }
}

pub(crate) fn describe_point_amount(units: &u64) -> Part {
    Part::Quantity {
        units: *units,
        decimals: POINT_DECIMALS,
        unit: "POINT".into(),
    }
}
