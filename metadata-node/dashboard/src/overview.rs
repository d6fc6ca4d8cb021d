//! The overview page: whether the data is safe, how full the cluster is, and what needs attention.

use std::collections::BTreeMap;

use askama::Template;
use wmall_proto::event::Event;
use wmall_proto::grade::Grade;
use wmall_proto::health::GatewayTraffic;
use wmall_proto::health::{Finding, Severity, chain_halt, health_with};
use wmall_proto::job::JobView;
use wmall_proto::status::{ClusterStatus, MemberStatus, NodeStatus};

use crate::chain::{ChainSection, Validator};
use crate::chart::Chart;
use crate::node::{NodeRow, node_row};
use crate::traffic::{Traffic, charts};
use crate::{Head, Sample, render, words};

/// Window over which the repair rate is measured, in milliseconds.
const REPAIR_RATE_WINDOW_MS: u64 = 600_000;

/// Input of the overview page.
#[derive(Debug, Clone, Copy)]
pub struct Overview<'a> {
    /// Values common to every page.
    pub head: Head<'a>,
    /// Samples of the last 24 hours, oldest first.
    pub samples: &'a [Sample],
    /// Readings of the last hour, oldest first.
    pub traffic: &'a [Traffic],
    /// Recent events, newest first.
    pub events: &'a [Event],
    /// Jobs in progress.
    pub jobs: &'a [JobView],
    /// Validators polled so far, or `None` if the dashboard has no chain configured.
    pub validators: Option<&'a [Validator]>,
    /// Health findings of the chain and the gateways.
    pub other_findings: &'a [Finding],
}

struct GradeRow {
    name: &'static str,
    icon: &'static str,
    count: u64,
}

struct Zone {
    name: String,
    nodes: Vec<NodeRow>,
}

struct FindingRow {
    severity: &'static str,
    icon: &'static str,
    finding: Finding,
}

struct JobRow {
    number: u64,
    what: String,
    state: &'static str,
    done: String,
    left: String,
}

struct MemberRow {
    name: String,
    address: String,
    role: &'static str,
    heard: String,
    release: String,
    backup: String,
}

#[derive(Template)]
#[template(path = "sections.html")]
struct Sections {
    banner: Option<String>,
    age_seconds: u64,
    summary: String,
    /// CSS class and icon of the summary.
    state: (&'static str, &'static str),
    ratio: String,
    fullness: String,
    level: &'static str,
    chart: Chart,
    traffic: [String; 4],
    needed: String,
    total: String,
    outlook: String,
    grades: Vec<GradeRow>,
    data: String,
    repair: String,
    findings: Vec<FindingRow>,
    zones: Vec<Zone>,
    members: Vec<MemberRow>,
    gateways: Vec<[String; GatewayTraffic::COLUMNS.len()]>,
    chain: Option<ChainSection>,
    jobs: Vec<JobRow>,
    events: Vec<(String, String)>,
}

#[derive(Template)]
#[template(path = "overview.html")]
struct Page<'a> {
    title: &'static str,
    head: Head<'a>,
    sections: String,
}

/// Returns the icon of a grade. Each has a distinct shape, so that colour is not needed to tell them apart.
pub(crate) fn icon(grade: Grade) -> &'static str {
    match grade {
        Grade::Stable => "●",
        Grade::Warning => "▲",
        Grade::Danger => "◆",
        Grade::Unavailable => "■",
        Grade::Lost => "✕",
    }
}

/// Renders the whole overview page.
pub fn overview_page(overview: &Overview<'_>) -> String {
    overview_page_with(overview, &[])
}

/// Like [`overview_page`], with gateways.
pub fn overview_page_with(overview: &Overview<'_>, gateways: &[GatewayTraffic]) -> String {
    render(&Page {
        title: "Cluster",
        head: overview.head,
        sections: overview_sections_with(overview, gateways),
    })
}

/// Renders the sections that are updated live. Each has its own element id.
pub fn overview_sections(overview: &Overview<'_>) -> String {
    overview_sections_with(overview, &[])
}

/// Like [`overview_sections`], with gateways.
pub fn overview_sections_with(overview: &Overview<'_>, gateways: &[GatewayTraffic]) -> String {
    let status = overview.head.status;
    let findings = health_with(status, overview.other_findings);
    let grades = Grade::ALL.map(|grade| GradeRow {
        name: grade.as_str(),
        icon: icon(grade),
        count: status.chunks.get(grade),
    });
    let capacity = &status.capacity;
    render(&Sections {
        gateways: gateways
            .iter()
            .map(|gateway| gateway.cells(words::bytes))
            .collect(),
        banner: overview.head.banner(),
        age_seconds: overview.head.age_ms / 1000,
        summary: headline(status, &findings),
        state: state(status.chunks.worst(), &findings),
        ratio: words::ratio(capacity.ratio_ppm),
        fullness: capacity.fullness(),
        level: capacity.level.as_str(),
        chart: Chart::new(
            overview.samples,
            (capacity, status.forecast.as_ref()),
            status.now_ms,
        ),
        traffic: charts(overview.traffic, status.now_ms),
        needed: words::bytes(capacity.needed_bytes),
        total: words::bytes(capacity.total_bytes),
        outlook: outlook(status),
        grades: grades.into(),
        data: format!(
            "{}, {}, {} stored, {} with redundancy",
            words::count(status.files, "file"),
            words::count(status.objects, "object"),
            words::bytes(status.chunk_bytes),
            words::bytes(status.redundant_bytes)
        ),
        repair: repair(status, overview.samples),
        findings: findings.into_iter().map(finding_row).collect(),
        zones: zones(status),
        members: status.members.iter().map(member_row).collect(),
        chain: overview.validators.map(ChainSection::of),
        jobs: overview.jobs.iter().map(job_row).collect(),
        events: overview
            .events
            .iter()
            .map(|e| (words::at(e.at_ms), e.what.to_string()))
            .collect(),
    })
}

/// Returns the store's summary, preceded by the state of the chain if it has halted.
fn headline(status: &ClusterStatus, findings: &[Finding]) -> String {
    match chain_halt(findings) {
        Some(halt) => format!(
            "The chain has halted: {}. Store: {}",
            halt.what, status.summary
        ),
        None => status.summary.clone(),
    }
}

/// Returns the CSS class and icon for the worst chunk grade or unmuted finding, whichever is worse.
fn state(worst: Grade, findings: &[Finding]) -> (&'static str, &'static str) {
    let any = |severity| findings.iter().any(|f| f.severity == severity && !f.muted);
    match worst {
        Grade::Danger | Grade::Unavailable | Grade::Lost => ("danger", "◆"),
        _ if any(Severity::Error) => ("danger", "◆"),
        Grade::Warning => ("warning", "▲"),
        Grade::Stable if any(Severity::Warning) => ("warning", "▲"),
        Grade::Stable => ("stable", "●"),
    }
}

fn outlook(status: &ClusterStatus) -> String {
    match status
        .forecast
        .as_ref()
        .map(|forecast| forecast.alarm_in_ms(status.now_ms))
    {
        None => "A forecast needs a few hours of samples.".into(),
        Some(None) => "The ratio is not forecast to cross the 0.70 warning threshold.".into(),
        Some(Some(ms)) => format!(
            "There is a 10% chance that 0.70 is reached within {}.",
            words::span(ms)
        ),
    }
}

/// Describes how many slots are moving, and estimates when they will finish from the recent rate.
fn repair(status: &ClusterStatus, samples: &[Sample]) -> String {
    let repair = &status.repair;
    if let Some(why) = &repair.halted {
        return format!("Repairs are halted: {why}");
    }
    let left = repair.moving + repair.waiting;
    if left == 0 {
        return match repair.stuck {
            0 => "No slots are moving between disks.".into(),
            stuck => format!("{stuck} slots need to move, but no disk can take them."),
        };
    }
    let since = samples
        .iter()
        .find(|s| s.at_ms + REPAIR_RATE_WINDOW_MS >= status.now_ms && s.slots > left);
    let rate = since.and_then(|since| {
        let took = u128::from(status.now_ms.saturating_sub(since.at_ms));
        u64::try_from(took * u128::from(left) / u128::from(since.slots - left)).ok()
    });
    let eta = rate.map_or_else(String::new, |ms| {
        format!(", done in about {}", words::span(ms))
    });
    format!(
        "{} slots moving, {} waiting{eta}.",
        repair.moving, repair.waiting
    )
}

fn finding_row(finding: Finding) -> FindingRow {
    let (severity, icon) = match finding.severity {
        _ if finding.muted => ("muted", "○"),
        Severity::Warning => ("warning", "▲"),
        Severity::Error => ("error", "◆"),
    };
    FindingRow {
        severity,
        icon,
        finding,
    }
}

fn zones(status: &ClusterStatus) -> Vec<Zone> {
    let mut zones: BTreeMap<&str, Vec<&NodeStatus>> = BTreeMap::new();
    for node in &status.nodes {
        zones.entry(node.zone.as_str()).or_default().push(node);
    }
    let zone = |(name, nodes): (&str, Vec<&NodeStatus>)| Zone {
        name: name.into(),
        nodes: nodes.into_iter().map(node_row).collect(),
    };
    zones.into_iter().map(zone).collect()
}

fn member_row(member: &MemberStatus) -> MemberRow {
    let backup = match &member.backup {
        None => "none configured".into(),
        Some(backup) => match backup.failed.as_ref().or(backup.damaged.as_ref()) {
            Some(why) => format!("failed: {why}"),
            None => format!("{} old", words::span(backup.age_ms)),
        },
    };
    MemberRow {
        name: member.name.clone(),
        address: member.address.clone(),
        role: if member.leader { "leader" } else { "follower" },
        heard: if member.leader {
            "-".into()
        } else {
            format!("{} ago", words::span(member.silent_ms))
        },
        release: member
            .release
            .as_ref()
            .map_or_else(|| "unknown".into(), ToString::to_string),
        backup,
    }
}

fn job_row(view: &JobView) -> JobRow {
    JobRow {
        number: view.job.number,
        what: format!("{} {}", view.job.kind.as_str(), view.job.what),
        state: view.job.state.as_str(),
        done: format!("{}.{} %", view.permille() / 10, view.permille() % 10),
        left: view.eta_ms.map_or_else(|| "-".into(), words::span),
    }
}
