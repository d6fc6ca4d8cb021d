//! The module's parameters.

use crate::modules::prelude::*;
use crate::point::MAX_AMOUNT;

parameters! {
    [since 2]
    PERIOD = "settlement.period_s", 30 * DAY_S, (10, 366 * DAY_S), "Length of a statement's period, in seconds";
    DISPUTE = "settlement.dispute_s", 3 * DAY_S, (1, 30 * DAY_S), "Time to dispute a closed statement, in seconds";
    ARBITRATION = "settlement.arbitration_s", 14 * DAY_S, (1, 90 * DAY_S), "Time to rule on a dispute, in seconds";
    GRACE = "settlement.grace_s", 7 * DAY_S, (0, 90 * DAY_S), "Time to cover a shortfall, in seconds";
    MIN_DEPOSIT = "settlement.min_deposit", 1_000_000, (0, MAX_AMOUNT),
        "Lowest requirement of a deposit, in 0.0001 POINT";
    [since 4]
    COVER = "settlement.cover_bps", 1000, (0, BPS),
        "Share of the value of awarded points that a deposit must cover, in basis points";
    CLAIM = "settlement.claim_s", 180 * DAY_S, (10, 1098 * DAY_S),
        "Time for which a deposit covers all points after its merchant has left, in seconds";
}
