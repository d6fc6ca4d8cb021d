//! The module's parameters.

use crate::modules::prelude::*;
use crate::point::MAX_AMOUNT;

parameters! {
    [since 2]
    PERIOD = "settlement.period_s", 30 * SECONDS_PER_DAY, (10, 366 * SECONDS_PER_DAY), "Length of a statement's period, in seconds";
    DISPUTE = "settlement.dispute_s", 3 * SECONDS_PER_DAY, (1, 30 * SECONDS_PER_DAY), "Time to dispute a closed statement, in seconds";
    ARBITRATION = "settlement.arbitration_s", 14 * SECONDS_PER_DAY, (1, 90 * SECONDS_PER_DAY), "Time to rule on a dispute, in seconds";
    GRACE = "settlement.grace_s", 7 * SECONDS_PER_DAY, (0, 90 * SECONDS_PER_DAY), "Time to cover a shortfall, in seconds";
    MIN_DEPOSIT = "settlement.min_deposit", 1_000_000, (0, MAX_AMOUNT),
        "Lowest requirement of a deposit, in 0.0001 POINT";
    [since 4]
    COVER = "settlement.cover_bps", 1000, (0, BPS),
        "Share of the value of awarded points that a deposit must cover, in basis points";
    CLAIM = "settlement.claim_s", 180 * SECONDS_PER_DAY, (10, 1098 * SECONDS_PER_DAY),
        "Time for which a deposit covers all points after its merchant has left, in seconds";
}
