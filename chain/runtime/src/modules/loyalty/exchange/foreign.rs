//! Rates that merchants state in a foreign currency. Needs protocol 5.
//!
//! Trades convert such a rate when they run. [`RATES`] holds a converted copy for clients, which is
//! rewritten whenever an exchange rate changes. Once a merchant has left, the copy stays unchanged
//! and sets the price, because nobody would top up the deposit after a move of the currency.

use super::error::Error;
use super::rate::{PRICES, Posted, RATE_CUTS, RATES, Rate};
use crate::currencies::{CurrencyRate, is_retired, last_rate, valid_rate};
use crate::members::DEPARTURE_TIMES_MS;
use crate::modules::prelude::*;
use crate::points::Program;

/// The rates that are in a foreign currency, by the id of the points.
pub const FOREIGN_RATES: Table<Position, ForeignRate> =
    Table::new(EXCHANGE_MODULE, "foreign-rates");

/// Number of copies that one scheduled action rewrites. Small pages make tests cross page boundaries.
const RATES_PER_REPRICING: usize = if cfg!(test) { 1 } else { 128 };

/// A merchant's rate in a foreign currency.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ForeignRate {
    /// The merchant's account.
    pub merchant: AccountId,
    /// The currency's code.
    pub currency: String,
    /// The rate, with prices in units of 0.00000001 of the currency.
    pub rate: Rate,
}

/// A rate as its merchant has stated it.
#[derive(Clone)]
pub(super) struct StatedRate {
    pub(super) rate: Rate,
    /// The foreign currency's code and its last exchange rate. `None` for a rate in POINT.
    pub(super) foreign: Option<(String, CurrencyRate)>,
}

fn has_fixed_price(state: &impl StateSource, merchant: &AccountId) -> StateReadResult<bool> {
    Ok(state.is_active(Rule::FixedPriceAfterLeaving)?
        && state.entry(&DEPARTURE_TIMES_MS, merchant)?.is_some())
}

impl StatedRate {
    /// Loads the rate at which the points trade.
    pub(super) fn load(
        state: &impl StateSource,
        program: &Program,
    ) -> StateReadResult<Option<Self>> {
        if has_fixed_price(state, &program.merchant)? {
            Self::load_in_point(state, program)
        } else {
            Self::load_as_stated(state, program)
        }
    }

    pub(super) fn load_as_stated(
        state: &impl StateSource,
        program: &Program,
    ) -> StateReadResult<Option<Self>> {
        if state.is_active(Rule::Currencies)?
            && let Some(stored) = state.entry(&FOREIGN_RATES, &Position(program.asset.0.into()))?
        {
            return Self::of_foreign_rate(state, stored);
        }
        Self::load_in_point(state, program)
    }

    /// Loads a rate in POINT, or the converted copy of a foreign one.
    pub(super) fn load_in_point(
        state: &impl StateSource,
        program: &Program,
    ) -> StateReadResult<Option<Self>> {
        let rate = state.entry(&RATES, &program.merchant)?;
        Ok(rate.map(|rate| Self {
            rate,
            foreign: None,
        }))
    }

    fn of_foreign_rate(
        state: &impl StateSource,
        ForeignRate { currency, rate, .. }: ForeignRate,
    ) -> StateReadResult<Option<Self>> {
        Ok(last_rate(state, &currency)?.map(|exchange| Self {
            rate,
            foreign: Some((currency, exchange)),
        }))
    }

    pub(super) fn currency(&self) -> Option<&String> {
        self.foreign.as_ref().map(|(code, _)| code)
    }

    /// Converts one of the rate's prices to POINT.
    pub(super) fn convert(&self, price: u64, by: fn(&CurrencyRate, u64) -> u64) -> u64 {
        self.foreign.as_ref().map_or(price, |(_, exchange)| {
            by(exchange, price).clamp(1, u64::MAX / BPS)
        })
    }

    /// Returns the rate in POINT. It goes stale no later than its exchange rate.
    pub(super) fn in_point(&self) -> Rate {
        let until_ms = self.foreign.as_ref().map(|(_, exchange)| exchange.until_ms);
        self.rate.map_prices(|posted| Posted {
            price: self.convert(posted.price, CurrencyRate::value),
            until_ms: posted.until_ms.min(until_ms.unwrap_or(u64::MAX)),
            ..posted
        })
    }

    pub(super) fn save(&self, context: &mut Context<'_, '_>, program: &Program) {
        context.put(&RATES, &program.merchant, &self.in_point());

        let at = Position(program.asset.0.into());
        match self.currency() {
            Some(currency) => {
                let stored = ForeignRate {
                    merchant: program.merchant,
                    currency: currency.clone(),
                    rate: self.rate.clone(),
                };
                context.put(&FOREIGN_RATES, &at, &stored);
            }
            None if context.is_rule_active(Rule::Currencies) => context.delete(&FOREIGN_RATES, &at),
            None => {}
        }
    }

    /// Restates the rate in another currency, at the same value. A new price is then subject to the
    /// usual delay and bound.
    pub(super) fn restate(
        mut self,
        context: &mut Context<'_, '_>,
        merchant: &AccountId,
        foreign: Option<(String, CurrencyRate)>,
    ) -> Outcome<Self> {
        let now_ms = context.time.0;

        // A merchant can always return to POINT, because a currency may never have a valid rate again.
        if let Some(old) = self.currency().filter(|_| foreign.is_some()) {
            valid_rate(context, old, now_ms)?;
        }

        // Each restatement rounds, so repeating it would move the rate past the daily bound.
        self.rate.apply_due_change(now_ms);
        ensure(self.rate.recent.is_empty(), Error::CurrencyChangeTooSoon)?;

        let convert = |price| {
            let in_point = self.convert(price, CurrencyRate::value);
            foreign
                .as_ref()
                .map_or(in_point, |(_, exchange)| exchange.amount_worth(in_point))
        };
        let mut rate = self.rate.map_prices(|posted| Posted {
            price: convert(posted.price),
            ..posted
        });
        require(
            context,
            PRICES.contains(&rate.current.price),
            "the current rate is too small or too large for this currency",
        )?;
        rate.recent.push(Posted {
            until_ms: now_ms,
            ..rate.current
        });

        if let Some(mut cut) = context.get(&RATE_CUTS, merchant) {
            cut.from_price = convert(cut.from_price);
            context.put(&RATE_CUTS, merchant, &cut);
        }
        Ok(Self { rate, foreign })
    }

    /// Replaces a rate in a retired currency with its value in POINT, for as long as it was posted.
    fn convert_for_good(&self, context: &mut Context<'_, '_>, merchant: &AccountId, at: Position) {
        let convert = |price| self.convert(price, CurrencyRate::value);
        let rate = self.rate.map_prices(|posted| Posted {
            price: convert(posted.price),
            ..posted
        });
        context.put(&RATES, merchant, &rate);
        context.delete(&FOREIGN_RATES, &at);

        if let Some(mut cut) = context.get(&RATE_CUTS, merchant) {
            cut.from_price = convert(cut.from_price);
            context.put(&RATE_CUTS, merchant, &cut);
        }
    }
}

/// Rewrites one page of the converted copies, starting at the position `from`, and schedules the next page.
pub(super) fn reprice_foreign_rates(context: &mut Context<'_, '_>, from: u128) -> Outcome {
    let page = context.scan(&FOREIGN_RATES, from..=u128::MAX, RATES_PER_REPRICING);

    if let Some((last, _)) = page.get(RATES_PER_REPRICING - 1) {
        let next = last.0.saturating_add(1);
        context.schedule_named(Priority::System, context.time, &next, encode(&next));
    }

    for (at, stored) in page {
        let merchant = stored.merchant;
        if has_fixed_price(context, &merchant)? {
            continue;
        }

        let is_retired = is_retired(context, &stored.currency)?;
        match StatedRate::of_foreign_rate(context, stored)? {
            Some(stated) if is_retired => stated.convert_for_good(context, &merchant, at),
            Some(stated) => context.put(&RATES, &merchant, &stated.in_point()),
            None => {}
        }
    }
    Ok(())
}
