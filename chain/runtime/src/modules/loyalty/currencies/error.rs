//! Result codes of the currencies module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NoPointCurrency = 2700, "no_point_currency",
        "no decision has named the currency of POINT yet",
        "the council runs `wmall currency name`";
    UnknownCurrency = 2701, "unknown_currency",
        "the currency is not listed",
        "`wmall currency show` lists the currencies; the council adds one with `wmall currency list`",
        { code: String } => "the currency {code} is not listed";
    StaleCurrency = 2702, "stale_currency",
        "the currency has no valid exchange rate",
        "try again once the reporters have posted rates; `wmall currency show` shows their last reports",
        { code: String } => "the currency {code} has no valid exchange rate";
    NotReporter = 2703, "not_reporter",
        "only an appointed reporter posts exchange rates",
        "the council appoints reporters with `wmall currency reporters`";
    OutdatedReport = 2704, "outdated_report",
        "the rates have expired, are older than the reporter's last ones, or are dated in the future",
        "post the source's newest rates, and check the clock";
    DayReported = 2705, "day_reported",
        "the reporter has already posted another rate for this day",
        "post the next day's rates; until then the other reporters outweigh a mistake";
    RetiredCurrency = 2706, "retired_currency",
        "the council has retired the currency",
        "a shop chooses another currency with `wmall mall currency`, and a gateway passes its reserves on with `wmall reserve transfer`",
        { code: String } => "the council has retired the currency {code}";
}
