//! Executes the actions of the reserve module.

use wmall_ledger::AssetTerms;

use super::basket::MAX_LISTINGS;
use super::error::Error;
use super::money::{GATEWAYS, LEGACY_BURNT_POINT};
use super::state::{BASKET, ISSUER_ACCOUNT};
use crate::modules::prelude::*;
use crate::point::{POINT, POINT_DECIMALS, point_asset_id};

pub(super) fn create_point_asset(context: &mut Context<'_, '_>, symbol: String) -> Outcome {
    ensure(point_asset_id(context).is_err(), Error::HasPoint)?;

    let issuer = context.pot(ISSUER_ACCOUNT);
    let asset = context
        .create_asset("POINT".into(), POINT_DECIMALS, issuer)
        .ok_or(Code::Overflow)?;
    context.set_terms(
        asset,
        &AssetTerms {
            symbol,
            cap: None,
            freezable: false,
        },
    )?;
    context.put(&POINT, &(), &asset);
    Ok(())
}

/// Records how much POINT holders burnt before protocol 4, so that supply plus burnt POINT equals
/// the backing.
pub(super) fn record_legacy_burns(context: &mut Context<'_, '_>) -> Outcome {
    const MAX_GATEWAYS: usize = 8192;
    let Ok(point) = point_asset_id(context) else {
        return Ok(());
    };

    let money = context
        .scan(&GATEWAYS, 0..=u128::MAX, MAX_GATEWAYS)
        .into_iter()
        .map(|(_, gateway)| gateway.attested);
    let minted = context
        .scan(&BASKET, 0..=u128::MAX, MAX_LISTINGS)
        .into_iter()
        .map(|(_, listing)| listing.minted);

    context.put(
        &LEGACY_BURNT_POINT,
        &(),
        &(sum_as_u128(money.chain(minted)).saturating_sub(context.supply(point)?.into()) as u64),
    );
    Ok(())
}
