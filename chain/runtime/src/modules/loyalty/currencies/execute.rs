//! Executes the actions of the currencies module.

use std::collections::BTreeSet;

use super::action::ReportedRate;
use super::error::Error;
use super::lookup::{is_retired, load_currency, reported_rate};
use super::parameters::VALIDITY;
use super::rate::{RateRules, is_currency_code};
use super::state::{
    Currency, CurrencyRate, EXCHANGE_RATES, FOREIGN_CODES, FOREIGN_CURRENCIES, ForeignCurrency,
    MAX_CURRENCIES, MAX_REPORTERS, MIN_REPORTS, POINT_CURRENCY, REPORTERS, REPORTS, RETIRED_CODES,
    Report,
};
use crate::modules::prelude::*;
use crate::point::POINT_DECIMALS;

const MAX_SYMBOL_CHARS: usize = 5;

fn check_currency(context: &mut Context<'_, '_>, currency: &Currency) -> Outcome {
    let Currency {
        code,
        symbol,
        decimals,
    } = currency;

    // A digit, a sign or a change of writing direction in the symbol would falsify every amount.
    let is_plain = |letter: char| {
        let is_format = matches!(letter, '\u{61c}' | '\u{2000}'..='\u{206f}');
        (letter == '$' || letter.is_ascii_alphabetic() || letter > '\u{a0}') && !is_format
    };
    let is_symbol =
        (1..=MAX_SYMBOL_CHARS).contains(&symbol.chars().count()) && symbol.chars().all(is_plain);

    require(
        context,
        is_currency_code(code) && is_symbol && *decimals <= POINT_DECIMALS,
        "a currency has a code of 3 capital letters, a symbol of 1 to 5 letters or currency signs, and up to 4 decimals",
    )
}

pub(super) fn name_point_currency(context: &mut Context<'_, '_>, currency: &Currency) -> Outcome {
    check_currency(context, currency)?;

    let is_same = |known: Currency| known.code == currency.code;
    let may_change = context.get(&POINT_CURRENCY, &()).is_none_or(is_same)
        || context.get(&FOREIGN_CODES, &()).is_none();
    require(
        context,
        may_change,
        "the currency of POINT cannot change once another currency is listed",
    )?;

    context.put(&POINT_CURRENCY, &(), currency);
    Ok(())
}

pub(super) fn list_currency(context: &mut Context<'_, '_>, currency: Currency) -> Outcome {
    check_currency(context, &currency)?;
    let own = context.get(&POINT_CURRENCY, &());
    let is_foreign = own.ok_or(Error::NoPointCurrency)?.code != currency.code;
    require(context, is_foreign, "this is the currency of POINT")?;

    let code = currency.code.clone();
    let mut codes = context.get(&FOREIGN_CODES, &()).unwrap_or_default();
    if !codes.contains(&code) {
        let fits = codes.len() < MAX_CURRENCIES;
        require(context, fits, "at most 64 currencies can be listed")?;
        codes.push(code.clone());
        context.put(&FOREIGN_CODES, &(), &codes);
    }

    if is_retired(context, &code)? {
        let mut retired = context.get(&RETIRED_CODES, &()).unwrap_or_default();
        retired.retain(|other| *other != code);
        context.put(&RETIRED_CODES, &(), &retired);
    }

    let rate = context
        .get(&FOREIGN_CURRENCIES, &code)
        .and_then(|known| known.rate);
    let listed = ForeignCurrency { currency, rate };
    context.put(&FOREIGN_CURRENCIES, &code, &listed);
    Ok(())
}

/// Fixes a currency's rate at the last reports, and makes it stale. The currency's entry stays,
/// because gateways and shops may still refer to it.
pub(super) fn retire_currency(context: &mut Context<'_, '_>, code: &String) -> Outcome {
    let mut listed = load_currency(context, code)?;
    if is_retired(context, code)? {
        return Ok(());
    }

    listed.rate = reported_rate(context, code)?.map(|rate| CurrencyRate {
        until_ms: rate.until_ms.min(context.time.0),
        is_bounded: false,
        ..rate
    });
    context.put(&FOREIGN_CURRENCIES, code, &listed);
    context.delete(&REPORTS, code);

    let mut codes = context.get(&FOREIGN_CODES, &()).unwrap_or_default();
    codes.retain(|other| other != code);
    context.put(&FOREIGN_CODES, &(), &codes);

    let mut retired = context.get(&RETIRED_CODES, &()).unwrap_or_default();
    retired.push(code.clone());
    context.put(&RETIRED_CODES, &(), &retired);
    Ok(())
}

/// Replaces the reporters. The reports of those that are removed stop counting at once.
pub(super) fn set_reporters(context: &mut Context<'_, '_>, accounts: Vec<AccountId>) -> Outcome {
    let is_valid = BTreeSet::from_iter(&accounts).len() == accounts.len()
        && (accounts.is_empty() || (MIN_REPORTS..=MAX_REPORTERS).contains(&accounts.len()));
    require(
        context,
        is_valid,
        "the reporters are 3 to 9 different accounts, or none",
    )?;

    for account in &accounts {
        context.check_account(account)?;
        context.appoint(*account);
    }
    context.put(&REPORTERS, &(), &accounts);

    for code in context.get(&FOREIGN_CODES, &()).unwrap_or_default() {
        let mut reports = context.get(&REPORTS, &code).unwrap_or_default();
        reports.retain(|report| accounts.contains(&report.reporter));
        save_reports(context, &code, reports)?;
    }
    Ok(())
}

pub(super) fn post_rates(
    context: &mut Context<'_, '_>,
    as_of_ms: u64,
    rates: Vec<ReportedRate>,
) -> Outcome {
    let reporter = context.sender;
    let reporters = context.get(&REPORTERS, &()).unwrap_or_default();
    ensure(reporters.contains(&reporter), Error::NotReporter)?;

    let is_valid = (1..=MAX_CURRENCIES).contains(&rates.len())
        && rates
            .iter()
            .all(|rate| EXCHANGE_RATES.contains(&rate.price));
    require(
        context,
        is_valid,
        "a report has 1 to 64 rates, each between 0.0000001 and 1000000 POINT",
    )?;

    let age_ms = context.time.0.checked_sub(as_of_ms);
    let validity_ms = context.parameter(&VALIDITY).saturating_mul(1000);
    let is_current = age_ms.is_some_and(|age_ms| age_ms < validity_ms);
    ensure(is_current, Error::OutdatedReport)?;

    for ReportedRate { currency, price } in rates {
        // A reporter's other rates must not fail because it has not heard of a retirement.
        if is_retired(context, &currency)? {
            continue;
        }

        let mut reports = context.get(&REPORTS, &currency).unwrap_or_default();
        if let Some(last) = reports.iter().find(|other| other.reporter == reporter) {
            ensure(last.as_of_ms <= as_of_ms, Error::OutdatedReport)?;

            // A liar could otherwise swing the median between two honest reports, and trade on each swing.
            let is_new_day = last.as_of_ms / DAY_MS < as_of_ms / DAY_MS;
            ensure(is_new_day || last.price == price, Error::DayReported)?;
        }

        reports.retain(|other| other.reporter != reporter);
        reports.push(Report {
            reporter,
            price,
            as_of_ms,
        });
        save_reports(context, &currency, reports)?;
    }
    Ok(())
}

/// Stores a currency's reports, and the rate that follows from them.
fn save_reports(context: &mut Context<'_, '_>, code: &String, reports: Vec<Report>) -> Outcome {
    let mut listed = load_currency(context, code)?;
    let now_ms = context.time.0;
    let rules = RateRules::load(context)?;

    match rules.next_rate(listed.rate, &reports, now_ms) {
        Some(next) => listed.rate = Some(next),
        None => {
            if let Some(last) = &mut listed.rate {
                last.until_ms = last.until_ms.min(now_ms);
            }
        }
    }

    context.put(&REPORTS, code, &reports);
    context.put(&FOREIGN_CURRENCIES, code, &listed);
    Ok(())
}
