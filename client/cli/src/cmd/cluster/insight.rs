//! Fetches the metadata leader's reports on health and usage. Formats their tables, and the trees
//! that group each finding under its cause.

use serde::de::DeserializeOwned;
use wmall_client_store::{Client, ClientError};
use wmall_insight::diagnosis::RootCauseTree;
use wmall_insight::survey::LeaderHealthReports;
use wmall_insight::tables::Table;
use wmall_proto::RpcError;
use wmall_proto::health::{Finding, Severity};
use wmall_proto::insight::InsightQuery;
use wmall_proto::release::{GATEWAYS, GUARDED_RESTORES, LIFECYCLE, WIDE_AREA};

use crate::exit::Failure;
use crate::output::{format_table, sanitize_for_terminal};

/// Fetches a report from the leader. Returns `None` if the cluster runs a release without this
/// report.
pub(super) async fn fetch_report<T: DeserializeOwned>(
    store: &Client,
    query: InsightQuery,
) -> Result<Option<T>, Failure> {
    let parsed = store
        .operator_report_json(query)
        .await?
        .map(|json| serde_json::from_str(&json));
    Ok(parsed.transpose().map_err(RpcError::internal)?)
}

async fn call_if_supported<T: Default>(
    is_supported: bool,
    call: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, Failure> {
    Ok(if is_supported {
        call.await?
    } else {
        T::default()
    })
}

/// Fetches the cluster's status, and the additional reports that its feature level supports.
pub(super) async fn fetch_status_and_reports(
    store: &Client,
) -> Result<LeaderHealthReports, Failure> {
    let status = store.status().await?;
    let level = status.feature_level;
    let (gateways, network, upkeep, is_access_held, work) = tokio::try_join!(
        call_if_supported(level >= GATEWAYS, Box::pin(store.gateways())),
        call_if_supported(level >= WIDE_AREA, Box::pin(store.network())),
        call_if_supported(level >= LIFECYCLE, Box::pin(store.upkeep())),
        call_if_supported(level >= GUARDED_RESTORES, Box::pin(store.is_access_held())),
        Box::pin(fetch_report(store, InsightQuery::Work)),
    )?;

    Ok(LeaderHealthReports {
        status,
        gateways,
        network,
        upkeep,
        is_access_held,
        work: work.unwrap_or_default(),
    })
}

/// Formats the tables that have rows, each after an empty line.
pub(super) fn describe_tables(all: impl IntoIterator<Item = Table>) -> String {
    let describe = |Table { columns, rows }| {
        format!(
            "\n\n{}",
            format_table(&Vec::from_iter(columns.iter().map(String::as_str)), rows)
        )
    };
    all.into_iter()
        .filter(|one| !one.rows.is_empty())
        .map(describe)
        .collect()
}

fn severity_label(finding: &Finding) -> &'static str {
    match finding.severity {
        _ if finding.muted => "muted",
        Severity::Error => "error",
        Severity::Warning => "warning",
    }
}

pub(super) fn describe_findings_by_cause(trees: &[RootCauseTree]) -> String {
    let describe = |tree: &RootCauseTree| {
        let mut lines = Vec::new();
        for one in tree.all() {
            let Finding { code, what, .. } = &one.finding;
            let branch = one
                .depth
                .checked_sub(1)
                .map_or(String::new(), |depth| "  ".repeat(depth) + "└ ");
            lines.push(format!(
                "{:<8} {branch}{code}: {}",
                severity_label(&one.finding),
                sanitize_for_terminal(what)
            ));
        }

        for remedy in &tree.root.remedies {
            let text = sanitize_for_terminal(&remedy.to_string());
            lines.push(format!("try      {text}"));
        }
        lines.join("\n")
    };
    Vec::from_iter(trees.iter().map(describe)).join("\n\n")
}
