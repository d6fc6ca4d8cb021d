//! Opens and closes shops, and keeps their stakes.

use super::currency::{SHOP_CURRENCIES, ShopCurrency, currency_entry};
use super::error::Error;
use super::order::OPEN_ORDERS;
use super::parameters::STAKE;
use super::policy::Policy;
use super::state::{CATALOGUES, Ratings, SHOPS, Shop, Terms};
use crate::members::{self, MEMBERS, Member, Role};
use crate::modules::prelude::*;
use crate::point::point_asset_id;
use crate::points::load_program;
use crate::settlement::{DEPOSITS, check_deposit_sufficient, check_good_standing, obstacle};
use crate::wmall::{STAKES_ACCOUNT, pay_income};

pub(super) fn load_shop(context: &Context<'_, '_>, merchant: &AccountId) -> Outcome<Shop> {
    context.get(&SHOPS, merchant).ok_or(Error::NoShop.into())
}

/// Returns a merchant's shop, if it may take new orders.
pub(super) fn load_shop_taking_orders(
    context: &Context<'_, '_>,
    merchant: &Member,
) -> Outcome<Shop> {
    let shop = load_shop(context, &merchant.account)?;
    check_good_standing(context, merchant)?;
    if shop.is_open && shop.stake >= context.parameter(&STAKE) {
        Ok(shop)
    } else {
        Err(Error::ShopClosed.into())
    }
}

/// Fails unless the shop takes orders. A shop that has changed its currency may be closed, so that it
/// can correct its prices before it opens again.
pub(super) fn check_may_list(context: &Context<'_, '_>, merchant: &Member) -> Outcome {
    if currency_entry(context, &merchant.account)?.is_none() {
        return load_shop_taking_orders(context, merchant).map(drop);
    }

    let shop = load_shop(context, &merchant.account)?;
    check_good_standing(context, merchant)?;
    ensure(shop.stake >= context.parameter(&STAKE), Error::ShopClosed)
}

/// Like [`load_shop_taking_orders`], for queries.
pub(super) fn is_shop_taking_orders(
    state: Reader<'_>,
    merchant: &AccountId,
    at_ms: u64,
) -> Result<bool, StateError> {
    let Some((shop, member)) = state
        .get(&SHOPS, merchant)?
        .zip(state.get(&MEMBERS, merchant)?)
    else {
        return Ok(false);
    };

    let deposit = state.get(&DEPOSITS, &Position(member.id.into()))?;
    Ok(shop.is_open
        && shop.stake >= state.module_parameter(&STAKE)?.0
        && obstacle(&member, deposit.as_ref(), at_ms).is_none())
}

pub(super) fn open_shop(context: &mut Context<'_, '_>, terms: Terms) -> Outcome {
    let merchant = context.sender;
    check_good_standing(context, &members::require_member(context, &merchant)?)?;
    require(
        context,
        terms.referral_bps <= 5000,
        "a referral commission is at most 50%",
    )?;

    let bucket = &terms.address_bucket;
    let is_name = bucket.len() <= 64
        && bucket
            .bytes()
            .all(|byte| byte.is_ascii_graphic() && byte != b'/');
    require(
        context,
        is_name,
        "the bucket for addresses is not a bucket's name",
    )?;
    if terms.earn > 0 {
        load_program(context, &merchant)?;
    }

    let (staked, ratings) = load_shop(context, &merchant)
        .map_or((0, Ratings::default()), |shop| (shop.stake, shop.ratings));
    let stake = staked.max(context.parameter(&STAKE));
    let pot = context.pot(STAKES_ACCOUNT);
    transfer_if_nonzero(
        context,
        &merchant,
        &pot,
        point_asset_id(context)?,
        stake.saturating_sub(staked),
    )?;

    context.put(
        &SHOPS,
        &merchant,
        &Shop {
            merchant,
            is_open: true,
            stake,
            terms,
            ratings,
        },
    );
    Ok(())
}

pub(super) fn close_shop(context: &mut Context<'_, '_>) -> Outcome {
    let shop = Shop {
        is_open: false,
        ..load_shop(context, &context.sender)?
    };
    context.put(&SHOPS, &shop.merchant, &shop);
    Ok(())
}

/// Sets the sender's currency. Its stored amounts then mean that currency, so a shop with products is closed.
pub(super) fn set_shop_currency(context: &mut Context<'_, '_>, code: Option<String>) -> Outcome {
    let member = members::require_active_member(context, &context.sender, Role::Merchant)?;
    let merchant = &member.account;
    let old = ShopCurrency::load(context, merchant)?;
    if old.as_ref().map(|old| &old.code) == code.as_ref() {
        return Ok(());
    }

    let new = code.map(|code| ShopCurrency::with_valid_rate(context, code));
    let new = new.transpose()?;
    Policy::load_as_stated(context, merchant, old.as_ref())?.store(context, merchant, new.as_ref());
    let code = new.map(|new| new.code).unwrap_or_default();
    context.put(&SHOP_CURRENCIES, merchant, &code);

    let products = context.scan(&CATALOGUES, key_range_of_group(member.id, 0), 1);
    if products.is_empty() {
        return Ok(());
    }
    close_shop(context)
}

pub(super) fn withdraw_shop_stake(context: &mut Context<'_, '_>) -> Outcome {
    let shop = load_shop(context, &context.sender)?;
    let member = members::require_member(context, &context.sender)?;
    member.check_not_frozen(context)?;
    ensure(
        context
            .scan(&OPEN_ORDERS, key_range_of_group(member.id, 0), 1)
            .is_empty(),
        Error::OpenOrders,
    )?;
    if context.is_rule_active(Rule::SettleBeforeLeaving) {
        check_deposit_sufficient(context, &member)?;
    }

    let pot = context.pot(STAKES_ACCOUNT);
    transfer_if_nonzero(
        context,
        &pot,
        &shop.merchant,
        point_asset_id(context)?,
        shop.stake,
    )?;
    context.put(
        &SHOPS,
        &member.account,
        &Shop {
            is_open: false,
            stake: 0,
            ..shop
        },
    );
    Ok(())
}

/// Takes a penalty from a shop's stake, and pays it as platform income.
pub(super) fn take_penalty_from_stake(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    units: u64,
) -> Outcome {
    let shop = load_shop(context, merchant)?;
    let pot = context.pot(STAKES_ACCOUNT);
    require(
        context,
        units <= shop.stake,
        "the penalty exceeds the shop's stake",
    )?;
    if units > 0 && context.is_rule_active(Rule::Freezes) {
        ensure(!context.is_suspended(merchant), Fault::Suspended)?;
    }

    context.put(
        &SHOPS,
        merchant,
        &Shop {
            stake: shop.stake.saturating_sub(units),
            ..shop
        },
    );
    pay_income(context, &pot, None, units)
}

/// After a merchant's account key is replaced, sets the new key to which buyers encrypt their
/// delivery addresses. If `notice` has no such key, a shop that takes addresses is closed until its
/// merchant reopens it.
pub(super) fn replace_address_key(
    context: &mut Context<'_, '_>,
    notice: &crate::keys::KeyReplaced,
) {
    let Ok(mut shop) = load_shop(context, &notice.account) else {
        return;
    };

    shop.terms.address_key = notice.address_key.unwrap_or_default();
    shop.is_open &= notice.address_key.is_some() || shop.terms.address_bucket.is_empty();
    // Close the shop of a suspended merchant, because a thief may have set its terms.
    shop.is_open &= !members::is_suspended(context, &notice.account);
    context.put(&SHOPS, &notice.account, &shop);
}
