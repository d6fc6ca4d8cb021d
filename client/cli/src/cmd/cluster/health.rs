//! `wmall health`: runs the health checks. Exits with 0 if nothing needs attention, 3 for warnings and 4 for
//! errors. Muted findings are shown but do not affect the exit code. The chain is checked too if one is
//! configured.

use clap::Subcommand;
use wmall_chain_base::StatusView;
use wmall_client_light::{ChainError, Network, chain_health, harm_of_deletion};
use wmall_client_store::Client;
use wmall_insight::diagnosis::{RootCauseTree, diagnose};
use wmall_insight::exposure::Exposure;
use wmall_insight::survey::LeaderHealthReports;
use wmall_proto::health::{Finding, Severity, keep_deletion_held, worst};
use wmall_proto::job::Operation;
use wmall_proto::network::{CHAIN_NETWORK, NetworkStatus};
use wmall_proto::release::WIDE_AREA;
use wmall_proto::status::ClusterStatus;
use wmall_proto::{Address, BucketName};

use super::insight::{describe_findings_by_cause, fetch_status_and_reports};
use crate::cmd::context::Context;
use crate::cmd::parse::parse_duration;
use crate::exit::Failure;

#[derive(Debug, Subcommand)]
pub(crate) enum HealthCommand {
    /// Temporarily stop a finding from affecting the exit code.
    Mute {
        /// Code of the finding to mute, such as NODES_DOWN.
        code: String,
        /// How long the finding stays muted, such as 2h.
        #[arg(long, value_parser = parse_duration, value_name = "TIME", default_value = "1day")]
        ttl: std::time::Duration,
    },
    /// Let a muted finding affect the exit code again.
    Unmute {
        /// Code of the finding to unmute, such as NODES_DOWN.
        code: String,
    },
}

/// Runs `wmall health`. `of_areas` yields the findings that the areas of the program register.
pub(crate) async fn run(
    context: &Context,
    command: Option<HealthCommand>,
    of_areas: impl Future<Output = Vec<Finding>>,
) -> Result<(), Failure> {
    if command.is_none() && context.client_config()?.metadata.is_empty() {
        context.print_notice(
            "note: the configuration lists no metadata nodes, so only the chain is checked",
        );
        let (answers, of_chain, others) = tokio::join!(
            validator_statuses(context),
            chain_health_findings(context),
            of_areas
        );
        return print_health_report(
            context,
            &LeaderHealthReports::default(),
            &[chain_health(&answers?), of_chain, others].concat(),
        );
    }

    let store = match context.connect().await {
        Err(failure) if command.is_none() => return Err(with_chain_notices(context, failure).await),
        connected => connected?,
    };
    let mute = match command {
        None => None,
        Some(HealthCommand::Mute { code, ttl }) => Some(Operation::Mute {
            code,
            for_ms: Some(ttl.as_millis() as u64),
        }),
        Some(HealthCommand::Unmute { code }) => Some(Operation::Mute { code, for_ms: None }),
    };
    if let Some(mute) = mute {
        store.operate(mute).await?;
        store.close().await;
        return Ok(());
    }

    let survey = match fetch_status_and_reports(&store).await {
        Ok(survey) => survey,
        Err(failure) => return Err(with_chain_notices(context, failure).await),
    };
    let (answers, of_chain, others) = tokio::join!(
        validator_statuses(context),
        chain_health_findings(context),
        of_areas
    );
    let findings = all_health_findings(&store, &survey, &answers?, [of_chain, others].concat());
    let exposures = Exposure::all(&store.topology());
    store.close().await;

    let outcome = print_health_report(context, &survey, &findings);
    print_exposures(context, &exposures);
    if let Some(backup) = survey.work.backup.describe() {
        context.print_notice(format!("note: {backup}"));
    }
    outcome
}

/// Prints the chain's findings, which matter most while the store is down, and returns the store's failure.
async fn with_chain_notices(context: &Context, failure: Failure) -> Failure {
    let (statuses, others) =
        tokio::join!(validator_statuses(context), chain_health_findings(context));
    for finding in [chain_health(&statuses.unwrap_or_default()), others].concat() {
        let Finding {
            code, what, advice, ..
        } = finding;
        context.print_notice(format!("{code}: {what}\n  {advice}"));
    }
    failure
}

/// Says which losses of a node or a zone would stop reads or writes.
pub(crate) fn print_exposures(context: &Context, exposures: &[Exposure]) {
    for exposure in exposures {
        context.print_notice(format!("note: {}", exposure.describe()));
    }
}

/// Returns the findings about the store and the validators, together with the findings in `others`.
pub(super) fn all_health_findings(
    store: &Client,
    survey: &LeaderHealthReports,
    statuses: &[(Address, Result<StatusView, ChainError>)],
    others: Vec<Finding>,
) -> Vec<Finding> {
    let mut findings = survey.findings(&[chain_health(statuses), others].concat());

    // Deletion is suspended after a metadata restore. If the validators report that resuming it
    // could lose archived blocks, advise keeping it suspended. If no validators are configured, the
    // default advice explains what to check.
    if survey.status.deletion_held && harm_of_deletion(statuses, store.topology().version).is_some()
    {
        keep_deletion_held(&mut findings);
    }
    findings
}

fn print_health_report(
    context: &Context,
    survey: &LeaderHealthReports,
    findings: &[Finding],
) -> Result<(), Failure> {
    let trees = diagnose(survey, findings);
    let all = Vec::from_iter(trees.iter().flat_map(RootCauseTree::all));
    context.format.print(&all, |all| match all.is_empty() {
        true => "healthy: nothing needs attention".into(),
        false => describe_findings_by_cause(&trees),
    })?;

    match worst(findings) {
        None => Ok(()),
        Some(worst) => {
            let count = findings.iter().filter(|f| !f.muted).count();
            Err(Failure::unhealthy(worst == Severity::Error, count))
        }
    }
}

/// Returns the status of each configured validator, or an empty list if no chain is configured.
pub(crate) async fn validator_statuses(
    context: &Context,
) -> Result<Vec<(Address, Result<StatusView, ChainError>)>, Failure> {
    let Some(chain) = context.client_config()?.chain else {
        return Ok(Vec::new());
    };
    match (
        Network::open(&chain, context.finality_timeout()),
        chain.validators.first(),
    ) {
        (Ok(network), _) => Ok(context.with_epoch_file(network)?.statuses().await),
        // Report this as a finding, so that a broken chain configuration does not hide the store's findings.
        (Err(error), Some(address)) => Ok(vec![(address.clone(), Err(error))]),
        (Err(error), None) => Err(error.into()),
    }
}

/// Returns measurements of the network links between the store's nodes. The result is empty below
/// feature level `WIDE_AREA`, which introduces these measurements.
pub(crate) async fn store_network_status(
    store: &Client,
    status: &ClusterStatus,
) -> Result<NetworkStatus, Failure> {
    Ok(if status.feature_level >= WIDE_AREA {
        store.network().await?
    } else {
        NetworkStatus::default()
    })
}

/// Returns the links between the validators. A broken configuration yields no links;
/// [`validator_statuses`] reports the error.
pub(crate) async fn chain_network_status(context: &Context) -> NetworkStatus {
    let Ok(Some(chain)) = context.validators() else {
        return NetworkStatus::default();
    };
    chain.links().await.status()
}

/// Returns the reason why allowing deletion could lose blocks of a chain that is archived in this
/// store, or `None` if deletion is safe.
pub(crate) async fn deletion_risk_to_archive(
    store: &Client,
    statuses: &[(Address, Result<StatusView, ChainError>)],
) -> Result<Option<String>, Failure> {
    if !statuses.is_empty() {
        return Ok(harm_of_deletion(statuses, store.topology().version));
    }
    Ok(find_archive_bucket(store).await?.map(|bucket| {
        format!(
            "bucket {bucket} contains a chain's archive, which cannot be checked because the configuration has \
             no `[chain]` section"
        )
    }))
}

/// Returns a bucket that holds a chain's archive.
pub(super) async fn find_archive_bucket(store: &Client) -> Result<Option<BucketName>, Failure> {
    Ok(store
        .buckets()
        .await?
        .into_iter()
        .map(|bucket| bucket.name)
        .find(wmall_archive::is_long_bucket))
}

/// Returns the health findings about the network links between validators, and about overdue or
/// failed actions on the ledger.
async fn chain_health_findings(context: &Context) -> Vec<Finding> {
    let Ok(Some(chain)) = context.validators() else {
        return Vec::new();
    };
    let (links, backlog) = tokio::join!(chain.links(), chain.backlog_findings());
    [links.status().findings(&CHAIN_NETWORK), backlog].concat()
}
