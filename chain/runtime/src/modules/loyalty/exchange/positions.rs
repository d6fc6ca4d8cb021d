//! A merchant's debt to its customers for the value that their points lost in a recent rate cut.

use super::Exchange;
use super::Price;
use super::foreign::StatedRate;
use super::parameters::CUT_NOTICE;
use super::rate::{PRICE_DECIMALS, RATE_CUTS, describe_price};
use crate::currencies::{CurrencyRate, describe_in_currency};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;
use crate::point::POINT;
use crate::points::PROGRAMS;

impl Positions for Exchange {
    fn list(_: &mut PositionCollector<'_>) -> StateReadResult<()> {
        Ok(())
    }

    fn debt(
        state: &impl StateSource,
        account: &AccountId,
        now_ms: u64,
    ) -> StateReadResult<Option<OpenPosition>> {
        let Some(cut) = state.entry(&RATE_CUTS, account)? else {
            return Ok(None);
        };
        let until_ms = cut
            .at_ms
            .saturating_add(state.value(&CUT_NOTICE)?.saturating_mul(1000));
        let found = state
            .entry(&PROGRAMS, account)?
            .zip(state.entry(&POINT, &())?);
        let Some((program, point)) = found.filter(|_| now_ms < until_ms) else {
            return Ok(None);
        };
        let Some(stated) = StatedRate::load_as_stated(state, &program)? else {
            return Ok(None);
        };

        let rate = &stated.rate;
        let lowest = rate.at(now_ms).price.min(rate.at(u64::MAX).price);
        let loss = match cut.from_price.saturating_sub(lowest) {
            0 => return Ok(None),
            loss => stated.convert(loss, CurrencyRate::value),
        };
        let loss = Price::new(loss, program.decimals, BPS);
        let units = loss
            .proceeds(state.supply(program.asset)?)
            .unwrap_or(u64::MAX);

        let price = match stated.currency() {
            Some(code) => describe_in_currency(cut.from_price, PRICE_DECIMALS, code),
            None => describe_price(&cut.from_price),
        };
        let description = message!(
            "Recent cut of the rate, until the rate is {price} again",
            price
        );
        Ok((units > 0).then(|| {
            OpenPosition::new(description, point, units)
                .mark_as_debt()
                .with_due_time(until_ms)
        }))
    }
}
