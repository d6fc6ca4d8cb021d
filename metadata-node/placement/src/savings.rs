//! The disk space that lifecycle rules will free, for the capacity forecast.

use std::collections::BTreeMap;

pub(crate) const DAY_MS: u64 = 86_400_000;
/// How far ahead a forecast reaches, in days.
pub(crate) const HORIZON_DAYS: u64 = 100 * 365;
/// Objects younger than this, in milliseconds, are used to estimate the savings on future uploads.
pub(crate) const RECENT_OBJECT_MAX_AGE_MS: u64 = 30 * DAY_MS;

/// The bytes that lifecycle rules will free. A move to a more redundant pool counts as negative.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Savings {
    /// Bytes that the stored objects will free, by days from now.
    stored: BTreeMap<u64, i64>,
    /// Bytes that lifecycle rules free from the objects younger than `RECENT_OBJECT_MAX_AGE_MS`, keyed by the
    /// object age in days at which the rule acts. The forecast assumes that future uploads behave
    /// the same way.
    recent: BTreeMap<u64, i64>,
}

impl Savings {
    /// Records that a lifecycle rule frees `bytes` when an object that is now `age_ms` old reaches
    /// the age `due_ms`.
    pub fn add(&mut self, age_ms: u64, due_ms: u64, bytes: i64) {
        if age_ms < due_ms && due_ms / DAY_MS < HORIZON_DAYS {
            *self
                .stored
                .entry((due_ms - age_ms).div_ceil(DAY_MS))
                .or_default() += bytes;
        }
        if age_ms < RECENT_OBJECT_MAX_AGE_MS {
            *self.recent.entry(due_ms.div_ceil(DAY_MS)).or_default() += bytes;
        }
    }

    /// Adds the savings of other objects.
    pub fn merge(&mut self, other: &Self) {
        for (own, other) in [
            (&mut self.stored, &other.stored),
            (&mut self.recent, &other.recent),
        ] {
            other
                .iter()
                .for_each(|(day, bytes)| *own.entry(*day).or_default() += bytes);
        }
    }

    /// Yields the net growth in bytes for each coming day: the `per_day` bytes that uploads add,
    /// minus what lifecycle rules free. `span_ms` is the period over which the recent objects were
    /// uploaded.
    pub(crate) fn daily_growth(&self, per_day: f64, span_ms: u64) -> impl Iterator<Item = f64> {
        let days = span_ms.clamp(1, RECENT_OBJECT_MAX_AGE_MS) as f64 / DAY_MS as f64;
        (0..HORIZON_DAYS).scan(0.0, move |future_savings, day| {
            let on_day =
                |bytes: &BTreeMap<u64, i64>| bytes.get(&day).map_or(0.0, |bytes| *bytes as f64);
            *future_savings += on_day(&self.recent) / days;
            Some(per_day - future_savings.min(per_day.max(0.0)) - on_day(&self.stored))
        })
    }

    /// Returns the milliseconds until the usage has grown by `bytes`, if that is within the horizon.
    pub(crate) fn time_to_grow(&self, mut bytes: f64, per_day: f64, span_ms: u64) -> Option<u64> {
        let last_change = self
            .stored
            .keys()
            .next_back()
            .max(self.recent.keys().next_back());
        for (day, growth) in self.daily_growth(per_day, span_ms).enumerate() {
            if last_change.is_none_or(|last| day as u64 > *last) {
                let days = day as f64 + bytes / growth;
                return (growth > 0.0 && days <= HORIZON_DAYS as f64)
                    .then_some((days * DAY_MS as f64) as u64);
            }
            if growth > 0.0 && growth >= bytes {
                return Some(((day as f64 + bytes / growth) * DAY_MS as f64) as u64);
            }
            bytes -= growth;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the days until usage grows by `bytes`. One object of 1,000 bytes has arrived daily
    /// for 30 days, and each frees `saved` bytes at the age of `due_days`.
    fn days_to_grow_by(bytes: f64, due_days: u64, saved: i64) -> Option<u64> {
        let mut savings = Savings::default();
        (0..30).for_each(|age| savings.add(age * DAY_MS + DAY_MS / 2, due_days * DAY_MS, saved));
        savings
            .time_to_grow(bytes, 1000.0, RECENT_OBJECT_MAX_AGE_MS)
            .map(|ms| ms / DAY_MS)
    }

    #[test]
    fn rule_slows_growth_only_once_due() {
        assert_eq!(days_to_grow_by(100_000.0, 90, 0), Some(100));
        assert_eq!(days_to_grow_by(50_000.0, 90, 1000), Some(50));
        assert_eq!(days_to_grow_by(100_000.0, 90, 500), Some(140));
        assert_eq!(days_to_grow_by(100_000.0, 90, 1000), None);
    }
}
