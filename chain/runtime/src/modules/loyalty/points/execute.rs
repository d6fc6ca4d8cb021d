//! Executes the actions of the points module.

use wmall_ledger::{AssetTerms, MAX_NAME};

use super::error::Error;
use super::state::{Event, ISSUER, MAX_POINTS_DECIMALS, MERCHANTS, NAME, PROGRAMS, Program, program};
use crate::members::{self, Role};
use crate::modules::prelude::*;

/// Issues points that the sender has bought. Only the exchange may call this.
pub(crate) fn issue_bought(context: &mut Context<'_, '_>, merchant: &AccountId, units: u64) -> Outcome {
    call(context, POINTS_MODULE, &(merchant, units))
}

/// Awards the points of a closed order. Only the mall may call this.
pub(crate) fn award_purchase(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    buyer: &AccountId,
    units: u64,
) -> Outcome {
    call(context, POINTS_MODULE, &(merchant, buyer, units))
}

pub(super) fn create(
    context: &mut Context<'_, '_>,
    symbol: String,
    name: String,
    decimals: u8,
    fingerprint: [u8; 32],
) -> Outcome {
    let merchant = members::active(context, &context.sender, Role::Merchant)?.account;
    if program(context, &merchant).is_ok() {
        return Err(Error::HasPoints.into());
    }
    let rule = "points need a name of 1 to 32 bytes without control characters, and at most 8 decimals";
    require(context, is_text(&name, MAX_NAME) && decimals <= MAX_POINTS_DECIMALS, rule)?;
    let issuer = context.pot(ISSUER);
    let asset = context.create_asset(name, decimals, issuer).ok_or(Code::Overflow)?;
    context.set_terms(asset, &AssetTerms { symbol, cap: None, freezable: false })?;
    context.allow_reclaim(asset)?;
    context.put(&PROGRAMS, &merchant, &Program { merchant, asset, decimals, fingerprint, held: 0, debt: 0 });
    context.put(&MERCHANTS, &Position(asset.0.into()), &merchant);
    emit(context, NAME, &Event::Created { merchant, asset });
    Ok(())
}
