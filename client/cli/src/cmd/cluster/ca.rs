//! `wmall cluster ca`: replaces the cluster CA while the cluster runs, and shows who has moved to the new one.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Subcommand;
use wmall_client_store::{Client, ClientError};
use wmall_proto::health::span;
use wmall_proto::identity::Actor;
use wmall_proto::release::TRUST_LEVEL;
use wmall_proto::trust::{TrustReport, TrustRequest, TrustStage, stages_in_use};
use wmall_proto::{ErrorCode, NodeName, Role, RpcError};
use wmall_transport::{Authority, AuthorityError};

use crate::cmd::consent::confirm_if_interactive;
use crate::cmd::context::Context;
use crate::cmd::nodes::replaced::back_up_keys;
use crate::exit::Failure;
use crate::output::{format_table, format_timestamp, line};

/// How long a command waits for a metadata node to switch, and then for the other nodes.
const SWITCH_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Subcommand)]
pub(crate) enum CaCommand {
    /// Show when the CA expires, and which CA each node and user has.
    Status,
    /// Introduce a new CA and issuer. Nodes and clients move to them by themselves.
    ///
    /// The old CA stays trusted until `wmall cluster ca finish`. If the command is interrupted, run it again.
    Rotate {
        /// Directory created by `cluster init`, which contains the CA.
        #[arg(long)]
        dir: PathBuf,
        /// Only replace the CA in --dir, for when it has expired or its key is lost. Every node and user then needs an
        /// identity from `wmall cluster issue`.
        #[arg(long)]
        offline: bool,
    },
    /// Stop trusting the old CA.
    Finish {
        /// Directory created by `cluster init`, which contains the CA.
        #[arg(long)]
        dir: PathBuf,
        /// Also if this locks out nodes or users that have not moved.
        #[arg(long)]
        force: bool,
        /// Do not ask for confirmation. The command only asks when run from a terminal.
        #[arg(long, short)]
        yes: bool,
    },
}

/// A node or a user, with the CA that it uses.
#[derive(serde::Serialize, schemars::JsonSchema)]
struct CertificateHolder {
    name: NodeName,
    role: Role,
    /// The generation of its CA. Absent if it has not called since the metadata nodes started.
    generation: Option<u32>,
    /// The time since its last call.
    silent_ms: Option<u64>,
    #[serde(skip)]
    stage: Option<TrustStage>,
}

impl CertificateHolder {
    fn is_node(&self) -> bool {
        matches!(self.role, Role::Metadata | Role::Data | Role::Gateway)
    }
}

/// The cluster's CA, and who uses it.
#[derive(serde::Serialize, schemars::JsonSchema)]
pub(crate) struct CaStatus {
    /// The number of the newest CA. A cluster's first CA is 1.
    generation: u32,
    /// Whether a metadata node still trusts the previous CA.
    is_overlapping: bool,
    /// When the newest CA or its issuer expires, in milliseconds since the Unix epoch.
    ends_ms: u64,
    holders: Vec<CertificateHolder>,
    #[serde(skip)]
    fingerprint: [u8; 32],
}

impl CaStatus {
    async fn fetch(store: &Client) -> Result<Self, Failure> {
        let members = store.topology().members.clone();
        let asking = members
            .iter()
            .map(|member| store.change_trust(&member.name, TrustRequest::Report));
        let (reports, errors) = split_results(futures_util::future::join_all(asking).await);
        let Some(newest) = reports.iter().flatten().max_by_key(|report| report.stage) else {
            let no_members = || RpcError::internal("the cluster map lists no metadata node").into();
            return Err(errors.into_iter().next().unwrap_or_else(no_members).into());
        };

        let sightings = reports.iter().flatten().flat_map(|one| &one.sightings);
        let seen = stages_in_use(sightings).into_iter();
        let mut all =
            BTreeMap::from_iter(seen.map(|(actor, one)| (actor, Some((one.stage, one.age_ms)))));
        for (member, report) in members.iter().zip(&reports) {
            let actor = Actor {
                role: Role::Metadata,
                name: member.name.clone(),
            };
            all.insert(actor, report.as_ref().map(|report| (report.stage, 0)));
        }
        for actor in known_principals(store).await? {
            let as_validator = Actor {
                role: Role::Validator,
                name: actor.name.clone(),
            };
            if actor.role != Role::Client || !all.contains_key(&as_validator) {
                all.entry(actor).or_default();
            }
        }

        let holders = all.into_iter().map(|(actor, seen)| CertificateHolder {
            name: actor.name,
            role: actor.role,
            generation: seen.map(|(stage, _)| stage.generation),
            silent_ms: seen.map(|(_, age_ms)| age_ms),
            stage: seen.map(|(stage, _)| stage),
        });
        let mut stages = reports.iter().flatten().map(|report| report.stage);
        Ok(Self {
            generation: newest.stage.generation,
            is_overlapping: stages.any(|stage| stage < newest.stage.settled()),
            ends_ms: newest.ends_ms,
            holders: holders.collect(),
            fingerprint: newest.ca,
        })
    }

    /// Fetches the status once the nodes that have called have reached `stage`, or after a timeout.
    async fn fetch_when_nodes_reach(store: &Client, stage: TrustStage) -> Result<Self, Failure> {
        let deadline = Instant::now() + SWITCH_TIMEOUT;
        loop {
            let status = Self::fetch(store).await?;
            let is_moving = |one: &CertificateHolder| {
                let is_running = one.silent_ms < Some(SWITCH_TIMEOUT.as_millis() as u64);
                one.is_node() && is_running && one.stage.is_some_and(|own| own < stage)
            };
            if !status.holders.iter().any(is_moving) || Instant::now() >= deadline {
                return Ok(status);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn names_where(&self, is_named: impl Fn(&CertificateHolder) -> bool) -> Option<String> {
        let named = self.holders.iter().filter(|one| is_named(one));
        let names = Vec::from_iter(named.map(|one| one.name.to_string()));
        (!names.is_empty()).then(|| wmall_insight::words::format_name_list(&names))
    }

    fn describe(&self) -> String {
        let rows = self.holders.iter().map(|one| {
            let ca = match one.generation {
                None => "not seen",
                Some(own) if own < self.generation => "old",
                Some(_) => "current",
            };
            let last_call = one.silent_ms.map_or("-".into(), |ms| span(ms) + " ago");
            vec![
                one.name.to_string(),
                one.role.to_string(),
                ca.into(),
                last_call,
            ]
        });
        let overlap = match self.is_overlapping {
            true => "\nthe old CA is trusted until you run `wmall cluster ca finish`",
            false => "",
        };

        format!(
            "CA {} is valid until {}{overlap}\n\n{}",
            self.generation,
            format_timestamp(self.ends_ms),
            format_table(&["name", "role", "CA", "last call"], rows)
        )
    }
}

fn split_results<T, E>(results: Vec<Result<T, E>>) -> (Vec<Option<T>>, Vec<E>) {
    let mut errors = Vec::new();
    let values = results
        .into_iter()
        .map(|result| result.map_err(|error| errors.push(error)).ok());
    (values.collect(), errors)
}

/// Returns the data nodes, gateways and users that the cluster has on record.
async fn known_principals(store: &Client) -> Result<Vec<Actor>, ClientError> {
    let (gateways, users) = tokio::try_join!(store.gateways(), store.users())?;
    let topology = store.topology();

    let nodes = topology.nodes.keys().map(|name| (Role::Data, name.clone()));
    let gateways = gateways.into_iter().map(|one| (Role::Gateway, one.name));
    let users = users.into_iter().map(|one| (Role::Client, one.name));
    let all = nodes.chain(gateways).chain(users);
    Ok(all.map(|(role, name)| Actor { role, name }).collect())
}

pub(crate) async fn run(context: &Context, command: CaCommand) -> Result<(), Failure> {
    if let CaCommand::Rotate { dir, offline: true } = &command {
        return replace_offline(context, &dir.join("ca"));
    }

    let store = context.connect().await?;
    if store.status().await?.feature_level < TRUST_LEVEL {
        let reason = format!("changing the CA requires feature level {TRUST_LEVEL}");
        let error = RpcError::new(ErrorCode::Unsupported, reason)
            .hint("upgrade every node to this release, then run `wmall upgrade finalize`");
        return Err(error.into());
    }

    let before = CaStatus::fetch(&store).await?;
    let status = match command {
        CaCommand::Status => before,
        CaCommand::Rotate { dir, .. } => rotate(&store, &before, &dir.join("ca")).await?,
        CaCommand::Finish { dir, force, yes } => {
            finish(&store, &before, &dir.join("ca"), force, yes).await?
        }
    };
    store.close().await;
    context.format.print(&status, CaStatus::describe)
}

fn unusable_ca(error: AuthorityError) -> Failure {
    Failure::local("cannot use the CA", &error).hint(
        "pass the directory of `wmall cluster init` as --dir; if its keys are lost, see `wmall cluster ca rotate \
         --offline`",
    )
}

/// Loads the operator's CA, which must be the cluster's.
fn load_authority(status: &CaStatus, directory: &Path) -> Result<Authority, Failure> {
    let authority = Authority::load(directory).map_err(unusable_ca)?;
    if !authority.fingerprints().contains(&status.fingerprint) {
        let reason = format!("{} does not hold the cluster's CA", directory.display());
        let error = RpcError::new(ErrorCode::PreconditionFailed, reason)
            .hint("use the directory with which the CA was last changed");
        return Err(error.into());
    }
    Ok(authority)
}

/// Sends a request to a metadata node, and waits until the node has reached `stage`.
async fn switch_member(
    store: &Client,
    member: &NodeName,
    mut request: TrustRequest,
    stage: TrustStage,
) -> Result<(), Failure> {
    let deadline = Instant::now() + SWITCH_TIMEOUT;
    loop {
        // The node closes its connections when it switches.
        let reason = match store.change_trust(member, request.clone()).await {
            Ok(TrustReport { stage: own, .. }) if own >= stage => return Ok(()),
            Ok(_) => {
                request = TrustRequest::Report;
                "see its log".into()
            }
            Err(error) if error.code().is_transient() => error.to_string(),
            Err(error) => return Err(error.into()),
        };

        if Instant::now() >= deadline {
            let reason = format!("{member} has not switched: {reason}");
            let error = RpcError::new(ErrorCode::Timeout, reason).hint("run the command again");
            return Err(error.into());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn rotate(store: &Client, status: &CaStatus, directory: &Path) -> Result<CaStatus, Failure> {
    let mut authority = load_authority(status, directory)?;
    let is_silent = |one: &CertificateHolder| one.role == Role::Metadata && one.stage.is_none();
    if let Some(silent) = status.names_where(is_silent) {
        let reason =
            format!("every metadata node needs the new issuer, but these do not respond: {silent}");
        return Err(Failure::refused_as_unsafe(reason)
            .hint("start them, or remove a lost one with `wmall meta member rm NAME`"));
    }

    // The last overlap may have ended in the cluster, but not yet in this directory.
    let [_, newest] = authority.fingerprints();
    if newest == status.fingerprint && !status.is_overlapping {
        authority.finish_overlap().map_err(unusable_ca)?;
    }
    if status.is_overlapping && authority.stage().is_settled {
        let reason = "the last change of the CA is not complete";
        let error = RpcError::new(ErrorCode::PreconditionFailed, reason)
            .hint("run `wmall cluster ca finish`");
        return Err(error.into());
    }

    let next = authority.begin_overlap().map_err(unusable_ca)?;
    for member in &store.topology().members {
        let request = TrustRequest::Introduce(next.clone());
        switch_member(store, &member.name, request, authority.stage()).await?;
    }
    CaStatus::fetch_when_nodes_reach(store, authority.stage()).await
}

async fn finish(
    store: &Client,
    status: &CaStatus,
    directory: &Path,
    force: bool,
    yes: bool,
) -> Result<CaStatus, Failure> {
    let mut authority = load_authority(status, directory)?;
    let [_, newest] = authority.fingerprints();
    if newest != status.fingerprint {
        let reason = "no metadata node has the new CA yet";
        let error = RpcError::new(ErrorCode::PreconditionFailed, reason)
            .hint("run `wmall cluster ca rotate` again");
        return Err(error.into());
    }

    let has_moved = |one: &CertificateHolder| one.generation == Some(status.generation);
    if status.is_overlapping {
        // A user that has never called may have only access keys.
        let is_known_to_stay = |one: &_| !has_moved(one) && (one.is_node() || one.stage.is_some());
        if let Some(names) = status.names_where(is_known_to_stay).filter(|_| !force) {
            let reason =
                format!("these have not moved to the new CA, and would be locked out: {names}");
            return Err(Failure::refused_as_unsafe(reason).hint(
                "they move when they connect with this release, and a metadata node moves with `wmall cluster ca \
                 rotate`; --force locks them out",
            ));
        }
        if let Some(names) = status.names_where(|one| !has_moved(one)) {
            let warning = format!(
                "Those of these that have an old certificate will need a new join token: {names}"
            );
            confirm_if_interactive(yes, &warning).await?;
        }
    }

    let stage = authority.stage().settled();
    let members = status
        .holders
        .iter()
        .filter(|one| one.role == Role::Metadata);
    for member in members.filter(|one| has_moved(one) && one.stage < Some(stage)) {
        switch_member(store, &member.name, TrustRequest::Finish(newest), stage).await?;
    }

    authority.finish_overlap().map_err(unusable_ca)?;
    CaStatus::fetch_when_nodes_reach(store, stage).await
}

fn replace_offline(context: &Context, directory: &Path) -> Result<(), Failure> {
    let known = match directory.join("ca.pem").exists() {
        true => directory.to_path_buf(),
        false => context.client_config()?.identity_dir,
    };

    back_up_keys(directory)?;
    Authority::replace(directory, &known)
        .map_err(|e| Failure::local("cannot replace the CA", &e))?;
    line(&format!(
        "{} holds a new CA; give every node and user an identity with `wmall cluster issue`, and restart the nodes",
        directory.display()
    ))
}
