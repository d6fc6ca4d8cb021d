//! Places an order: reserves its stock, sells the buyer's points, and moves the payment into escrow.

use std::collections::BTreeMap;

use super::action::{Conversion, Purchase, Units};
use super::charges::{Cart, Charges, Choices};
use super::currency::HasPrices;
use super::error::Error;
use super::escrow::{OrderEditor, move_between_stock_counters};
use super::inventory::StockBin;
use super::order::{
    Delivery, LAST_ORDER_NUMBER, Line, OPEN_ORDERS, ORDER_HANDLING, ORDERS_BY_BUYER, Order,
    OrderHandling, OrderState, QUANTITY_BOUGHT, SHOP_ORDERS, buyer_order_index_key,
    shop_order_index_key,
};
use super::parameters::{ACCEPT, FEE};
use super::policy::{Policy, ShopRules};
use super::promotions::{self, Pricing};
use super::refund_tables::COUPON_MINIMUMS;
use super::rules::MAX_LINES;
use super::state::load_listed_variant;
use super::{shops, trust};
use crate::exchange::PointsMarket;
use crate::growth::REFERRERS;
use crate::members;
use crate::modules::prelude::*;
use crate::point::{describe_point_amount, point_asset_id};
use crate::wmall::ESCROW_ACCOUNT;

pub(crate) const MAX_CONVERSIONS: usize = 8;

/// Sells the sender's points for POINT.
pub(crate) fn sell_points(context: &mut Context<'_, '_>, sales: Vec<Conversion>) -> Outcome {
    sales.into_iter().try_for_each(
        |Conversion {
             merchant,
             units,
             limit,
         }| {
            let proceeds = PointsMarket::load_for_trade(context, &merchant, false)?
                .sell_without_event(context, units)?;
            proceeds.check_slippage(context, proceeds.point >= limit)
        },
    )
}

/// Sums the units of each SKU.
pub(super) fn merge_lines(
    context: &mut Context<'_, '_>,
    lines: Vec<Units>,
) -> Outcome<BTreeMap<String, u32>> {
    let is_valid =
        (1..=MAX_LINES).contains(&lines.len()) && lines.iter().all(|line| line.quantity > 0);
    require(
        context,
        is_valid,
        "an order or a return has 1 to 1400 lines, each of at least 1 unit",
    )?;

    let mut all = BTreeMap::<String, u32>::new();
    for Units { sku, quantity } in lines {
        let sum = all.entry(sku).or_default();
        *sum = sum.checked_add(quantity).ok_or(Code::Overflow)?;
    }
    Ok(all)
}

/// Reserves the stock for one line of an order, and counts it towards the buyer's limit.
fn reserve_stock_for_line(
    context: &mut Context<'_, '_>,
    bin: &StockBin<'_>,
    quantity: u32,
    person: AccountId,
    pricing: Option<&Pricing>,
) -> Outcome<Line> {
    let (merchant, sku) = bin.variant;
    let item = load_listed_variant(context, bin.variant)?;
    let mut stock = bin.get(context, &item)?;
    if stock.available < quantity.into() {
        return Err(Error::OutOfStock {
            sku: sku.clone(),
            available: stock.available,
            needed: quantity,
        }
        .into());
    }

    if let Some(limit) = item.limit {
        let buyer_key = (*merchant, sku.clone(), person);
        let before = context.get(&QUANTITY_BOUGHT, &buyer_key).unwrap_or(0);
        let Some(bought) = before
            .checked_add(quantity)
            .filter(|bought| *bought <= limit)
        else {
            return Err(Error::BuyerLimit {
                sku: sku.clone(),
                limit,
                bought: before,
            }
            .into());
        };
        context.put(&QUANTITY_BOUGHT, &buyer_key, &bought);
    }

    let price = pricing.map_or(item.price, |pricing| pricing.price_at(context.time.0));
    price.checked_mul(quantity.into()).ok_or(Code::Overflow)?;
    move_between_stock_counters(&mut stock.available, &mut stock.reserved, quantity);
    bin.put(context, &item, stock);

    Ok(Line {
        sku: sku.clone(),
        product: item.product,
        price,
        quantity,
        returning: 0,
        returned: 0,
        return_days: item.return_days,
        stars: None,
        category: item.category,
        is_limited: item.limit.is_some(),
    })
}

/// Returns the total, after checking it against `max_total` and each return period against
/// `min_days`.
fn total_within_buyer_terms(
    context: &mut Context<'_, '_>,
    lines: &[Line],
    charges: &Charges,
    max_total: u64,
    min_days: u16,
) -> Outcome<u64> {
    let total = charges.total();
    let reason = match lines.iter().find(|line| line.return_days < min_days) {
        Some(Line {
            sku, return_days, ..
        }) => {
            format!("{sku:?} has a return period of only {return_days} days")
        }
        None if total > max_total => {
            let [total, max] = [total, max_total].map(|units| describe_point_amount(&units));
            format!("the total is {total}, which exceeds the maximum of {max}")
        }
        None => return Ok(total),
    };
    Err(context.reject(Error::TermsChanged.into(), reason))
}

/// Returns the account that earns the order's commission: the referrer whose invitation the buyer
/// accepted, or else the one that the order names, if the shop's rules allow that.
fn referrer_of(
    context: &Context<'_, '_>,
    purchase: &Purchase,
    rules: ShopRules,
) -> Option<AccountId> {
    match context
        .is_rule_active(Rule::Growth)
        .then(|| context.get(&REFERRERS, &context.sender))
        .flatten()
    {
        // Check that the referrer can be paid. Before protocol 5, a buyer could accept an
        // invitation from an account that cannot receive payments.
        Some(bound) => {
            (bound != purchase.merchant && context.check_account(&bound).is_ok()).then_some(bound)
        }
        None => purchase.referrer.filter(|_| !rules.only_invited_referrers),
    }
}

pub(super) fn place_order(
    context: &mut Context<'_, '_>,
    purchase: Purchase,
    choices: Choices,
) -> Outcome {
    let rules = ShopRules::load_for_merchant(context, &purchase.merchant);
    let referrer = referrer_of(context, &purchase, rules);
    let Purchase {
        merchant,
        lines,
        max_total,
        min_return_days,
        convert,
        address,
        ..
    } = purchase;
    let buyer = context.sender;
    let member = members::require_member(context, &merchant)?;
    let terms = shops::load_shop_taking_orders(context, &member)?.terms;

    require(
        context,
        buyer != merchant,
        "a merchant cannot order from its own shop",
    )?;
    require(
        context,
        referrer != Some(buyer),
        "a buyer cannot be its own referrer",
    )?;
    require(
        context,
        address.is_none() || !terms.address_bucket.is_empty(),
        "this shop takes no addresses",
    )?;
    require(
        context,
        convert.len() <= MAX_CONVERSIONS,
        "an order converts at most 8 kinds of points",
    )?;
    referrer
        .iter()
        .try_for_each(|referrer| context.check_account(referrer))?;

    let wanted = merge_lines(context, lines)?;
    let policy = Policy::load_for_merchant(context, &merchant);
    let person = policy.buyer_id_for_limits(context)?;
    let mut charges = Charges::default();
    let mut pricings = Vec::new();
    if context.is_rule_active(Rule::ShopPolicies) {
        trust::check_not_blocked(context, member.id, person)?;
        (charges, pricings) = Cart::read(context, merchant, wanted.clone(), choices)?
            .compute_charges(context.time.0)?;
        promotions::adjust_coupon_uses(context, member.id, &charges.coupon, person, 1)?;
    }

    let second_level = referrer
        .filter(|_| policy.second_level_bps > 0)
        .and_then(|first| context.get(&REFERRERS, &first));
    let handling = OrderHandling {
        pseudonym: (person != buyer).then_some(person),
        second_level: second_level
            .filter(|account| *account != buyer && context.check_account(account).is_ok())
            .zip(Some(policy.second_level_bps)),
        services: (0..)
            .zip(&pricings)
            .filter(|(_, pricing)| pricing.is_service)
            .map(|(at, _)| at)
            .collect(),
    };

    let lines = wanted.into_iter().enumerate().map(|(at, (sku, quantity))| {
        let bin = StockBin {
            variant: &(merchant, sku),
            location: handling.location(at, &charges.location),
        };
        reserve_stock_for_line(context, &bin, quantity, person, pricings.get(at))
    });
    let lines = lines.collect::<Result<Vec<_>, _>>()?;

    charges.goods = lines
        .iter()
        .map(|line| line.value(line.quantity))
        .try_fold(0, add_checked)?;
    let total = total_within_buyer_terms(context, &lines, &charges, max_total, min_return_days)?;

    sell_points(context, convert)?;
    let escrow = context.pot(ESCROW_ACCOUNT);
    let id = add_checked(context.get(&LAST_ORDER_NUMBER, &()).unwrap_or(0), 1)?;
    transfer_if_nonzero(context, &buyer, &escrow, point_asset_id(context)?, total)?;

    context.put(&LAST_ORDER_NUMBER, &(), &id);
    context.put(&ORDERS_BY_BUYER, &buyer_order_index_key(&buyer, id), &id);
    context.put(&SHOP_ORDERS, &shop_order_index_key(member.id, id), &id);
    context.put(&OPEN_ORDERS, &shop_order_index_key(member.id, id), &id);

    let order = Order {
        id,
        buyer,
        merchant,
        state: OrderState::Placed,
        deadline_ms: None,
        total,
        refunded: 0,
        delivery: address.map(|digest| Delivery {
            bucket: terms.address_bucket,
            digest,
        }),
        referrer,
        fee_bps: context.parameter(&FEE) as u16,
        referral_bps: referrer.map_or(0, |_| terms.referral_bps),
        earn: terms.earn,
        payout: None,
        history: Vec::new(),
        timer: 0,
    };

    if context.is_rule_active(Rule::Customers) {
        trust::record_placed_order(context, member.id, &order, &charges, person);
    }
    if rules.return_voids_coupon
        && let Some(mut issued) = promotions::find_coupon(context, member.id, &charges.coupon)?
    {
        issued.convert_for_shop(context, &merchant)?;
        context.put(
            &COUPON_MINIMUMS,
            &Position(id.into()),
            &issued.coupon.min_total,
        );
    }
    if handling != OrderHandling::default() {
        context.put(&ORDER_HANDLING, &Position(id.into()), &handling);
    }

    let mut escrow = OrderEditor {
        context,
        order,
        lines,
        merchant: member,
        charges,
        handling,
    };
    escrow.enter_state_with_timeout(OrderState::Placed, &ACCEPT, String::new());
    escrow.save();
    Ok(())
}
