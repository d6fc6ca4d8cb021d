//! Helper for exact counters, which must always equal the result of a recount.

use std::fmt::Display;
use std::ops::Sub;

/// Subtracts `by` from an exact counter. An underflow means that the counter was already wrong: debug builds
/// panic, and release builds clamp the counter to zero.
pub fn lower<N: Copy + Default + Display + PartialOrd + Sub<Output = N>>(counter: &mut N, by: N) {
    debug_assert!(
        *counter >= by,
        "exact counter underflow: cannot subtract {by} from {counter}"
    );
    *counter = if *counter >= by {
        *counter - by
    } else {
        N::default()
    };
}
