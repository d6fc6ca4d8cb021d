//! The module's parameters.

use crate::modules::prelude::*;

parameters! {
    [since 5]
    VALIDITY = "currencies.validity_s", 6 * SECONDS_PER_DAY, (10, 30 * SECONDS_PER_DAY),
        "Time for which an exchange rate is valid after its publication, in seconds";
    MAX_CHANGE = "currencies.max_change_bps", 1500, (1, 5000),
        "Largest change of an exchange rate within a UTC day, in basis points";
    SPREAD = "currencies.spread_bps", 50, (0, 1000), "Distance of bid and ask from an exchange rate, in basis points";
    [since 6]
    MAX_LEAD = "currencies.max_lead_bps", 300, (0, 5000),
        "Largest distance of an unconfirmed report from an exchange rate at which trades continue, in basis points";
}
