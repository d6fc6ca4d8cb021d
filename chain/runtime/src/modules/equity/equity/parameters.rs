//! The module's parameters.

use crate::modules::prelude::*;

parameters! {
    [since 3]
    PERIOD = "equity.income_period_s", SECONDS_PER_DAY, (10, 90 * SECONDS_PER_DAY), "Time between two splits of the income, in seconds";
    DIVIDEND = "equity.dividend_bps", 5000, (0, BPS), "The dividends' share of the income, in basis points";
    BUYBACK_SHARE = "equity.buyback_bps", 2000, (0, BPS),
        "The buyback's share of the income, as far as the dividends leave it, in basis points";
    [since 5]
    TERM = "equity.committee_term_s", 730 * SECONDS_PER_DAY, (10, 3660 * SECONDS_PER_DAY),
        "Term of the foundation's committee, in seconds";
    GRACE = "equity.committee_grace_s", 90 * SECONDS_PER_DAY, (0, 366 * SECONDS_PER_DAY),
        "Time after its term in which the committee can still spend, in seconds";
}
