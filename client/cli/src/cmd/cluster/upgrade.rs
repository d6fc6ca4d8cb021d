//! `wmall upgrade`: shows the running releases, checks whether a rolling upgrade can start, and finalizes it.

use std::collections::BTreeSet;

use clap::Subcommand;
use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_base::{PeerView, ReleaseView, StatusView};
use wmall_client_light::ChainError;
use wmall_client_store::Client;
use wmall_proto::health::{MEMBER_BEHIND, MEMBER_SILENT_MS};
use wmall_proto::job::Operation;
use wmall_proto::release::LEVELS;
use wmall_proto::status::{ClusterStatus, NodeState};
use wmall_proto::{Address, NodeName, Release};

use crate::cmd::consent::{self, ConfirmationArgs};
use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::output::{format_table, line};

#[derive(Debug, Subcommand)]
pub(crate) enum UpgradeCommand {
    /// Show the release of each process, and the cluster's feature level.
    Status,
    /// Check whether the cluster is ready for a rolling upgrade.
    ///
    /// Exits with 5 if a required condition is not met.
    Preflight,
    /// Finish the upgrade by enabling the new release's features.
    ///
    /// After this, the cluster cannot be rolled back to the earlier release.
    Finalize {
        #[command(flatten)]
        consent: ConfirmationArgs,
    },
}

pub(crate) async fn run(context: &Context, command: UpgradeCommand) -> Result<(), Failure> {
    let store = context.connect().await?;
    let outcome = match command {
        UpgradeCommand::Status => print_upgrade_status(context, &store).await,
        UpgradeCommand::Preflight => run_upgrade_preflight_checks(context, &store).await,
        UpgradeCommand::Finalize { consent } => finalize_upgrade(context, &store, consent).await,
    };
    store.close().await;
    outcome
}

const VALIDATOR_ROLE_NAME: &str = "validator";
const FOLLOWER_ROLE_NAME: &str = "follower";
const VALIDATORS_READY_CHECK_LABEL: &str =
    "every validator responds and supports the feature level";

/// A node, gateway, validator or follower, and the release that it runs.
#[derive(Serialize, JsonSchema)]
struct Process {
    name: String,
    role: &'static str,
    /// Release that the process runs; null if it has not reported one.
    release: Option<Release>,
}

impl Process {
    fn newest_level(&self) -> Option<u32> {
        self.release.as_ref().map(|release| release.newest_level)
    }
}

/// The software release that each node, gateway, validator and follower runs.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Releases {
    feature_level: u32,
    /// Highest feature level that all metadata and data nodes support; null if any node's release is unknown.
    known_by_all: Option<u32>,
    processes: Vec<Process>,
}

fn release_of(view: ReleaseView) -> Release {
    Release {
        version: view.version,
        oldest_level: view.oldest_level,
        newest_level: view.newest_level,
    }
}

/// Queries the release of each validator in the client configuration.
async fn fetch_validator_releases(context: &Context) -> Result<Vec<Process>, Failure> {
    let Some(validators) = context.validators()? else {
        return Ok(Vec::new());
    };
    Ok(validators
        .statuses()
        .await
        .into_iter()
        .map(configured_process)
        .collect())
}

fn configured_process((address, status): (Address, Result<StatusView, ChainError>)) -> Process {
    let status = status.ok();
    let name = status.as_ref().map(|status| status.name.clone());
    Process {
        name: name.unwrap_or_else(|| address.to_string()),
        role: VALIDATOR_ROLE_NAME,
        release: status.and_then(|status| status.release).map(release_of),
    }
}

/// Returns the configured nodes of the chain, and then the other validators and followers that are connected to them.
async fn fetch_chain_releases(context: &Context) -> Result<Vec<Process>, Failure> {
    let Some(network) = context.validators()? else {
        return Ok(Vec::new());
    };

    let mut processes = Vec::new();
    let mut listed = BTreeSet::new();
    let mut follower_keys = Vec::new();
    for (address, status) in network.statuses().await {
        let is_follower = status.as_ref().is_ok_and(|status| status.seat.is_none());
        listed.extend(status.iter().map(|status| status.key));
        follower_keys.extend(status.iter().flat_map(|status| status.followers.clone()));

        let mut process = configured_process((address, status));
        process.role = if is_follower {
            FOLLOWER_ROLE_NAME
        } else {
            process.role
        };
        processes.push(process);
    }

    // A node of an earlier release reports only its followers' keys.
    let peers = network.peer_reports().await.into_iter().flatten();
    let peers = peers.filter(|peer| peer.responds);
    for peer in peers.chain(follower_keys.into_iter().map(PeerView::new)) {
        if listed.insert(peer.key) {
            processes.push(Process {
                name: peer.name.clone().unwrap_or_else(|| peer.label()),
                role: if peer.is_validator {
                    VALIDATOR_ROLE_NAME
                } else {
                    FOLLOWER_ROLE_NAME
                },
                release: peer.release.map(release_of),
            });
        }
    }
    Ok(processes)
}

/// Returns a warning if the store holds a chain's archive but no chain is configured, so that the
/// validators cannot be checked.
async fn unchecked_validators_warning(
    context: &Context,
    store: &Client,
) -> Result<Option<String>, Failure> {
    if context.client_config()?.chain.is_some() {
        return Ok(None);
    }
    // Ignore errors, because a user with the viewer role may run this command but may not list
    // buckets.
    let archive = super::health::find_archive_bucket(store)
        .await
        .unwrap_or_default();
    Ok(archive.map(|bucket| {
        format!(
            "the validators of bucket {bucket} were not checked; list them in `[chain]` of the configuration"
        )
    }))
}

impl Releases {
    fn from_cluster_status(status: &ClusterStatus, others: Vec<Process>) -> Self {
        let members = status.members.iter().map(|member| Process {
            name: member.name.clone(),
            role: "metadata node",
            release: member.release.clone(),
        });
        let nodes = status.nodes.iter().map(|node| Process {
            name: node.name.to_string(),
            role: "data node",
            release: node.release.clone(),
        });
        let mut processes: Vec<Process> = members.chain(nodes).collect();

        // The feature level belongs to the store, so only its nodes determine it. Validators merely have to
        // support it.
        let levels = processes.iter().map(Process::newest_level);
        let known_by_all = levels
            .collect::<Option<Vec<u32>>>()
            .and_then(|all| all.into_iter().min());

        processes.extend(others);
        Self {
            feature_level: status.feature_level,
            known_by_all,
            processes,
        }
    }

    fn processes_lacking_feature_level(&self, level: u32) -> impl Iterator<Item = &Process> {
        self.processes
            .iter()
            .filter(move |process| process.newest_level().is_none_or(|newest| newest < level))
    }

    /// Returns the names of the validators that do not report support for feature level `level`.
    fn validators_lacking_feature_level(&self, level: u32) -> Vec<String> {
        self.processes_lacking_feature_level(level)
            .filter(|process| process.role == VALIDATOR_ROLE_NAME)
            .map(|process| process.name.clone())
            .collect()
    }

    fn describe_next_step(&self) -> String {
        let level = self.feature_level;
        let Some(known) = self.known_by_all else {
            return "a process has not reported its release yet".into();
        };

        // Until all storage nodes are upgraded, the upgraded processes show which level comes next.
        let levels = self.processes.iter().filter_map(Process::newest_level);
        let next = if known > level {
            known
        } else {
            levels.max().unwrap_or(level)
        };
        if next <= level {
            return "there is no upgrade to finalize".into();
        }

        let outdated = self.processes_lacking_feature_level(next);
        let names = Vec::from_iter(outdated.map(|process| process.name.as_str()));
        if !names.is_empty() {
            return format!("level {next} needs an upgrade of {}", names.join(", "));
        }

        let new_features: Vec<_> = LEVELS
            .iter()
            .filter(|(l, _)| (level + 1..=next).contains(l))
            .map(|(_, what)| *what)
            .collect();
        format!(
            "every process supports level {next}: `wmall upgrade finalize` enables {}",
            new_features.join("; ")
        )
    }

    fn describe(&self) -> String {
        let row = |process: &Process| {
            let (release, levels) = match &process.release {
                Some(r) => (
                    r.version.clone(),
                    format!("{} to {}", r.oldest_level, r.newest_level),
                ),
                None => ("unknown".into(), String::new()),
            };
            vec![process.name.clone(), process.role.into(), release, levels]
        };
        let all = format_table(
            &["process", "", "release", "feature levels"],
            self.processes.iter().map(row),
        );

        let level = self.feature_level;
        let next = self.describe_next_step();
        format!("the cluster is at feature level {level}; {next}\n\n{all}")
    }
}

async fn print_upgrade_status(context: &Context, store: &Client) -> Result<(), Failure> {
    let gateways = store.gateway_releases().await?.into_iter();
    let gateways = gateways.map(|(name, release)| Process {
        name: name.to_string(),
        role: "gateway",
        release,
    });
    let others = gateways
        .chain(fetch_chain_releases(context).await?)
        .collect();

    let releases = Releases::from_cluster_status(&store.status().await?, others);
    unchecked_validators_warning(context, store)
        .await?
        .iter()
        .for_each(|why| eprintln!("warning: {why}"));
    context.format.print(&releases, Releases::describe)
}

/// A precondition for a rolling upgrade, and whether it is met.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Condition")]
pub(crate) struct PreflightCheck {
    what: &'static str,
    /// Why the condition is not met; null if it is met.
    problem: Option<String>,
    /// Whether the condition is required. If false, it is advisory and does not fail the check.
    is_needed: bool,
}

async fn run_upgrade_preflight_checks(context: &Context, store: &Client) -> Result<(), Failure> {
    let status = store.status().await?;
    let mut checks = evaluate_preflight_checks(&status, fetch_validator_releases(context).await?);
    if let Some(why) = unchecked_validators_warning(context, store).await? {
        checks.retain(|check| check.what != VALIDATORS_READY_CHECK_LABEL);
        checks.push(PreflightCheck {
            what: VALIDATORS_READY_CHECK_LABEL,
            problem: Some(why),
            is_needed: false,
        });
    }

    let mut stop_problems = Vec::new();
    for node in status
        .nodes
        .iter()
        .filter(|node| node.state == NodeState::Up)
    {
        let harm = store
            .stop_view(vec![NodeName::clone(&node.name)])
            .await?
            .harm();
        stop_problems.extend(harm.map(|harm| format!("without {}, {harm}", node.name)));
    }
    let problem = (!stop_problems.is_empty()).then(|| stop_problems.join("; "));
    checks.push(PreflightCheck {
        what: "any one data node can be stopped",
        problem,
        is_needed: true,
    });

    context.format.print(&checks, |checks| {
        let row = |check: &PreflightCheck| {
            let verdict = match check {
                PreflightCheck { problem: None, .. } => "ok",
                PreflightCheck {
                    is_needed: true, ..
                } => "no",
                _ => "note",
            };
            vec![
                verdict.into(),
                check.what.into(),
                check.problem.clone().unwrap_or_default(),
            ]
        };
        format_table(&["", "condition", "problem"], checks.iter().map(row))
    })?;

    match checks.iter().filter(|check| check.is_needed && check.problem.is_some()).count() {
        0 => Ok(()),
        count => Err(Failure::refused_as_unsafe(format!(
            "the cluster is not ready for an upgrade: {count} of {} conditions failed",
            checks.len()
        ))
        .hint("fix the failed conditions first: nothing else may fail while a process is being upgraded")),
    }
}

/// Evaluates the preconditions that can be decided from the cluster status and the validators' releases.
fn evaluate_preflight_checks(
    status: &ClusterStatus,
    validators: Vec<Process>,
) -> Vec<PreflightCheck> {
    let join_names = |names: Vec<String>| (!names.is_empty()).then(|| names.join(", "));
    let silent = status
        .members
        .iter()
        .filter(|m| m.silent_ms > MEMBER_SILENT_MS);
    let behind = status
        .members
        .iter()
        .filter(|m| m.behind.is_none_or(|entries| entries > MEMBER_BEHIND));
    let down = status
        .nodes
        .iter()
        .filter(|node| node.state != NodeState::Up);

    let chunks = &status.chunks;
    let incomplete = chunks.warning + chunks.danger + chunks.unavailable + chunks.lost;
    let repair = &status.repair;
    let moving = repair.moving + repair.waiting + repair.stuck;

    let backups: Vec<_> = status
        .members
        .iter()
        .filter_map(|member| member.backup.as_ref())
        .collect();
    let has_backups = !backups.is_empty();
    let has_recent_backup = backups
        .iter()
        .any(|backup| backup.age_ms <= backup.every_ms && backup.failed.is_none());

    let releases = Releases::from_cluster_status(status, validators);
    let lagging = releases.validators_lacking_feature_level(status.feature_level);
    let unfinished = releases
        .known_by_all
        .is_some_and(|known| known > status.feature_level);

    let check = |what, problem| PreflightCheck {
        what,
        problem,
        is_needed: true,
    };
    vec![
        check(
            "every metadata node responds",
            join_names(silent.map(|m| m.name.clone()).collect()),
        ),
        check(
            "every metadata node is caught up with the log",
            join_names(behind.map(|m| m.name.clone()).collect()),
        ),
        check(
            "every data node responds",
            join_names(down.map(|n| n.name.to_string()).collect()),
        ),
        check(VALIDATORS_READY_CHECK_LABEL, join_names(lagging)),
        check(
            "every chunk has all its pieces",
            (incomplete > 0).then(|| format!("{incomplete} chunks are missing pieces")),
        ),
        check(
            "no data is being moved",
            (moving > 0).then(|| format!("{moving} slots are moving or waiting to move")),
        ),
        PreflightCheck {
            is_needed: has_backups,
            ..check(
                "there is a recent backup of the metadata",
                (!has_recent_backup)
                    .then(|| "create one with `wmall meta snapshot save FILE`".into()),
            )
        },
        check(
            "the last upgrade has been finalized",
            unfinished.then(|| {
                "run `wmall upgrade finalize`; otherwise the next release may be incompatible with \
                     this cluster"
                    .into()
            }),
        ),
    ]
}

async fn finalize_upgrade(
    context: &Context,
    store: &Client,
    consent: ConfirmationArgs,
) -> Result<(), Failure> {
    let releases = Releases::from_cluster_status(
        &store.status().await?,
        fetch_validator_releases(context).await?,
    );
    let present = releases.feature_level;
    let level = match releases.known_by_all {
        Some(level) if level > present => level,
        // Not every node reports support for a higher level. Request the next level anyway, because
        // the rejection tells the user which node blocks it.
        None => present + 1,
        Some(_) if LEVELS.iter().any(|(level, _)| *level > present) => present + 1,
        Some(_) => {
            return line(&format!(
                "the cluster is at feature level {present}, which is already the newest"
            ));
        }
    };

    // The metadata nodes check their own releases and those of the data nodes. They do not track validators,
    // so check those here.
    let old = releases.validators_lacking_feature_level(level);
    if !old.is_empty() {
        let reason = format!(
            "these validators do not report support for feature level {level}: {}",
            old.join(", ")
        );
        return Err(Failure::refused_as_unsafe(reason)
            .hint("upgrade or start them first; see `wmall upgrade status`"));
    }
    unchecked_validators_warning(context, store)
        .await?
        .iter()
        .for_each(|why| eprintln!("warning: {why}"));

    let unseen = match releases
        .processes
        .iter()
        .any(|process| process.role == VALIDATOR_ROLE_NAME)
    {
        true => "Clients",
        false => "Clients, and validators of any chain that is not in this configuration,",
    };
    let what = format!(
        "the feature level will be raised to {level}, after which the cluster cannot be rolled back to an \
         earlier release. {unseen} cannot be checked from here; they should run the new release too"
    );

    let operation = Operation::RaiseFeatureLevel(level);
    if consent::should_proceed(consent, store, &operation, &what).await? {
        store.operate(operation).await?;
        line(&format!("the cluster is at feature level {level}"))?;
    } else {
        context.print_notice(format!("dry run: {what}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_describes_next_upgrade_step() {
        let process = |level: Option<u32>| Process {
            name: "p".into(),
            role: "data node",
            release: level.map(|newest_level| Release {
                version: "1".into(),
                oldest_level: 1,
                newest_level,
            }),
        };
        let known = |levels: &[Option<u32>]| {
            let processes: Vec<_> = levels.iter().map(|level| process(*level)).collect();
            Releases {
                feature_level: 1,
                known_by_all: None,
                processes,
            }
        };

        let text = Releases {
            known_by_all: Some(2),
            ..known(&[Some(2)])
        }
        .describe();
        assert!(
            text.contains("every process supports level 2") && text.contains("viewer"),
            "{text}"
        );

        let processes = vec![
            process(Some(2)),
            Process {
                role: VALIDATOR_ROLE_NAME,
                ..process(Some(1))
            },
        ];
        let text = Releases {
            feature_level: 1,
            known_by_all: Some(2),
            processes,
        }
        .describe();
        assert!(text.contains("level 2 needs an upgrade of p"), "{text}");

        let describe = |levels| {
            let releases = Releases {
                known_by_all: Some(1),
                ..known(levels)
            };
            releases.describe()
        };
        assert!(describe(&[Some(2), Some(1)]).contains("level 2 needs an upgrade of p\n"));
        assert!(describe(&[Some(1), Some(1)]).contains("no upgrade to finalize"));

        assert!(
            known(&[None])
                .describe()
                .contains("has not reported its release")
        );
    }
}
