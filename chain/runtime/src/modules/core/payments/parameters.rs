//! The module's parameters.

use crate::modules::prelude::*;

parameters! {
    [since 2]
    MAX_HOLD_DAYS = "payments.max_hold_days", 30, (1, 3660), "Maximum duration of a hold, in days";
}
