//! Refunds of orders and bills. Needs protocol 5.
//!
//! Both are actions of the mall. Programs rely on `pay` being the only action of the bills module.

use super::error::Error;
use super::state::{Bill, PAYMENTS, REFUNDED_AMOUNTS};
use crate::mall::Units;
use crate::members::{self, Right};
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

    /// Pays a refund in POINT from the sender's own account, after the merchant has received the payment.
    pub(crate) fn pay(context: &mut Context<'_, '_>, to: &AccountId, units: u64) -> Outcome {
        let sender = context.sender;
        transfer_if_nonzero(context, &sender, to, point_asset_id(context)?, units)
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

impl Bill {
    pub(crate) fn format_amount(&self, units: &u64) -> Part {
        if self.in_points {
            describe_merchant_points(&self.merchant, units)
        } else {
            describe_point_amount(units)
        }
    }
}

/// Refunds a bill in the asset that was paid: a till refunds points, and finance staff refund
/// POINT.
pub(crate) fn refund_bill(context: &mut Context<'_, '_>, bill: &Bill, refund: &Refund) -> Outcome {
    let right = if bill.in_points {
        Right::Till
    } else {
        Right::Finance
    };
    let merchant = members::authorize_merchant_or_staff(context, &bill.merchant, right)?;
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
        // A till can also refund a payment, by awarding points under the reference below. Check
        // that the reference is unused and then use it up, so that the bill is not refunded both
        // ways.
        let credit = (bill.merchant, format!("credit:{}", payment.transaction));
        require(
            context,
            context.get(&points::ENTRIES, &credit).is_none(),
            "a till has refunded this bill in points",
        )?;
        points::mark_reference_used(context, &bill.merchant, credit.1, payer)?;
    }

    let left = bill.units.saturating_sub(before);
    let units = refund.amount(left, left, |left| bill.format_amount(left))?;
    context.put(&REFUNDED_AMOUNTS, bill, &add_checked(before, units)?);

    if !bill.in_points {
        return Refund::pay(context, &payer, units);
    }
    settlement::check_good_standing(context, &merchant)?;
    members::charge_daily_limit(context, &bill.merchant, Right::Till, units)?;
    points::award_purchase(context, &bill.merchant, &payer, units)
}
