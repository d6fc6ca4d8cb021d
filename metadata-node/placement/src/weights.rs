//! Converts the sizes of disks to weights. Internal and unstable.
//!
//! Weights are relative, so there is no fixed unit: a disk gets the weight per byte that is typical of the
//! cluster. The state machine calls these functions, so they use integers only.

use wmall_proto::DiskId;
use wmall_proto::capacity::CapacityLevel;
use wmall_proto::layout::MAX_WEIGHT;
use wmall_proto::sizing::DEFAULT_WEIGHT;

/// Weights are uneven if two disks differ by more than this in their weight per byte, in percent.
const MAX_SPREAD_PERCENT: u128 = 25;
/// The limit while the alarm is raised. The advice on nodes to add assumes that weights are this even.
const MAX_SPREAD_PERCENT_IN_ALARM: u128 = 5;

/// A ratio of weight to bytes.
#[derive(Debug, Clone, Copy)]
pub struct WeightScale {
    weight: u128,
    bytes: u128,
}

impl WeightScale {
    /// Returns the scale at which a disk of `bytes` has `weight`.
    pub fn of_disk(weight: u32, bytes: u64) -> Self {
        Self {
            weight: weight.into(),
            bytes: bytes.max(1).into(),
        }
    }

    /// Returns the median scale of disks, each given as its weight and size. Ignores disks without weight.
    pub fn typical(disks: impl Iterator<Item = (u32, u64)>) -> Option<Self> {
        let scales = sorted_scales(disks);
        scales.get(scales.len() / 2).copied()
    }

    /// Returns the weight of a disk of `bytes`. A small weight is rounded down, because rounding it up
    /// would make that disk fill first.
    pub fn weight_for(self, bytes: u64) -> u32 {
        let hundredths = self.weight * u128::from(bytes) * 100 / self.bytes;
        let nearest = (hundredths + 50) / 100;
        let highest = (hundredths + hundredths / 50) / 100;
        nearest.min(highest).clamp(1, MAX_WEIGHT.into()) as u32
    }
}

fn sorted_scales(disks: impl Iterator<Item = (u32, u64)>) -> Vec<WeightScale> {
    let weighted = disks.filter(|(weight, _)| *weight > 0);
    let mut scales = Vec::from_iter(weighted.map(|(w, bytes)| WeightScale::of_disk(w, bytes)));
    scales.sort_by(|a, b| (a.weight * b.bytes).cmp(&(b.weight * a.bytes)));
    scales
}

/// A disk in service, with the capacity that it has now.
#[derive(Debug, Clone, Copy)]
pub struct WeighedDisk {
    /// Id of the disk.
    pub disk: DiskId,
    /// The weight in effect.
    pub weight: u32,
    /// Capacity in bytes.
    pub bytes: u64,
    /// Whether a configuration or an operator has set the weight.
    pub is_explicit: bool,
}

/// Returns the disks whose weights are too high for their capacities, and which therefore fill first.
/// Explicit weights count only with `all`.
pub fn overweight_disks(disks: &[WeighedDisk], all: bool, level: CapacityLevel) -> Vec<DiskId> {
    let spread = match level {
        CapacityLevel::Safe => MAX_SPREAD_PERCENT,
        _ => MAX_SPREAD_PERCENT_IN_ALARM,
    };

    let judged = || disks.iter().filter(|one| all || !one.is_explicit);
    // A weight may have been rounded down, or raised to 1.
    let scales = sorted_scales(judged().map(|one| (one.weight.saturating_add(1), one.bytes)));
    let Some(lowest) = scales.first() else {
        return Vec::new();
    };

    let is_overweight = |one: &&WeighedDisk| {
        let allowed = lowest.weight * u128::from(one.bytes) * (100 + spread);
        one.weight > 1 && u128::from(one.weight) * lowest.bytes * 100 > allowed
    };
    judged().filter(is_overweight).map(|one| one.disk).collect()
}

/// Returns weights in proportion to the disks' capacities. Explicit weights stay, unless `all` is set.
pub fn fitted_weights(disks: &[WeighedDisk], all: bool) -> Vec<(DiskId, u32)> {
    let (fitted, kept): (Vec<&WeighedDisk>, Vec<_>) =
        disks.iter().partition(|one| all || !one.is_explicit);
    let smallest = fitted.iter().map(|one| one.bytes).min().unwrap_or(0);
    let largest = fitted.iter().map(|one| one.bytes).max().unwrap_or(0);

    // Explicit weights keep their meaning only if the scale stays. Otherwise the smallest disk gets the
    // default weight, unless the largest would then exceed the maximum.
    let present = WeightScale::typical(fitted.iter().map(|one| (one.weight, one.bytes)));
    let unit_bytes = smallest.max(largest / u64::from(MAX_WEIGHT / DEFAULT_WEIGHT));
    let scale = present
        .filter(|scale| !kept.is_empty() && scale.weight_for(largest) < MAX_WEIGHT)
        .unwrap_or(WeightScale::of_disk(DEFAULT_WEIGHT, unit_bytes));

    let fit = |one: &&WeighedDisk| (one.disk, scale.weight_for(one.bytes));
    fitted.iter().map(fit).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn disks(weights_and_sizes: &[(u32, u64)]) -> Vec<WeighedDisk> {
        let disk = |(id, &(weight, gib)): (u32, &(u32, u64))| WeighedDisk {
            disk: DiskId(id),
            weight,
            bytes: gib << 30,
            is_explicit: false,
        };
        (0..).zip(weights_and_sizes).map(disk).collect()
    }

    #[test]
    fn nearly_equal_disks_get_equal_weights() {
        let scale = WeightScale::of_disk(100, 1000);

        assert_eq!([996, 1004].map(|bytes| scale.weight_for(bytes)), [100; 2]);
        assert_eq!(scale.weight_for(68), 6);
        assert_eq!(scale.weight_for(0), 1);
        assert_eq!(scale.weight_for(u64::MAX), MAX_WEIGHT);
    }

    #[test]
    fn explicit_weights_are_kept_unless_all_are_fitted() {
        let mut all = disks(&[(100, 4), (100, 16), (100, 16), (700, 16)]);
        all[3].is_explicit = true;
        let weights = |all_disks| {
            let fitted = fitted_weights(&all, all_disks);
            Vec::from_iter(fitted.into_iter().map(|(_, weight)| weight))
        };

        assert_eq!(
            overweight_disks(&all, false, CapacityLevel::Safe),
            [DiskId(0)]
        );
        assert_eq!(
            overweight_disks(&all, true, CapacityLevel::Safe),
            [DiskId(0), DiskId(3)]
        );
        assert_eq!(weights(false), [25, 100, 100]);
        assert_eq!(weights(true), [100, 400, 400, 400]);
    }

    proptest! {
        #[test]
        fn fitted_weights_are_even(
            given in prop::collection::vec((1..=MAX_WEIGHT, 1u64..1 << 20), 1..12),
            has_explicit: bool,
        ) {
            let mut all = disks(&given);
            all[0].is_explicit = has_explicit;

            let fitted = fitted_weights(&all, false);
            for (disk, weight) in fitted {
                all[disk.0 as usize].weight = weight;
            }
            prop_assert_eq!(overweight_disks(&all, false, CapacityLevel::Warning), []);
        }
    }
}
