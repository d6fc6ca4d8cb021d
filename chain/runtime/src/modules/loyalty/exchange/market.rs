//! The prices at which a merchant's points trade.

use super::foreign::StatedRate;
use super::parameters::{FEE, SPREAD};
use super::rate::{FeeMode, Price, RATES};
use crate::currencies::CurrencyRate;
use crate::modules::prelude::*;
use crate::points::{PROGRAMS, Program};

/// A merchant's points with the price in force.
pub(crate) struct PointsMarket {
    pub(crate) program: Program,
    price: u64,
    /// The price for buyers: the higher of `price` and any announced price that is not yet in
    /// force. Otherwise anyone could buy before an announced rise, and sell after it.
    purchase_price: u64,
    /// The merchant's fee and the consumer's spread. At least one of them is 0.
    pub(super) fee_bps: u64,
    spread_bps: u64,
    /// Whether the price follows an exchange rate.
    pub(super) is_foreign: bool,
}

impl PointsMarket {
    pub(super) fn new(
        program: Program,
        stated: &StatedRate,
        now_ms: u64,
        fee_bps: u64,
        spread_bps: u64,
    ) -> Self {
        let rate = &stated.rate;
        let (fee_bps, spread_bps) = if rate.mode == FeeMode::Settled {
            (fee_bps, 0)
        } else {
            (0, spread_bps)
        };
        let price = rate.at(now_ms).price;
        Self {
            program,
            price: stated.convert(price, CurrencyRate::proceeds),
            purchase_price: stated.convert(rate.at(u64::MAX).price.max(price), CurrencyRate::cost),
            fee_bps,
            spread_bps,
            is_foreign: stated.foreign.is_some(),
        }
    }

    /// Returns the market at a time, even if its rate is stale.
    pub(crate) fn read(
        state: &impl StateSource,
        merchant: &AccountId,
        now_ms: u64,
    ) -> StateReadResult<Option<Self>> {
        Self::read_with(state, merchant, now_ms, StatedRate::load)
    }

    /// Like [`Self::read`], at the highest price that can apply once the merchant has left.
    pub(crate) fn read_after_leaving(
        state: &impl StateSource,
        merchant: &AccountId,
        now_ms: u64,
    ) -> StateReadResult<Option<Self>> {
        if !state.is_active(Rule::FixedPriceAfterLeaving)? {
            return Self::read(state, merchant, now_ms);
        }

        // An announced rise still takes effect, and nobody would top up the deposit then.
        let market = Self::read_with(state, merchant, now_ms, StatedRate::load_in_point)?;
        Ok(market.map(|market| Self {
            price: market.purchase_price,
            ..market
        }))
    }

    fn read_with<S: StateSource>(
        state: &S,
        merchant: &AccountId,
        now_ms: u64,
        load_rate: fn(&S, &Program) -> StateReadResult<Option<StatedRate>>,
    ) -> StateReadResult<Option<Self>> {
        let fee_bps = state.value(&FEE)?;
        let spread_bps = state.value(&SPREAD)?;
        let Some(program) = state.entry(&PROGRAMS, merchant)? else {
            // Protocol 4 charges for this read.
            return state.entry(&RATES, merchant).map(|_| None);
        };

        let stated = load_rate(state, &program)?;
        Ok(stated.map(|stated| Self::new(program, &stated, now_ms, fee_bps, spread_bps)))
    }

    /// Returns the current price multiplied by `bps / 10_000`.
    pub(crate) fn scaled_price(&self, bps: u64) -> Price {
        Price::new(self.price, self.program.decimals, bps)
    }

    /// Like [`Self::scaled_price`], but scales the price that buyers of the points pay, which includes any
    /// announced rise.
    pub(crate) fn scaled_purchase_price(&self, bps: u64) -> Price {
        Price::new(self.purchase_price, self.program.decimals, bps)
    }

    pub(crate) fn bid_price(&self) -> Price {
        self.scaled_price(BPS.saturating_sub(self.spread_bps))
    }

    pub(super) fn ask_price(&self) -> Price {
        self.scaled_purchase_price(BPS.saturating_add(self.spread_bps))
    }

    /// Returns the price that the merchant's deposit pays when a customer sells points: the current
    /// price plus the merchant's fee.
    pub(crate) fn price_with_merchant_fee(&self) -> Price {
        self.scaled_price(BPS.saturating_add(self.fee_bps))
    }

    /// Returns an amount of POINT with the merchant's fee on it, rounded up.
    pub(crate) fn amount_plus_merchant_fee(&self, units: u64) -> u64 {
        units.saturating_add(units.saturating_sub(mul_div_floor(
            units,
            BPS.saturating_sub(self.fee_bps),
            BPS,
        )))
    }
}
