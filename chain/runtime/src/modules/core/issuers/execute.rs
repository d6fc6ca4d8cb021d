//! Executes the actions of the issuers module.

use crate::modules::prelude::*;

/// Fails unless the sender is the asset's issuer.
pub(crate) fn check_issuer(asset: AssetId, context: &Context<'_, '_>) -> Result<(), Code> {
    let issuer = context.asset(asset).ok_or(Code::UnknownAsset)?.issuer;
    if issuer == context.sender {
        Ok(())
    } else {
        Err(Code::NotIssuer)
    }
}
