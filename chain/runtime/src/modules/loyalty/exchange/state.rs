//! Tables, parameters and limits of the exchange module.

use crate::modules::prelude::*;
use crate::point::parameter;

pub(super) const DELAY: ModuleParameter = parameter(
    "exchange.rate_delay_s",
    "Time until a changed rate takes effect, in seconds",
    3600,
    (0, 7 * DAY_S),
);
pub(super) const MAX_CHANGE: ModuleParameter = parameter(
    "exchange.max_change_bps",
    "Largest change of a rate within a day, in basis points",
    2000,
    (1, BPS),
);
pub(super) const MAX_VALIDITY: ModuleParameter = parameter(
    "exchange.max_validity_s",
    "Longest validity of a rate, in seconds",
    90 * DAY_S,
    (60, 366 * DAY_S),
);
pub(super) const FEE: ModuleParameter = parameter(
    "exchange.fee_bps",
    "A merchant's fee on its volume in the mode `settled`, in basis points",
    30,
    (0, 1000),
);
pub(super) const SPREAD: ModuleParameter = parameter(
    "exchange.spread_bps",
    "Distance of bid and ask from the rate in the mode `spread`, in basis points",
    50,
    (0, 1000),
);
