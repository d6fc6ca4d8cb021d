//! How other modules read an exchange rate.

use super::error::Error;
use super::state::{CurrencyRate, FOREIGN_CURRENCIES, ForeignCurrency};
use crate::modules::prelude::*;

pub(crate) fn load_currency(state: &impl StateSource, code: &str) -> Outcome<ForeignCurrency> {
    let code = String::from(code);
    let found = state.entry(&FOREIGN_CURRENCIES, &code)?;
    found.ok_or_else(|| Error::UnknownCurrency { code }.into())
}

/// Returns a currency's last rate, even if it is stale. A currency that has had a rate always has one.
pub(crate) fn last_rate(
    state: &impl StateSource,
    code: &str,
) -> StateReadResult<Option<CurrencyRate>> {
    let found = state.entry(&FOREIGN_CURRENCIES, &code.into())?;
    Ok(found.and_then(|found| found.rate))
}

/// Returns a currency's rate, and fails if it is stale.
pub(crate) fn valid_rate(
    state: &impl StateSource,
    code: &str,
    now_ms: u64,
) -> Outcome<CurrencyRate> {
    let rate = load_currency(state, code)?.rate;
    rate.filter(|rate| !rate.is_stale(now_ms))
        .ok_or_else(|| stale_rate_error(code))
}

pub(crate) fn stale_rate_error(code: &str) -> Failure {
    Error::StaleCurrency { code: code.into() }.into()
}
