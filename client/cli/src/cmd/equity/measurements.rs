//! Accumulates the measurements behind the storage rewards. An attestor regularly samples what each
//! disk stores. This module sums the samples of each reward period, and derives the figures that
//! the attestor reports to the chain for each data node.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use wmall_chain_runtime::point::BPS;
use wmall_chain_runtime::rewards::NodeFigures;
use wmall_proto::holdings::Holdings;

type DiskKey = [u8; 32];

/// One disk's measurements, added up over all the samples taken in a reward period.
#[derive(Debug, Default, Encode, Decode)]
struct DiskSampleTotals {
    node: String,
    samples: u64,
    /// The number of samples in which the disk was available.
    available: u64,
    /// The disk's stored bytes, summed over the samples and split by redundancy. The index is the
    /// number of lost pieces that the data can survive: 0, 1 or 2.
    bytes: [u128; 3],
    /// How many storage challenges the disk passed and failed, in that order. A challenge checks
    /// that the disk still has its data.
    challenges: (u64, u64),
    was_quarantined: bool,
}

#[derive(Debug, Default, Encode, Decode)]
struct RewardPeriodTotals {
    samples: u64,
    disks: BTreeMap<DiskKey, DiskSampleTotals>,
}

/// How many storage challenges (checks that a disk still has its data) each disk has passed and
/// failed.
type ChallengeCounts = BTreeMap<DiskKey, (u64, u64)>;

/// The disk measurements that an attestor has collected for the storage rewards. They are saved in
/// its state file.
#[derive(Debug, Default, Encode, Decode)]
pub(super) struct StorageMeasurements {
    /// The sums of the current reward period and of the previous one, by period number.
    periods: BTreeMap<u32, RewardPeriodTotals>,
    /// The metadata leader's cumulative challenge counters as of the last sample, with the sample's
    /// `tally` id. A new leader counts from zero under a new id, so counters are comparable only if
    /// their ids match.
    last_counts: Option<(u64, ChallengeCounts)>,
}

impl StorageMeasurements {
    /// Adds a sample of the disks' measurements to a reward period. Discards the totals of all
    /// earlier periods except the one directly before it.
    pub(super) fn add_sample(&mut self, period: u32, sample: &Holdings) {
        self.periods
            .retain(|number, _| number.saturating_add(1) >= period);

        let counts = sample
            .disks
            .iter()
            .map(|disk| (disk.key, disk.challenges))
            .collect();
        let before = self.last_counts.replace((sample.tally, counts));

        let sums = self.periods.entry(period).or_default();
        sums.samples += 1;
        for disk in &sample.disks {
            // The counts of storage challenges are cumulative, so subtract their values in the
            // previous sample. The very first sample adds nothing, because its challenges happened
            // before measuring began. If the counters' id (`tally`) has changed, a new metadata
            // leader has restarted them from 0, so nothing is subtracted.
            let (passed, failed) = match &before {
                None => disk.challenges,
                Some((tally, counts)) => counts
                    .get(&disk.key)
                    .copied()
                    .filter(|_| *tally == sample.tally)
                    .unwrap_or_default(),
            };

            let disk_sums = sums
                .disks
                .entry(disk.key)
                .or_insert_with(|| DiskSampleTotals {
                    node: disk.node.to_string(),
                    ..DiskSampleTotals::default()
                });
            disk_sums.samples += 1;
            disk_sums.available += u64::from(disk.is_available);
            disk_sums
                .bytes
                .iter_mut()
                .zip(disk.bytes)
                .for_each(|(sum, bytes)| *sum += u128::from(bytes));
            disk_sums.challenges.0 += disk.challenges.0.saturating_sub(passed);
            disk_sums.challenges.1 += disk.challenges.1.saturating_sub(failed);
            disk_sums.was_quarantined |= disk.is_quarantined;
        }
    }

    /// Returns each data node's storage measurements for a reward period, with the keys of its
    /// disks, ordered by node name.
    ///
    /// A disk's stored bytes count only if, during the period, it passed at least one storage
    /// challenge and was never quarantined.
    pub(super) fn node_figures_for_period(
        &self,
        period: u32,
    ) -> Option<Vec<(NodeFigures, Vec<DiskKey>)>> {
        let sums = self.periods.get(&period)?;
        let mut nodes = BTreeMap::<_, Vec<_>>::new();
        sums.disks
            .iter()
            .for_each(|disk| nodes.entry(&disk.1.node).or_default().push(disk));

        let figures = |(node, disks): (&String, Vec<(&DiskKey, &DiskSampleTotals)>)| {
            let trusted = || {
                disks
                    .iter()
                    .map(|(_, disk)| *disk)
                    .filter(|disk| !disk.was_quarantined)
            };
            let sum = |of: fn(&DiskSampleTotals) -> u64| trusted().map(of).sum::<u64>();
            let [unprotected_bytes, single_bytes, double_bytes] = [0, 1, 2].map(|class| {
                let total: u128 = trusted()
                    .filter(|disk| disk.challenges.0 > 0)
                    .map(|disk| disk.bytes[class])
                    .sum();
                u64::try_from(total / u128::from(sums.samples)).unwrap_or(u64::MAX)
            });

            let figures = NodeFigures {
                node: node.clone(),
                disk: *disks[0].0,
                unprotected_bytes,
                single_bytes,
                double_bytes,
                passed: sum(|disk| disk.challenges.0).try_into().unwrap_or(u32::MAX),
                failed: sum(|disk| disk.challenges.1).try_into().unwrap_or(u32::MAX),
                availability_bps: (sum(|disk| disk.available) * BPS
                    / sum(|disk| disk.samples).max(1)) as u16,
            };
            (figures, disks.iter().map(|(key, _)| **key).collect())
        };
        Some(nodes.into_iter().map(figures).collect())
    }
}

#[cfg(test)]
mod tests {
    use wmall_proto::holdings::DiskHolding;

    use super::*;

    #[test]
    fn only_verified_bytes_count_across_a_change_of_leader() {
        let mut measurements = StorageMeasurements::default();
        for (step, (tally, passed)) in [(1, 100), (1, 103), (2, 2), (2, 4)].into_iter().enumerate()
        {
            // Disk 1 is quarantined once, disk 2 is never challenged, and disk 0 is down once.
            let disk = |key: u8| DiskHolding {
                node: "n".parse().unwrap(),
                key: [key; 32],
                bytes: [0, 0, 100 * (step as u64 + 1)],
                is_available: (key, step) != (0, 1),
                is_quarantined: (key, step) == (1, 2),
                challenges: (if key == 2 { 0 } else { passed }, 0),
            };
            measurements.add_sample(
                7,
                &Holdings {
                    tally,
                    disks: (0..3).map(disk).collect(),
                },
            );
        }

        let (figures, disks) = measurements.node_figures_for_period(7).unwrap().remove(0);
        assert_eq!(
            (
                figures.double_bytes,
                figures.passed,
                figures.availability_bps,
                disks.len()
            ),
            (250, 7, 8750, 3)
        );

        measurements.add_sample(9, &Holdings::default());
        assert!(measurements.node_figures_for_period(7).is_none());
    }
}
