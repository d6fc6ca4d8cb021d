//! An order that is being changed: its state and deadline, its stock, and its payment in escrow.
//!
//! The default outcome of a state runs as a scheduled action, which is never retried. Nothing that it calls may
//! therefore fail or exceed the work limit, whatever the merchant has done since the order was placed. Only
//! `Fault::Suspended` is safe, because the ledger then postpones the action.

use super::action::{Due, Event, MODULE_NAME};
use super::charges::Charges;
use super::error::Error;
use super::inventory::StockBin;
use super::order::{
    CLOSED_ORDERS, Change, DISPUTED_ORDERS, LINES, Line, OPEN_ORDERS, ORDER_HANDLING, ORDERS,
    Order, OrderHandling, OrderState, Payout, QUANTITY_BOUGHT, closed_order_index_key,
    shop_order_index_key,
};
use super::state::{PRODUCT_VARIANTS, Stock};
use super::{promotions, providers, reports, trust};
use crate::growth::{self, Heading};
use crate::members::{self, Member};
use crate::modules::prelude::*;
use crate::point::point_asset_id;
use crate::points::{award_purchase, load_program};
use crate::settlement::{Sale, check_good_standing, record_sale};
use crate::wmall::{ESCROW_ACCOUNT, pay_income};

/// The units in one POINT.
const ONE_POINT: u128 = 10_000;

/// An order loaded for modification. `save` writes back the order and its lines.
pub(super) struct OrderEditor<'c, 'a, 'b> {
    pub(super) context: &'c mut Context<'a, 'b>,
    pub(super) order: Order,
    pub(super) lines: Vec<Line>,
    pub(super) merchant: Member,
    pub(super) charges: Charges,
    pub(super) handling: OrderHandling,
}

/// Moves `units` items from one stock counter to another, such as from `available` to `reserved`.
pub(super) fn move_between_stock_counters(from: &mut u64, to: &mut u64, units: u32) {
    *from = from.saturating_sub(units.into());
    *to = to.saturating_add(units.into());
}

impl<'c, 'a, 'b> OrderEditor<'c, 'a, 'b> {
    pub(super) fn load(
        context: &'c mut Context<'a, 'b>,
        id: u64,
        authorize: impl FnOnce(&mut Self) -> Outcome,
    ) -> Outcome<Self> {
        let at = Position(id.into());
        let order = context.get(&ORDERS, &at);
        // The lines can be large, so from protocol 4 on they are read only after the authorisation.
        let early_lines = if !context.is_rule_active(Rule::LateOrderLines) {
            context.get(&LINES, &at)
        } else {
            None
        };
        let order = order.ok_or(Error::UnknownOrder)?;
        let merchant = members::require_member(context, &order.merchant)?;

        let mut charges = Charges::plain(&order);
        let mut handling = OrderHandling::default();
        if context.is_rule_active(Rule::ShopPolicies) {
            charges = trust::ensure_order_recorded(context, merchant.id, &order);
            handling = context.get(&ORDER_HANDLING, &at).unwrap_or_default();
        }

        let mut this = Self {
            merchant,
            context,
            order,
            lines: Vec::new(),
            charges,
            handling,
        };
        authorize(&mut this)?;
        this.lines = early_lines
            .or_else(|| this.context.get(&LINES, &at))
            .unwrap_or_default();
        Ok(this)
    }

    /// Returns the id under which the order counts towards the per-buyer limits on goods and
    /// coupons: the buyer's pseudonym if it has one, or else its account.
    fn buyer_id_for_limits(&self) -> AccountId {
        self.handling.pseudonym.unwrap_or(self.order.buyer)
    }

    /// Whether a party is frozen, which suspends the order's deadline.
    pub(super) fn is_paused(&self) -> bool {
        let parties = [self.order.buyer, self.order.merchant];
        self.context.is_rule_active(Rule::Freezes)
            && parties.iter().any(|party| self.context.is_suspended(party))
    }

    pub(super) fn save(self) {
        let at = Position(self.order.id.into());
        self.context.put(&ORDERS, &at, &self.order);
        self.context.put(&LINES, &at, &self.lines);
    }

    /// Enters a state, and replaces the deadline. A deadline of `None` finishes the order.
    fn enter_state(&mut self, state: OrderState, deadline_ms: Option<u64>, note: String) {
        let Self {
            context,
            order,
            merchant,
            ..
        } = self;
        let at = Position(order.id.into());

        if order.deadline_ms.is_some() {
            context.cancel(Position(order.timer));
        }
        if order.state == OrderState::Disputed {
            context.delete(&DISPUTED_ORDERS, &at);
        }
        if state == OrderState::Disputed {
            context.put(&DISPUTED_ORDERS, &at, &order.id);
        }

        match deadline_ms {
            Some(at_ms) => {
                order.timer = context
                    .schedule_cancellable(Time(at_ms), encode(&Due::Order(order.id)))
                    .0
            }
            None => {
                context.delete(&OPEN_ORDERS, &shop_order_index_key(merchant.id, order.id));
                super::prune::schedule_pruning(context, order.id);
            }
        }

        order.state = state;
        order.deadline_ms = deadline_ms;
        order.history.push(Change {
            state,
            at_ms: context.time.0,
            note,
        });
        if deadline_ms.is_none() && context.is_rule_active(Rule::Customers) {
            trust::record_finished_order(context, merchant.id, order);
        }

        emit_event(
            context,
            MODULE_NAME,
            &Event::Order {
                order: order.id,
                state,
            },
        );
    }

    /// Enters an open state, with the timeout that the parameter `length` sets.
    pub(super) fn enter_state_with_timeout(
        &mut self,
        state: OrderState,
        length: &ModuleParameter,
        note: String,
    ) {
        self.enter_state(state, Some(deadline_after(self.context, length)), note);
    }

    /// Returns when the period `length` ends if it restarts with the end of a party's last freeze.
    /// Returns `None` if that time has passed, or if no party was ever frozen.
    pub(super) fn deadline_after_freeze(&self, length: &ModuleParameter) -> Option<u64> {
        if !self.context.is_rule_active(Rule::Freezes) {
            return None;
        }

        let unfrozen_ms = [self.order.buyer, self.order.merchant]
            .iter()
            .filter_map(|party| self.context.get(&members::UNFREEZE_TIMES_MS, party))
            .max()?;
        let length_ms = self.context.parameter(length).saturating_mul(1000);

        Some(unfrozen_ms.saturating_add(length_ms)).filter(|at_ms| *at_ms > self.context.time.0)
    }

    /// Schedules a new deadline for the order's current state. Call this only after the previous
    /// timeout has fired, because it does not cancel that timeout.
    pub(super) fn extend_deadline(&mut self, at_ms: u64) {
        let timer = self
            .context
            .schedule_cancellable(Time(at_ms), encode(&Due::Order(self.order.id)));
        self.order.timer = timer.0;
        self.order.deadline_ms = Some(at_ms);
    }

    /// Enters the state in which the order waits for the last return period to end.
    pub(super) fn mark_received(&mut self) {
        let days = self
            .lines
            .iter()
            .filter(|line| line.kept() > 0)
            .map(|line| line.return_days)
            .max();
        let deadline_ms = self
            .order
            .return_period_end_ms(days.unwrap_or(0), self.context.time.0);
        self.enter_state(OrderState::Received, Some(deadline_ms), String::new());
    }

    /// For each order line, applies `change` to the variant's stock with the quantity that `units`
    /// selects. Lines for which that quantity is 0 are skipped.
    pub(super) fn move_stock(
        &mut self,
        units: fn(&Line) -> u32,
        change: fn(&mut Stock, u32),
    ) -> Outcome {
        for (at, line) in self
            .lines
            .iter()
            .enumerate()
            .filter(|(_, line)| units(line) > 0)
        {
            let variant = &(self.order.merchant, line.sku.clone());
            let bin = StockBin {
                variant,
                location: self.handling.location(at, &self.charges.location),
            };
            if let Some(item) = self.context.get(&PRODUCT_VARIANTS, variant) {
                let mut stock = bin.get(self.context, &item)?;
                change(&mut stock, units(line));
                stock.make_up_shortage(self.context, &bin.key());
                bin.put(self.context, &item, stock);
            }
        }
        Ok(())
    }

    /// Pays from the escrow to the buyer.
    pub(super) fn refund(&mut self, units: u64) -> Outcome {
        let refunded = self
            .order
            .refunded
            .checked_add(units)
            .filter(|refunded| *refunded <= self.order.total);
        self.order.refunded = refunded.ok_or(Code::OutOfBounds)?;

        let escrow = self.context.pot(ESCROW_ACCOUNT);
        let point = point_asset_id(self.context)?;
        transfer_if_nonzero(self.context, &escrow, &self.order.buyer, point, units)
    }

    /// Subtracts the quantity that `units` selects from what the buyer has bought of each limited
    /// variant, so that the buyer can order that quantity again.
    pub(super) fn restore_buyer_limits(&mut self, units: fn(&Line) -> u32) {
        for line in self
            .lines
            .iter()
            .filter(|line| line.is_limited && units(line) > 0)
        {
            let key = (
                self.order.merchant,
                line.sku.clone(),
                self.buyer_id_for_limits(),
            );
            match self
                .context
                .get(&QUANTITY_BOUGHT, &key)
                .unwrap_or(0)
                .saturating_sub(units(line))
            {
                0 => self.context.delete(&QUANTITY_BOUGHT, &key),
                left => self.context.put(&QUANTITY_BOUGHT, &key, &left),
            }
        }
    }

    /// Finishes an order that was not shipped.
    pub(super) fn cancel_unshipped(&mut self, state: OrderState, note: String) -> Outcome {
        self.move_stock(Line::kept, |stock, units| {
            move_between_stock_counters(&mut stock.reserved, &mut stock.available, units)
        })?;
        self.restore_buyer_limits(Line::kept);

        let person = self.buyer_id_for_limits();
        promotions::adjust_coupon_uses(
            self.context,
            self.merchant.id,
            &self.charges.coupon,
            person,
            -1,
        )?;

        self.refund(self.order.kept())?;
        self.enter_state(state, None, note);
        Ok(())
    }

    /// Refunds the pending return, if there is one.
    pub(super) fn refund_pending_return(&mut self) -> Outcome {
        self.refund_and_mark_returned(self.pending_refund())
    }

    /// Refunds `units` of POINT to the buyer, and moves each line's `returning` quantity to
    /// `returned`.
    pub(super) fn refund_and_mark_returned(&mut self, units: u64) -> Outcome {
        self.restore_buyer_limits(|line| line.returning);
        self.refund(units)?;
        for line in &mut self.lines {
            line.returned = line
                .returned
                .saturating_add(std::mem::take(&mut line.returning));
        }
        Ok(())
    }

    /// Awards the buyer loyalty points for spending `paid` units of POINT, and returns the amount
    /// awarded. Awards nothing if the merchant is currently not allowed to issue points.
    fn award_points(&mut self, paid: u64) -> Outcome<u64> {
        let Self {
            context,
            order,
            merchant,
            ..
        } = self;
        let units = u64::try_from(u128::from(paid).saturating_mul(order.earn.into()) / ONE_POINT)
            .unwrap_or(0);
        let asset = load_program(context, &order.merchant)
            .ok()
            .and_then(|program| context.asset(program.asset));
        let fits = asset.is_some_and(|asset| asset.supply.checked_add(units).is_some());

        if units == 0 || !fits || check_good_standing(context, merchant).is_err() {
            return Ok(0);
        }
        award_purchase(context, &order.merchant, &order.buyer, units).map(|()| units)
    }

    /// Pays out what is left in escrow. A pending return is dropped.
    pub(super) fn close_and_pay_out(&mut self, note: String) -> Outcome {
        self.lines.iter_mut().for_each(|line| line.returning = 0);
        let kept = self.order.kept();
        if kept > 0 && self.context.is_rule_active(Rule::Freezes) {
            ensure(
                !self.context.is_suspended(&self.order.buyer),
                Fault::Suspended,
            )?;
        }

        let Order {
            id,
            merchant,
            referrer,
            total,
            refunded,
            ..
        } = self.order.clone();
        let paid_for_goods = kept.saturating_sub(self.charges.delivery_fee);
        let fee = mul_div_floor(kept, self.order.fee_bps.into(), BPS);
        let commission = mul_div_floor(paid_for_goods, self.order.referral_bps.into(), BPS);
        let proceeds = kept.saturating_sub(fee).saturating_sub(commission);

        let escrow = self.context.pot(ESCROW_ACCOUNT);
        let point = point_asset_id(self.context)?;
        transfer_if_nonzero(self.context, &escrow, &merchant, point, proceeds)?;

        let (second, bps) = self.handling.second_level.unwrap_or((merchant, 0));
        let second_commission = mul_div_floor(commission, bps.into(), BPS);
        for (to, units) in [
            (
                referrer.unwrap_or(merchant),
                commission.saturating_sub(second_commission),
            ),
            (second, second_commission),
        ] {
            transfer_if_nonzero(self.context, &escrow, &to, point, units)?;
            growth::add_to_monthly_statements(self.context, [(to, Heading::Commissions, units)])?;
        }

        pay_income(self.context, &escrow, Some(merchant), fee)?;
        growth::reward_fee_payment(self.context, merchant, Some(self.order.buyer), fee)?;
        self.order.payout = Some(Payout {
            proceeds,
            fee,
            commission,
            points: self.award_points(paid_for_goods)?,
        });

        record_sale(
            self.context,
            Sale {
                merchant,
                total,
                refunded,
                fee,
                commission,
                proceeds,
            },
        )?;
        self.context.put(
            &CLOSED_ORDERS,
            &closed_order_index_key(self.merchant.id, self.context.time.0, id),
            &id,
        );

        if kept > 0 {
            reports::add_order_to_category_totals(
                self.context,
                &self.order.buyer,
                &self.lines,
                &self.charges,
            );
            if self.context.is_rule_active(Rule::DataProviders) {
                providers::schedule_adding_order_to_report(
                    self.context,
                    &merchant,
                    id,
                    self.order.buyer,
                );
            }
        }

        let is_returned = self.lines.iter().all(|line| line.kept() == 0);
        self.enter_state(
            if is_returned {
                OrderState::Returned
            } else {
                OrderState::Closed
            },
            None,
            note,
        );
        Ok(())
    }
}
