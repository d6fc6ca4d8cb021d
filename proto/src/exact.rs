//! Exact counters: each equals what a recount finds.

use std::fmt::Display;
use std::ops::Sub;

/// Lowers an exact counter. One that has less was wrong before: tests end there, and a member in use goes on
/// with nothing left.
pub fn lower<N: Copy + Default + Display + PartialOrd + Sub<Output = N>>(counter: &mut N, by: N) {
    debug_assert!(*counter >= by, "exact counter underflow: cannot subtract {by} from {counter}");
    *counter = if *counter >= by { *counter - by } else { N::default() };
}
