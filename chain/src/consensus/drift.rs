//! Estimates the offset between this validator's clock and the primary's from the timestamps of proposals.
//!
//! A delayed proposal makes the local clock look ahead. The estimate is therefore the minimum of the last few
//! samples, as in NTP's clock filter (RFC 5905, section 10).

use std::collections::VecDeque;

use wmall_rbft::Time;

/// Number of recent proposals that the estimate is based on.
const MAX_SAMPLES: usize = 8;
/// Minimum number of samples before the local clock counts as ahead. With fewer, one broken link
/// may have delayed them all.
const MIN_SAMPLES: usize = 3;

/// Recent samples of local time minus proposal time, in milliseconds.
#[derive(Default)]
pub(super) struct ClockDrift {
    samples: VecDeque<i64>,
    /// The timestamp of the last proposal, so that a retransmission is not sampled again.
    last: Option<Time>,
}

impl ClockDrift {
    /// Adds a sample for a proposal with timestamp `proposed` that arrived at `now`.
    pub(super) fn add_sample(&mut self, proposed: Time, now: Time) {
        if self.last.replace(proposed) == Some(proposed) {
            return;
        }

        if self.samples.len() == MAX_SAMPLES {
            self.samples.pop_front();
        }
        self.samples
            .push_back(now.0.cast_signed().saturating_sub_unsigned(proposed.0));
    }

    /// Returns how many milliseconds the local clock is ahead of the primary's. Negative if it is behind.
    pub(super) fn ahead_ms(&self) -> i64 {
        let least = self.samples.iter().copied().min().unwrap_or(0);
        if self.samples.len() < MIN_SAMPLES {
            least.min(0)
        } else {
            least
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retransmitted_late_proposal_is_not_drift() {
        let mut drift = ClockDrift::default();
        (0..MAX_SAMPLES).for_each(|_| drift.add_sample(Time(1000), Time(9000)));
        assert_eq!(drift.ahead_ms(), 0);
    }

    #[test]
    fn drift_is_the_minimum_of_recent_samples() {
        let mut drift = ClockDrift::default();
        drift.add_sample(Time(1000), Time(1002));
        (1..MAX_SAMPLES as u64).for_each(|n| drift.add_sample(Time(1000 + n), Time(9000 + n)));
        assert_eq!(drift.ahead_ms(), 2);

        drift.add_sample(Time(1000), Time(9000));
        assert_eq!(drift.ahead_ms(), 8000);

        drift.add_sample(Time(u64::MAX), Time(9000));
        assert_eq!(drift.ahead_ms(), i64::MIN, "a primary may claim any time");
    }
}
