//! Renders the state of the processes other than data nodes: metadata nodes, gateways, mirrors and
//! validators.

use askama::Template;
use wmall_insight::progress::MirrorLag;
use wmall_insight::survey::LeaderHealthReports;
use wmall_insight::tables::Table;
use wmall_proto::health::{GatewayTraffic, MEMBER_SILENT_MS};
use wmall_proto::status::MemberStatus;

use crate::chain::ChainSection;
use crate::findings::{DANGER_STYLE, HEALTHY_STYLE, StatusStyle, WARNING_STYLE};
use crate::{render, tr, word, words};

struct ServiceHealthRow {
    /// The id of the section that has the details.
    section: &'static str,
    name: String,
    mark: StatusStyle,
    state: String,
}

#[derive(Template)]
#[template(path = "services.html")]
struct ServicesTemplate {
    all: Vec<ServiceHealthRow>,
    archive_lag: Option<String>,
}

/// Counts the healthy processes of a role. Returns `None` if the cluster has no process of that
/// role.
fn count_healthy_processes(
    section: &'static str,
    name: String,
    health: impl Iterator<Item = bool>,
) -> Option<ServiceHealthRow> {
    let all = Vec::from_iter(health);
    let well = all.iter().filter(|is_well| **is_well).count();
    let mark = match well {
        0 => DANGER_STYLE,
        _ if well < all.len() => WARNING_STYLE,
        _ => HEALTHY_STYLE,
    };

    (!all.is_empty()).then(|| ServiceHealthRow {
        section,
        name,
        mark,
        state: format!("{well}/{}", all.len()),
    })
}

pub(crate) fn render_health_summary(
    survey: &LeaderHealthReports,
    gateways: &[GatewayTraffic],
    chain: Option<&ChainSection>,
) -> String {
    let status = &survey.status;
    let validators = chain.iter().flat_map(|chain| &chain.rows);
    let all = [
        count_healthy_processes(
            "nodes",
            tr!("Data nodes"),
            status
                .nodes
                .iter()
                .map(|node| node.state == wmall_proto::status::NodeState::Up),
        ),
        count_healthy_processes(
            "members",
            tr!("Metadata nodes"),
            status
                .members
                .iter()
                .map(|member| member.silent_ms <= MEMBER_SILENT_MS),
        ),
        count_healthy_processes(
            "gateways",
            tr!("Gateways"),
            gateways.iter().map(|gateway| !gateway.is_down),
        ),
        count_healthy_processes(
            "mirrors",
            tr!("Mirrors"),
            MirrorLag::all(survey)
                .iter()
                .map(|mirror| mirror.lag_ms <= mirror.max_lag_ms),
        ),
        count_healthy_processes(
            "validators",
            tr!("Validators"),
            validators.map(|row| row.class == HEALTHY_STYLE.0),
        ),
    ];

    render(&ServicesTemplate {
        all: all.into_iter().flatten().collect(),
        archive_lag: chain.filter(|chain| chain.height > 0).map(|chain| {
            tr!(
                "{} blocks",
                chain.final_height.saturating_sub(chain.persisted_height)
            )
        }),
    })
}

pub(crate) fn metadata_nodes_table(all: &[MemberStatus]) -> Table {
    let row = |member: &MemberStatus| {
        let backup = match &member.backup {
            None => tr!("none configured"),
            Some(backup) => match backup.failed.as_ref().or(backup.damaged.as_ref()) {
                Some(why) => tr!("failed: {}", why),
                None => tr!("{} ago", words::span(backup.age_ms)),
            },
        };
        let (role, heard) = match member.leader {
            true => (tr!("leader"), "-".into()),
            false => (
                tr!("follower"),
                tr!("{} ago", words::span(member.silent_ms)),
            ),
        };
        let release = member
            .release
            .as_ref()
            .map_or(tr!("unknown"), ToString::to_string);

        vec![
            member.name.clone(),
            role,
            heard,
            release,
            backup,
            member.address.clone(),
        ]
    };

    Table::new(
        word("node|role|last seen|release|newest backup|address"),
        all.iter().map(row),
    )
}

pub(crate) fn gateways_table(all: &[GatewayTraffic]) -> Table {
    let row = |gateway: &GatewayTraffic| {
        let [name, state, figures @ ..] = gateway.cells(words::bytes);
        [name, word(&state).into()]
            .into_iter()
            .chain(figures)
            .collect()
    };
    Table::new(
        word(&GatewayTraffic::COLUMNS.join("|")),
        all.iter().map(row),
    )
}
