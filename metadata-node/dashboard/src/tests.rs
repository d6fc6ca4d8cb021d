//! Checks the text of the pages, and that they contain no external links, forms or inline code.

use wmall_proto::capacity::{CapacityLevel, CapacityReport, Crossing, Forecast, PeerAdvice};
use wmall_proto::grade::GradeCounts;
use wmall_proto::status::{ClusterStatus, RepairStatus};

use crate::*;

const NOW_MS: u64 = 1_766_500_000_000;

fn sample_cluster_status() -> ClusterStatus {
    ClusterStatus {
        cluster: "c1".into(),
        feature_level: 2,
        summary: "Safe: <all> is well".into(),
        chunks: GradeCounts {
            stable: 10,
            warning: 3,
            ..GradeCounts::default()
        },
        repair: RepairStatus {
            moving: 20,
            waiting: 30,
            ..RepairStatus::default()
        },
        capacity: CapacityReport {
            ratio_ppm: 600_000,
            needed_bytes: 600,
            total_bytes: 1000,
            ..CapacityReport::default()
        },
        now_ms: NOW_MS,
        ..ClusterStatus::default()
    }
}

fn render_test_overview(status: &ClusterStatus, samples: &[Sample], age_ms: u64) -> String {
    let head = Head {
        member: "metadata-1",
        user: "admin eve",
        status,
        age_ms,
    };
    overview_page(&Overview {
        head,
        samples,
        events: &[],
        jobs: &[],
        other_findings: &[],
        traffic: &[],
        validators: None,
    })
}

#[test]
fn overview_shows_status_and_is_self_contained() {
    let text = render_test_overview(&sample_cluster_status(), &[], 0);
    for wanted in [
        "▲</span> Data is safe, with reduced redundancy",
        "Safe: &#60;all&#62; is well",
        "Completeness ratio: 0.60",
        "<strong>10</strong> stable",
        "<strong>3</strong> warning",
        "CHUNKS_DEGRADED",
        "20 slots moving, 30 waiting",
    ] {
        assert!(text.contains(wanted), "{wanted}: {text}");
    }

    for foreign in [
        "http://", "https://", "<form", " style=", "onclick", "<script>",
    ] {
        assert!(!text.contains(foreign), "{foreign}: {text}");
    }

    assert!(!text.contains("role=\"alert\""));
    assert!(
        render_test_overview(&sample_cluster_status(), &[], 61_000)
            .contains("The status below is 61 s old")
    );
}

#[test]
fn headline_says_when_writes_fail_or_the_status_is_old() {
    let mut status = sample_cluster_status();
    status.chunks.warning = 0;
    status.repair = RepairStatus::default();
    let headline = |status: &ClusterStatus, age_ms| {
        let text = render_test_overview(status, &[], age_ms);
        let (_, rest) = text.split_once("<h1").unwrap();
        rest.split_once("</h1>").unwrap().0.to_string()
    };

    assert!(headline(&status, 0).contains("healthy"));
    assert!(headline(&status, 61_000).contains("state is unknown"));

    status.capacity.level = CapacityLevel::WritesStopped;
    assert!(headline(&status, 0).contains("Writes are rejected"));
}

#[test]
fn chart_leads_from_the_history_to_the_alarm() {
    const DAY_MS: u64 = 86_400_000;
    let alarm = Crossing {
        ratio_ppm: 700_000,
        reached: false,
        p50_ms: Some(NOW_MS + 45 * DAY_MS),
        p90_ms: Some(NOW_MS + 10 * DAY_MS),
    };
    let mut status = sample_cluster_status();
    status.forecast = Some(Forecast {
        samples: 9,
        span_ms: 1,
        growth_per_day: 1,
        growth_per_day_p90: 1,
        crossings: vec![alarm],
        peers: PeerAdvice {
            peer_bytes: 1,
            now: None,
            in_90_days: None,
        },
    });
    let earlier = Sample {
        at_ms: NOW_MS - 30 * DAY_MS,
        ratio_ppm: 500_000,
        slots: 0,
    };

    let text = render_test_overview(&status, &[earlier], 0);
    for wanted in [
        "0.0,50.0 50,40.0",
        "50,40.0 100,20.0",
        "expected on 2026-02-06, and on 2026-01-02",
    ] {
        assert!(text.contains(wanted), "{wanted}: {text}");
    }
}

#[test]
fn overview_lists_active_and_silent_validators() {
    let status = sample_cluster_status();
    let head = Head {
        member: "metadata-1",
        user: "admin eve",
        status: &status,
        age_ms: 0,
    };
    let answer = ValidatorAnswer {
        seat: Some(3),
        state: "active".into(),
        height: 120,
        final_height: 110,
        persisted_height: 100,
        connected: (3, 4),
    };
    let validators = [
        Validator {
            name: "validator-1".into(),
            answer: Some(answer),
        },
        Validator {
            name: "127.0.0.1:9".into(),
            answer: None,
        },
    ];
    let show = |validators| {
        overview_page(&Overview {
            head,
            samples: &[],
            events: &[],
            jobs: &[],
            other_findings: &[],
            traffic: &[],
            validators,
        })
    };

    let text = show(Some(&validators[..]));
    for wanted in [
        "block 120, archived up to 100",
        "/blocks/110",
        "3 of 4",
        "not responding",
    ] {
        assert!(text.contains(wanted), "{wanted}: {text}");
    }

    assert!(show(Some(&[])).contains("have not answered yet"));
    assert!(!show(None).contains("id=\"validators\""));
}

#[test]
fn throughput_and_latency_follow_from_two_readings() {
    let first = wmall_insight::work::LoadReading {
        at_ms: NOW_MS - 10_000,
        stored_bytes: 0,
        slowest_disk_ms: 0,
        requests: 5,
        request_micros: 9,
    };
    let second = wmall_insight::work::LoadReading {
        at_ms: NOW_MS,
        stored_bytes: 25 << 20,
        slowest_disk_ms: 7,
        requests: 45,
        request_micros: 120_009,
    };
    let readings = [first, second].map(|reading| Traffic { reading });

    let charts = traffic::throughput_and_latency_charts(
        &traffic::activity_between_readings(&readings),
        NOW_MS,
    );
    for (chart, value) in charts
        .iter()
        .zip(["2.5 MiB/s", "4 per second", "3 ms", "7 ms"])
    {
        assert!(
            chart.contains(&format!("latest value {value}")),
            "{value}: {chart}"
        );
    }
}
