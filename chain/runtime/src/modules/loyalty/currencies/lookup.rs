//! How other modules read an exchange rate.

use super::error::Error;
use super::parameters::VALIDITY;
use super::rate::median_of_last_reports;
use super::state::{CurrencyRate, FOREIGN_CURRENCIES, ForeignCurrency, REPORTS, RETIRED_CODES};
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

/// Like [`last_rate`], with the price that the reporters state even if it is beyond the daily bound.
pub(crate) fn reported_rate(
    state: &impl StateSource,
    code: &str,
) -> StateReadResult<Option<CurrencyRate>> {
    let mut rate = last_rate(state, code)?;

    if let Some(bounded) = rate.as_mut().filter(|rate| rate.is_bounded) {
        let reports = state.entry(&REPORTS, &code.into())?.unwrap_or_default();
        let validity_ms = state.value(&VALIDITY)?.saturating_mul(1000);
        bounded.price = median_of_last_reports(&reports, validity_ms).unwrap_or(bounded.price);
    }
    Ok(rate)
}

pub(crate) fn is_retired(state: &impl StateSource, code: &str) -> StateReadResult<bool> {
    if !state.is_active(Rule::RetiredCurrencies)? {
        return Ok(false);
    }

    let retired = state.entry(&RETIRED_CODES, &())?.unwrap_or_default();
    Ok(retired.iter().any(|known| known == code))
}

/// Returns a currency's rate, and fails if it is stale.
pub(crate) fn valid_rate(
    state: &impl StateSource,
    code: &str,
    now_ms: u64,
) -> Outcome<CurrencyRate> {
    let rate = load_currency(state, code)?.rate;
    match rate.filter(|rate| !rate.is_stale(now_ms)) {
        Some(rate) => Ok(rate),
        None => Err(missing_rate_error(code, is_retired(state, code)?)),
    }
}

/// Returns the reason why a currency has no valid rate.
pub(crate) fn missing_rate_error(code: &str, is_retired: bool) -> Failure {
    let code = code.into();
    match is_retired {
        true => Error::RetiredCurrency { code }.into(),
        false => Error::StaleCurrency { code }.into(),
    }
}
