//! Forecasts when the cluster will be full, from its usage history.
//!
//! Growth is estimated with the Theil–Sen slope (Sen, "Estimates of the regression coefficient based on
//! Kendall's tau", 1968): the median of the slopes between pairs of samples, which is robust against
//! outliers. Slopes are computed over 7 and 30 days. Planning uses the 30-day median; warnings use the higher
//! of the two 90th percentiles. Samples measure live bytes at full redundancy, so repairs and moves do not
//! affect them. One-time steps are removed first (`steps.rs`).

use wmall_proto::capacity::{CapacityLevel, Crossing, Forecast, PeerAdvice, UsageSample};

use crate::capacity::PoolNeed;
use crate::headroom::Headroom;
use crate::savings::{DAY_MS, Savings};
use crate::space::Space;
use crate::steps::without_steps;

/// Maximum number of samples used per window, because the number of pairs is quadratic.
const MAX_SAMPLES: usize = 200;
/// Minimum number of samples needed for a forecast.
const MIN_SAMPLES: usize = 4;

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
    Headroom::new(space, &[], &[]).forecast(samples, gross, savings, now_ms)
}

impl Headroom<'_> {
    /// Like [`forecast_with`], but allows for the disk that fills first.
    pub fn forecast(
        &self,
        samples: &[UsageSample],
        gross: &[UsageSample],
        savings: &Savings,
        now_ms: u64,
    ) -> Option<Forecast> {
        let last = samples.last()?;
        if last.needed_bytes == 0 || self.space.report.ratio_ppm == 0 {
            return None;
        }

        Trend::of(gross, savings)?.forecast(last.needed_bytes, self, now_ms.max(last.at_ms))
    }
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
        let sizes = without_steps(samples);
        let [long, short] = [30 * DAY_MS, 7 * DAY_MS]
            .map(|days| pairwise_growth_rates(&sizes, last.at_ms.saturating_sub(days)));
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
    pub fn forecast(
        &self,
        needed_bytes: u64,
        headroom: &Headroom<'_>,
        now_ms: u64,
    ) -> Option<Forecast> {
        let report = headroom.space.report;
        let crossing = |ratio_ppm: u64| {
            let reached = match ratio_ppm > CapacityLevel::DANGER_PPM {
                true => report.combined_ppm() >= ratio_ppm,
                false => report.ratio_ppm >= ratio_ppm,
            };
            let left = headroom.until(ratio_ppm);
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
                CapacityLevel::WRITES_STOP_PPM,
            ]
            .map(crossing)
            .into(),
            peers: recommend_new_nodes(
                headroom,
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
fn pairwise_growth_rates(sizes: &[(u64, f64)], since_ms: u64) -> Vec<f64> {
    let window = Vec::from_iter(sizes.iter().filter(|(at_ms, _)| *at_ms >= since_ms));
    let step = window.len().div_ceil(MAX_SAMPLES).max(1);
    // Pick samples at regular steps starting from the end, so that the newest sample is always
    // included.
    let mut picked = Vec::from_iter(window.into_iter().rev().step_by(step));
    picked.reverse();

    let span = picked
        .last()
        .map_or(0, |(last_ms, _)| last_ms.saturating_sub(picked[0].0));
    let mut slopes = Vec::new();
    for (i, (earlier_ms, earlier_bytes)) in picked.iter().enumerate() {
        for (later_ms, later_bytes) in &picked[i + 1..] {
            let time = later_ms.saturating_sub(*earlier_ms);
            if time > 0 && time >= span / 4 {
                slopes.push((later_bytes - earlier_bytes) / time as f64);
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

/// Returns how many nodes of the median size must be added to be below the warning level, both now and after
/// the data has grown by the fraction `growth`.
fn recommend_new_nodes(headroom: &Headroom<'_>, growth: f64) -> Option<PeerAdvice> {
    let space = headroom.space;
    let peer_bytes = headroom.typical_node_bytes()?;
    let grown: Vec<PoolNeed> = space
        .pools
        .iter()
        .map(|p| PoolNeed {
            bytes: (p.bytes as f64 * (1.0 + growth)).min(Trend::MAX_BYTES) as u64,
            ..*p
        })
        .collect();

    let count = |pools| Some(headroom.nodes_to_add(pools, peer_bytes)?.len() as u32);
    Some(PeerAdvice {
        peer_bytes,
        now: count(space.pools),
        in_90_days: count(&grown),
    })
}

#[cfg(test)]
mod tests {
    use crate::capacity::DiskSpace;
    use wmall_proto::NodeName;
    use wmall_proto::ZoneName;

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

    fn count_nodes_to_add(disks: &[DiskSpace], pools: &[PoolNeed], bytes: u64) -> Option<usize> {
        let report = &capacity(disks, pools);
        let space = Space {
            disks,
            pools,
            report,
        };
        Some(
            Headroom::new(space, &[], &[])
                .nodes_to_add(pools, bytes)?
                .len(),
        )
    }

    fn days_until_crossing(f: &Forecast, i: usize, from: u64) -> Option<u64> {
        f.crossings[i].p50_ms.map(|at| (at - from) / DAY_MS)
    }

    #[test]
    fn steady_growth_predicts_threshold_dates() {
        let samples = steady_growth_samples(10, 3 * GIB);
        let f = forecast_for_half_full_cluster(&samples).unwrap();
        let now = samples.last().unwrap().at_ms;

        // The thresholds are at 210, 255, 300 and 270 GiB, and growth is 3 GiB per day.
        assert_eq!(
            [0, 1, 2, 3].map(|i| days_until_crossing(&f, i, now)),
            [Some(20), Some(35), Some(50), Some(40)]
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

    /// Returns the median and the pessimistic growth in GiB per day, for 30 days of hourly samples.
    fn growth_of(gib_in_hour: impl Fn(u64) -> f64) -> [f64; 2] {
        let mut gib = 100_000.0;
        let samples = Vec::from_iter((0..720).map(|hour| {
            gib += gib_in_hour(hour);
            UsageSample {
                at_ms: hour * DAY_MS / 24,
                needed_bytes: (gib * GIB as f64) as u64,
            }
        }));

        let trend = Trend::of(&samples, &Savings::default()).unwrap();
        [trend.per_day, trend.per_day_p90].map(|bytes| bytes / GIB as f64)
    }

    #[test]
    fn one_time_steps_do_not_change_the_growth() {
        // Both patterns add 24 GiB per day.
        let steady = |hour: u64| 0.5 + (hour % 2) as f64;
        let nightly = |hour: u64| if hour % 24 == 3 { 24.0 } else { 0.0 };

        for usual in [&steady as &dyn Fn(u64) -> f64, &nightly] {
            for steps in [
                &[(360..361, -900.0)][..],
                &[(700..701, 900.0)],
                &[(719..720, 900.0)],
                &[(300..348, 50.0)],
                &[(200..201, -900.0), (500..502, -400.0)],
                &[(100..101, 900.0), (400..401, -900.0)],
            ] {
                let step = |hour| steps.iter().find(|(hours, _)| hours.contains(&hour));
                let growth = growth_of(|hour| usual(hour) + step(hour).map_or(0.0, |s| s.1));
                let is_right = growth.iter().all(|gib| (20.0..32.0).contains(gib));
                assert!(is_right, "{steps:?}: {growth:?}");
            }
        }
    }

    #[test]
    fn recurring_imports_and_new_load_are_growth() {
        let [weekly, _] = growth_of(|hour| if hour % 168 == 80 { 700.0 } else { 0.0 });
        assert!((80.0..120.0).contains(&weekly), "{weekly}");

        let [_, busier] = growth_of(|hour| if hour > 650 { 20.0 } else { 1.0 });
        assert!(busier > 240.0, "{busier}");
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
            [true, true, false, true]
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
