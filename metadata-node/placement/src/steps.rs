//! Removes one-time steps, such as a deletion or an import, from a usage history.
//!
//! A step changes how much is stored, but says nothing about how fast that grows. A change of similar size that
//! recurs, such as a weekly import, is growth, and stays.

use std::ops::Range;

use wmall_proto::capacity::UsageSample;

/// A change between two samples is unusual if it is this many times as large as most changes.
const UNUSUAL_MULTIPLE: f64 = 5.0;
/// A change that happens this often in the history, with a similar size, is part of the growth.
const MIN_RECURRENCES: usize = 3;
/// Two changes are similar if neither is more than this many times the other.
const SIMILAR_MULTIPLE: f64 = 4.0;
/// A rise that lasts for more than this many samples, and has not ended, may be the new rate of growth.
const MAX_UNFINISHED_STEP_SAMPLES: usize = 2;

/// Consecutive unusual changes in one direction.
struct Burst {
    changes: Range<usize>,
    bytes: f64,
}

fn quantile(values: impl Iterator<Item = f64>, quarters: usize) -> f64 {
    let mut sorted = Vec::from_iter(values);
    sorted.sort_by(f64::total_cmp);
    let index = sorted.len().saturating_sub(1) * quarters / 4;
    sorted.get(index).copied().unwrap_or(0.0)
}

fn find_bursts(rates: &[f64], changes: &[f64]) -> Vec<Burst> {
    let usual = quantile(rates.iter().map(|rate| rate.abs()), 3);

    let mut bursts: Vec<Burst> = Vec::new();
    for (index, (rate, &bytes)) in rates.iter().zip(changes).enumerate() {
        if rate.abs() <= usual * UNUSUAL_MULTIPLE {
            continue;
        }
        match bursts.last_mut() {
            Some(last) if last.changes.end == index && last.bytes * bytes > 0.0 => {
                last.changes.end += 1;
                last.bytes += bytes;
            }
            _ => bursts.push(Burst {
                changes: index..index + 1,
                bytes,
            }),
        }
    }
    bursts
}

/// Returns the time and size of each sample, as if the usual growth had continued during each step.
pub(crate) fn without_steps(samples: &[UsageSample]) -> Vec<(u64, f64)> {
    let pairs = || samples.iter().zip(samples.iter().skip(1));
    let times = Vec::from_iter(pairs().map(|(a, b)| b.at_ms.saturating_sub(a.at_ms).max(1) as f64));
    let mut changes =
        Vec::from_iter(pairs().map(|(a, b)| b.needed_bytes as f64 - a.needed_bytes as f64));
    let rates = Vec::from_iter(changes.iter().zip(&times).map(|(bytes, ms)| bytes / ms));

    let usual_rate = quantile(rates.iter().copied(), 2);
    let bursts = find_bursts(&rates, &changes);
    for burst in &bursts {
        let similar = 1.0 / SIMILAR_MULTIPLE..=SIMILAR_MULTIPLE;
        let recurrences = bursts
            .iter()
            .filter(|other| similar.contains(&(other.bytes / burst.bytes)));
        let may_be_new_rate = burst.bytes > 0.0
            && burst.changes.end == rates.len()
            && burst.changes.len() > MAX_UNFINISHED_STEP_SAMPLES;

        if !may_be_new_rate && recurrences.take(MIN_RECURRENCES).count() < MIN_RECURRENCES {
            for index in burst.changes.clone() {
                changes[index] = usual_rate * times[index];
            }
        }
    }

    let sizes = [0.0].into_iter().chain(changes).scan(0.0, |sum, change| {
        *sum += change;
        Some(*sum)
    });
    samples.iter().map(|one| one.at_ms).zip(sizes).collect()
}
