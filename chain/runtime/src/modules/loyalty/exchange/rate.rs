//! A merchant's rate over time, and the arithmetic of prices.

use super::error::Error;
use crate::modules::prelude::*;
use crate::point::POINT_DECIMALS;

/// The rate of each merchant, in POINT.
pub const RATES: Table<AccountId, Rate> = Table::new(EXCHANGE_MODULE, "rates");
/// The latest cuts of each merchant's rate. Needs protocol 5.
pub(super) const RATE_CUTS: Table<AccountId, RateCut> = Table::new(EXCHANGE_MODULE, "cuts");

/// A series of reductions of a merchant's rate, each made within `exchange.cut_notice_s` of the
/// previous one.
#[derive(Encode, Decode)]
pub(super) struct RateCut {
    /// The highest price from which the rate was cut, in the rate's currency.
    pub(super) from_price: u64,
    /// The time of the last cut.
    pub(super) at_ms: u64,
}

/// Number of decimals of a price.
pub const PRICE_DECIMALS: u8 = 8;
/// The lowest and highest price: 0.000001 and 1,000,000 POINT per point. Products of these fit in 128 bits.
pub const PRICES: std::ops::RangeInclusive<u64> = 100..=100_000_000_000_000;
/// Maximum number of changes of a rate that can take effect within a day.
const MAX_RATE_CHANGES_PER_DAY: usize = 48;

/// Who pays for a trade.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FeeMode {
    /// The merchant pays a fee on the traded volume, which is collected with each settlement
    /// statement.
    Settled,
    /// The consumer sells below the rate, and buys above it.
    Spread,
}

/// A price with its validity period. Times are in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PostedPrice")]
pub struct Posted {
    /// The price of one whole point, in units of 0.00000001 POINT.
    #[serde(with = "Decimal")]
    pub price: u64,
    /// When the price takes effect.
    pub from_ms: u64,
    /// When the price goes stale.
    pub until_ms: u64,
}

/// A merchant's rate.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExchangeRate")]
pub struct Rate {
    /// Who pays for a trade.
    pub mode: FeeMode,
    /// The price that was in force when the merchant last posted one.
    pub current: Posted,
    /// The price change that the merchant posted last, if any. It replaces `current` once its
    /// `from_ms` is reached.
    pub next: Option<Posted>,
    /// The prices that were replaced within the last day. Each `until_ms` is the time of the
    /// replacement.
    pub recent: Vec<Posted>,
}

impl Rate {
    /// Returns the price in force at a time, which may be stale.
    pub fn at(&self, now_ms: u64) -> Posted {
        self.next
            .filter(|next| next.from_ms <= now_ms)
            .unwrap_or(self.current)
    }

    /// Returns the rate with each of its prices changed.
    pub(super) fn map_prices(&self, change: impl Fn(Posted) -> Posted) -> Self {
        Self {
            mode: self.mode,
            current: change(self.current),
            next: self.next.map(&change),
            recent: self.recent.iter().copied().map(&change).collect(),
        }
    }

    /// Makes a change that has taken effect the current price, and drops one that is still pending.
    pub(super) fn apply_due_change(&mut self, now_ms: u64) {
        if let Some(next) = self.next.take().filter(|next| next.from_ms <= now_ms) {
            self.recent.push(Posted {
                until_ms: next.from_ms,
                ..self.current
            });
            self.current = next;
        }

        self.recent.retain(|old| is_within_a_day(old, now_ms));
    }

    /// Posts a price in place of any pending change. If it equals the current price, that price's
    /// validity is extended instead.
    pub(super) fn post_price(&mut self, new: Posted, now_ms: u64, max_change_bps: u64) -> Outcome {
        self.apply_due_change(now_ms);

        if new.price == self.current.price {
            let until_ms = now_ms.saturating_add(new.until_ms.saturating_sub(new.from_ms));
            self.current.until_ms = self.current.until_ms.max(until_ms);
            return Ok(());
        }

        let is_steep = |old: &Posted| {
            widening_mul(old.price.abs_diff(new.price), BPS)
                > widening_mul(old.price, max_change_bps)
        };
        if self
            .recent
            .iter()
            .filter(|old| is_within_a_day(old, new.from_ms))
            .chain([&self.current])
            .any(is_steep)
        {
            return Err(Error::SteepRateChange.into());
        }
        ensure(
            self.recent.len() < MAX_RATE_CHANGES_PER_DAY,
            Error::TooManyRateChanges,
        )?;

        self.next = Some(new);
        Ok(())
    }
}

fn is_within_a_day(old: &Posted, of_ms: u64) -> bool {
    old.until_ms.saturating_add(DAY_MS) > of_ms
}

fn widening_mul(one: u64, other: u64) -> u128 {
    u128::from(one).saturating_mul(other.into())
}

/// The exact value of one unit of points in units of POINT. Results that do not fit in 64 bits are `None`.
#[derive(Debug, Clone, Copy)]
pub struct Price {
    numerator: u128,
    denominator: u128,
}

impl Price {
    /// Creates a price equal to the posted `price` multiplied by `bps / 10_000`. `decimals` is the
    /// number of decimal places of the points.
    pub fn new(price: u64, decimals: u8, bps: u64) -> Self {
        let digits = decimals.saturating_add(PRICE_DECIMALS - POINT_DECIMALS);
        Self {
            numerator: widening_mul(price, bps),
            denominator: widening_mul(10u64.saturating_pow(digits.into()), BPS),
        }
    }

    /// Returns the POINT paid out for units of points, rounded down.
    pub fn proceeds(self, units: u64) -> Option<u64> {
        self.numerator
            .checked_mul(units.into())?
            .checked_div(self.denominator)?
            .try_into()
            .ok()
    }

    /// Returns the POINT charged for units of points, rounded up.
    pub fn cost(self, units: u64) -> Option<u64> {
        self.numerator
            .checked_mul(units.into())?
            .div_ceil(self.denominator)
            .try_into()
            .ok()
    }

    /// Returns the most units of points whose cost is within `budget`.
    pub fn affordable(self, budget: u64) -> Option<u64> {
        self.denominator
            .checked_mul(budget.into())?
            .checked_div(self.numerator)?
            .try_into()
            .ok()
    }
}

pub(crate) fn describe_price(price: &u64) -> Part {
    Part::Quantity {
        units: *price,
        decimals: PRICE_DECIMALS,
        unit: "POINT".into(),
    }
}
