//! Forecasts when the cluster will be full, from its usage history.
//!
//! Growth is estimated with the Theil–Sen slope (Sen, "Estimates of the regression coefficient based on
//! Kendall's tau", 1968): the median of the slopes between pairs of samples, which is robust against
//! outliers. Slopes are computed over 7 and 30 days. Planning uses the 30-day median; warnings use the higher
//! of the two 90th percentiles. Samples measure live bytes at full redundancy, so repairs and moves do not
//! affect them.

use std::collections::BTreeMap;

use wmall_proto::capacity::{
    CapacityLevel, CapacityReport, Crossing, Forecast, PeerAdvice, UsageSample,
};
use wmall_proto::{NodeName, ZoneName};

use crate::capacity::{DiskSpace, PoolNeed, needed_capacity_ppm};
use crate::savings::{DAY_MS, Savings};

/// Maximum number of samples used per window, because the number of pairs is quadratic.
const MAX_SAMPLES: usize = 200;
/// Minimum number of samples needed for a forecast.
const MIN_SAMPLES: usize = 4;
/// Maximum number of additional nodes that a forecast recommends.
const MAX_NODES_TO_ADD: u32 = 1000;

/// The cluster's current capacity and usage, as input to a forecast.
#[derive(Debug, Clone, Copy)]
pub struct Space<'a> {
    /// Capacity and usage of every disk.
    pub disks: &'a [DiskSpace],
    /// Data stored in every pool.
    pub pools: &'a [PoolNeed],
    /// The current capacity report, computed from `disks` and `pools`.
    pub report: &'a CapacityReport,
}

/// Computes the capacity forecast. Returns `None` if there are too few samples or nothing is stored.
pub fn forecast(samples: &[UsageSample], space: Space<'_>, now_ms: u64) -> Option<Forecast> {
    forecast_with(samples, samples, &Savings::default(), space, now_ms)
}

/// Like [`forecast`], but accounts for moves between pools and for lifecycle rules. `gross` holds
/// the samples without the past effect of those moves and rules, and `savings` is their future
/// effect.
pub fn forecast_with(
    samples: &[UsageSample],
    gross: &[UsageSample],
    savings: &Savings,
    space: Space<'_>,
    now_ms: u64,
) -> Option<Forecast> {
    let last = samples.last()?;
    if last.needed_bytes == 0 || space.report.ratio_ppm == 0 {
        return None;
    }

    Trend::of(gross, savings)?.forecast(last.needed_bytes, space, now_ms.max(last.at_ms))
}

/// How fast the needed bytes grow. Internal and unstable.
#[derive(Debug, Clone, Default)]
pub struct Trend {
    samples: u32,
    span_ms: u64,
    /// The median growth in bytes per day, before `savings` are subtracted.
    per_day: f64,
    per_day_p90: f64,
    savings: Savings,
}

impl Trend {
    /// Upper bound on projected sizes, so that sums do not overflow at extreme growth rates.
    pub const MAX_BYTES: f64 = 1e17;

    /// Estimates the trend. Returns `None` if there are too few samples.
    pub fn of(samples: &[UsageSample], savings: &Savings) -> Option<Self> {
        let last = samples.last().filter(|_| samples.len() >= MIN_SAMPLES)?;
        let [long, short] = [30 * DAY_MS, 7 * DAY_MS]
            .map(|days| pairwise_growth_rates(samples, last.at_ms.saturating_sub(days)));
        let p50 = percentile(&long, 50)?;
        let p90 = percentile(&long, 90)?.max(percentile(&short, 90).unwrap_or(p50));

        Some(Self {
            samples: samples.len() as u32,
            span_ms: last.at_ms.saturating_sub(samples[0].at_ms),
            per_day: p50 * DAY_MS as f64,
            per_day_p90: p90 * DAY_MS as f64,
            savings: savings.clone(),
        })
    }

    /// Returns the mean daily growth of the next 30 days, after the savings.
    pub fn net_per_day(&self) -> f64 {
        self.savings
            .daily_growth(self.per_day, self.span_ms)
            .skip(1)
            .take(30)
            .sum::<f64>()
            / 30.0
    }

    /// Increases the growth rate by `per_day` bytes per day.
    pub fn add_daily_growth(&mut self, per_day: f64) {
        self.per_day += per_day;
        self.per_day_p90 += per_day;
    }

    /// Returns the milliseconds until the needed bytes have grown by `bytes`, if that is within 100 years.
    pub fn time_to_grow(&self, bytes: f64) -> Option<u64> {
        self.savings.time_to_grow(bytes, self.per_day, self.span_ms)
    }

    /// Returns the largest increase over today's needed bytes at any time within `within_ms`.
    pub fn peak_growth(&self, within_ms: u64) -> f64 {
        let days = self
            .savings
            .daily_growth(self.per_day, self.span_ms)
            .take(within_ms.div_ceil(DAY_MS) as usize);
        let sums = days.scan(0.0, |sum, growth| {
            *sum += growth;
            Some(*sum)
        });
        sums.fold(0.0, f64::max)
    }

    /// Forecasts when each capacity threshold will be reached, if the current usage of
    /// `needed_bytes` keeps growing at this trend.
    pub fn forecast(&self, needed_bytes: u64, space: Space<'_>, now_ms: u64) -> Option<Forecast> {
        let report = space.report;
        let crossing = |ratio_ppm: u64| {
            let reached = report.ratio_ppm >= ratio_ppm;
            let left =
                report.total_bytes as f64 * ratio_ppm.saturating_sub(report.ratio_ppm) as f64 / 1e6;
            let at = |per_day| {
                let ms = self.savings.time_to_grow(left, per_day, self.span_ms);
                ms.filter(|_| !reached).map(|ms| now_ms + ms)
            };
            Crossing {
                ratio_ppm,
                reached,
                p50_ms: at(self.per_day),
                p90_ms: at(self.per_day_p90),
            }
        };

        Some(Forecast {
            samples: self.samples,
            span_ms: self.span_ms,
            growth_per_day: self.per_day as i64,
            growth_per_day_p90: self.per_day_p90 as i64,
            crossings: [
                CapacityLevel::WARNING_PPM,
                CapacityLevel::DANGER_PPM,
                1_000_000,
            ]
            .map(crossing)
            .into(),
            peers: recommend_new_nodes(
                space,
                self.peak_growth(90 * DAY_MS) / needed_bytes.max(1) as f64,
            )?,
        })
    }
}

/// Returns the median growth of any series, in bytes per day. Internal and unstable.
pub fn median_growth(samples: &[UsageSample]) -> Option<i64> {
    Trend::of(samples, &Savings::default()).map(|trend| trend.per_day as i64)
}

/// Returns the sorted slopes, in bytes per millisecond, between pairs of samples since `since_ms`. Pairs that
/// are less than a quarter of the time span apart are mostly noise and are skipped.
fn pairwise_growth_rates(samples: &[UsageSample], since_ms: u64) -> Vec<f64> {
    let window: Vec<&UsageSample> = samples.iter().filter(|s| s.at_ms >= since_ms).collect();
    let step = window.len().div_ceil(MAX_SAMPLES).max(1);
    // Pick samples at regular steps starting from the end, so that the newest sample is always
    // included.
    let mut picked: Vec<&UsageSample> = window.into_iter().rev().step_by(step).collect();
    picked.reverse();

    let span = picked
        .last()
        .map_or(0, |last| last.at_ms.saturating_sub(picked[0].at_ms));
    let mut slopes = Vec::new();
    for (i, a) in picked.iter().enumerate() {
        for b in &picked[i + 1..] {
            let time = b.at_ms.saturating_sub(a.at_ms);
            if time > 0 && time >= span / 4 {
                slopes.push((b.needed_bytes as f64 - a.needed_bytes as f64) / time as f64);
            }
        }
    }

    slopes.sort_by(f64::total_cmp);
    slopes
}

fn percentile(sorted: &[f64], percent: usize) -> Option<f64> {
    sorted
        .get(sorted.len().saturating_sub(1) * percent / 100)
        .copied()
}

/// Returns the median capacity of the nodes in service. Internal and unstable.
pub fn median_node_bytes(disks: &[DiskSpace]) -> Option<u64> {
    let mut nodes: BTreeMap<&NodeName, u64> = BTreeMap::new();
    for disk in disks.iter().filter(|d| d.counts) {
        let bytes = nodes.entry(&disk.node).or_default();
        *bytes = bytes.saturating_add(disk.max_bytes);
    }

    let mut sizes: Vec<u64> = nodes.into_values().collect();
    sizes.sort_unstable();
    sizes.get(sizes.len() / 2).copied()
}

/// Returns how many nodes of the median size must be added to be below the warning level, both now and after
/// the data has grown by the fraction `growth`.
fn recommend_new_nodes(space: Space<'_>, growth: f64) -> Option<PeerAdvice> {
    let peer_bytes = median_node_bytes(space.disks)?;
    let grown: Vec<PoolNeed> = space
        .pools
        .iter()
        .map(|p| PoolNeed {
            bytes: (p.bytes as f64 * (1.0 + growth)).min(Trend::MAX_BYTES) as u64,
            ..*p
        })
        .collect();

    let now = count_nodes_to_add(space.disks, space.pools, peer_bytes);
    let in_90_days = count_nodes_to_add(space.disks, &grown, peer_bytes);
    Some(PeerAdvice {
        peer_bytes,
        now,
        in_90_days,
    })
}

fn count_nodes_to_add(disks: &[DiskSpace], pools: &[PoolNeed], peer_bytes: u64) -> Option<u32> {
    nodes_to_add(disks, pools, peer_bytes).map(|zones| zones.len() as u32)
}

/// Returns the zone of each node of `peer_bytes` that must be added to be below the warning level, or `None` if
/// `MAX_NODES_TO_ADD` is not enough. Adding a node never raises the ratio, so a binary search finds the number.
/// Internal and unstable.
pub fn nodes_to_add(
    disks: &[DiskSpace],
    pools: &[PoolNeed],
    peer_bytes: u64,
) -> Option<Vec<ZoneName>> {
    let counting: Vec<&DiskSpace> = disks.iter().filter(|d| d.counts).collect();
    let is_enough = |added: &[DiskSpace]| {
        let all: Vec<&DiskSpace> = counting.iter().copied().chain(added).collect();
        needed_capacity_ppm(&all, pools) < CapacityLevel::WARNING_PPM
    };
    if is_enough(&[]) {
        return Some(Vec::new());
    }

    // If the cluster has too few nodes for a scheme, include the disks that are out of service. A
    // zone that has lost all its nodes is then a candidate, and gets the first new node.
    let lacks_nodes = needed_capacity_ppm(&counting, pools) >= CapacityReport::NO_ROOM_PPM;
    let known = Vec::from_iter(disks.iter().filter(|disk| disk.counts || lacks_nodes));
    let added = hypothetical_nodes(&known, peer_bytes)?;

    let mut too_few = 0;
    let mut enough = added.len();
    if !is_enough(&added) {
        return None;
    }
    while enough - too_few > 1 {
        let middle = (too_few + enough) / 2;
        if is_enough(&added[..middle]) {
            enough = middle
        } else {
            too_few = middle
        }
    }

    Some(
        added
            .into_iter()
            .take(enough)
            .map(|disk| disk.zone)
            .collect(),
    )
}

/// Returns `MAX_NODES_TO_ADD` hypothetical nodes. Each is added to the zone with the least capacity, as an operator
/// would do.
fn hypothetical_nodes(disks: &[&DiskSpace], peer_bytes: u64) -> Option<Vec<DiskSpace>> {
    let mut zones: BTreeMap<ZoneName, u64> = BTreeMap::new();
    for disk in disks {
        let bytes = zones.entry(disk.zone.clone()).or_default();
        *bytes = bytes.saturating_add(if disk.counts { disk.max_bytes } else { 0 });
    }

    let add = |count| {
        let (zone, room) = zones.iter_mut().min_by_key(|(_, room)| **room)?;
        *room = room.saturating_add(peer_bytes);
        Some(DiskSpace {
            disk: "new".into(),
            node: NodeName::new(format!("new-{count}")).ok()?,
            zone: zone.clone(),
            max_bytes: peer_bytes,
            reserved_bytes: 0,
            used_bytes: 0,
            dead_bytes: 0,
            counts: true,
        })
    };
    (0..MAX_NODES_TO_ADD).map(add).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capacity;

    const GIB: u64 = 1 << 30;

    fn empty_disks_in_separate_zones(count: u32, each: u64) -> Vec<DiskSpace> {
        let disk = |n: u32| DiskSpace {
            disk: "disk-1".into(),
            node: NodeName::new(format!("data-{n}")).unwrap(),
            zone: ZoneName::new(format!("z{n}")).unwrap(),
            max_bytes: each,
            reserved_bytes: 0,
            used_bytes: 0,
            dead_bytes: 0,
            counts: true,
        };
        (1..=count).map(disk).collect()
    }

    /// Forecasts for a half-full cluster: three disks of 100 GiB that hold three copies of 50 GiB.
    fn forecast_for_half_full_cluster(samples: &[UsageSample]) -> Option<Forecast> {
        let disks = empty_disks_in_separate_zones(3, 100 * GIB);
        let pools = [PoolNeed {
            scheme: "3x".parse().unwrap(),
            bytes: 50 * GIB,
        }];
        let report = capacity(&disks, &pools);
        assert_eq!(report.ratio_ppm, 500_000);

        let now = samples.last().map_or(0, |s| s.at_ms);
        forecast(
            samples,
            Space {
                disks: &disks,
                pools: &pools,
                report: &report,
            },
            now,
        )
    }

    /// Returns one sample every six hours for `days` days, growing by `per_day` bytes per day and ending at
    /// 150 GiB.
    fn steady_growth_samples(days: u64, per_day: u64) -> Vec<UsageSample> {
        let n = days * 4;
        let sample = |i: u64| UsageSample {
            at_ms: (1000 + i) * DAY_MS / 4,
            needed_bytes: 150 * GIB - (n - i) * per_day / 4,
        };
        (0..=n).map(sample).collect()
    }

    fn days_until_crossing(f: &Forecast, i: usize, from: u64) -> Option<u64> {
        f.crossings[i].p50_ms.map(|at| (at - from) / DAY_MS)
    }

    #[test]
    fn steady_growth_predicts_threshold_dates() {
        let samples = steady_growth_samples(10, 3 * GIB);
        let f = forecast_for_half_full_cluster(&samples).unwrap();
        let now = samples.last().unwrap().at_ms;

        // The thresholds are at 210, 255 and 300 GiB, and growth is 3 GiB per day.
        assert_eq!(
            [0, 1, 2].map(|i| days_until_crossing(&f, i, now)),
            [Some(20), Some(35), Some(50)]
        );
        assert!(
            (f.growth_per_day - 3 * GIB as i64).abs() < 1000 && f.samples == 41,
            "{f:?}"
        );
        assert_eq!(
            f.alarm_in_ms(now).map(|ms| ms / DAY_MS),
            Some(20),
            "nothing varies"
        );

        // 420 GiB after 90 days needs more than 600 GiB of usable capacity, a third of it in each zone.
        assert_eq!(
            (f.peers.peer_bytes, f.peers.now, f.peers.in_90_days),
            (100 * GIB, Some(0), Some(6)),
            "{f:?}"
        );
    }

    #[test]
    fn outliers_do_not_move_the_median() {
        let mut samples = steady_growth_samples(10, 3 * GIB);
        samples[20].needed_bytes *= 3;
        samples[21].needed_bytes /= 5;

        let f = forecast_for_half_full_cluster(&samples).unwrap();
        assert!(
            (f.growth_per_day - 3 * GIB as i64).abs() < GIB as i64 / 10,
            "{f:?}"
        );
        assert!(f.growth_per_day_p90 >= f.growth_per_day);
    }

    #[test]
    fn no_dates_without_growth_or_enough_samples() {
        let f = forecast_for_half_full_cluster(&steady_growth_samples(10, 0)).unwrap();
        assert!(
            f.crossings.iter().all(|c| c.p50_ms.is_none() && !c.reached),
            "{f:?}"
        );
        assert_eq!((f.peers.now, f.peers.in_90_days), (Some(0), Some(0)));

        assert_eq!(forecast_for_half_full_cluster(&[]), None);
        assert_eq!(
            forecast_for_half_full_cluster(&steady_growth_samples(10, GIB)[..3]),
            None
        );
    }

    #[test]
    fn fast_recent_growth_raises_p90() {
        let mut samples = steady_growth_samples(30, GIB);
        let from = samples.len() - 24;
        for (i, sample) in samples[from..].iter_mut().enumerate() {
            sample.needed_bytes = 145 * GIB + (i as u64 + 1) * 2 * GIB;
        }

        let f = forecast_for_half_full_cluster(&samples).unwrap();
        assert!(f.growth_per_day_p90 > 5 * f.growth_per_day, "{f:?}");
    }

    #[test]
    fn forecast_reports_reached_levels_and_nodes_to_add() {
        let disks = empty_disks_in_separate_zones(3, 100 * GIB);
        let pools = [PoolNeed {
            scheme: "3x".parse().unwrap(),
            bytes: 90 * GIB,
        }];
        let report = capacity(&disks, &pools);
        let samples: Vec<UsageSample> = (0..20)
            .map(|i| UsageSample {
                at_ms: i * DAY_MS,
                needed_bytes: 270 * GIB,
            })
            .collect();

        let f = forecast(
            &samples,
            Space {
                disks: &disks,
                pools: &pools,
                report: &report,
            },
            0,
        )
        .unwrap();

        assert_eq!(
            f.crossings.iter().map(|c| c.reached).collect::<Vec<_>>(),
            [true, true, false]
        );
        // With three copies in three zones, one more node adds no usable capacity. Each zone needs one.
        assert_eq!(f.peers.now, Some(3));
        assert_eq!(f.alarm_in_ms(0), None);
    }

    /// A cluster that fills up within an hour needs an unrealistic number of nodes. The search must give up
    /// quickly.
    #[test]
    fn no_advice_if_too_many_nodes_are_needed() {
        let pools = [PoolNeed {
            scheme: "3x".parse().unwrap(),
            bytes: 1 << 60,
        }];
        assert_eq!(count_nodes_to_add(&[], &pools, GIB), None);

        let disks: Vec<DiskSpace> = (1..=3u32).map(|n| empty_disk_on_node(n, GIB)).collect();
        assert_eq!(count_nodes_to_add(&disks, &pools, GIB), None);

        let small = [PoolNeed {
            bytes: GIB,
            ..pools[0]
        }];
        // Two more nodes bring the capacity to 5 GiB. The three copies take 3 GiB, which is below
        // the warning ratio of 0.7.
        assert_eq!(count_nodes_to_add(&disks, &small, GIB), Some(2));
        assert_eq!(
            count_nodes_to_add(
                &disks,
                &[PoolNeed {
                    bytes: 1,
                    ..pools[0]
                }],
                GIB
            ),
            Some(0)
        );
    }

    fn empty_disk_on_node(n: u32, max_bytes: u64) -> DiskSpace {
        DiskSpace {
            disk: "disk-1".into(),
            node: NodeName::new(format!("data-{n}")).unwrap(),
            zone: "z".parse().unwrap(),
            max_bytes,
            reserved_bytes: 0,
            used_bytes: 0,
            dead_bytes: 0,
            counts: true,
        }
    }
}
