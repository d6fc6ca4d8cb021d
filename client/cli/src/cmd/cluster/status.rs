//! `wmall status`: prints a summary of the cluster.

use wmall_client::Client;
use wmall_proto::health::{GatewayTraffic, heard};
use wmall_proto::status::ClusterStatus;
use wmall_runtime::live::BY_HAND;

use crate::cmd::context::Context;
use crate::cmd::render::nodes;
use crate::exit::Failure;
use crate::format::Format;
use crate::output::{bytes, table};

/// The state of the cluster.
#[derive(serde::Serialize, schemars::JsonSchema)]
pub(crate) struct ShownStatus {
    #[serde(flatten)]
    status: ClusterStatus,
    /// The gateways that should be running.
    gateways: Vec<GatewayTraffic>,
}

pub(crate) async fn status(context: &Context) -> Result<(), Failure> {
    let store = context.connect().await?;
    let status = store.status().await?;
    let gateways = store.traffic().await?;
    let changed = if context.format == Format::Table {
        changed_settings(&store, &status).await
    } else {
        String::new()
    };
    store.close().await;
    let halt = if context.format == Format::Table {
        chain_halt(context).await?
    } else {
        None
    };
    let halt = halt
        .map(|halt| format!("{halt}\nThe store: "))
        .unwrap_or_default();
    let rows = gateways.iter().map(|gateway| gateway.cells(bytes).to_vec());
    let traffic = if gateways.is_empty() {
        String::new()
    } else {
        format!("\n\n{}", table(&GatewayTraffic::COLUMNS, rows))
    };
    context
        .format
        .print(&ShownStatus { status, gateways }, |shown| {
            format!("{halt}{}{traffic}{changed}", describe(&shown.status))
        })
}

/// Says why the configured chain produces no blocks, if it does not.
async fn chain_halt(context: &Context) -> Result<Option<String>, Failure> {
    let statuses = super::health::validator_statuses(context).await?;
    if !statuses.is_empty() && statuses.iter().all(|(_, status)| status.is_err()) {
        return Ok(Some(
            "The chain may be halted: no validator responds".into(),
        ));
    }
    Ok(wmall_client::halt_of(&statuses).map(|why| format!("The chain is halted: {why}")))
}

/// Returns a table of the settings that were changed at run time and differ from the nodes' configuration
/// files, or an empty string if there are none.
async fn changed_settings(store: &Client, status: &ClusterStatus) -> String {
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
        table(&["node", "settings that differ from its file"], rows)
    )
}

fn describe(status: &ClusterStatus) -> String {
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
        "{}\n\nchunks    {} stable, {} warning, {} danger, {} unavailable, {} lost\ndata      {} files, {} \
         objects, {} ({} at full redundancy), {} repair tickets\nrepair    {} slots moving, {} queued, {} \
         that no disk can take{}\ntrash     {} removed objects, {} chunks ({}) to be deleted{}\ncluster   \
         {}\n\n{}\n\n{}",
        status.summary,
        c.stable,
        c.warning,
        c.danger,
        c.unavailable,
        c.lost,
        status.files,
        status.objects,
        bytes(status.chunk_bytes),
        bytes(status.redundant_bytes),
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
        bytes(status.condemned_bytes),
        if status.deletion_held {
            "; deletion is suspended"
        } else {
            ""
        },
        status.cluster,
        table(
            &["metadata node", "address", "role", "log", "heard"],
            members
        ),
        nodes(&status.nodes)
    )
}
