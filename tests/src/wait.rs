//! Polls for a condition, up to a timeout.

use std::time::{Duration, Instant};

/// Polls `condition` until it holds. Returns false if an attempt that starts after `limit` fails.
pub(crate) fn poll(limit: Duration, condition: &mut dyn FnMut() -> bool) -> bool {
    let start = Instant::now();
    loop {
        let attempt = Instant::now();
        if condition() {
            return true;
        }
        if attempt - start >= limit {
            return false;
        }

        // Checking the condition may start processes, which is costly. Pause longer the longer the
        // wait has lasted, or the longer the last check took.
        let pause = (start.elapsed() / 10).max(attempt.elapsed());
        std::thread::sleep(pause.clamp(Duration::from_millis(50), Duration::from_secs(1)));
    }
}

/// Polls `condition` until it holds. Panics after `limit`.
#[track_caller]
pub fn wait_until(what: &str, limit: Duration, mut condition: impl FnMut() -> bool) {
    assert!(poll(limit, &mut condition), "not within {limit:?}: {what}");
}
