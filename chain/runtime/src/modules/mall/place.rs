//! Places an order: reserves its stock, sells the buyer's points, and moves the payment into escrow.

use std::collections::BTreeMap;

use super::action::{Conversion, Purchase, Units};
use super::error::Error;
use super::escrow::{Escrow, shift};
use super::order::{
    BOUGHT, Delivery, LAST_ORDER, Line, OPEN, Order, OrderState, PURCHASES, SHOP_ORDERS, of_buyer, of_shop,
};
use super::parameters::{ACCEPT, FEE};
use super::rules::MAX_LINES;
use super::state::ITEMS;
use super::{catalogue, shops};
use crate::exchange::Market;
use crate::members;
use crate::modules::prelude::*;
use crate::point::{in_point, point};
use crate::wmall::ESCROW;

pub(crate) const MAX_CONVERSIONS: usize = 8;

/// Sells the sender's points for POINT.
pub(crate) fn sell_all(context: &mut Context<'_, '_>, sales: Vec<Conversion>) -> Outcome {
    sales.into_iter().try_for_each(|Conversion { merchant, units, limit }| {
        let proceeds = Market::open(context, &merchant, false)?.take(context, units)?;
        proceeds.within_limit(context, proceeds.point >= limit)
    })
}

/// Sums the units of each SKU.
pub(super) fn merged(context: &mut Context<'_, '_>, lines: Vec<Units>) -> Outcome<BTreeMap<String, u32>> {
    let is_valid = (1..=MAX_LINES).contains(&lines.len()) && lines.iter().all(|line| line.quantity > 0);
    require(context, is_valid, "an order or a return has 1 to 1400 lines, each of at least 1 unit")?;
    let mut all = BTreeMap::<String, u32>::new();
    for Units { sku, quantity } in lines {
        let sum = all.entry(sku).or_default();
        *sum = sum.checked_add(quantity).ok_or(Code::Overflow)?;
    }
    Ok(all)
}

fn reserve(context: &mut Context<'_, '_>, key: (AccountId, String), quantity: u32) -> Outcome<Line> {
    let mut item = catalogue::listed(context, &key)?;
    let sku = &key.1;
    if item.stock.available < quantity.into() {
        return Err(Error::OutOfStock {
            sku: sku.clone(),
            available: item.stock.available,
            needed: quantity,
        }
        .into());
    }
    if let Some(limit) = item.limit {
        let of_buyer = (key.0, sku.clone(), context.sender);
        let before = context.get(&BOUGHT, &of_buyer).unwrap_or(0);
        let Some(bought) = before.checked_add(quantity).filter(|bought| *bought <= limit) else {
            return Err(Error::BuyerLimit { sku: sku.clone(), limit, bought: before }.into());
        };
        context.put(&BOUGHT, &of_buyer, &bought);
    }
    item.price.checked_mul(quantity.into()).ok_or(Code::Overflow)?;
    shift(&mut item.stock.available, &mut item.stock.reserved, quantity);
    context.put(&ITEMS, &key, &item);
    Ok(Line {
        sku: key.1,
        product: item.product,
        price: item.price,
        quantity,
        returning: 0,
        returned: 0,
        return_days: item.return_days,
        stars: None,
        category: item.category,
        is_limited: item.limit.is_some(),
    })
}

/// Returns the total, if the lines are within the buyer's limits.
fn agreed_total(
    context: &mut Context<'_, '_>,
    lines: &[Line],
    max_total: u64,
    min_days: u16,
) -> Outcome<u64> {
    let total =
        u64::try_from(sum(lines.iter().map(|line| line.value(line.quantity)))).map_err(|_| Code::Overflow)?;
    let reason = match lines.iter().find(|line| line.return_days < min_days) {
        Some(Line { sku, return_days, .. }) => {
            format!("{sku:?} has a return period of only {return_days} days")
        }
        None if total > max_total => {
            let [total, max] = [total, max_total].map(|units| in_point(&units));
            format!("the total is {total}, which exceeds the maximum of {max}")
        }
        None => return Ok(total),
    };
    Err(context.reject(Error::TermsChanged.into(), reason))
}

pub(super) fn place(context: &mut Context<'_, '_>, purchase: Purchase) -> Outcome {
    let Purchase { merchant, lines, max_total, min_return_days, convert, address, referrer, .. } = purchase;
    let buyer = context.sender;
    let member = members::member(context, &merchant)?;
    let terms = shops::trading(context, &member)?.terms;
    require(context, buyer != merchant, "a merchant cannot order from its own shop")?;
    require(context, referrer != Some(buyer), "a buyer cannot be its own referrer")?;
    require(context, address.is_none() || !terms.address_bucket.is_empty(), "this shop takes no addresses")?;
    require(context, convert.len() <= MAX_CONVERSIONS, "an order converts at most 8 kinds of points")?;
    referrer.iter().try_for_each(|referrer| context.check_account(referrer))?;
    let lines = merged(context, lines)?
        .into_iter()
        .map(|(sku, quantity)| reserve(context, (merchant, sku), quantity));
    let lines = lines.collect::<Result<Vec<_>, _>>()?;
    let total = agreed_total(context, &lines, max_total, min_return_days)?;
    sell_all(context, convert)?;
    let escrow = context.pot(ESCROW);
    let id = add(context.get(&LAST_ORDER, &()).unwrap_or(0), 1)?;
    pay(context, &buyer, &escrow, point(context)?, total)?;
    context.put(&LAST_ORDER, &(), &id);
    context.put(&PURCHASES, &of_buyer(&buyer, id), &id);
    context.put(&SHOP_ORDERS, &of_shop(member.id, id), &id);
    context.put(&OPEN, &of_shop(member.id, id), &id);
    let order = Order {
        id,
        buyer,
        merchant,
        state: OrderState::Placed,
        deadline_ms: None,
        total,
        refunded: 0,
        delivery: address.map(|digest| Delivery { bucket: terms.address_bucket, digest }),
        referrer,
        fee_bps: context.parameter(&FEE) as u16,
        referral_bps: referrer.map_or(0, |_| terms.referral_bps),
        earn: terms.earn,
        payout: None,
        history: Vec::new(),
        timer: 0,
    };
    let mut escrow = Escrow { context, order, lines, merchant: member };
    escrow.wait(OrderState::Placed, &ACCEPT, String::new());
    escrow.save();
    Ok(())
}
