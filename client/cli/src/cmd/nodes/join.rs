//! `init --join`: from a token to a node or a user that can begin. Identity first, then configuration, then
//! folders; each step that was done is found done when the command is given again.

use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use wmall_client::ClientConfig;
use wmall_proto::join::JoinToken;
use wmall_proto::rpc::{MetadataRequest, Response};
use wmall_proto::{Address, ErrorCode, MetadataAddress, NodeName, Role, ZoneName};
use wmall_runtime::ops::OpsConfig;
use wmall_runtime::{ConfigError, OutFile};
use wmall_transport::{Endpoint, Identity, Issuer, JoinError, Members};

use super::node_config;
use crate::cmd::files::make_folder;
use crate::cmd::parse::parse_bytes;
use crate::exit::Failure;
use crate::output::line;

/// A node that joins with a token needs no configuration beforehand: these make it.
#[derive(Debug, clap::Args)]
pub(crate) struct JoinArgs {
    /// A token from `wmall node token create`.
    #[arg(long, value_name = "TOKEN", env = "WMALL_TOKEN", hide_env_values = true, requires = "dir")]
    pub(crate) join: Option<JoinToken>,
    /// The folder for identity, configuration and data.
    #[arg(long, requires = "join")]
    pub(crate) dir: Option<PathBuf>,
    /// The node's name, if the token leaves it open.
    #[arg(long, requires = "join")]
    pub(crate) name: Option<NodeName>,
    /// Where it listens for calls: an address of this machine, or `0.0.0.0:PORT` or `[::]:PORT` for all.
    #[arg(long, requires = "join", value_name = "IP:PORT")]
    pub(crate) listen: Option<SocketAddr>,
    /// Where the others reach it. [default: --listen]
    #[arg(long, requires = "join", value_name = "HOST:PORT")]
    pub(crate) advertise: Option<Address>,
    /// Where it listens for HTTP: metrics and health.
    #[arg(long, requires = "join", value_name = "IP:PORT")]
    pub(crate) ops: Option<SocketAddr>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct DataJoinArgs {
    #[command(flatten)]
    pub(crate) join: JoinArgs,
    /// Its failure domain.
    #[arg(long, requires = "join")]
    pub(crate) zone: Option<ZoneName>,
    /// The folder of its disk, on a file system of its own. [default: disk-1 in --dir]
    #[arg(long, requires = "join")]
    pub(crate) disk: Option<PathBuf>,
    /// The most bytes that the disk may use.
    #[arg(long, requires = "join", value_parser = parse_bytes, default_value = "64G", value_name = "N")]
    pub(crate) disk_bytes: u64,
    /// Format the folder of this disk, which is empty now, in place of the disk that was in it. Its pieces
    /// are fetched anew; other disks are left as they are.
    #[arg(long, conflicts_with = "join", value_name = "DISK")]
    pub(crate) replace: Option<NodeName>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct MetadataJoinArgs {
    #[command(flatten)]
    pub(crate) join: JoinArgs,
    /// Its Raft id: one that no member ever had.
    #[arg(long, requires = "join")]
    pub(crate) id: Option<u64>,
    /// Where it answers those who have a token.
    #[arg(long, requires = "join", value_name = "IP:PORT")]
    pub(crate) join_listen: Option<SocketAddr>,
    /// Where they reach it. [default: --join-listen, or for all addresses the host of --advertise]
    #[arg(long, requires = "join_listen", value_name = "HOST:PORT")]
    pub(crate) join_advertise: Option<Address>,
}

/// How long a new metadata node may take to get the issuer from the others.
const ISSUER_TIMEOUT: Duration = Duration::from_secs(15);

/// Arguments of every joining node.
struct Joining {
    token: JoinToken,
    dir: std::path::PathBuf,
    name: NodeName,
    listen: SocketAddr,
    advertise: Option<Address>,
    ops: Option<OpsConfig>,
}

impl Joining {
    fn of(args: JoinArgs, role: Role) -> Result<Self, Failure> {
        let JoinArgs { join, dir, name, listen, advertise, ops } = args;
        let missing = |what: &str| Failure::usage(format!("{what} is required to join with a token"));
        let token = join.ok_or_else(|| missing("--join"))?;
        if token.role != role {
            return Err(JoinError::OtherRole { token: token.role, wanted: role }.into());
        }
        let name = name.or_else(|| token.name.clone()).ok_or_else(|| missing("--name"))?;
        let dir = dir.ok_or_else(|| missing("--dir"))?;
        make_folder(&dir)?;
        let dir =
            dir.canonicalize().map_err(|e| Failure::local(format!("cannot use {}", dir.display()), &e))?;
        let ops = ops.map(OpsConfig::at);
        let listen = listen.ok_or_else(|| missing("--listen"))?;
        Ok(Self { token, dir, name, listen, advertise, ops })
    }

    async fn identity(&self) -> Result<Identity, Failure> {
        identity(&self.dir.join("identity"), &self.token, &self.name).await
    }
}

/// Returns the identity in `folder` if the token is for the same principal.
fn existing(folder: &Path, token: &JoinToken, name: &NodeName) -> Result<Option<Identity>, Failure> {
    if !Identity::exists(folder) {
        return Ok(None);
    }
    let there =
        Identity::load(folder).map_err(|e| Failure::local("cannot load the existing identity", &e))?;
    let peer = there.peer();
    Ok(((peer.cluster, peer.role, &peer.node) == (token.cluster, token.role, name)).then_some(there))
}

/// Returns a node's identity: the existing one while its certificate is valid, otherwise one for the token.
async fn identity(folder: &Path, token: &JoinToken, name: &NodeName) -> Result<Identity, Failure> {
    match existing(folder, token, name)? {
        Some(there) if !has_expired(&there) => Ok(there),
        Some(_) => Ok(wmall_transport::join_again(folder, token, name).await?),
        None => Ok(wmall_transport::join(folder, token, name).await?),
    }
}

fn has_expired(identity: &Identity) -> bool {
    identity.peer().remaining(wmall_runtime::clock::now_ms()).is_zero()
}

/// Obtains a user's first certificate, or renews the existing one. Returns the outcome in words.
async fn enrol_user(folder: &Path, token: &JoinToken, name: &NodeName) -> Result<&'static str, Failure> {
    let Some(there) = existing(folder, token, name)? else {
        wmall_transport::join(folder, token, name).await?;
        return Ok("has joined");
    };
    match wmall_transport::join_again(folder, token, name).await {
        Ok(_) => Ok("has joined, with a renewed certificate"),
        // Provisioning scripts repeat the command long after its token has expired.
        Err(JoinError::Refused(error)) if error.code == ErrorCode::BadToken && !has_expired(&there) => {
            eprintln!("warning: the certificate was not renewed: {}", error.reason);
            Ok("has joined, with its existing certificate")
        }
        Err(error) => Err(error.into()),
    }
}

pub(crate) async fn data_node(args: DataJoinArgs) -> Result<(), Failure> {
    use wmall_data_node::{Config, DiskConfig, RawConfig};
    let DataJoinArgs { join, zone, disk, disk_bytes, replace: _ } = args;
    let joining = Joining::of(join, Role::Data)?;
    let zone = zone.ok_or_else(|| Failure::usage("--zone is required to join with a token"))?;
    let disk = DiskConfig {
        name: NodeName::new("disk-1").map_err(Failure::usage)?,
        path: match disk {
            // As the shell understands it, and not relative to the configuration.
            Some(path) => {
                let path = std::path::absolute(path)
                    .map_err(|e| Failure::local("cannot resolve the path given with --disk", &e))?;
                // One within the node's folder moves with it.
                let within = path.strip_prefix(&joining.dir).ok().filter(|rest| rest.file_name().is_some());
                within.unwrap_or(&path).into()
            }
            None => "disk-1".into(),
        },
        max_bytes: disk_bytes,
        weight: 100,
    };
    node_config::reject_old_disk(&joining.dir.join(&disk.path))?;
    let (name, metadata) = (joining.name.clone(), joining.token.addresses());
    let config = RawConfig {
        advertise: joining.advertise.clone(),
        ops: joining.ops.clone(),
        ..RawConfig::new(name, zone, joining.listen, metadata, vec![disk])
    };
    config.clone().validate().map_err(Failure::usage)?;
    joining.identity().await?;
    let file = joining.dir.join("data-node.toml");
    write_config(&file, config.to_text())?;
    match wmall_data_node::init(&Config::load(&file)?, false) {
        Ok(_) | Err(wmall_data_node::InitError::NothingToDo(_)) => {}
        Err(error) => return Err(Failure::role("data-node init", &error)),
    }
    said(&joining.name, "data-node", &file)
}

pub(crate) async fn metadata_node(args: MetadataJoinArgs) -> Result<(), Failure> {
    use wmall_metadata_node::{Config, MemberEntry, RawConfig};
    let MetadataJoinArgs { join, id, join_listen, join_advertise } = args;
    let joining = Joining::of(join, Role::Metadata)?;
    let id = id.ok_or_else(|| {
        Failure::usage("--id is required to join with a token; choose a Raft id that no member has ever had")
    })?;
    let address = joining.advertise.clone().unwrap_or_else(|| joining.listen.into());
    let member = MetadataAddress { name: joining.name.clone(), address: address.clone() };
    let entry = MemberEntry { id, name: joining.name.clone(), address };
    let identity = joining.dir.join("identity");
    let config = RawConfig {
        join_listen,
        join_advertise,
        join: true,
        seeds: joining.token.addresses(),
        ops: joining.ops.clone(),
        ..RawConfig::new(joining.name.clone(), joining.listen, vec![entry])
    };
    config.clone().validate().map_err(Failure::usage)?;
    node_config::reject_old_metadata(&joining.dir.join(&config.data_dir))?;
    let own = joining.identity().await?;
    if !Issuer::exists(&identity) {
        fetch_issuer(&own, &joining.token, &identity).await?;
    }
    let file = joining.dir.join("metadata-node.toml");
    write_config(&file, config.to_text())?;
    wmall_metadata_node::init(&Config::load(&file)?).await.map_err(|e| Failure::metadata_init(&e))?;
    said(&joining.name, "metadata-node", &file)?;
    line(&format!("then add it to the cluster: wmall meta member add {member} --id {id}"))
}

/// Metadata nodes issue certificates; a new one gets what that takes from the others, by its new identity.
async fn fetch_issuer(own: &Identity, token: &JoinToken, folder: &Path) -> Result<(), Failure> {
    let endpoint = Endpoint::client(own).map_err(|e| Failure::local("cannot open a socket", &e))?;
    let members = Members::new(endpoint.clone(), &token.addresses());
    let answer = members.call_around(&MetadataRequest::Issuer.into(), ISSUER_TIMEOUT).await;
    endpoint.close().await;
    let Response::Issuer { certificate, key } = answer? else {
        return Err(Failure::check("internal", "the metadata node sent an unexpected response type"));
    };
    Issuer::save(folder, &certificate, &key)
        .map_err(|e| Failure::local("cannot save the cluster CA's certificate and key", &e))
}

/// `user init`: a certificate and a client's configuration.
pub(crate) async fn user(token: &JoinToken, dir: &Path) -> Result<(), Failure> {
    if !matches!(token.role, Role::Client | Role::Admin | Role::Viewer | Role::Validator) {
        return Err(JoinError::OtherRole { token: token.role, wanted: Role::Client }.into());
    }
    let name = token.name.clone().ok_or_else(|| Failure::usage("the token does not specify a user name"))?;
    make_folder(dir)?;
    let dir = dir.canonicalize().map_err(|e| Failure::local(format!("cannot use {}", dir.display()), &e))?;
    let outcome = enrol_user(&dir.join("identity"), token, &name).await?;
    let config = ClientConfig::new("identity".into(), token.addresses());
    let file = dir.join("client.toml");
    write_config(&file, config.to_text())?;
    line(&format!("{} {name} {outcome}; try: wmall --config {} status", token.role, file.display()))
}

/// A configuration that is there already is its operator's, and stays.
pub(crate) fn write_config(file: &Path, text: Result<String, ConfigError>) -> Result<(), Failure> {
    if file.exists() {
        return Ok(());
    }
    let text = text?;
    let written = OutFile::create(file).and_then(|mut out| {
        out.file().write_all(text.as_bytes())?;
        out.publish()
    });
    written.map_err(|e| Failure::local(format!("cannot write {}", file.display()), &e))
}

fn said(name: &NodeName, role: &str, file: &Path) -> Result<(), Failure> {
    line(&format!("{name} has joined; start it: wmall --config {} {role} run", file.display()))
}
