//! `wmall status`: prints a summary of the cluster.

use wmall_chain_base::StatusView;
use wmall_client_light::{ChainError, halt_of};
use wmall_client_store::Client;
use wmall_insight::diagnosis::{Diagnosed, RootCauseTree, diagnose};
use wmall_insight::exposure::Exposure;
use wmall_insight::progress::{JobProgress, MirrorLag, RedundancyRecovery};
use wmall_insight::tables::{self, Table};
use wmall_insight::work::{Activity, Endangered};
use wmall_proto::Address;
use wmall_proto::health::{GatewayTraffic, heard};
use wmall_proto::status::ClusterStatus;
use wmall_runtime::live::BY_HAND;

use super::health::{all_health_findings, validator_statuses};
use super::insight::{describe_findings_by_cause, describe_tables, fetch_status_and_reports};
use crate::cmd::context::Context;
use crate::cmd::render::node_table;
use crate::exit::Failure;
use crate::format::Format;
use crate::output::{format_bytes, format_table, sanitize_for_terminal};

/// The state of the cluster.
#[derive(serde::Serialize, schemars::JsonSchema)]
pub(crate) struct ShownStatus {
    #[serde(flatten)]
    status: ClusterStatus,
    /// The gateways that should be running.
    gateways: Vec<GatewayTraffic>,
    /// The store's failed health checks, with each cause listed before its consequences. The
    /// chain's are not included; `wmall health` reports those too.
    findings: Vec<Diagnosed>,
    /// Progress towards full redundancy.
    recovery: RedundancyRecovery,
    /// Up to 100 buckets that have chunks of grade `danger` or worse. Empty unless the caller is an
    /// operator.
    endangered: Vec<Endangered>,
    /// The losses of one node or zone that would stop a pool's reads or writes.
    exposures: Vec<Exposure>,
    /// The unfinished jobs. Empty if the caller is an ordinary user.
    active_jobs: Vec<JobProgress>,
    /// The mirror services, which copy buckets, that report their status to this cluster.
    mirrors: Vec<MirrorLag>,
    /// The cluster's traffic in the last hour, oldest first.
    activity: Vec<Activity>,
}

pub(crate) async fn print_cluster_status(context: &Context) -> Result<(), Failure> {
    let store = context.connect().await?;
    let (survey, gateways) = tokio::join!(fetch_status_and_reports(&store), store.traffic());
    let survey = survey?;

    // Only table output shows changed settings and validator statuses. Skip fetching them for other
    // formats, so that scripts do not wait for the validators.
    let (changed, validators) = match context.format {
        Format::Table => (
            describe_changed_settings(&store, &survey.status).await,
            validator_statuses(context).await?,
        ),
        _ => Default::default(),
    };
    let trees = diagnose(
        &survey,
        &all_health_findings(&store, &survey, &validators, Vec::new()),
    );
    let exposures = Exposure::all(&store.topology());
    store.close().await;

    let shown = ShownStatus {
        exposures,
        gateways: gateways?,
        findings: trees.iter().flat_map(RootCauseTree::all).cloned().collect(),
        recovery: RedundancyRecovery::of(&survey),
        active_jobs: JobProgress::all(&survey),
        mirrors: MirrorLag::all(&survey),
        endangered: survey.work.endangered,
        activity: survey.work.activity,
        status: survey.status,
    };
    context.format.print(&shown, |shown| {
        let halt = chain_halt_reason(&validators)
            .map_or(String::new(), |halt| format!("{halt}\nThe store: "));
        let gateways = shown
            .gateways
            .iter()
            .map(|gateway| gateway.cells(format_bytes).to_vec());
        let tables = describe_tables([
            Table::new(&GatewayTraffic::COLUMNS.join("|"), gateways),
            tables::mirror_lag_table(&shown.mirrors),
            validator_table(&validators),
        ]);
        format!(
            "{halt}{}{}\n\n{}{tables}{changed}",
            shown.status.summary,
            describe_problems_and_recovery(shown, &trees),
            describe_cluster_status(shown)
        )
    })
}

type ValidatorStatuses = [(Address, Result<StatusView, ChainError>)];

/// Returns the reason why the configured chain is halted, or `None` if no halt is detected.
fn chain_halt_reason(statuses: &ValidatorStatuses) -> Option<String> {
    if !statuses.is_empty() && statuses.iter().all(|(_, status)| status.is_err()) {
        return Some("The chain may be halted: no validator responds".into());
    }
    halt_of(statuses).map(|why| format!("The chain is halted: {why}"))
}

fn validator_table(statuses: &ValidatorStatuses) -> Table {
    let rows = statuses.iter().map(|(address, status)| match status {
        Ok(status) => vec![
            sanitize_for_terminal(&status.name),
            sanitize_for_terminal(&status.state),
            status.final_height.to_string(),
            status
                .final_height
                .saturating_sub(status.persisted_height)
                .to_string(),
        ],
        Err(_) => vec![address.to_string(), "not responding".into()],
    });
    Table::new("validator|state|final height|not archived", rows)
}

fn describe_problems_and_recovery(shown: &ShownStatus, trees: &[RootCauseTree]) -> String {
    let mut text = String::new();
    if shown.recovery != RedundancyRecovery::Complete {
        text += &format!("\n{}", shown.recovery.describe());
    }
    if !trees.is_empty() {
        text += &format!("\n\n{}", describe_findings_by_cause(trees));
    }
    text + &describe_tables([
        tables::endangered_buckets_table(&shown.endangered),
        tables::job_progress_table(&shown.active_jobs),
    ])
}

/// Returns a table of the settings that were changed at run time and differ from the nodes' configuration
/// files, or an empty string if there are none.
async fn describe_changed_settings(store: &Client, status: &ClusterStatus) -> String {
    // Query only responsive nodes, so that the command does not wait for one that is down.
    let changed: Vec<&str> = heard(status)
        .filter_map(|(name, _, facts)| (facts.changed_settings > 0).then_some(name))
        .collect();
    if changed.is_empty() {
        return String::new();
    }

    let rows = store
        .reports(|name| changed.contains(&name))
        .await
        .into_iter()
        .map(|(name, report)| {
            let settings = report.map(|report| {
                report
                    .settings
                    .lines()
                    .filter_map(|line| line.strip_suffix(BY_HAND))
                    .collect::<Vec<_>>()
                    .join(", ")
            });
            vec![
                name,
                settings.unwrap_or_else(|error| format!("cannot list them: {}", error.reason)),
            ]
        });
    format!(
        "\n\n{}",
        format_table(&["node", "settings that differ from its file"], rows)
    )
}

fn describe_cluster_status(
    ShownStatus {
        status, activity, ..
    }: &ShownStatus,
) -> String {
    let traffic = activity.last().map_or(String::new(), |now| {
let [read, written, repaired, scrubbed] = [now.read, now.written, now.repaired, now.scrubbed].map(format_bytes);
format!("traffic   {read}/s read, {written}/s written, {repaired}/s repaired, {scrubbed}/s scrubbed\n")
});

    let c = &status.chunks;
    let members = status.members.iter().map(|m| {
        let role = if m.leader { "leader" } else { "follower" };
        let matched = m.matched.map_or_else(|| "-".into(), |i| i.to_string());
        let heard = if m.leader {
            "-".into()
        } else {
            format!("{} s ago", m.silent_ms / 1000)
        };
        vec![
            m.name.clone(),
            m.address.clone(),
            role.into(),
            matched,
            heard,
        ]
    });

    format!(
        "{traffic}chunks    {} stable, {} warning, {} danger, {} unavailable, {} lost\ndata      {} files, {} \
         objects, {} ({} at full redundancy), {} repair tickets\nrepair    {} slots moving, {} queued, {} \
         that no disk can take{}\ntrash     {} removed objects, {} chunks ({}) to be deleted{}\ncluster   \
         {}\n\n{}\n\n{}",
        c.stable,
        c.warning,
        c.danger,
        c.unavailable,
        c.lost,
        status.files,
        status.objects,
        format_bytes(status.chunk_bytes),
        format_bytes(status.redundant_bytes),
        status.tickets,
        status.repair.moving,
        status.repair.waiting,
        status.repair.stuck,
        status
            .repair
            .halted
            .as_ref()
            .map_or_else(String::new, |why| format!("; halted: {why}")),
        status.trash,
        status.condemned_chunks,
        format_bytes(status.condemned_bytes),
        if status.deletion_held {
            "; deletion is suspended"
        } else {
            ""
        },
        status.cluster,
        format_table(
            &["metadata node", "address", "role", "log", "heard"],
            members
        ),
        node_table(&status.nodes)
    )
}
