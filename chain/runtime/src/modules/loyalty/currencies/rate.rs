//! Derives an exchange rate from reports, and converts amounts at that rate.

use super::parameters::{MAX_CHANGE, MAX_LEAD, SPREAD, VALIDITY};
use super::state::{
    Currency, CurrencyRate, ForeignCurrency, MIN_REPORTS, Money, RATE_DECIMALS, Report,
};
use crate::modules::prelude::*;
use crate::point::POINT_DECIMALS;

/// The exchange rate of a currency that is worth one POINT.
const PARITY: u64 = 10u64.pow(RATE_DECIMALS as u32);

/// The parameters under which reports become a rate.
pub(super) struct RateRules {
    pub(super) validity_ms: u64,
    max_change_bps: u64,
    spread_bps: u64,
    /// How far a leading report may be from the median. `None` if leading reports are ignored, as
    /// before protocol 6.
    max_lead_bps: Option<u64>,
}

fn valid_reports(reports: &[Report], validity_ms: u64, now_ms: u64) -> Vec<Report> {
    let is_valid = |report: &&Report| now_ms < report.as_of_ms.saturating_add(validity_ms);
    reports.iter().filter(is_valid).copied().collect()
}

fn median_price(reports: &[Report]) -> Option<u64> {
    let mut prices = Vec::from_iter(reports.iter().map(|report| report.price));
    prices.sort_unstable();

    let upper = *prices.get(prices.len() / 2)?;
    let lower = *prices.get(prices.len().saturating_sub(1) / 2)?;
    Some(lower.midpoint(upper))
}

/// Returns the median of the reports that were valid when the newest one was published.
pub(super) fn median_of_last_reports(reports: &[Report], validity_ms: u64) -> Option<u64> {
    let newest_ms = reports.iter().map(|report| report.as_of_ms).max()?;
    median_price(&valid_reports(reports, validity_ms, newest_ms))
}

/// Returns the reports of the days that too few reporters have reached for the median to follow.
/// A majority, and at least three reporters, confirm a day.
fn leading_reports(valid: &[Report]) -> Vec<Report> {
    let day_of = |report: &Report| report.as_of_ms / DAY_MS;
    let mut days = Vec::from_iter(valid.iter().map(day_of));
    days.sort_unstable_by_key(|day| std::cmp::Reverse(*day));

    let confirmed = days.get((days.len() / 2).max(MIN_REPORTS - 1));
    let is_leading = |report: &&Report| confirmed.is_some_and(|day| day_of(report) > *day);
    valid.iter().filter(is_leading).copied().collect()
}

impl RateRules {
    pub(super) fn load(state: &impl StateSource) -> StateReadResult<Self> {
        Ok(Self {
            validity_ms: state.value(&VALIDITY)?.saturating_mul(1000),
            max_change_bps: state.value(&MAX_CHANGE)?,
            spread_bps: state.value(&SPREAD)?,
            max_lead_bps: state
                .is_active(Rule::LeadingReports)?
                .then(|| state.value(&MAX_LEAD))
                .transpose()?,
        })
    }

    /// Returns the leading reports that are too far from the median for trades to continue.
    pub(super) fn distant_reports(&self, reports: &[Report], now_ms: u64) -> Vec<Report> {
        let valid = valid_reports(reports, self.validity_ms, now_ms);
        let Some((median, max_lead_bps)) = median_price(&valid).zip(self.max_lead_bps) else {
            return Vec::new();
        };

        let max_lead = mul_div_floor(median, max_lead_bps, BPS);
        let mut leading = leading_reports(&valid);
        leading.retain(|report| report.price.abs_diff(median) > max_lead);
        leading
    }

    /// Returns the rate that follows `last`, or `None` if too few reports are valid.
    pub(super) fn next_rate(
        &self,
        last: Option<CurrencyRate>,
        reports: &[Report],
        now_ms: u64,
    ) -> Option<CurrencyRate> {
        let valid = valid_reports(reports, self.validity_ms, now_ms);
        let median = median_price(&valid)?;

        let expiry = |report: &Report| report.as_of_ms.saturating_add(self.validity_ms);
        let mut expiries = Vec::from_iter(valid.iter().map(expiry));
        expiries.sort_unstable();
        let until_ms = *expiries.get(expiries.len().checked_sub(MIN_REPORTS)?)?;

        let day = now_ms / DAY_MS;
        let opening = match last {
            Some(last) if last.day == day => last.opening,
            Some(last) => last.price,
            None => median,
        };
        let bound = mul_div_floor(opening, self.max_change_bps, BPS);
        let price = median.clamp(opening.saturating_sub(bound), opening.saturating_add(bound));

        // Trading at a rate that is known to be wrong would drain whoever is on the other side.
        let is_bounded = price != median;
        let distant = self.distant_reports(reports, now_ms);
        let is_wrong = is_bounded || !distant.is_empty();

        // A distant report may be a lie, so it must not set the price of the trades that use a stale rate.
        let mut known_prices = vec![price];
        if self.max_lead_bps.is_some() {
            let mut leading = leading_reports(&valid);
            leading.retain(|report| !distant.contains(report));
            known_prices.extend(leading.iter().map(|report| report.price).chain([median]));
        }
        let lowest = *known_prices.iter().min()?;
        let highest = *known_prices.iter().max()?;

        Some(CurrencyRate {
            price,
            bid: lowest.saturating_sub(mul_div_floor(lowest, self.spread_bps, BPS)),
            ask: highest.saturating_add(mul_div_floor(highest, self.spread_bps, BPS)),
            until_ms: if is_wrong { now_ms } else { until_ms },
            is_bounded,
            day,
            opening,
        })
    }
}

/// Returns `units × numerator ÷ denominator`, rounded down, or `u64::MAX` if that is less.
fn scale_down(units: u64, numerator: u64, denominator: u64) -> u64 {
    let product = u128::from(units).saturating_mul(numerator.into());
    let scaled = product.checked_div(denominator.into()).unwrap_or(u128::MAX);
    scaled.try_into().unwrap_or(u64::MAX)
}

/// Like [`scale_down`], rounded up.
fn scale_up(units: u64, numerator: u64, denominator: u64) -> u64 {
    let product = u128::from(units).saturating_mul(numerator.into());
    let scaled = product.div_ceil(denominator.max(1).into());
    scaled.try_into().unwrap_or(u64::MAX)
}

/// Every conversion rounds against the holder, and saturates at `u64::MAX`.
impl CurrencyRate {
    /// Whether trades that need the rate are rejected at a time.
    pub fn is_stale(&self, now_ms: u64) -> bool {
        self.until_ms <= now_ms
    }

    /// Returns the value in POINT of an amount of the currency, without the spread.
    pub fn value(&self, amount: u64) -> u64 {
        scale_down(amount, self.price, PARITY)
    }

    /// Returns the least amount of the currency whose [value](Self::value) is `units` of POINT.
    pub fn amount_worth(&self, units: u64) -> u64 {
        scale_up(units, PARITY, self.price)
    }

    /// Returns the POINT that a holder gets for an amount of the currency.
    pub fn proceeds(&self, amount: u64) -> u64 {
        scale_down(amount, self.bid, PARITY)
    }

    /// Returns the POINT that a holder pays for an amount of the currency.
    pub fn cost(&self, amount: u64) -> u64 {
        scale_up(amount, self.ask, PARITY)
    }

    /// Like [`Self::cost`], rounded down. Goods that reach a threshold in the currency also reach
    /// this one in POINT.
    pub(crate) fn threshold(&self, amount: u64) -> u64 {
        scale_down(amount, self.ask, PARITY)
    }

    /// Returns the largest amount of the currency that `units` of POINT pay for.
    pub fn affordable(&self, units: u64) -> u64 {
        scale_down(units, PARITY, self.ask)
    }
}

impl Currency {
    /// Returns the units in the currency's smallest coin.
    fn coin(&self) -> u64 {
        10u64.saturating_pow(POINT_DECIMALS.saturating_sub(self.decimals).into())
    }

    /// Rounds an amount down to what a bank can pay out.
    pub fn round_down(&self, units: u64) -> u64 {
        units.saturating_sub(units.checked_rem(self.coin()).unwrap_or(0))
    }

    /// Formats an amount with the symbol and the decimals, such as `S$12.50`. A fraction of the
    /// smallest coin adds decimals, so that no amount is rounded.
    pub fn show(&self, units: u64) -> String {
        let exact = crate::framework::description::show_amount(units, POINT_DECIMALS);
        let optional = usize::from(POINT_DECIMALS.saturating_sub(self.decimals));
        let (always, rest) = exact.split_at(exact.len().saturating_sub(optional));
        let number = [always, rest.trim_end_matches('0')].concat();

        let needs_space = self.symbol.ends_with(char::is_alphabetic);
        let space = if needs_space { " " } else { "" };
        format!("{}{space}{}", self.symbol, number.trim_end_matches('.'))
    }
}

impl ForeignCurrency {
    /// Returns the amount that a withdrawal of `units` of POINT pays at the last rate, if there is one.
    pub fn payout(&self, units: u64) -> Option<u64> {
        Some(self.currency.round_down(self.rate?.affordable(units)))
    }
}

impl From<&Money> for Part {
    fn from(Money { currency, units }: &Money) -> Self {
        describe_in_currency(*units, POINT_DECIMALS, currency)
    }
}

/// Describes a quantity of the currency whose code a user has given.
pub(crate) fn describe_in_currency(units: u64, decimals: u8, code: &str) -> Part {
    let unit = if is_currency_code(code) { code } else { "?" };
    Part::Quantity {
        units,
        decimals,
        unit: unit.into(),
    }
}

pub(super) fn is_currency_code(code: &str) -> bool {
    code.len() == 3 && code.bytes().all(|letter| letter.is_ascii_uppercase())
}
