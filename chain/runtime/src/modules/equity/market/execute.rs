//! Executes the actions of the market module.

use super::action::Quantity;
use super::error::Error;
use crate::modules::prelude::*;
use crate::settlement::move_deposit_cover;

pub(super) fn swap_assets(
    context: &mut Context<'_, '_>,
    with: AccountId,
    give: Quantity,
    take: Quantity,
) -> Outcome {
    let sender = context.sender;
    require(
        context,
        give.units > 0 && take.units > 0,
        ZERO_AMOUNT_MESSAGE,
    )?;
    require(
        context,
        with != sender && give.asset != take.asset,
        "a swap needs two accounts and two assets",
    )?;
    // Reject a swap with a separate fee payer. That payer may have signed without reading the
    // action, and its key may also sign for `with`, so its signature must not count as consent to
    // the swap.
    if context.fee_payer().is_some_and(|payer| payer != sender) || !context.acts_for(&with) {
        return Err(Error::SwapNotSigned.into());
    }

    context.transfer((&sender, &with), give.asset, give.units)?;
    context.transfer((&with, &sender), take.asset, take.units)?;
    move_deposit_cover(context, give.asset, sender, Some(with), give.units)?;
    move_deposit_cover(context, take.asset, with, Some(sender), take.units)
}
