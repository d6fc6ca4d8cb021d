//! The module's parameters.

use crate::modules::prelude::*;

parameters! {
    [since 3]
    PERIOD = "rewards.period_s", 30 * SECONDS_PER_DAY, (10, 366 * SECONDS_PER_DAY), "Length of a period of rewards, in seconds";
    MAX_REBATE = "rewards.max_rebate_bps", 5000, (0, 9000),
        "Largest reward for trade, in basis points of the treasury's share of its fees";
    COMMUNITY = "rewards.community_bps", 2000, (0, BPS),
        "The share of a merchant's fees that counts for its community, in basis points";
    UNPROTECTED = "rewards.unprotected_bps", 2500, (0, BPS),
        "Weight of bytes in pools that survive no loss, in basis points";
    SINGLE = "rewards.single_bps", 7500, (0, BPS), "Weight of bytes in pools that survive one loss, in basis points";
    DOUBLE = "rewards.double_bps", BPS, (0, BPS), "Weight of bytes in pools that survive more, in basis points";
}
