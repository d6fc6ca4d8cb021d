//! The module's parameters.

use crate::modules::prelude::*;

parameters! {
    [since 4]
    SPONSOR_QUOTA = "members.sponsor_quota", 100_000, (0, 1 << 32),
        "Units of allowance that one sponsor can grant per UTC day";
}
