//! The module's parameters.

use crate::modules::prelude::*;
use crate::point::MAX_AMOUNT;
use crate::wmall::{ONE_WMALL, WMALL_SUPPLY};

const DEADLINE_BOUNDS_S: (u64, u64) = (10, 90 * SECONDS_PER_DAY);

parameters! {
    [since 3]
    STAKE = "mall.stake", 10_000_000, (0, MAX_AMOUNT), "A shop's stake, in 0.0001 POINT";
    FEE = "mall.fee_bps", 200, (0, 2000), "The platform's fee on a closed order, in basis points";
    ACCEPT = "mall.accept_s", 3 * SECONDS_PER_DAY, DEADLINE_BOUNDS_S, "Time to accept an order, in seconds";
    SHIP = "mall.ship_s", 7 * SECONDS_PER_DAY, DEADLINE_BOUNDS_S, "Time to ship an accepted order, in seconds";
    DELIVERY = "mall.delivery_s", 14 * SECONDS_PER_DAY, DEADLINE_BOUNDS_S, "Time until a shipped order counts as received, in seconds";
    REFUND = "mall.refund_s", 14 * SECONDS_PER_DAY, DEADLINE_BOUNDS_S, "Time to refund or dispute a return, in seconds";
    ARBITRATION = "mall.arbitration_s", 14 * SECONDS_PER_DAY, DEADLINE_BOUNDS_S, "Time to rule on a disputed order, in seconds";
    REPORT_PERIOD = "mall.report_period_s", 7 * SECONDS_PER_DAY, DEADLINE_BOUNDS_S, "Time that one market report covers, in seconds";
    REPORT_PRICE = "mall.report_price", 500_000, (0, MAX_AMOUNT), "Price of a market report, in 0.0001 POINT";
    AD_PERIOD = "mall.ad_period_s", 7 * SECONDS_PER_DAY, DEADLINE_BOUNDS_S, "Time for which advertising is auctioned, in seconds";
    AD_PLACES = "mall.ad_places", 3, (1, 8), "Number of banner slots, and of paid places per keyword";
    MIN_BID = "mall.min_bid", ONE_WMALL, (10, WMALL_SUPPLY), "Lowest bid, in 0.000001 WMALL";
    AD_INCOME = "mall.ad_income", 0, (0, 1),
        "1 if winners pay their price as income, 0 if they stake it for the period";
    [since 4]
    RETENTION = "mall.retention_s", 400 * SECONDS_PER_DAY, (10, 3660 * SECONDS_PER_DAY),
        "Time until a finished order leaves the state, in seconds";
    PROVIDER_PERIOD = "mall.provider_period_s", 30 * SECONDS_PER_DAY, DEADLINE_BOUNDS_S,
        "Time that one report of a data provider covers, in seconds";
}
