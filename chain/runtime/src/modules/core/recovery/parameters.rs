//! The module's parameters.

use crate::modules::prelude::*;

parameters! {
    [since 4]
    DELAY = "recovery.delay_s", 3 * DAY_S, (1, 90 * DAY_S),
        "Time in which a member can object to a new key from the council, in seconds";
}
