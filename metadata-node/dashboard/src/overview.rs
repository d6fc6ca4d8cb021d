//! The overview page: whether the data is safe, how full the cluster is, and what needs attention.

use askama::Template;
use wmall_insight::diagnosis::diagnose;
use wmall_insight::progress::{JobProgress, MirrorLag, RedundancyRecovery};
use wmall_insight::survey::LeaderHealthReports;
use wmall_insight::tables;
use wmall_insight::usage::Usage;
use wmall_insight::work::Activity;
use wmall_proto::capacity::CapacityLevel;
use wmall_proto::event::Event;
use wmall_proto::grade::Grade;
use wmall_proto::health::{Finding, GatewayTraffic};
use wmall_proto::job::JobView;
use wmall_proto::status::ClusterStatus;

use crate::chain::{ChainSection, Validator};
use crate::findings::{StatusStyle, WARNING_STYLE, health_verdict};
use crate::html::{paragraph, section, table};
use crate::traffic::{
    ChartRange, Traffic, activity_between_readings, activity_charts, render_range_picker,
    throughput_and_latency_charts,
};
use crate::{Head, Sample, chart, findings, map, node, render, services, tr, word, words};

/// Input of the overview page.
#[derive(Debug, Clone, Copy)]
pub struct Overview<'a> {
    /// Values common to every page.
    pub head: Head<'a>,
    /// Samples of the last 90 days, oldest first.
    pub samples: &'a [Sample],
    /// Readings of the traffic counters during the last hour, oldest first.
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

/// Input of the overview page, with the leader's reports. Internal and unstable.
#[expect(missing_docs, reason = "the fields are those of `Overview`")]
pub struct OverviewPageInput<'a> {
    pub head: Head<'a>,
    pub survey: &'a LeaderHealthReports,
    pub usage: &'a Usage,
    /// The history of the completeness ratio: pairs of a Unix time in milliseconds and a ratio in millionths.
    pub ratios: &'a [(u64, u64)],
    /// The period that the charts of the load cover, and the load during it.
    pub range: ChartRange,
    pub activity: &'a [Activity],
    pub gateways: &'a [GatewayTraffic],
    pub events: &'a [Event],
    pub validators: Option<&'a [Validator]>,
    pub other_findings: &'a [Finding],
}

#[derive(Template)]
#[template(path = "sections.html")]
struct OverviewSectionsTemplate<'a> {
    head: Head<'a>,
    verdict: (StatusStyle, String),
    recovery: String,
    /// The name and icon of each redundancy grade, and the number of chunks that have that grade.
    grades: Vec<(&'static str, &'static str, u64)>,
    cards: String,
    chain: Option<ChainSection>,
    events: &'a [Event],
}

impl OverviewSectionsTemplate<'_> {
    fn describe(&self, event: &Event) -> String {
        words::describe_event(&event.what, |id| {
            self.head.status.nodes.iter().find_map(|node| {
                let disk = node.disks.iter().find(|disk| disk.id == id)?;
                Some(format!("{}/{}", node.name, disk.name))
            })
        })
    }
}

#[derive(Template)]
#[template(path = "jobs.html")]
struct JobsTemplate<'a> {
    jobs: &'a [JobProgress],
}

#[derive(Template)]
#[template(path = "overview.html")]
struct OverviewPageTemplate<'a> {
    title: &'static str,
    head: Head<'a>,
    range: ChartRange,
    sections: String,
}

/// Returns the icon of a grade. Each has a distinct shape, so that colour is not needed to tell them apart.
pub(crate) fn redundancy_grade_icon(grade: Grade) -> &'static str {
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
    render_overview(overview, gateways, |page| page.html())
}

/// Renders the sections that are updated live. Each has its own element id.
pub fn overview_sections(overview: &Overview<'_>) -> String {
    overview_sections_with(overview, &[])
}

/// Like [`overview_sections`], with gateways.
pub fn overview_sections_with(overview: &Overview<'_>, gateways: &[GatewayTraffic]) -> String {
    render_overview(overview, gateways, |page| page.sections())
}

fn render_overview(
    overview: &Overview<'_>,
    gateways: &[GatewayTraffic],
    show: fn(&OverviewPageInput<'_>) -> String,
) -> String {
    let mut survey = LeaderHealthReports {
        status: overview.head.status.clone(),
        ..LeaderHealthReports::default()
    };
    survey.work.jobs = overview.jobs.to_vec();
    survey.work.activity = activity_between_readings(overview.traffic);

    show(&OverviewPageInput {
        head: overview.head,
        survey: &survey,
        usage: &Usage::default(),
        ratios: &Vec::from_iter(
            overview
                .samples
                .iter()
                .map(|sample| (sample.at_ms, sample.ratio_ppm)),
        ),
        range: ChartRange::Hour,
        activity: &survey.work.activity,
        gateways,
        events: overview.events,
        validators: overview.validators,
        other_findings: overview.other_findings,
    })
}

/// Describes how much capacity is in use, and when the capacity alarm is expected.
fn capacity_outlook(status: &ClusterStatus) -> String {
    let capacity = &status.capacity;
    if capacity.lacks_nodes() {
        return tr!(
            "This is how full the disks in service are. Their nodes are too few for full redundancy."
        );
    }

    let alarm = status
        .forecast
        .as_ref()
        .and_then(|forecast| forecast.crossings.first());
    let forecast = match alarm
        .map(|alarm| [alarm.p50_ms, alarm.p90_ms].map(|at_ms| at_ms.map(words::format_date)))
    {
        _ if capacity.level >= CapacityLevel::WritesStopped => tr!("Writes have stopped."),
        _ if capacity.level > CapacityLevel::Safe => match capacity.limiting_disk() {
            Some(disk) => tr!("The alarm is raised for {}, the fullest disk.", disk),
            None => tr!("The alarm is raised; writes stop at 0.90."),
        },
        None => tr!("A forecast needs a few hours of samples."),
        Some([Some(expected), Some(early)]) => tr!(
            "The alarm is expected on {}, and on {} at the earliest.",
            expected,
            early
        ),
        Some([None, Some(early)]) => tr!("The alarm may come on {} at the earliest.", early),
        Some(_) => tr!("The alarm is not in sight."),
    };

    let stop = status
        .forecast
        .as_ref()
        .and_then(|one| one.writes_stop_ms());
    let stop = stop.map(|at_ms| tr!("Writes would stop on {}.", words::format_date(at_ms)));
    tr!(
        "{} needed of {} usable. {}",
        words::bytes(capacity.needed_bytes),
        words::bytes(capacity.total_bytes),
        forecast
    ) + &stop.map_or(String::new(), |stop| format!(" {stop}"))
}

/// Describes the progress of repairs. If none is needed, names the pools that have no redundancy to restore.
fn describe_redundancy(survey: &LeaderHealthReports) -> String {
    let pools = survey.status.pools.iter();
    let single = pools.filter(|pool| pool.scheme.width() == pool.scheme.needed());
    let single = Vec::from_iter(single.map(|pool| pool.name.to_string()));

    match RedundancyRecovery::of(survey) {
        RedundancyRecovery::Complete if !single.is_empty() => tr!(
            "No piece is missing. Pool {} has no redundancy.",
            words::format_name_list(&single)
        ),
        recovery => recovery.describe(),
    }
}

impl OverviewPageInput<'_> {
    /// Renders the whole page.
    pub fn html(&self) -> String {
        render(&OverviewPageTemplate {
            title: word("Cluster"),
            head: self.head,
            range: self.range,
            sections: self.sections(),
        })
    }

    fn capacity_section(&self) -> String {
        let status = self.head.status;
        let advice = self
            .usage
            .parts
            .to_add
            .iter()
            .filter(|_| !status.capacity.lacks_nodes());
        let html = paragraph(&capacity_outlook(status))
            + &chart::render_ratio_chart(self.ratios, status)
            + &String::from_iter(advice.map(|nodes| paragraph(&nodes.describe())));

        section(
            "capacity",
            &tr!(
                "Completeness ratio: {}",
                words::format_ratio(status.capacity.ratio_ppm)
            ),
            &html,
        )
    }

    /// Renders the moves and the jobs, or nothing if there are none.
    fn render_work_in_progress(&self) -> String {
        let repair = &self.head.status.repair;
        let slots = (repair.moving + repair.waiting + repair.stuck > 0).then(|| {
            paragraph(&tr!(
                "{} slots moving, {} waiting, {} that no disk can take.",
                repair.moving,
                repair.waiting,
                repair.stuck
            ))
        });

        let jobs = &JobProgress::all(self.survey);
        slots.unwrap_or_default() + render(&JobsTemplate { jobs }).trim()
    }

    /// Renders the sections that are updated live. The first five sections are the ones that a user
    /// sees without scrolling.
    pub fn sections(&self) -> String {
        let LeaderHealthReports { status, work, .. } = self.survey;
        let found = self.survey.findings(self.other_findings);
        let chain = self.validators.map(ChainSection::of);
        let [clients, upkeep] = activity_charts(self.activity, status.now_ms);
        let load = throughput_and_latency_charts(self.activity, status.now_ms);

        let cards = [
            section(
                "findings",
                word("Causes and remedies"),
                &findings::render_findings(&diagnose(self.survey, &found)),
            ),
            self.capacity_section(),
            section(
                "map",
                word("Zones, nodes and disks"),
                &map::render_cluster_map(status, &self.usage.parts.disks),
            ),
            section(
                "services",
                word("Services"),
                &services::render_health_summary(self.survey, self.gateways, chain.as_ref()),
            ),
            section(
                "endangered",
                word("Data at risk"),
                &table(&tables::endangered_buckets_table(&work.endangered), None),
            ),
            section(
                "jobs",
                word("Work in progress"),
                &self.render_work_in_progress(),
            ),
            section(
                "pools",
                word("Pools"),
                &table(&tables::pool_usage_table(&self.usage.parts), None),
            ),
            render_range_picker(self.range),
            section("clients", word("Clients' reads and writes"), &clients),
            section("upkeep", word("Repair and scrubbing"), &upkeep),
            section("throughput", word("Throughput"), &load[..2].concat()),
            section("latency", word("Latency"), &load[2..].concat()),
            section(
                "nodes",
                word("Data nodes"),
                &table(&node::data_nodes_table(&status.nodes), Some("/nodes/")),
            ),
            section(
                "members",
                word("Metadata nodes"),
                &table(&services::metadata_nodes_table(&status.members), None),
            ),
            section(
                "gateways",
                word("Gateways"),
                &table(&services::gateways_table(self.gateways), None),
            ),
            section(
                "mirrors",
                word("Mirrors"),
                &table(
                    &tables::mirror_lag_table(&MirrorLag::all(self.survey)),
                    None,
                ),
            ),
        ];

        let shown = Grade::ALL
            .into_iter()
            .filter(|grade| *grade <= Grade::Danger || status.chunks.get(*grade) > 0);
        let size = tr!(
            "Files: {}. Objects: {}. Stored: {}.",
            status.files,
            status.objects,
            words::bytes(status.chunk_bytes)
        );
        render(&OverviewSectionsTemplate {
            head: self.head,
            verdict: match self.head.banner() {
                Some(_) => (WARNING_STYLE, tr!("The cluster's state is unknown")),
                None => health_verdict(status.chunks.worst(), &found),
            },
            recovery: format!("{} {size}", describe_redundancy(self.survey)),
            grades: shown
                .map(|grade| {
                    (
                        grade.as_str(),
                        redundancy_grade_icon(grade),
                        status.chunks.get(grade),
                    )
                })
                .collect(),
            cards: cards.join("\n"),
            chain,
            events: self.events,
        })
    }
}
