//! Executes the actions of the exchange module.

use super::action::{Event, MODULE_NAME};
use super::error::Error;
use super::foreign::StatedRate;
use super::market::PointsMarket;
use super::parameters::CUT_NOTICE;
use super::parameters::{DELAY, FEE, MAX_CHANGE, MAX_VALIDITY, SPREAD};
use super::purchases::count_daily_purchase;
use super::rate::{FeeMode, PRICES, Posted, Rate};
use super::rate::{RATE_CUTS, RateCut};
use crate::currencies::{missing_rate_error, valid_rate};
use crate::growth::reward_fee_payment;
use crate::members::{self, Right};
use crate::modules::prelude::*;
use crate::point::describe_point_amount;
use crate::points;
use crate::settlement::{self, DepositPosting, LineKind, check_good_standing};
use crate::wmall::pay_income;

/// The POINT that a sale of points gives.
#[derive(Clone, Copy)]
pub(crate) struct PointsSaleProceeds {
    pub(crate) point: u64,
    /// Whether the merchant's deposit refunded the purchase price, because it cannot pay the
    /// current price.
    is_refund: bool,
}

impl PointsSaleProceeds {
    /// Like [`ensure_within_slippage_limit`], fails with a slippage error unless `holds`. If the proceeds were only
    /// a refund of the purchase price, the error says so.
    pub(crate) fn check_slippage(self, context: &mut Context<'_, '_>, holds: bool) -> Outcome {
        if self.is_refund && !holds {
            let reason = format!(
                "the merchant's deposit can only return the purchase price, {}; allow more slippage to accept it",
                describe_point_amount(&self.point)
            );
            return Err(context.reject(Error::Slippage.into(), reason));
        }
        ensure_within_slippage_limit(holds)
    }
}

impl PointsMarket {
    /// Loads the prices at which a merchant's points trade, and fails if the rate or its
    /// currency's exchange rate has expired.
    ///
    /// Set `needs_standing` for a trade that adds exposure to the merchant: the merchant must then
    /// be in good standing. A merchant that is not in good standing cannot post rates, so its last
    /// rate stays usable after it expires.
    pub(crate) fn load_for_trade(
        context: &Context<'_, '_>,
        merchant: &AccountId,
        needs_standing: bool,
    ) -> Outcome<Self> {
        let program = points::load_program(context, merchant)?;
        let now_ms = context.time.0;
        let stated = StatedRate::load(context, &program)?.ok_or(Error::NoRate)?;
        if context.is_rule_active(Rule::Suspensions) {
            members::require_member(context, merchant)?.check_not_frozen(context)?;
        }

        let staleness = match &stated.foreign {
            _ if stated.rate.at(now_ms).until_ms <= now_ms => Some(Error::StaleRate.into()),
            Some((code, exchange)) if exchange.is_stale(now_ms) => {
                Some(missing_rate_error(code, false))
            }
            _ => None,
        };
        if needs_standing || staleness.is_some() {
            let standing =
                check_good_standing(context, &members::require_member(context, merchant)?);
            match (standing, staleness) {
                (Err(failure), _) if needs_standing => return Err(failure),
                (Ok(()), Some(stale)) => return Err(stale),
                _ => {}
            }
        }

        Ok(Self::new(
            program,
            &stated,
            now_ms,
            context.parameter(&FEE),
            context.parameter(&SPREAD),
        ))
    }

    fn post_to_settlement(
        &self,
        context: &mut Context<'_, '_>,
        kind: LineKind,
        units: u64,
        points: u64,
    ) -> Outcome {
        settlement::post_to_deposit(
            context,
            DepositPosting {
                merchant: self.program.merchant,
                kind,
                units,
                points,
                fee_bps: self.fee_bps,
            },
        )
    }

    /// Sells the sender's points, and returns the proceeds. It emits no event, so that the mall can use it.
    pub(crate) fn sell_without_event(
        &self,
        context: &mut Context<'_, '_>,
        units: u64,
    ) -> Outcome<PointsSaleProceeds> {
        let mut value = self
            .scaled_price(BPS)
            .proceeds(units)
            .ok_or(Code::Overflow)?;
        let mut point = self.bid_price().proceeds(units).ok_or(Code::Overflow)?;
        let refund =
            settlement::purchase_price_refund_if_deposit_is_short(context, self, units, value)?;
        if let Some(paid) = refund {
            point = mul_div_floor(point, paid, value);
            value = paid;
        }
        ensure(point != 0, Error::TradeTooSmall)?;

        let seller = context.sender;
        context.burn(&seller, self.program.asset, units)?;
        self.post_to_settlement(context, LineKind::PointsSold, value, units)?;
        pay_income(
            context,
            &seller,
            Some(self.program.merchant),
            value.saturating_sub(point),
        )?;
        reward_fee_payment(
            context,
            self.program.merchant,
            Some(seller),
            value.saturating_sub(point),
        )?;

        Ok(PointsSaleProceeds {
            point,
            is_refund: refund.is_some(),
        })
    }

    pub(super) fn sell(
        &self,
        context: &mut Context<'_, '_>,
        units: u64,
    ) -> Outcome<PointsSaleProceeds> {
        let proceeds = self.sell_without_event(context, units)?;
        emit_event(
            context,
            MODULE_NAME,
            &Event::Sold {
                asset: self.program.asset,
                units,
                point: proceeds.point,
            },
        );
        Ok(proceeds)
    }

    /// Buys points for the sender, and returns their cost.
    pub(super) fn buy(&self, context: &mut Context<'_, '_>, units: u64) -> Outcome<u64> {
        let (value, point) = self
            .scaled_purchase_price(BPS)
            .cost(units)
            .zip(self.ask_price().cost(units))
            .ok_or(Code::Overflow)?;
        ensure(units != 0, Error::TradeTooSmall)?;

        if self.is_foreign && context.is_rule_active(Rule::DailyPurchaseLimit) {
            count_daily_purchase(context, self, value)?;
        }

        let buyer = context.sender;
        self.post_to_settlement(context, LineKind::PointsBought, value, units)?;
        pay_income(
            context,
            &buyer,
            Some(self.program.merchant),
            point.saturating_sub(value),
        )?;
        reward_fee_payment(
            context,
            self.program.merchant,
            Some(buyer),
            point.saturating_sub(value),
        )?;

        points::issue_bought_points(context, &self.program.merchant, units)?;
        emit_event(
            context,
            MODULE_NAME,
            &Event::Bought {
                asset: self.program.asset,
                units,
                point,
            },
        );
        Ok(point)
    }
}

/// Fails with [`Error::Slippage`] unless the limit of a trade `holds`.
pub(crate) fn ensure_within_slippage_limit(holds: bool) -> Outcome {
    ensure(holds, Error::Slippage)
}

pub(super) fn change_rate(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    change: impl FnOnce(&mut Context<'_, '_>, Option<StatedRate>) -> Outcome<StatedRate>,
) -> Outcome {
    let right = if context.is_rule_active(Rule::RatesRight) {
        Right::Rates
    } else {
        Right::Finance
    };
    let member = members::authorize_merchant_or_staff(context, merchant, right)?;
    check_good_standing(context, &member)?;

    let program = points::load_program(context, merchant)?;
    let terms_of = |stated: &StatedRate| {
        let Rate {
            mode,
            current,
            next,
            ..
        } = stated.rate;
        (
            mode,
            next.unwrap_or(current).price,
            stated.currency().cloned(),
        )
    };
    let before = StatedRate::load(context, &program)?;
    let terms = before.as_ref().map(terms_of);
    let stated = change(context, before)?;

    // A manager only renews. Trading around a new price would take money past its daily limits,
    // and posting a pending price again would postpone the owner's change.
    if terms != Some(terms_of(&stated)) || stated.rate.next.is_some() {
        members::reject_manager(context, &member)?;
    }
    stated.save(context, &program);

    let rate = stated.in_point();
    emit_event(
        context,
        MODULE_NAME,
        &Event::Rate {
            asset: program.asset,
            mode: rate.mode,
            current: rate.current,
            next: rate.next,
        },
    );
    Ok(())
}

/// Posts a price in a foreign currency or, with `None`, in POINT.
pub(super) fn post_price_in(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    currency: Option<String>,
    price: u64,
    valid_for_ms: u64,
) -> Outcome {
    change_rate(context, merchant, |context, before| {
        let (rate, foreign) = match before {
            Some(same) if same.currency() == currency.as_ref() => (Some(same.rate), same.foreign),
            other => {
                let with_rate = |code: String| {
                    valid_rate(context, &code, context.time.0).map(|rate| (code, rate))
                };
                let foreign = currency.map(with_rate).transpose()?;
                let restated = other.map(|old| old.restate(context, merchant, foreign.clone()));
                (restated.transpose()?.map(|new| new.rate), foreign)
            }
        };

        let rate = post_price(context, merchant, rate, price, valid_for_ms)?;
        Ok(StatedRate { rate, foreign })
    })
}

fn post_price(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    rate: Option<Rate>,
    price: u64,
    valid_for_ms: u64,
) -> Outcome<Rate> {
    require(
        context,
        PRICES.contains(&price),
        "a rate is between 0.000001 and 1000000 POINT per point",
    )?;
    let now_ms = context.time.0;
    let max_s = context.parameter(&MAX_VALIDITY);
    let rule = format!("a rate is valid for 1 ms to {max_s} s (exchange.max_validity_s)");
    require(
        context,
        (1..=max_s.saturating_mul(1000)).contains(&valid_for_ms),
        &rule,
    )?;

    let posted_from = |from_ms: u64| Posted {
        price,
        from_ms,
        until_ms: from_ms.saturating_add(valid_for_ms),
    };
    let Some(mut rate) = rate else {
        return Ok(Rate {
            mode: FeeMode::Settled,
            current: posted_from(now_ms),
            next: None,
            recent: Vec::new(),
        });
    };

    if context.is_rule_active(Rule::SettleBeforeLeaving) {
        record_rate_cut(context, merchant, rate.at(now_ms).price, price);
    }
    rate.post_price(
        posted_from(deadline_after(context, &DELAY)),
        now_ms,
        context.parameter(&MAX_CHANGE),
    )?;
    Ok(rate)
}

fn record_rate_cut(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    old_price: u64,
    new_price: u64,
) {
    if new_price >= old_price {
        return;
    }

    let at_ms = context.time.0;
    let notice_ms = context.parameter(&CUT_NOTICE).saturating_mul(1000);
    let recent = context
        .get(&RATE_CUTS, merchant)
        .filter(|cut| at_ms < cut.at_ms.saturating_add(notice_ms));
    let from_price = recent.map_or(old_price, |cut| cut.from_price.max(old_price));
    context.put(&RATE_CUTS, merchant, &RateCut { from_price, at_ms });
}

pub(super) fn convert_points(
    context: &mut Context<'_, '_>,
    from: &AccountId,
    to: &AccountId,
    units: u64,
    limit: u64,
) -> Outcome {
    require(
        context,
        from != to,
        "a conversion needs two different merchants",
    )?;

    let from = PointsMarket::load_for_trade(context, from, false)?;
    let to = PointsMarket::load_for_trade(context, to, true)?;
    let proceeds = from.sell(context, units)?;
    let bought = to
        .ask_price()
        .affordable(proceeds.point)
        .ok_or(Code::Overflow)?;
    to.buy(context, bought)?;
    proceeds.check_slippage(context, bought >= limit)
}
