//! Partial refunds of orders, and their effect on later returns. Needs protocol 5.

use super::charges::Charges;
use super::error::Error;
use super::escrow::{OrderEditor, move_between_stock_counters};
use super::order::{Line, OrderState};
use super::place;
use super::refund_tables::{COUPON_MINIMUMS, LATE_REFUNDS};
use crate::bills::Refund;
use crate::members::{self, Right};
use crate::modules::prelude::*;
use crate::point::describe_point_amount;
use crate::points;

fn total_price(lines: &[Line], units: fn(&Line) -> u32) -> u64 {
    lines
        .iter()
        .map(|line| line.value(units(line)))
        .fold(0, u64::saturating_add)
}

impl Charges {
    /// Returns the refund for the goods that the buyer is now returning, given that `refunded`
    /// units of POINT have already been paid back for this order.
    fn return_value_after_earlier_refunds(&self, lines: &[Line], refunded: u64) -> u64 {
        if refunded == self.refund_for(total_price(lines, |line| line.returned)) {
            return self.pending_refund(lines);
        }

        // An earlier refund was more or less than the price of the goods that it was for. Spread
        // the unrefunded rest of the payment over the remaining goods, in proportion to their
        // prices.
        let left = self.total().saturating_sub(refunded);
        let returning = total_price(lines, |line| line.returning);
        let kept = total_price(lines, Line::kept);
        if returning == kept {
            left
        } else {
            mul_div_floor(left.saturating_sub(self.delivery_fee), returning, kept)
        }
    }

    /// Like [`Self::pending_refund`], but allows for `refunded`, the POINT that earlier returns and
    /// partial refunds have already paid back.
    ///
    /// `minimum` is the coupon's minimum spend, from [`COUPON_MINIMUMS`]. If the goods that the
    /// buyer keeps cost less than that, the buyer loses the discount.
    pub fn refund_of_return(&self, lines: &[Line], refunded: u64, minimum: Option<u64>) -> u64 {
        let price = self.return_value_after_earlier_refunds(lines, refunded);
        let returned = total_price(lines, |line| line.returned.saturating_add(line.returning));
        let kept = self.goods.saturating_sub(returned);

        match minimum {
            Some(minimum) if (1..minimum).contains(&kept) => price.min(
                returned
                    .saturating_sub(self.discount)
                    .saturating_sub(refunded),
            ),
            _ => price,
        }
    }
}

impl OrderEditor<'_, '_, '_> {
    /// Returns the refund for the buyer's pending return.
    pub(super) fn pending_refund(&self) -> u64 {
        if !self.context.is_rule_active(Rule::ShopRules) {
            return self.charges.pending_refund(&self.lines);
        }

        let minimum = self
            .context
            .get(&COUPON_MINIMUMS, &Position(self.order.id.into()));
        self.charges
            .refund_of_return(&self.lines, self.order.refunded, minimum)
    }

    /// Marks the units of a refund as `returning`, and returns its amount.
    fn mark_refunded_units(&mut self, refund: &Refund, refunded: u64) -> Outcome<u64> {
        if refund.lines.is_empty() && refund.units.is_none() {
            self.lines
                .iter_mut()
                .for_each(|line| line.returning = line.kept());
        } else if !refund.lines.is_empty() {
            for (sku, quantity) in place::merge_lines(self.context, refund.lines.clone())? {
                match self.lines.iter_mut().find(|line| line.sku == sku) {
                    Some(line) if quantity <= line.kept() => line.returning = quantity,
                    line => {
                        let reason = match line.map(|line| line.kept()) {
                            Some(left) => {
                                format!("the order has only {left} of {sku:?} left to refund")
                            }
                            None => format!("the order has no {sku:?}"),
                        };
                        return Err(self.context.reject(Error::NotReturnable.into(), reason));
                    }
                }
            }
        }

        let left = self.order.total.saturating_sub(refunded);
        refund.amount(
            self.charges
                .return_value_after_earlier_refunds(&self.lines, refunded),
            left,
            describe_point_amount,
        )
    }

    /// Updates the stock for refunded goods. With `restock`, they become available again. Otherwise
    /// unshipped goods are written off, and shipped goods stay sold.
    fn release_stock(&mut self, restock: bool) -> Outcome {
        let returning = |line: &Line| line.returning;
        match (self.order.awaits_shipping(), restock) {
            (true, true) => self.move_stock(returning, |stock, units| {
                move_between_stock_counters(&mut stock.reserved, &mut stock.available, units)
            }),
            (true, false) => self.move_stock(returning, |stock, units| {
                stock.reserved = stock.reserved.saturating_sub(units.into());
                stock.received = stock.received.saturating_sub(units.into());
            }),
            (false, true) => self.move_stock(returning, |stock, units| {
                move_between_stock_counters(&mut stock.sold, &mut stock.available, units)
            }),
            (false, false) => Ok(()),
        }
    }

    fn refund_from_escrow(mut self, refund: &Refund) -> Outcome {
        let has_return = self.lines.iter().any(|line| line.returning > 0);
        if has_return {
            let reason = "the buyer has announced a return; refund or dispute that first";
            return Err(self.context.reject(Error::WrongState.into(), reason));
        }

        let units = self.mark_refunded_units(refund, self.order.refunded)?;
        // Without this check, a shop could remove goods from the order and keep their price,
        // without the buyer's consent.
        let price = self
            .charges
            .return_value_after_earlier_refunds(&self.lines, self.order.refunded);
        require(
            self.context,
            units >= price,
            "a refund of goods from the escrow must cover their price",
        )?;

        members::charge_daily_limit(self.context, &self.order.merchant, Right::Finance, units)?;
        self.release_stock(refund.restock)?;
        self.refund_and_mark_returned(units)?;

        if self.lines.iter().all(|line| line.kept() == 0) {
            match self.order.awaits_shipping() {
                true => self.cancel_unshipped(OrderState::Rejected, String::new())?,
                false => self.close_and_pay_out(String::new())?,
            }
        }
        self.save();
        Ok(())
    }

    fn refund_after_closing(mut self, refund: &Refund) -> Outcome {
        if self.order.payout.is_none() {
            let reason = "the order was refunded in full when it ended";
            return Err(self.context.reject(Error::WrongState.into(), reason));
        }

        let at = Position(self.order.id.into());
        let mut late = self.context.get(&LATE_REFUNDS, &at).unwrap_or_default();
        late.quantities.resize(self.lines.len(), 0);
        for (line, quantity) in self.lines.iter_mut().zip(&late.quantities) {
            line.returned = line.returned.saturating_add(*quantity);
        }

        let units =
            self.mark_refunded_units(refund, add_checked(self.order.refunded, late.units)?)?;
        self.release_stock(refund.restock)?;
        self.restore_buyer_limits(|line| line.returning);
        Refund::pay(self.context, &self.merchant, &self.order.buyer, units)?;

        let earned = self.order.payout.map_or(0, |payout| payout.points);
        let points_for = |refunded| mul_div_floor(earned, refunded, self.order.kept());
        let total = add_checked(late.units, units)?;
        let points = points_for(total).saturating_sub(points_for(late.units));
        points::take_back_order_points(self.context, &self.merchant, self.order.buyer, points)?;

        late.units = total;
        for (line, quantity) in self.lines.iter().zip(&mut late.quantities) {
            *quantity = quantity.saturating_add(line.returning);
        }
        self.context.put(&LATE_REFUNDS, &at, &late);
        Ok(())
    }
}

pub(super) fn refund_order(context: &mut Context<'_, '_>, order: u64, refund: &Refund) -> Outcome {
    let escrow = OrderEditor::load(context, order, |OrderEditor { context, order, .. }| {
        let acts_for_shop = context.sender != order.buyer
            && members::authorize_merchant_or_staff(context, &order.merchant, Right::Finance)
                .is_ok();
        ensure(acts_for_shop, Error::NotParty)
    })?;

    match escrow.order.deadline_ms {
        Some(_) => escrow.refund_from_escrow(refund),
        None => escrow.refund_after_closing(refund),
    }
}
