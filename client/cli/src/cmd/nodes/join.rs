//! `init --join`: sets up a node or user from a join token. Creates the identity, then the configuration,
//! then the data directories. Running the command again skips the steps that are already done.

use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use wmall_client_store::ClientConfig;
use wmall_proto::join::JoinToken;
use wmall_proto::trust::TrustStage;
use wmall_proto::{Address, ErrorCode, NodeName, Role, ZoneName};
use wmall_runtime::ops::OpsConfig;
use wmall_runtime::{ConfigError, OutFile};
use wmall_transport::{Identity, JoinError};

use super::node_config;
use crate::cmd::files::create_directory;
use crate::cmd::parse::parse_bytes;
use crate::exit::Failure;
use crate::output::line;

/// Options from which a node that joins with a token generates its configuration.
#[derive(Debug, clap::Args)]
pub(crate) struct JoinArgs {
    /// Join the cluster with this token from `wmall node token create`. The node's identity and configuration
    /// are generated, so --config is not needed.
    #[arg(
        long,
        value_name = "TOKEN",
        env = "WMALL_TOKEN",
        hide_env_values = true,
        requires = "dir"
    )]
    pub(crate) join: Option<JoinToken>,
    /// Directory for the node's identity, configuration and data.
    #[arg(long, requires = "join")]
    pub(crate) dir: Option<PathBuf>,
    /// Name of the node. Required if the token does not specify one.
    #[arg(long, requires = "join")]
    pub(crate) name: Option<NodeName>,
    /// Local address to listen on for cluster traffic. Use `0.0.0.0:PORT` or `[::]:PORT` for all interfaces.
    #[arg(long, requires = "join", value_name = "IP:PORT")]
    pub(crate) listen: Option<SocketAddr>,
    /// Address at which other nodes and clients reach this node. [default: --listen]
    #[arg(long, requires = "join", value_name = "HOST:PORT")]
    pub(crate) advertise: Option<Address>,
    /// Local address on which to serve metrics and health checks over HTTP.
    #[arg(long, requires = "join", value_name = "IP:PORT")]
    pub(crate) ops: Option<SocketAddr>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct DataJoinArgs {
    #[command(flatten)]
    pub(crate) join: JoinArgs,
    /// Zone (failure domain) of the node, such as a rack or a data centre.
    #[arg(long, requires = "join")]
    pub(crate) zone: Option<ZoneName>,
    /// Directory in which to store the node's data, on a dedicated file system. [default: disk-1 in --dir]
    #[arg(long, requires = "join")]
    pub(crate) disk: Option<PathBuf>,
    /// Maximum space that the node may use on its disk, such as 500G or 16T. [default: the file system, less a
    /// reserve]
    #[arg(long, requires = "join", value_parser = parse_bytes, value_name = "N")]
    pub(crate) disk_bytes: Option<u64>,
    /// Name of a configured disk that was lost. Formats its directory, which must be empty, as a replacement,
    /// and the node then fetches the disk's pieces again. Other disks are not touched.
    #[arg(long, conflicts_with = "join", value_name = "DISK")]
    pub(crate) replace: Option<NodeName>,
}

/// Validated arguments common to all joining nodes.
pub(super) struct JoiningNode {
    pub(super) token: JoinToken,
    pub(super) dir: PathBuf,
    pub(super) name: NodeName,
    pub(super) listen: SocketAddr,
    pub(super) advertise: Option<Address>,
    pub(super) ops: Option<OpsConfig>,
}

impl JoiningNode {
    /// Validates `args` for `role`, and creates the node's directory.
    pub(super) fn from_args(args: JoinArgs, role: Role) -> Result<Self, Failure> {
        let JoinArgs {
            join,
            dir,
            name,
            listen,
            advertise,
            ops,
        } = args;
        let missing =
            |what: &str| Failure::usage(format!("{what} is required to join with a token"));

        let token = join.ok_or_else(|| missing("--join"))?;
        if token.role != role {
            return Err(JoinError::OtherRole {
                token: token.role,
                wanted: role,
            }
            .into());
        }

        let name = name
            .or_else(|| token.name.clone())
            .ok_or_else(|| missing("--name"))?;
        let dir = dir.ok_or_else(|| missing("--dir"))?;
        create_directory(&dir)?;
        let dir = dir
            .canonicalize()
            .map_err(|e| Failure::local(format!("cannot use {}", dir.display()), &e))?;

        let ops = ops.map(OpsConfig::at);
        let listen = listen.ok_or_else(|| missing("--listen"))?;
        Ok(Self {
            token,
            dir,
            name,
            listen,
            advertise,
            ops,
        })
    }

    /// Returns the node's existing identity if the cluster still accepts it. Otherwise obtains a certificate with the
    /// token. Also returns whether the certificate is new.
    pub(super) async fn ensure_identity(&self) -> Result<(Identity, bool), Failure> {
        let Self { token, name, .. } = self;
        let directory = self.dir.join("identity");

        Ok(match existing_identity(&directory, token, name)? {
            Some(saved)
                if !is_certificate_expired(&saved) && saved.ca_fingerprint() == token.ca =>
            {
                (saved, false)
            }
            Some(saved) => match wmall_transport::join_again(&directory, token, name).await {
                // The token may be the one of the first join, from before the CA was replaced.
                Err(JoinError::Refused(_))
                    if saved.trust_stage() > TrustStage::FIRST
                        && !is_certificate_expired(&saved) =>
                {
                    (saved, false)
                }
                joined => (joined?, true),
            },
            None => (wmall_transport::join(&directory, token, name).await?, true),
        })
    }
}

/// Returns the identity saved in `identity_dir`, if there is one with this `name` and with the
/// token's cluster and role.
fn existing_identity(
    identity_dir: &Path,
    token: &JoinToken,
    name: &NodeName,
) -> Result<Option<Identity>, Failure> {
    if !Identity::exists(identity_dir) {
        return Ok(None);
    }

    let saved = Identity::load(identity_dir)
        .map_err(|e| Failure::local("cannot load the existing identity", &e))?;
    let peer = saved.peer();
    Ok(
        ((peer.cluster, peer.role, &peer.node) == (token.cluster, token.role, name))
            .then_some(saved),
    )
}

fn is_certificate_expired(identity: &Identity) -> bool {
    identity
        .peer()
        .remaining(wmall_runtime::clock::now_ms())
        .is_zero()
}

/// Obtains a user's first certificate, or renews the existing one. Returns the outcome as a phrase to print
/// after the user's name.
async fn enrol_user(
    identity_dir: &Path,
    token: &JoinToken,
    name: &NodeName,
) -> Result<&'static str, Failure> {
    let Some(saved) = existing_identity(identity_dir, token, name)? else {
        wmall_transport::join(identity_dir, token, name).await?;
        return Ok("has joined");
    };

    match wmall_transport::join_again(identity_dir, token, name).await {
        Ok(_) => Ok("has joined, with a renewed certificate"),
        // Provisioning scripts rerun `user init` long after the join token has expired. That is not
        // an error while the saved certificate is still valid.
        Err(JoinError::Refused(error))
            if error.code == ErrorCode::BadToken && !is_certificate_expired(&saved) =>
        {
            eprintln!("warning: the certificate was not renewed: {}", error.reason);
            Ok("has joined, with its existing certificate")
        }
        Err(error) => Err(error.into()),
    }
}

pub(crate) async fn join_as_data_node(args: DataJoinArgs) -> Result<(), Failure> {
    use wmall_data_node::{Config, DiskConfig, RawConfig};
    let DataJoinArgs {
        join,
        zone,
        disk,
        disk_bytes,
        replace: _,
    } = args;
    let joining = JoiningNode::from_args(join, Role::Data)?;
    let zone = zone.ok_or_else(|| Failure::usage("--zone is required to join with a token"))?;

    let disk = DiskConfig {
        name: NodeName::new("disk-1").map_err(Failure::usage)?,
        path: match disk {
            // Resolve the path against the working directory, not against the configuration file.
            Some(path) => {
                let path = std::path::absolute(path)
                    .map_err(|e| Failure::local("cannot resolve the path given with --disk", &e))?;
                // Keep a path inside the node's directory relative, so that the directory can be moved.
                let within = path
                    .strip_prefix(&joining.dir)
                    .ok()
                    .filter(|rest| rest.file_name().is_some());
                within.unwrap_or(&path).into()
            }
            None => "disk-1".into(),
        },
        max_bytes: disk_bytes.unwrap_or(DiskConfig::WHOLE_FILE_SYSTEM),
        weight: DiskConfig::WEIGHT_BY_SIZE,
    };
    node_config::reject_format_1_disk(&joining.dir.join(&disk.path))?;

    let name = joining.name.clone();
    let metadata = joining.token.addresses();
    let config = RawConfig {
        advertise: joining.advertise.clone(),
        ops: joining.ops.clone(),
        ..RawConfig::new(name, zone, joining.listen, metadata, vec![disk])
    };
    config.clone().validate().map_err(Failure::usage)?;

    joining.ensure_identity().await?;
    let file = joining.dir.join("data-node.toml");
    write_config(&file, config.to_text())?;

    match wmall_data_node::init(&Config::load(&file)?, false) {
        Ok(_) | Err(wmall_data_node::InitError::NothingToDo(_)) => {}
        Err(error) => return Err(Failure::node_stopped("data-node init", &error)),
    }

    print_join_confirmation(&joining.name, "data-node", &file)
}

/// Runs `user init`: obtains a certificate and writes a client configuration.
pub(crate) async fn join_as_user(token: &JoinToken, dir: &Path) -> Result<(), Failure> {
    if !matches!(
        token.role,
        Role::Client | Role::Admin | Role::Viewer | Role::Validator
    ) {
        return Err(JoinError::OtherRole {
            token: token.role,
            wanted: Role::Client,
        }
        .into());
    }

    let name = token
        .name
        .clone()
        .ok_or_else(|| Failure::usage("the token does not specify a user name"))?;

    create_directory(dir)?;
    let dir = dir
        .canonicalize()
        .map_err(|e| Failure::local(format!("cannot use {}", dir.display()), &e))?;

    let outcome = enrol_user(&dir.join("identity"), token, &name).await?;
    let config = ClientConfig::new("identity".into(), token.addresses());
    let file = dir.join("client.toml");
    write_config(&file, config.to_text())?;

    line(&format!(
        "{} {name} {outcome}; try: wmall --config {} status",
        token.role,
        file.display()
    ))
}

/// Writes a configuration file. An existing file is left alone, because the operator may have edited it.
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

pub(super) fn print_join_confirmation(
    name: &NodeName,
    role: &str,
    file: &Path,
) -> Result<(), Failure> {
    line(&format!(
        "{name} has joined; start it: wmall --config {} {role} run",
        file.display()
    ))
}
