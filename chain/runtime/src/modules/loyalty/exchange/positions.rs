//! A merchant's debt to its customers for the value that their points lost in a recent rate cut.

use super::Exchange;
use super::parameters::CUT_NOTICE;
use super::rate::{RATE_CUTS, describe_price};
use super::{Price, RATES};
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
            .entry(&RATES, account)?
            .zip(state.entry(&PROGRAMS, account)?)
            .zip(state.entry(&POINT, &())?);
        let Some(((rate, program), point)) = found.filter(|_| now_ms < until_ms) else {
            return Ok(None);
        };

        let lowest = rate.at(now_ms).price.min(rate.at(u64::MAX).price);
        let loss = Price::new(cut.from_price.saturating_sub(lowest), program.decimals, BPS);
        let units = loss
            .proceeds(state.supply(program.asset)?)
            .unwrap_or(u64::MAX);

        let description = message!(
            "Recent cut of the rate, until the rate is {price} again",
            price = describe_price(&cut.from_price)
        );
        Ok((units > 0).then(|| {
            OpenPosition::new(description, point, units)
                .mark_as_debt()
                .with_due_time(until_ms)
        }))
    }
}
