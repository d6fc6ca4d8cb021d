//! The calls with which other modules tell settlement that bought points were moved or spent.
//!
//! A merchant's deposit must keep enough POINT to buy back the points that customers paid for. That
//! amount is the points' *cover*, and it is tracked per holder.

use super::execute::Request;
use super::liability::{BOUGHT_POINTS, ESCROWS, Escrow, Lot};
use crate::modules::prelude::*;
use crate::points::MERCHANTS;

/// Maximum number of holds and scheduled transfers that are tracked for one account's points of one
/// merchant. Beyond it, those with the smallest amounts are forgotten.
const MAX_ESCROWS: usize = 16;

/// Returns the merchant of an asset, if `owner` has bought points of it.
fn merchant_of_bought_points(
    context: &Context<'_, '_>,
    asset: AssetId,
    owner: AccountId,
) -> Option<AccountId> {
    let merchant = if context.is_rule_active(Rule::Cover) {
        context.get(&MERCHANTS, &Position(asset.0.into()))
    } else {
        None
    };
    merchant.filter(|merchant| context.get(&BOUGHT_POINTS, &(*merchant, owner)).is_some())
}

/// Returns the escrows of `owner` that have not expired. The ledger does not report expired holds,
/// so this filters by time.
fn unexpired_escrows(
    context: &Context<'_, '_>,
    merchant: AccountId,
    owner: AccountId,
) -> Vec<Escrow> {
    let mut escrows = context
        .get(&ESCROWS, &(merchant, owner))
        .unwrap_or_default();
    escrows.retain(|escrow| context.time.0 < escrow.until_ms);
    escrows
}

fn change_escrows(
    context: &mut Context<'_, '_>,
    asset: AssetId,
    owner: AccountId,
    change: impl FnOnce(&mut Vec<Escrow>),
) -> Outcome {
    let Some(merchant) = merchant_of_bought_points(context, asset, owner) else {
        return Ok(());
    };

    let mut escrows = unexpired_escrows(context, merchant, owner);
    change(&mut escrows);
    call_module(
        context,
        SETTLEMENT_MODULE,
        &Request::Escrows {
            merchant,
            owner,
            escrows,
        },
    )
}

/// Reports a new hold or scheduled transfer of the sender.
pub(crate) fn begin_escrow(
    context: &mut Context<'_, '_>,
    asset: AssetId,
    escrow: Escrow,
) -> Outcome {
    change_escrows(context, asset, context.sender, |escrows| {
        escrows.push(escrow);
        escrows.sort_by_key(|escrow| std::cmp::Reverse(escrow.units));
        escrows.truncate(MAX_ESCROWS);
    })
}

/// Reports that a hold or a scheduled transfer of `owner` has ended early.
pub(crate) fn end_escrow(
    context: &mut Context<'_, '_>,
    asset: AssetId,
    owner: AccountId,
    escrow: Escrow,
) -> Outcome {
    change_escrows(context, asset, owner, |escrows| {
        if let Some(at) = escrows.iter().position(|open| *open == escrow) {
            escrows.remove(at);
        }
    })
}

/// Reports that the sender has spent points, so that the deposit no longer has to cover them as
/// bought points.
pub(crate) fn release_deposit_cover(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    points: u64,
) -> Outcome {
    if !context.is_rule_active(Rule::Cover) {
        return Ok(());
    }

    call_module(
        context,
        SETTLEMENT_MODULE,
        &Request::Spent {
            merchant: *merchant,
            from: context.sender,
            to: None,
            points,
        },
    )
}

/// Reports that `from` has transferred an asset to `to`, or burnt it if `to` is `None`. If these
/// are points that `from` bought, their cover (the POINT reserved for them in the merchant's
/// deposit) moves to `to`, or is released.
pub(crate) fn move_deposit_cover(
    context: &mut Context<'_, '_>,
    asset: AssetId,
    from: AccountId,
    to: Option<AccountId>,
    points: u64,
) -> Outcome {
    merchant_of_bought_points(context, asset, from).map_or(Ok(()), |merchant| {
        call_module(
            context,
            SETTLEMENT_MODULE,
            &Request::Spent {
                merchant,
                from,
                to,
                points,
            },
        )
    })
}

/// Tells the settlement module that the sender has bought `points` from the reserve's basket for
/// `paid` units of POINT, so that part of the merchant's deposit is reserved for buying them back.
pub(crate) fn add_deposit_cover(
    context: &mut Context<'_, '_>,
    merchant: AccountId,
    points: u64,
    paid: u64,
) -> Outcome {
    if !context.is_rule_active(Rule::Cover) || paid == 0 {
        return Ok(());
    }

    call_module(
        context,
        SETTLEMENT_MODULE,
        &Request::Bought {
            merchant,
            lot: Lot { points, paid },
        },
    )
}

/// After a till has burnt points of `from`, stops reserving the merchant's deposit for bought
/// points that `from` no longer owns. Awarded points count as burnt before bought points.
///
/// `left` returns the points that remain in the account and on its cards.
pub(crate) fn release_cover_of_burnt_points(
    context: &mut Context<'_, '_>,
    merchant: AccountId,
    from: AccountId,
    burnt: u64,
    left: impl FnOnce(&Context<'_, '_>) -> u64,
) -> Outcome {
    let Some(lot) = context.get(&BOUGHT_POINTS, &(merchant, from)) else {
        return Ok(());
    };

    let owned = unexpired_escrows(context, merchant, from)
        .iter()
        .map(|escrow| escrow.units)
        .fold(left(context), u64::saturating_add);
    match lot.points.saturating_sub(owned).min(burnt) {
        0 => Ok(()),
        points => call_module(
            context,
            SETTLEMENT_MODULE,
            &Request::Spent {
                merchant,
                from,
                to: None,
                points,
            },
        ),
    }
}
