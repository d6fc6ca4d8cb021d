//! Queries of the currencies module.

use super::rate::RateRules;
use super::state::{
    Currency, FOREIGN_CODES, FOREIGN_CURRENCIES, ForeignCurrency, POINT_CURRENCY, REPORTERS,
    REPORTS, RETIRED_CODES, Report,
};
use crate::modules::prelude::*;

/// Health warns in this last part of a rate's validity: by default, in its last day.
const WARNING_FRACTION: u64 = 6;

/// A foreign currency with the reports on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ReportedCurrency {
    /// The currency and its rate.
    #[serde(flatten)]
    pub listed: ForeignCurrency,
    /// Each reporter's latest report, which may have expired.
    pub reports: Vec<Report>,
}

/// All currencies and reporters.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "CurrenciesOverview")]
#[non_exhaustive]
pub struct Overview {
    /// The currency of POINT, once a decision has named it.
    pub point: Option<Currency>,
    /// The other currencies, in order of listing.
    pub foreign: Vec<ReportedCurrency>,
    /// The accounts that post exchange rates.
    pub reporters: Vec<AccountId>,
    /// The currencies that the council has retired, with their last rates.
    #[serde(default)]
    pub retired: Vec<ForeignCurrency>,
}

fn read_overview(state: Reader<'_>) -> StateReadResult<Overview> {
    let mut foreign = Vec::new();
    for code in state.get(&FOREIGN_CODES, &())?.unwrap_or_default() {
        let reports = state.get(&REPORTS, &code)?.unwrap_or_default();
        let listed = state.get(&FOREIGN_CURRENCIES, &code)?;
        foreign.extend(listed.map(|listed| ReportedCurrency { listed, reports }));
    }

    let mut retired = Vec::new();
    for code in state.get(&RETIRED_CODES, &())?.unwrap_or_default() {
        retired.extend(state.get(&FOREIGN_CURRENCIES, &code)?);
    }

    Ok(Overview {
        retired,
        point: state.get(&POINT_CURRENCY, &())?,
        foreign,
        reporters: state.get(&REPORTERS, &())?.unwrap_or_default(),
    })
}

/// Describes each currency whose rate is stale, or will soon be. Internal and unstable.
#[doc(hidden)]
pub fn expiring_rates(state: Reader<'_>, now_ms: u64) -> StateReadResult<Vec<String>> {
    let rules = RateRules::load(&state)?;
    let notice_ms = rules.validity_ms / WARNING_FRACTION;

    let describe = |ReportedCurrency { listed, reports }: ReportedCurrency| {
        let distant = rules.distant_reports(&reports, now_ms);
        let problem = match listed.rate {
            // Nobody can use a currency that has never had a rate, and it may have been listed by mistake.
            None => return None,
            Some(rate) if rate.is_bounded => "has moved beyond its daily bound".into(),
            Some(rate) if rate.is_stale(now_ms) => match distant.first() {
                Some(report) => format!(
                    "has a stale rate until other reporters confirm or outweigh the report of {}",
                    report.reporter.address()
                ),
                None => "has a stale rate".into(),
            },
            Some(rate) if rate.is_stale(now_ms.saturating_add(notice_ms)) => {
                format!("has a rate that expires at {}", Part::Time(rate.until_ms))
            }
            Some(_) => return None,
        };
        Some(format!("{} {problem}", listed.currency.code))
    };

    let all = read_overview(state)?.foreign;
    Ok(all.into_iter().filter_map(describe).collect())
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "CurrenciesQuery")]
pub(crate) enum Query {
    /// All currencies with their rates and reports, and the reporters.
    Overview,
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "CurrenciesResponse")]
pub(crate) enum Response {
    Overview(Overview),
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        Audience::Everyone
    }

    fn run(self, state: Reader<'_>) -> StateReadResult<Response> {
        let Self::Overview = self;
        Ok(Response::Overview(read_overview(state)?))
    }
}
