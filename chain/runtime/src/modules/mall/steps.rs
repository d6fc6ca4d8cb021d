//! The order's state machine: who may take which step in which state, and what happens at each deadline.

use super::action::{Step, Units};
use super::error::Error;
use super::escrow::{OrderEditor, move_between_stock_counters};
use super::order::Line;
use super::order::OrderState::{
    self, Accepted, Closed, Disputed, Placed, Received, Returning, Shipped,
};
use super::parameters::{ARBITRATION, DELIVERY, REFUND, SHIP};
use super::state::{SHOPS, Shop};
use super::{catalogue, index, place, shops, trust};
use crate::members::{self, Right, Role};
use crate::modules::prelude::*;
use crate::payments::MAX_MEMO;
use crate::point::describe_point_amount;

/// Maximum number of returns per order. It bounds the order's history.
const MAX_RETURNS_PER_ORDER: usize = 8;

/// Who acts on an order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Party {
    /// The account that placed the order.
    Buyer,
    /// The merchant or its staff. Staff need the `finance` right for refunds and returns, and the
    /// `till` right otherwise.
    Merchant,
    /// An active arbiter that is not the buyer, the merchant or the referrer.
    Arbiter,
}

impl Step {
    /// Returns the party that may take this step in a state, or `None` if the state does not allow it.
    pub fn party(&self, state: OrderState) -> Option<Party> {
        match (self, state) {
            (Self::Accept, Placed)
            | (Self::Refund { .. }, Disputed)
            | (
                Self::RefundAll { .. },
                Placed | Accepted | Shipped | Received | Returning | Disputed,
            )
            | (Self::Reject { .. }, Placed | Accepted)
            | (Self::Ship { .. }, Accepted)
            | (Self::Refund { .. } | Self::Dispute { .. }, Returning) => Some(Party::Merchant),
            (Self::Cancel, Placed)
            | (Self::WithdrawReturn, Returning)
            | (Self::Receive, Shipped)
            | (Self::Return { .. }, Received)
            | (Self::Dispute { .. }, Shipped | Received)
            | (Self::Close, Shipped | Received | Returning | Disputed)
            | (Self::Rate { .. }, Closed) => Some(Party::Buyer),
            (Self::Rule { .. }, Disputed) => Some(Party::Arbiter),
            _ => None,
        }
    }

    /// Returns the reason or the tracking number, which is empty if the step has none.
    pub fn note(&self) -> &str {
        match self {
            Self::Reject { reason }
            | Self::Return { reason, .. }
            | Self::Dispute { reason }
            | Self::Rule { reason, .. } => reason,
            Self::Ship { tracking } => tracking,
            _ => "",
        }
    }
}

fn describe_allowed_steps(state: OrderState, has_partial_refunds: bool) -> &'static str {
    match state {
        Placed if has_partial_refunds => {
            "it can only be accepted, rejected, cancelled, or refunded in part or in full"
        }
        Accepted if has_partial_refunds => {
            "it can only be shipped, rejected, or refunded in part or in full"
        }
        Shipped if has_partial_refunds => {
            "it can only be received, disputed, closed, or refunded in part or in full"
        }
        Received if has_partial_refunds => {
            "it can only be returned, disputed, closed, or refunded in part or in full"
        }
        Closed if has_partial_refunds => "it can only be rated, or refunded in part or in full",
        Placed => "it can only be accepted, rejected or cancelled",
        Accepted => "it can only be shipped or rejected",
        Shipped => "it can only be received, disputed, closed or refunded in full",
        Received => "it can only be returned, disputed, closed or refunded in full",
        Returning => "it can only be refunded, disputed or closed, or its return withdrawn",
        Disputed => "it can only be ruled on, refunded or closed",
        Closed => "it can only be rated",
        _ => "it allows no further step",
    }
}

impl OrderEditor<'_, '_, '_> {
    fn authorize(&mut self, step: &Step) -> Outcome {
        let is_paused = self.is_paused();
        let context = &mut *self.context;
        let order = &self.order;
        let sender = context.sender;
        let state = format!("{:?}", order.state).to_ascii_lowercase();

        let is_staff =
            |right| members::authorize_merchant_or_staff(context, &order.merchant, right).is_ok();
        // Being on the merchant's staff does not disqualify an arbiter, because a merchant can add
        // any account to its staff.
        let is_arbiter = order.entered_ms(Disputed).is_some()
            && ![Some(order.buyer), Some(order.merchant), order.referrer].contains(&Some(sender))
            && self
                .handling
                .second_level
                .is_none_or(|(account, _)| account != sender)
            && members::require_active_member(context, &sender, Role::Arbiter).is_ok();

        // Reject outsiders first, so that they cannot learn the order's state by simulating a step.
        if !(sender == order.buyer
            || is_arbiter
            || is_staff(Right::Till)
            || is_staff(Right::Finance))
        {
            return Err(Error::NotParty.into());
        }

        let is_refund = matches!(step, Step::Refund { .. } | Step::RefundAll { .. });
        let is_supported = context.is_rule_active(Rule::RefundsWithoutReturn)
            || !is_refund
            || order.state == Returning;
        // Let a frozen buyer cancel with its replacement key, so that it can undo orders placed
        // with the stolen key.
        let is_undo = is_paused
            && *step == Step::Cancel
            && order.state == Accepted
            && context.is_suspended(&order.buyer);
        let party = if is_undo {
            Some(Party::Buyer)
        } else {
            step.party(order.state)
        };
        let Some(party) = party.filter(|_| is_supported) else {
            return Err(context.reject(
                Error::WrongState.into(),
                format!(
                    "order {} is {state}, so {}",
                    order.id,
                    describe_allowed_steps(
                        order.state,
                        context.is_rule_active(Rule::PartialRefunds)
                    )
                ),
            ));
        };

        // A member of staff that buys from the shop must not decide on its own order.
        let acts_for_shop = |right| sender != order.buyer && is_staff(right);
        let (is_allowed, who) = match party {
            Party::Buyer => (sender == order.buyer, "its buyer"),
            Party::Merchant if is_refund || order.state == Returning => (
                acts_for_shop(Right::Finance),
                "its merchant or the merchant's finance staff",
            ),
            Party::Merchant => (
                acts_for_shop(Right::Till),
                "its merchant or the merchant's till staff",
            ),
            Party::Arbiter => (is_arbiter, "an arbiter that is not a party"),
        };
        if !is_allowed {
            return Err(context.reject(
                Error::NotParty.into(),
                format!("order {} is {state}, so only {who} may do this", order.id),
            ));
        }

        // Reject a step after the deadline, even if the order's timeout has not run yet. The
        // timeout can be queued behind other scheduled actions.
        if !is_paused
            && order
                .deadline_ms
                .is_some_and(|at_ms| at_ms <= context.time.0)
        {
            Err(Error::WrongState.into())
        } else {
            Ok(())
        }
    }

    fn announce_return(&mut self, units: Vec<Units>) -> Outcome {
        let Self {
            context,
            order,
            lines,
            ..
        } = self;
        let returns = order
            .history
            .iter()
            .filter(|change| change.state == Returning)
            .count();
        require(
            context,
            returns < MAX_RETURNS_PER_ORDER,
            "an order has at most 8 returns",
        )?;

        let mut requested = if units.is_empty() {
            None
        } else {
            Some(place::merge_lines(context, units)?)
        };
        for line in lines.iter_mut() {
            let is_in_time = order
                .return_by_ms(line)
                .is_some_and(|by_ms| context.time.0 < by_ms);
            let allowed = if is_in_time { line.kept() } else { 0 };
            line.returning = requested
                .as_mut()
                .map_or(allowed, |all| all.remove(&line.sku).unwrap_or(0));
            if line.returning > allowed {
                let reason = match is_in_time {
                    true => format!(
                        "the order has only {allowed} of {:?} left to return",
                        line.sku
                    ),
                    false => format!("the return period of {:?} has ended", line.sku),
                };
                return Err(context.reject(Error::NotReturnable.into(), reason));
            }
        }

        if let Some((sku, _)) = requested.and_then(|mut rest| rest.pop_first()) {
            let reason = format!("the order has no {sku:?}");
            return Err(context.reject(Error::NotReturnable.into(), reason));
        }

        // A freeze keeps an order open after its last return period.
        if context.is_rule_active(Rule::Freezes) && lines.iter().all(|line| line.returning == 0) {
            let reason = "the return period of all goods has ended";
            return Err(context.reject(Error::NotReturnable.into(), reason));
        }

        Ok(())
    }

    /// Refunds the pending return. The rest of the order waits for its return period to end.
    fn complete_return(&mut self) -> Outcome {
        self.refund_pending_return()?;
        if self.lines.iter().all(|line| line.kept() == 0) {
            return self.close_and_pay_out(String::new());
        }

        self.mark_received();
        Ok(())
    }

    /// Applies an arbiter's penalty and refund, and records the lost dispute for the loser's credit
    /// rating.
    fn apply_ruling(&mut self, refund: u64, penalty: u64) -> Outcome {
        let kept = self.order.kept();
        let rule = format!(
            "a refund and a penalty are each at most the {} in escrow",
            describe_point_amount(&kept)
        );
        require(self.context, refund.max(penalty) <= kept, &rule)?;
        shops::take_penalty_from_stake(self.context, &self.order.merchant, penalty)?;

        let disputed = Some(self.pending_refund())
            .filter(|units| *units > 0)
            .unwrap_or(kept);
        let loser = match refund {
            _ if penalty > 0 || refund > disputed / 2 => {
                Some((trust::SHOP_TRACK_RECORDS, self.order.merchant))
            }
            0 if disputed > 0 => Some((trust::BUYER_TRACK_RECORDS, self.order.buyer)),
            _ => None,
        };
        if let Some((table, loser)) = loser.filter(|_| self.context.is_rule_active(Rule::Customers))
        {
            trust::increment_conduct_counter(self.context, &table, &loser, |conduct| {
                &mut conduct.lost_disputes
            });
        }

        self.refund(refund)
    }

    fn rate_product(&mut self, sku: &str, stars: u8) -> Outcome {
        let Self {
            context,
            order,
            lines,
            ..
        } = self;
        require(
            context,
            (1..=5).contains(&stars),
            "a rating has 1 to 5 stars",
        )?;

        let Some(id) = lines
            .iter()
            .find(|line| line.sku == sku)
            .map(|line| line.product)
        else {
            return Err(context
                .reject(Code::OutOfBounds, format!("the order has no {sku:?}"))
                .into());
        };
        for line in lines.iter_mut().filter(|line| line.product == id) {
            ensure(line.stars.replace(stars).is_none(), Error::AlreadyRated)?;
        }

        let mut product = catalogue::load_product(context, id)?;
        let shop = shops::load_shop(context, &order.merchant)?;
        product.ratings = product.ratings.with_rating(stars);
        index::save_product(context, &product);
        context.put(
            &SHOPS,
            &order.merchant,
            &Shop {
                ratings: shop.ratings.with_rating(stars),
                ..shop
            },
        );
        Ok(())
    }
}

pub(super) fn apply_order_step(context: &mut Context<'_, '_>, order: u64, step: Step) -> Outcome {
    let mut escrow = OrderEditor::load(context, order, |escrow| escrow.authorize(&step))?;

    let note = step.note().to_string();
    let is_optional = !matches!(step, Step::Dispute { .. } | Step::Rule { .. });
    let rule = "a reason or a tracking number has 1 to 256 bytes, on one line";
    require(
        escrow.context,
        is_optional && note.is_empty() || is_valid_text(&note, MAX_MEMO),
        rule,
    )?;

    let has_return = escrow.lines.iter().any(|line| line.returning > 0);
    match step {
        Step::Accept | Step::Ship { .. }
            if members::is_frozen(escrow.context, &escrow.order.buyer) =>
        {
            let reason = "the buyer is suspended; reject the order";
            return Err(escrow.context.reject(Fault::Suspended, reason).into());
        }
        Step::Accept => {
            escrow.context.appoint(escrow.order.buyer);
            escrow.enter_state_with_timeout(Accepted, &SHIP, note);
        }
        Step::Reject { .. } => escrow.cancel_unshipped(OrderState::Rejected, note)?,
        Step::Cancel => escrow.cancel_unshipped(OrderState::Cancelled, note)?,
        Step::Ship { .. } => {
            escrow.move_stock(Line::kept, |stock, units| {
                move_between_stock_counters(&mut stock.reserved, &mut stock.sold, units)
            })?;
            escrow.enter_state_with_timeout(Shipped, &DELIVERY, note);
        }
        Step::Receive => escrow.mark_received(),
        Step::Return { lines, .. } => {
            escrow.announce_return(lines)?;
            escrow.enter_state_with_timeout(Returning, &REFUND, note);
        }

        Step::WithdrawReturn => {
            escrow.lines.iter_mut().for_each(|line| line.returning = 0);
            escrow.mark_received();
        }
        Step::RefundAll { .. } if escrow.order.awaits_shipping() => {
            escrow.cancel_unshipped(OrderState::Rejected, note)?
        }
        Step::Refund { restock } | Step::RefundAll { restock } => {
            if matches!(step, Step::RefundAll { .. })
                || escrow.order.state == Disputed && !has_return
            {
                escrow
                    .lines
                    .iter_mut()
                    .for_each(|line| line.returning = line.kept());
            }

            let value = escrow.pending_refund();
            members::charge_daily_limit(
                escrow.context,
                &escrow.order.merchant,
                Right::Finance,
                value,
            )?;
            if restock {
                escrow.move_stock(
                    |line| line.returning,
                    |stock, units| {
                        move_between_stock_counters(&mut stock.sold, &mut stock.available, units)
                    },
                )?;
            }

            escrow.complete_return()?;
        }
        Step::Dispute { .. } => escrow.enter_state_with_timeout(Disputed, &ARBITRATION, note),
        Step::Rule {
            refund, penalty, ..
        } => escrow
            .apply_ruling(refund, penalty)
            .and_then(|()| escrow.close_and_pay_out(note))?,
        Step::Close if escrow.is_paused() => return Err(Fault::Suspended.into()),
        Step::Close => escrow.close_and_pay_out(note)?,
        Step::Rate { sku, stars } => escrow.rate_product(&sku, stars)?,
    }

    escrow.save();
    Ok(())
}

/// Applies the default outcome of an order's state.
pub(super) fn handle_order_timeout(context: &mut Context<'_, '_>, order: u64) -> Outcome {
    let mut escrow = OrderEditor::load(context, order, |_| Ok(()))?;
    match escrow.order.state {
        Placed | Accepted => escrow.cancel_unshipped(OrderState::Expired, String::new())?,
        Shipped | Received | Disputed if escrow.is_paused() => return Err(Fault::Suspended.into()),
        Shipped => escrow.mark_received(),
        // A frozen shop could not dispute the return, so an arbiter gets to decide.
        Returning if escrow.context.is_suspended(&escrow.order.merchant) => {
            escrow.enter_state_with_timeout(Disputed, &ARBITRATION, "the shop is suspended".into())
        }
        // A freeze limits what the shop and the arbiter can do, so they get their whole period after it.
        Returning if let Some(at_ms) = escrow.deadline_after_freeze(&REFUND) => {
            escrow.extend_deadline(at_ms)
        }
        Disputed if let Some(at_ms) = escrow.deadline_after_freeze(&ARBITRATION) => {
            escrow.extend_deadline(at_ms)
        }
        Returning => escrow.complete_return()?,
        // Without a ruling, the party that raised the dispute loses it.
        Disputed if escrow.lines.iter().any(|line| line.returning > 0) => {
            escrow.complete_return()?
        }
        Received | Disputed => escrow.close_and_pay_out(String::new())?,
        _ => return Err(Error::WrongState.into()),
    }

    escrow.save();
    Ok(())
}
