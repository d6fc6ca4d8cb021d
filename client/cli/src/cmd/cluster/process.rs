//! Commands that target running processes of any role: `wmall node set` and `wmall node ok-to-stop`.
//!
//! The cluster map lists metadata and data nodes. Any other name is looked up among the validators in the
//! client configuration.

use std::time::Duration;

use wmall_chain_base::StatusView;
use wmall_client_light::{ChainError, Network, harm_of_stop, harm_of_stop_now};
use wmall_client_store::Client;
use wmall_proto::status::StopView;
use wmall_proto::{Address, NodeName, RpcError};

use crate::cmd::context::Context;
use crate::cmd::render::format_redundancy_grades;
use crate::exit::Failure;

/// Timeout for refreshing the cluster map from the leader when a name is not in the cached map.
const MAP_REFRESH_TIMEOUT: Duration = Duration::from_secs(2);

/// The configured validators and their status responses.
struct ConfiguredValidators {
    client: Network,
    statuses: Vec<(Address, Result<StatusView, ChainError>)>,
}

impl ConfiguredValidators {
    /// Queries the status of every configured validator. Reports `name` as not found if no chain is
    /// configured.
    async fn query(context: &Context, name: &NodeName) -> Result<Self, Failure> {
        let client = context.validators()?.ok_or_else(|| node_not_found(name))?;
        Ok(Self {
            statuses: client.statuses().await,
            client,
        })
    }

    fn address_of(&self, name: &NodeName) -> Result<&Address, RpcError> {
        let found = self
            .statuses
            .iter()
            .find(|(_, status)| status.as_ref().is_ok_and(|s| s.name == name.as_str()));
        found
            .map(|(address, _)| address)
            .ok_or_else(|| node_not_found(name))
    }
}

fn node_not_found(name: &NodeName) -> RpcError {
    RpcError::not_found(format!("node or running validator named {name}"))
        .hint("`wmall status` lists the nodes, gateways and validators; list a follower in `[chain] validators` too. \
         A client or a mirror may stop at any time")
}

fn is_in_cluster_map(store: &Client, name: &NodeName) -> bool {
    let map = store.topology();
    map.nodes.contains_key(name) || map.members.iter().any(|member| member.name == *name)
}

pub(crate) async fn change_node_settings(
    context: &Context,
    name: NodeName,
    settings: Vec<(String, String)>,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    if !is_in_cluster_map(&store, &name) {
        // The node may have just joined. Errors are ignored, because changing a validator's settings must
        // work without a metadata leader.
        let _ = tokio::time::timeout(MAP_REFRESH_TIMEOUT, store.current_topology()).await;
    }

    let validators = if is_in_cluster_map(&store, &name) {
        None
    } else {
        Some(ConfiguredValidators::query(context, &name).await?)
    };

    for (key, value) in &settings {
        let key = if key == "log" { "log.filter" } else { key };
        match &validators {
            Some(all) => {
                all.client
                    .change_setting(all.address_of(&name)?, key, value)
                    .await?
            }
            None => store.change_setting(&name, key, value).await?,
        }
    }

    store.close().await;
    Ok(())
}

pub(crate) async fn check_nodes_ok_to_stop(
    context: &Context,
    names: Vec<NodeName>,
) -> Result<(), Failure> {
    let (view, others) = match context.client_config()?.metadata.is_empty() {
        true => (StopView::default(), names.clone()),
        false => view_store_without(context, names.clone()).await?,
    };
    check_quorum_without_validators(context, &others).await?;

    context.format.print(&view, |view| {
        let mut lines = Vec::new();
        if others.len() < names.len() {
            lines.push(format!(
                "chunks now:       {}",
                format_redundancy_grades(&view.now)
            ));
            lines.push(format!(
                "during the stop:  {}",
                format_redundancy_grades(&view.without)
            ));
        }
        if !others.is_empty() {
            lines.push("the chain can continue without these validators and followers".into());
        }
        if view.harm().is_none() {
            lines.push("ok to stop".into());
        }
        lines.join("\n")
    })?;

    let hint = "wait until repairs have finished (`wmall status`), or stop fewer nodes at a time";
    view.harm().map_or(Ok(()), |harm| {
        Err(Failure::refused_as_unsafe(harm).hint(hint))
    })
}

/// Returns what the store would lose without the named processes, and the names that are not the store's.
async fn view_store_without(
    context: &Context,
    names: Vec<NodeName>,
) -> Result<(StopView, Vec<NodeName>), Failure> {
    let store = context.connect().await?;
    // Get the current map from the leader: a lagging member may not know a node that has just joined.
    store.current_topology().await?;
    let gateways = store.traffic().await?;
    let is_store_process = |name: &NodeName| {
        is_in_cluster_map(&store, name) || gateways.iter().any(|gateway| gateway.name == *name)
    };
    let (nodes, others): (Vec<_>, Vec<_>) = names.into_iter().partition(is_store_process);

    let view = store.stop_view(nodes).await;
    store.close().await;
    Ok((view?, others))
}

/// Fails if the chain would lose its quorum without the named validators.
async fn check_quorum_without_validators(
    context: &Context,
    names: &[NodeName],
) -> Result<(), Failure> {
    let Some(first) = names.first() else {
        return Ok(());
    };

    let validators = ConfiguredValidators::query(context, first).await?;
    names
        .iter()
        .try_for_each(|name| validators.address_of(name).map(drop))?;

    let names: Vec<&str> = names.iter().map(NodeName::as_str).collect();
    if let Some(harm) = validators.client.links().await.harm_of_stop(&names) {
        return Err(Failure::refused_as_unsafe(harm).hint(
            "repair these links first; a validator that has just started needs a few seconds",
        ));
    }

    let hint =
        "wait until the other validators are active (`wmall status`), or stop fewer at a time";
    if let Some(harm) = harm_of_stop(&validators.statuses, &names) {
        return Err(Failure::refused_as_unsafe(harm).hint(hint));
    }

    // A status counts connections, and those outlive a peer by some seconds.
    let statuses = validators
        .statuses
        .iter()
        .filter_map(|(_, status)| status.as_ref().ok());
    let stopping = statuses.filter(|status| names.contains(&status.name.as_str()));
    let stopping = Vec::from_iter(stopping.map(|status| status.key));
    let reports = validators.client.peer_reports().await;
    harm_of_stop_now(&reports, &stopping).map_or(Ok(()), |harm| {
        Err(Failure::refused_as_unsafe(harm).hint(hint))
    })
}
