//! Call rate limiting, with one token bucket per principal.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Number of buckets above which those that have refilled completely are dropped.
const PRUNE_THRESHOLD: usize = 1024;

/// The parameters of a token bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate {
    /// Sustained rate in calls per second.
    pub a_second: u32,
    /// Maximum number of calls in one burst after an idle period.
    pub burst: u32,
}

/// The state of a token bucket. `left` is its level at time `at`, in thousandths of a token. A call
/// costs one token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct TokenBucket {
    left: u64,
    at: Duration,
    /// The rate limit that was passed with the latest call. It is stored per bucket, because
    /// principals of different roles have different limits.
    rate: Rate,
}

impl Rate {
    /// Returns the level of a full bucket, in thousandths of a call.
    fn capacity(self) -> u64 {
        u64::from(self.burst) * 1000
    }

    /// Returns the bucket's level at time `now`. Each millisecond adds one thousandth of the per-second rate.
    fn level_after_refill(self, bucket: TokenBucket, now: Duration) -> u64 {
        let ms = u64::try_from(now.saturating_sub(bucket.at).as_millis()).unwrap_or(u64::MAX);
        bucket
            .left
            .saturating_add(ms.saturating_mul(u64::from(self.a_second)))
            .min(self.capacity())
    }
}

/// A rate limiter with one token bucket per key.
#[derive(Debug)]
pub struct Rates<K> {
    created_at: Instant,
    buckets: BTreeMap<K, TokenBucket>,
}

impl<K: Ord + Clone> Rates<K> {
    /// Creates a rate limiter in which every bucket is full.
    pub fn new() -> Self {
        Self {
            created_at: Instant::now(),
            buckets: BTreeMap::new(),
        }
    }

    /// Takes one token from the bucket of `who`. Returns false if the bucket is empty.
    pub fn take(&mut self, who: &K, rate: Rate) -> bool {
        self.take_token_at(who, rate, self.created_at.elapsed())
    }

    /// Takes `count` tokens from the bucket of `who`. Returns false if the bucket runs empty first.
    pub fn take_many(&mut self, who: &K, rate: Rate, count: usize) -> bool {
        let now = self.created_at.elapsed();
        (0..count).all(|_| self.take_token_at(who, rate, now))
    }

    fn take_token_at(&mut self, who: &K, rate: Rate, now: Duration) -> bool {
        if self.buckets.len() > PRUNE_THRESHOLD {
            self.buckets.retain(|_, bucket| {
                bucket.rate.level_after_refill(*bucket, now) < bucket.rate.capacity()
            });
        }

        let new = TokenBucket {
            left: rate.capacity(),
            at: now,
            rate,
        };
        let bucket = self.buckets.entry(who.clone()).or_insert(new);
        let left = rate.level_after_refill(*bucket, now);

        // Advance only by whole milliseconds, so that the remaining fraction is credited later.
        let at =
            bucket.at + Duration::from_millis(now.saturating_sub(bucket.at).as_millis() as u64);
        let taken = left >= 1000;
        *bucket = TokenBucket {
            left: if taken { left - 1000 } else { left },
            at,
            rate,
        };
        taken
    }
}

impl<K: Ord + Clone> Default for Rates<K> {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: Rate = Rate {
        a_second: 10,
        burst: 3,
    };

    fn count_granted_tokens(rates: &mut Rates<u8>, who: u8, ms: u64, tries: usize) -> usize {
        (0..tries)
            .filter(|_| rates.take_token_at(&who, RATE, Duration::from_millis(ms)))
            .count()
    }

    #[test]
    fn bucket_allows_burst_then_refills_at_rate() {
        let mut rates = Rates::new();
        assert_eq!(count_granted_tokens(&mut rates, 1, 0, 9), 3);
        assert_eq!(
            count_granted_tokens(&mut rates, 2, 0, 9),
            3,
            "each has its own"
        );

        assert_eq!(count_granted_tokens(&mut rates, 1, 99, 9), 0);
        assert_eq!(count_granted_tokens(&mut rates, 1, 100, 9), 1);
        assert_eq!(count_granted_tokens(&mut rates, 1, 350, 9), 2);
        assert_eq!(
            count_granted_tokens(&mut rates, 1, 400, 9),
            1,
            "what was left over counts"
        );
        assert_eq!(
            count_granted_tokens(&mut rates, 1, 100_000, 9),
            3,
            "and no more than a burst is saved up"
        );

        let steady = (0..10_000u64)
            .map(|ms| count_granted_tokens(&mut rates, 3, ms, 2))
            .sum::<usize>();
        assert_eq!(steady, 3 + 99, "ten a second, from the first burst on");
    }

    #[test]
    fn full_buckets_are_pruned() {
        let mut rates: Rates<u32> = Rates::new();
        for who in 0..2 * PRUNE_THRESHOLD as u32 {
            rates.take_token_at(&who, RATE, Duration::from_secs(u64::from(who)));
        }

        assert!(
            rates.buckets.len() <= PRUNE_THRESHOLD + 1,
            "{}",
            rates.buckets.len()
        );
    }

    #[test]
    fn pruning_keeps_a_drained_bucket_of_a_higher_rate() {
        let higher = Rate {
            a_second: 10,
            burst: 8,
        };
        let mut rates = Rates::new();
        assert!(rates.take_token_at(&0, higher, Duration::ZERO));

        for other in 1..PRUNE_THRESHOLD + 2 {
            rates.take_token_at(&other, RATE, Duration::ZERO);
        }

        let left = (0..9).filter(|_| rates.take_token_at(&0, higher, Duration::ZERO));
        assert_eq!(left.count(), 7);
    }
}
