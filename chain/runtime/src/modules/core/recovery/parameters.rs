//! The module's parameters.

use crate::modules::prelude::*;

parameters! {
    [since 4]
    DELAY = "recovery.delay_s", 3 * SECONDS_PER_DAY, (1, 90 * SECONDS_PER_DAY),
        "Time in which a member can object to a new key from the council, in seconds";
}
