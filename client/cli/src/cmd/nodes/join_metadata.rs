//! `wmall metadata-node init` with a token: sets up a node that is added to a running cluster, or replaces a member.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use wmall_metadata_node::{Config, MemberEntry, RawConfig};
use wmall_proto::join::JoinToken;
use wmall_proto::rpc::{MetadataRequest, Response};
use wmall_proto::{Address, Role};
use wmall_transport::{Endpoint, Identity, Issuer, Members};

use super::cluster_init::secondary_port;
use super::config_edit::ConfigEdit;
use super::join::{JoinArgs, JoiningNode, print_join_confirmation, write_config};
use super::node_config;
use super::replaced::{has_data, set_data_aside};
use crate::exit::Failure;
use crate::output::line;

/// Timeout for a new metadata node's requests to the other members.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, clap::Args)]
pub(crate) struct MetadataJoinArgs {
    #[command(flatten)]
    pub(crate) join: JoinArgs,
    /// Raft id of the new node, which then waits for `wmall meta member add`. It must never have been used in this
    /// cluster. [default: a new id, with which the node adds itself when it starts]
    #[arg(long, requires = "join")]
    id: Option<u64>,
    /// Set aside the data directory in --dir, which is damaged or outdated. The node gets the metadata from the other
    /// members.
    #[arg(long, requires = "join", conflicts_with = "id")]
    replace: bool,
    /// Local address on which to accept join requests from new nodes and users. [default: without --id, the port of
    /// --listen plus 1000]
    #[arg(long, requires = "join", value_name = "IP:PORT")]
    join_listen: Option<SocketAddr>,
    /// Address at which new nodes and users reach the join port. [default: --join-listen, with the host of
    /// --advertise if it listens on all interfaces]
    #[arg(long, requires = "join_listen", value_name = "HOST:PORT")]
    join_advertise: Option<Address>,
}

pub(crate) async fn join_as_metadata_node(args: MetadataJoinArgs) -> Result<(), Failure> {
    let joining = JoiningNode::from_args(args.join, Role::Metadata)?;
    let address = joining.advertise.clone();
    let entry = MemberEntry {
        id: args.id.unwrap_or_else(wmall_metadata_node::new_member_id),
        name: joining.name.clone(),
        address: address.unwrap_or_else(|| joining.listen.into()),
    };
    let default_join_listen =
        SocketAddr::new(joining.listen.ip(), secondary_port(joining.listen.port()));
    let config = RawConfig {
        join_listen: args
            .join_listen
            .or(args.id.is_none().then_some(default_join_listen)),
        join_advertise: args.join_advertise,
        join: true,
        seeds: joining.token.addresses(),
        ops: joining.ops.clone(),
        ..RawConfig::new(joining.name.clone(), joining.listen, vec![entry.clone()])
    };

    config.clone().validate().map_err(Failure::usage)?;
    node_config::reject_format_1_metadata(&joining.dir.join(&config.data_dir))?;

    let identity_dir = joining.dir.join("identity");
    let (identity, is_new) = joining.ensure_identity().await?;
    if is_new || !Issuer::exists(&identity_dir) {
        fetch_issuer(&identity, &joining.token, &identity_dir).await?;
    }

    let file = joining.dir.join("metadata-node.toml");
    if file.exists() && args.id.is_none() {
        // Only a cluster with a leader can give the metadata back.
        call_members(&identity, &joining.token, MetadataRequest::Status).await?;
        renumber(&file, entry.id, &joining.token, args.replace)?;
    }
    write_config(&file, config.to_text())?;
    wmall_metadata_node::init(&Config::load(&file)?)
        .await
        .map_err(|e| Failure::from_metadata_init_error(&e))?;

    print_join_confirmation(&joining.name, "metadata-node", &file)?;
    match args.id {
        Some(id) => line(&format!(
            "then add it to the cluster: wmall meta member add {}={} --id {id}",
            entry.name, entry.address
        )),
        None => Ok(()),
    }
}

/// Gives an existing configuration a new Raft id, because a member that has lost its votes must not keep its id.
fn renumber(file: &Path, id: u64, token: &JoinToken, sets_data_aside: bool) -> Result<(), Failure> {
    let config = node_config::load_metadata_node_config(file)?;
    let data_dir = &config.raw.data_dir;
    if has_data(data_dir) && !sets_data_aside {
        let reason = format!("{} already holds a member's data", data_dir.display());
        return Err(Failure::with_error_code("already_exists", reason)
            .hint("start the node, or add --replace if its data is damaged or outdated"));
    }
    set_data_aside(data_dir)?;

    let entry = MemberEntry {
        id,
        name: config.raw.name,
        address: config.address,
    };
    ConfigEdit::open(file)?
        .set("members", [entry])?
        .set("seeds", token.addresses())?
        .set("join", true)?
        .save()
}

async fn call_members(
    identity: &Identity,
    token: &JoinToken,
    request: MetadataRequest,
) -> Result<Response, Failure> {
    let endpoint =
        Endpoint::client(identity).map_err(|e| Failure::local("cannot open a socket", &e))?;
    let members = Members::new(endpoint.clone(), &token.addresses());
    let response = members.call_around(&request.into(), CALL_TIMEOUT).await;
    endpoint.close().await;
    Ok(response?)
}

/// Fetches and saves the issuer's certificate and key, with which a metadata node issues certificates.
async fn fetch_issuer(
    identity: &Identity,
    token: &JoinToken,
    identity_dir: &Path,
) -> Result<(), Failure> {
    let Response::Issuer { certificate, key } =
        call_members(identity, token, MetadataRequest::Issuer).await?
    else {
        return Err(Failure::with_error_code(
            "internal",
            "the metadata node sent an unexpected response type",
        ));
    };
    Issuer::save(identity_dir, &certificate, &key)
        .map_err(|e| Failure::local("cannot save the issuer's certificate and key", &e))
}
