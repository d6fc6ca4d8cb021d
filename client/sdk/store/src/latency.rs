//! Tracks read latency, to decide when to hedge a read and which disks to try last.
//!
//! The 95th percentile of recent reads from all disks sets the hedge delay. A moving average per disk
//! identifies slow disks. A read that lost to its hedge counts with the time it had taken so far. Readers
//! avoid a slow disk and so get no new samples from it, which is why the classification expires after
//! [`SLOW_DISK_RETRY_DELAY`]. Latencies are normalised per MiB, so that chunks of different sizes are comparable.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use wmall_proto::DiskId;

/// Number of recent reads kept for the percentile.
const MAX_LATENCY_SAMPLES: usize = 256;
/// Minimum number of samples before the percentile is used.
const MIN_SAMPLES_FOR_PERCENTILE: usize = 16;
/// Maximum hedge delay. Also the delay used until there are enough samples.
pub(crate) const MAX_HEDGE_DELAY: Duration = Duration::from_millis(500);
/// Minimum hedge delay, because each hedge costs a second read.
const MIN_HEDGE_DELAY: Duration = Duration::from_millis(10);
/// A disk is slow if its average latency exceeds the median of the other disks by this factor.
const SLOW_DISK_LATENCY_FACTOR: f64 = 4.0;
/// Weight of a new sample in a disk's moving average.
const MOVING_AVERAGE_SAMPLE_WEIGHT: f64 = 0.1;

/// Time without a new sample after which a slow disk is tried again.
const SLOW_DISK_RETRY_DELAY: Duration = Duration::from_secs(30);

/// A disk's average latency in seconds per MiB, and when it was last updated.
#[derive(Debug)]
struct DiskLatency {
    mean: f64,
    updated_at: Instant,
}

/// Read latency statistics.
#[derive(Debug, Default)]
pub(crate) struct ReadLatencyStats {
    recent: VecDeque<f64>,
    // Bounded by the number of disks in the cluster map.
    disks: HashMap<DiskId, DiskLatency>,
}

/// Converts a duration to seconds per MiB, rounding the size up to whole MiB.
fn seconds_per_mib(time: Duration, bytes: u32) -> f64 {
    time.as_secs_f64() / f64::from(bytes.div_ceil(1 << 20).max(1))
}

impl ReadLatencyStats {
    /// Records the duration of a completed read.
    pub(crate) fn record(&mut self, disk: DiskId, bytes: u32, took: Duration, now: Instant) {
        let seconds = seconds_per_mib(took, bytes);
        if self.recent.len() >= MAX_LATENCY_SAMPLES {
            self.recent.pop_front();
        }
        self.recent.push_back(seconds);
        self.update_average(disk, seconds, now);
    }

    /// Records a read that was cancelled after `took` because its hedge was faster. Its full duration is
    /// unknown, so it can only raise the disk's average and is not a sample for the percentile.
    pub(crate) fn record_cancelled_sample(
        &mut self,
        disk: DiskId,
        bytes: u32,
        took: Duration,
        now: Instant,
    ) {
        let seconds = seconds_per_mib(took, bytes);
        if self.disks.get(&disk).is_none_or(|d| d.mean < seconds) {
            self.update_average(disk, seconds, now);
        }
    }

    fn update_average(&mut self, disk: DiskId, seconds: f64, now: Instant) {
        let known = self.disks.entry(disk).or_insert(DiskLatency {
            mean: seconds,
            updated_at: now,
        });
        known.mean += MOVING_AVERAGE_SAMPLE_WEIGHT * (seconds - known.mean);
        known.updated_at = now;
    }

    /// Returns how long to wait for a read of `bytes` before hedging: the 95th percentile of recent reads,
    /// clamped.
    pub(crate) fn hedge_delay(&self, bytes: u32) -> Duration {
        if self.recent.len() < MIN_SAMPLES_FOR_PERCENTILE {
            return MAX_HEDGE_DELAY;
        }

        let mut times: Vec<f64> = self.recent.iter().copied().collect();
        let p95 = *times
            .select_nth_unstable_by((self.recent.len() - 1) * 95 / 100, f64::total_cmp)
            .1;
        let seconds = p95 * f64::from(bytes.div_ceil(1 << 20).max(1));
        Duration::from_secs_f64(seconds).clamp(MIN_HEDGE_DELAY, MAX_HEDGE_DELAY)
    }

    /// Returns whether a disk is much slower than the others.
    pub(crate) fn is_slow(&self, disk: DiskId, now: Instant) -> bool {
        let Some(own) = self.disks.get(&disk) else {
            return false;
        };
        if now.saturating_duration_since(own.updated_at) > SLOW_DISK_RETRY_DELAY {
            return false;
        }

        let mut others: Vec<f64> = self
            .disks
            .iter()
            .filter(|(d, _)| **d != disk)
            .map(|(_, d)| d.mean)
            .collect();
        if others.is_empty() {
            return false;
        }

        others.sort_by(f64::total_cmp);
        let median = others[others.len() / 2].max(MIN_HEDGE_DELAY.as_secs_f64() / 10.0);
        own.mean > SLOW_DISK_LATENCY_FACTOR * median
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hedge_delay_is_clamped_95th_percentile() {
        let mut latency = ReadLatencyStats::default();
        let now = Instant::now();
        assert_eq!(
            latency.hedge_delay(1000),
            MAX_HEDGE_DELAY,
            "nothing is known yet"
        );

        for i in 0..100 {
            latency.record(
                DiskId(i % 3),
                1000,
                Duration::from_millis(20 + u64::from(i)),
                now,
            );
        }
        let late = latency.hedge_delay(1000);
        assert!(
            Duration::from_millis(113) < late && late < Duration::from_millis(117),
            "{late:?}"
        );
        assert_eq!(latency.hedge_delay(16 << 20), MAX_HEDGE_DELAY);

        (0..MAX_LATENCY_SAMPLES)
            .for_each(|_| latency.record(DiskId(0), 1000, Duration::from_micros(50), now));
        assert_eq!(latency.hedge_delay(1000), MIN_HEDGE_DELAY);
    }

    /// Returns statistics in which disks 0 to 2 respond in 5 ms.
    fn three_fast_disks(now: Instant) -> ReadLatencyStats {
        let mut latency = ReadLatencyStats::default();
        for _ in 0..20 {
            (0..3).for_each(|n| latency.record(DiskId(n), 1 << 20, Duration::from_millis(5), now));
        }
        latency
    }

    #[test]
    fn slow_disk_is_detected_and_recovers() {
        let now = Instant::now();
        let mut latency = three_fast_disks(now);
        (0..20).for_each(|_| latency.record(DiskId(3), 1 << 20, Duration::from_millis(100), now));
        let slow = (0..4)
            .map(|n| latency.is_slow(DiskId(n), now))
            .collect::<Vec<_>>();
        assert_eq!(slow, [false, false, false, true]);

        (0..60).for_each(|_| latency.record(DiskId(3), 1 << 20, Duration::from_millis(5), now));
        assert!(!latency.is_slow(DiskId(3), now));
        assert!(!latency.is_slow(DiskId(9), now), "nothing is known of it");
    }

    #[test]
    fn cancelled_reads_mark_disk_slow_until_retry() {
        let now = Instant::now();
        let mut latency = three_fast_disks(now);
        let usual = latency.hedge_delay(1 << 20);

        latency.record(DiskId(3), 1 << 20, Duration::from_millis(5), now);
        (0..20).for_each(|_| {
            latency.record_cancelled_sample(DiskId(3), 1 << 20, Duration::from_millis(60), now)
        });
        assert!(latency.is_slow(DiskId(3), now));
        assert_eq!(
            latency.hedge_delay(1 << 20),
            usual,
            "what is usual is what reads that ended took"
        );

        assert!(!latency.is_slow(
            DiskId(3),
            now + SLOW_DISK_RETRY_DELAY + Duration::from_secs(1)
        ));

        // A read that is cancelled early must not lower a slow disk's average.
        latency.record_cancelled_sample(DiskId(3), 1 << 20, Duration::from_millis(1), now);
        assert!(latency.is_slow(DiskId(3), now));
    }
}
