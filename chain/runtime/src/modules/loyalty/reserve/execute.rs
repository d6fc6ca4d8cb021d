//! Executes the actions of the reserve module.

use wmall_ledger::AssetTerms;

use super::error::Error;
use super::money::ISSUER;
use crate::modules::prelude::*;
use crate::point::{POINT, POINT_DECIMALS, point};

pub(super) fn open(context: &mut Context<'_, '_>, symbol: String) -> Outcome {
    if point(context).is_ok() {
        return Err(Error::HasPoint.into());
    }
    let issuer = context.pot(ISSUER);
    let asset = context.create_asset("POINT".into(), POINT_DECIMALS, issuer).ok_or(Code::Overflow)?;
    context.set_terms(asset, &AssetTerms { symbol, cap: None, freezable: false })?;
    context.put(&POINT, &(), &asset);
    Ok(())
}
