//! The module's parameters.

use crate::modules::prelude::*;
use crate::point::MAX_AMOUNT;
use crate::wmall::{ONE_WMALL, WMALL_SUPPLY};

parameters! {
    [since 3]
    INTERVAL = "market.auction_interval_s", 60, (1, SECONDS_PER_DAY), "Time between two auctions, in seconds";
    MAX_LIFE = "market.max_order_s", 30 * SECONDS_PER_DAY, (60, 366 * SECONDS_PER_DAY), "Longest validity of an order, in seconds";
    MIN_VALUE = "market.min_order", 10_000, (1, MAX_AMOUNT), "Smallest value of an order, in 0.0001 POINT";
    MAX_COMMISSION = "market.max_commission_bps", 50, (0, 1000), "Largest commission of a broker, in basis points";
    MARGIN = "market.margin_bps", 200, (0, 2000),
        "Distance of the treasury's prices and the buyback's bid from recent prices, in basis points";
    [since 4]
    MIN_VOLUME = "market.min_volume", 1000 * ONE_WMALL, (1, WMALL_SUPPLY),
        "Trades within a day that a reference price needs, in 0.000001 WMALL";
}
