//! Refunds of orders and bills. Needs protocol 5.
//!
//! Both are actions of the mall. Programs rely on `pay` being the only action of the bills module.

use super::error::Error;
use super::state::{Bill, PAYMENTS, Payment, REFUNDED_AMOUNTS};
use crate::exchange::PointsMarket;
use crate::mall::Units;
use crate::members::{self, Member, Right};
use crate::modules::prelude::*;
use crate::point::{describe_point_amount, point_asset_id};
use crate::{points, settlement};

/// A merchant's refund of an order or a bill. If it has neither lines nor an amount, the whole
/// remainder is refunded.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[serde(default)]
pub struct Refund {
    /// The goods that the buyer no longer pays for. A bill has none.
    pub lines: Vec<Units>,
    /// The amount to refund, in the asset that was paid. Defaults to the price of the goods in
    /// `lines`.
    #[serde(with = "MaybeDecimal")]
    pub units: Option<u64>,
    /// Whether the refunded goods go back into the shop's available stock.
    pub restock: bool,
    /// An optional id from the sender, which makes the refund idempotent.
    pub reference: String,
}

impl Refund {
    /// Returns the amount to refund, which defaults to `price`. Fails if it exceeds `left`, the
    /// remainder of the payment, which `show` formats for the error.
    pub(crate) fn amount(
        &self,
        price: u64,
        left: u64,
        show: impl FnOnce(&u64) -> Part,
    ) -> Outcome<u64> {
        let units = self.units.unwrap_or(price);
        let has_effect = units > 0 || !self.lines.is_empty();
        ensure(
            has_effect && units <= left,
            Error::AbovePayment { left: show(&left) },
        )?;
        Ok(units)
    }

    /// Pays a refund in POINT, after the merchant has received the payment.
    ///
    /// Staff pay from the merchant's account, within their daily limit. Before protocol 6, finance
    /// staff paid from their own account. They still do if only that account can pay.
    pub(crate) fn pay(
        context: &mut Context<'_, '_>,
        merchant: &Member,
        to: &AccountId,
        units: u64,
    ) -> Outcome {
        let sender = context.sender;
        let point = point_asset_id(context)?;
        let is_from_sender = sender == merchant.account
            || units == 0
            || !context.is_rule_active(Rule::StaffRefunds)
            || can_only_staff_pay(context, merchant, point, units)?;
        if is_from_sender {
            return transfer_if_nonzero(context, &sender, to, point, units);
        }

        members::charge_daily_limit(context, &merchant.account, Right::Finance, units)?;
        let has_funds = context.holding(&merchant.account, point).balance >= units;
        ensure(has_funds, Error::ShopLacksFunds)?;
        Ok(context.refund_from_merchant(&merchant.account, to, point, units)?)
    }

    pub(crate) fn describe(&self, what: Message, amount: impl FnOnce(&u64) -> Part) -> Description {
        let lines = self
            .lines
            .iter()
            .map(|Units { sku, quantity }| message!("{quantity} × {sku}", quantity, sku));
        let part = match self.units {
            Some(units) => amount(&units),
            None if self.lines.is_empty() => message!("the rest").into(),
            None => Part::list(lines),
        };
        say!("[Refund|Refunded] {part} of {what}", part, what).with_reference(&self.reference)
    }
}

/// Whether the sender is finance staff with enough POINT, while its limit or the merchant's balance
/// is too low.
fn can_only_staff_pay(
    context: &Context<'_, '_>,
    merchant: &Member,
    point: AssetId,
    units: u64,
) -> Outcome<bool> {
    let sender = context.sender;
    let is_finance =
        members::authorize_merchant_or_staff(context, &merchant.account, Right::Finance).is_ok();
    if !is_finance || context.holding(&sender, point).balance < units {
        return Ok(false);
    }

    let limit =
        members::daily_limit_left(context, merchant, &sender, Right::Finance, context.time.0)?;
    Ok(limit.min(context.holding(&merchant.account, point).balance) < units)
}

/// Returns the key of the award with which tills of release 0.4.0 and earlier refund a payment.
fn credit_key(payment: &Payment) -> (AccountId, String) {
    (payment.merchant, format!("credit:{}", payment.transaction))
}

/// Returns the units of a bill that a till has refunded by awarding points.
pub(super) fn refunded_as_points(
    state: &impl StateSource,
    bill: &Bill,
    payment: &Payment,
) -> StateReadResult<u64> {
    let credit = state.entry(&points::ENTRIES, &credit_key(payment))?;
    let Some(points) = credit.and_then(|credit| credit.reversible) else {
        return Ok(0);
    };
    if bill.in_points {
        return Ok(points.min(bill.units));
    }

    let market = PointsMarket::read(state, &bill.merchant, payment.at_ms)?;
    let value = market.and_then(|market| market.scaled_price(BPS).cost(points));
    Ok(value.unwrap_or(u64::MAX).min(bill.units))
}

impl Bill {
    pub(crate) fn format_amount(&self, units: &u64) -> Part {
        if self.in_points {
            describe_merchant_points(&self.merchant, units)
        } else {
            describe_point_amount(units)
        }
    }
}

/// Refunds a bill in the asset that was paid. A till can refund POINT from protocol 6 on.
pub(crate) fn refund_bill(context: &mut Context<'_, '_>, bill: &Bill, refund: &Refund) -> Outcome {
    let authorize = |right| members::authorize_merchant_or_staff(context, &bill.merchant, right);
    let has_staff_refunds = context.is_rule_active(Rule::StaffRefunds);
    let merchant = match bill.in_points {
        true => authorize(Right::Till)?,
        false if has_staff_refunds => {
            authorize(Right::Finance).or_else(|_| authorize(Right::Till))?
        }
        false => authorize(Right::Finance)?,
    };

    let payment = context.get(&PAYMENTS, bill).ok_or(Error::BillUnpaid)?;
    let payer = payment.payer;
    ensure(payer != context.sender, members::Error::NoRight)?;
    require(
        context,
        refund.lines.is_empty(),
        "a bill has no lines; give an amount",
    )?;

    let before = context.get(&REFUNDED_AMOUNTS, bill).unwrap_or(0);
    if before == 0 {
        // Use up the reference of a refund in points, so that no till adds one to this refund.
        let credit = credit_key(&payment);
        if context.get(&points::ENTRIES, &credit).is_none() {
            points::mark_reference_used(context, &bill.merchant, credit.1, payer)?;
        } else {
            let rule = "a till has refunded this bill in points";
            require(context, has_staff_refunds, rule)?;
        }
    }

    let mut left = bill.units.saturating_sub(before);
    if has_staff_refunds {
        left = left.saturating_sub(refunded_as_points(context, bill, &payment)?);
    }
    let units = refund.amount(left, left, |left| bill.format_amount(left))?;
    context.put(&REFUNDED_AMOUNTS, bill, &add_checked(before, units)?);

    if !bill.in_points {
        return Refund::pay(context, &merchant, &payer, units);
    }
    settlement::check_good_standing(context, &merchant)?;
    members::charge_daily_limit(context, &bill.merchant, Right::Till, units)?;
    points::award_purchase(context, &bill.merchant, &payer, units)
}
