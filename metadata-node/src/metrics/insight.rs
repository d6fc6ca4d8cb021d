//! Exports the usage of pools, zones, disks and buckets, and the work in progress.

use prometheus::{GaugeVec, IntGauge};
use wmall_insight::progress::{JobProgress, RedundancyRecovery};
use wmall_insight::survey::LeaderHealthReports;
use wmall_insight::usage::{Fill, Usage};
use wmall_proto::job::JobKind;
use wmall_runtime::metrics::{Metrics, MetricsError};

pub(crate) struct InsightMetrics {
    bytes: GaugeVec,
    ratio: GaugeVec,
    growth: GaugeVec,
    alarm: GaugeVec,
    accounts: GaugeVec,
    to_add: GaugeVec,
    objects: GaugeVec,
    recovery: GaugeVec,
    stalled: IntGauge,
    jobs: GaugeVec,
}

fn set_gauge(gauges: &GaugeVec, labels: &[&str], value: f64) {
    gauges.with_label_values(labels).set(value);
}

fn seconds_or_infinity(ms: Option<u64>) -> f64 {
    ms.map_or(f64::INFINITY, |ms| ms as f64 / 1e3)
}

impl InsightMetrics {
    pub(super) fn new(metrics: &Metrics) -> Result<Self, MetricsError> {
        let of_part = |name, help| metrics.named_ratios(name, help, &["part", "name"]);
        Ok(Self {
            bytes: metrics.named_ratios(
                "wmall_usage_bytes",
                "Used and writable bytes of each pool, zone and disk; used bytes and quota of the 256 largest buckets.",
                &["part", "name", "kind"],
            )?,
            ratio: of_part("wmall_usage_ratio", "Fill level of each pool, zone and disk.")?,
            growth: of_part(
                "wmall_usage_growth_bytes",
                "Median daily growth of each pool, zone, disk and large bucket; NaN until there are enough samples.",
            )?,
            alarm: of_part(
                "wmall_usage_alarm_seconds",
                "Forecast seconds until a pool, zone or disk reaches 0.70; infinite if it is not expected to.",
            )?,
            accounts: metrics.named_ratios(
                "wmall_account_bytes",
                "Disk space of the responding disks by what it holds; missing pieces are negative.",
                &["kind"],
            )?,
            to_add: metrics.named_ratios(
                "wmall_nodes_to_add",
                "Data nodes of the median size to add to each zone, to stay below 0.70 for 90 days.",
                &["zone"],
            )?,
            objects: metrics.named_ratios(
                "wmall_bucket_objects",
                "Current objects of the largest buckets, and objects with a chunk in danger or worse.",
                &["bucket", "kind"],
            )?,
            recovery: metrics.named_ratios(
                "wmall_redundancy_seconds",
                "Seconds until rebuilding starts, and until redundancy is full; infinite if blocked or unknown.",
                &["until"],
            )?,
            stalled: metrics.gauge("wmall_stalled_jobs", "Running jobs that cannot finish now.")?,
            jobs: metrics.named_ratios(
                "wmall_job_progress_ratio",
                "Progress of the least advanced unfinished job of each kind; 1 if there is none.",
                &["kind"],
            )?,
        })
    }

    fn update_size_and_growth_gauges(
        &self,
        [part, name]: [&str; 2],
        used_bytes: u64,
        growth_per_day: Option<i64>,
    ) {
        set_gauge(&self.bytes, &[part, name, "used"], used_bytes as f64);
        set_gauge(
            &self.growth,
            &[part, name],
            growth_per_day.map_or(f64::NAN, |bytes| bytes as f64),
        );
    }

    fn update_space_usage_gauges(
        &self,
        labels @ [part, name]: [&str; 2],
        fill: &Fill,
        now_ms: u64,
    ) {
        self.update_size_and_growth_gauges(labels, fill.used_bytes, fill.growth_per_day);
        set_gauge(
            &self.bytes,
            &[part, name, "writable"],
            fill.writable_bytes as f64,
        );
        set_gauge(
            &self.alarm,
            &labels,
            seconds_or_infinity(fill.alarm_ms.map(|at_ms| at_ms.saturating_sub(now_ms))),
        );

        let has_nodes = fill.ratio_ppm < wmall_proto::capacity::CapacityReport::NO_ROOM_PPM;
        set_gauge(
            &self.ratio,
            &labels,
            if has_nodes {
                fill.ratio_ppm as f64 / 1e6
            } else {
                f64::NAN
            },
        );
    }

    fn update_usage(
        &self,
        Usage {
            parts,
            accounts,
            buckets,
        }: &Usage,
        now_ms: u64,
    ) {
        for pool in &parts.pools {
            self.update_space_usage_gauges(["pool", pool.name.as_str()], &pool.fill, now_ms);
        }
        for disk in &parts.disks {
            self.update_space_usage_gauges(
                ["disk", &format!("{}/{}", disk.node, disk.name)],
                &disk.fill,
                now_ms,
            );
        }

        let to_add = parts
            .to_add
            .as_ref()
            .and_then(|purchase| purchase.zones.as_ref());
        for zone in &parts.zones {
            let name = zone.name.as_str();
            self.update_space_usage_gauges(["zone", name], &zone.fill, now_ms);
            set_gauge(
                &self.to_add,
                &[name],
                to_add.map_or(f64::INFINITY, |zones| {
                    zones.get(name).copied().unwrap_or(0).into()
                }),
            );
        }

        for account in accounts {
            set_gauge(
                &self.accounts,
                &[account.kind.as_str()],
                account.bytes as f64,
            );
        }

        for bucket in buckets {
            let name = bucket.name.as_str();
            self.update_size_and_growth_gauges(
                ["bucket", name],
                bucket.used_bytes,
                bucket.growth_per_day,
            );
            set_gauge(&self.objects, &[name, "current"], bucket.objects as f64);
            set_gauge(&self.objects, &[name, "endangered"], 0.0);
            if let Some(quota) = bucket.rules.max_bytes {
                set_gauge(&self.bytes, &["bucket", name, "quota"], quota as f64);
            }
        }
    }

    fn update_recovery_and_jobs(&self, survey: &LeaderHealthReports) {
        let times = match RedundancyRecovery::of(survey) {
            RedundancyRecovery::Complete => [Some(0); 2],
            RedundancyRecovery::Waiting { starts_in_ms } => [Some(starts_in_ms), None],
            RedundancyRecovery::Repairing { eta_ms } => [Some(0), eta_ms],
            RedundancyRecovery::Blocked { .. } => [None; 2],
        };
        for (until, ms) in ["start", "full"].into_iter().zip(times) {
            set_gauge(&self.recovery, &[until], seconds_or_infinity(ms));
        }

        for one in &survey.work.endangered {
            let name = one.bucket.as_ref().map_or("", |name| name.as_str());
            set_gauge(&self.objects, &[name, "endangered"], one.objects as f64);
        }

        let jobs = JobProgress::all(survey);
        self.stalled
            .set(jobs.iter().filter(|job| job.stalled.is_some()).count() as i64);
        for kind in [JobKind::Drain, JobKind::Replace, JobKind::Move] {
            let progress = jobs
                .iter()
                .filter(|job| job.view.job.kind == kind)
                .map(|job| job.view.permille());
            set_gauge(
                &self.jobs,
                &[kind.as_str()],
                progress.min().unwrap_or(1000) as f64 / 1e3,
            );
        }
    }

    pub(crate) fn update(&self, survey: &LeaderHealthReports, usage: &Usage) {
        for gauges in [
            &self.bytes,
            &self.ratio,
            &self.growth,
            &self.alarm,
            &self.accounts,
            &self.to_add,
            &self.objects,
        ] {
            gauges.reset();
        }

        self.update_usage(usage, survey.status.now_ms);
        self.update_recovery_and_jobs(survey);
    }
}
