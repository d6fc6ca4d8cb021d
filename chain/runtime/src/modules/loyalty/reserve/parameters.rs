//! The module's parameters.

use crate::modules::prelude::*;
use crate::point::MAX_AMOUNT;

parameters! {
    [since 2]
    MAX_DEPOSIT = "reserve.max_deposit", 10_000_000_000, (1, MAX_AMOUNT),
        "Largest deposit that a gateway can attest, in 0.0001 POINT";
    DAILY_LIMIT = "reserve.daily_limit", 100_000_000_000, (0, MAX_AMOUNT),
        "Total that a gateway can attest per UTC day, in 0.0001 POINT";
    WITHDRAWAL_FEE = "reserve.withdrawal_fee_bps", 10, (0, 1000), "Fee on a withdrawal, in basis points";
    DEADLINE = "reserve.withdrawal_deadline_s", 3 * SECONDS_PER_DAY, (10, 30 * SECONDS_PER_DAY),
        "Time for a gateway to pay a withdrawal, in seconds";
    [since 4]
    CORRECTION = "reserve.correction_s", SECONDS_PER_DAY, (0, 30 * SECONDS_PER_DAY),
        "Time in which a gateway can lower its own attestation, in seconds";
    [since 5]
    MIN_RATING = "reserve.min_credit_rating", 0, (0, 99),
        "Lowest credit rating of a merchant whose points the basket accepts";
}
