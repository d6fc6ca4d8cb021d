//! The module's parameters.

use crate::modules::prelude::*;

parameters! {
    [since 2]
    DELAY = "exchange.rate_delay_s", 3600, (0, 7 * SECONDS_PER_DAY), "Time until a changed rate takes effect, in seconds";
    MAX_CHANGE = "exchange.max_change_bps", 2000, (1, BPS), "Largest change of a rate within a day, in basis points";
    MAX_VALIDITY = "exchange.max_validity_s", 90 * SECONDS_PER_DAY, (60, 366 * SECONDS_PER_DAY), "Longest validity of a rate, in seconds";
    FEE = "exchange.fee_bps", 30, (0, 1000), "A merchant's fee on its volume in the mode `settled`, in basis points";
    SPREAD = "exchange.spread_bps", 50, (0, 1000),
        "Distance of bid and ask from the rate in the mode `spread`, in basis points";
    [since 5]
    CUT_NOTICE = "exchange.cut_notice_s", 90 * SECONDS_PER_DAY, (0, 366 * SECONDS_PER_DAY),
        "Time after a cut of its rate in which a merchant cannot leave, in seconds";
    [since 6]
    DAILY_PURCHASES = "exchange.foreign_purchases_bps", 5000, (0, BPS),
        "Share of a merchant's free deposit for which points with a rate in a foreign currency can be bought per UTC day, in basis points";
}
