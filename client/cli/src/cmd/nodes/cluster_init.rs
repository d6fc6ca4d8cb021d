//! `wmall cluster`: creates the cluster CA and the first identities.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;
use wmall_metadata_node::MemberEntry;
use wmall_proto::{Address, MetadataAddress, NodeName, Role, ZoneName};
use wmall_setup::NewCluster;
use wmall_transport::Authority;

use crate::cmd::cluster::ca::{self, CaCommand};
use crate::cmd::cluster::identity::RoleName;
use crate::cmd::context::Context;
use crate::cmd::nodes::replaced::back_up_keys;
use crate::cmd::parse::{parse_bytes, parse_duration};
use crate::exit::Failure;
use crate::output::line;

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Create the cluster CA, and identities and configurations for the first nodes and users.
    Init {
        /// Directory to write everything to. Its `ca` subdirectory contains the CA's private key: keep it
        /// safe and off the nodes.
        #[arg(long)]
        dir: PathBuf,
        /// Name and address of a metadata node. Repeat for each one; a cluster has 1, 3 or 5.
        #[arg(long = "metadata", required = true, value_name = "NAME=HOST:PORT")]
        metadata: Vec<MetadataAddress>,
        /// Name, address and zone (failure domain) of a data node. Repeatable.
        #[arg(long = "data", value_name = "NAME=HOST:PORT@ZONE")]
        data: Vec<String>,
        /// Maximum space that each data node may use on its disk, such as 500G or 16T. [default: the file
        /// system, less a reserve]
        #[arg(long, value_parser = parse_bytes, value_name = "N")]
        disk_bytes: Option<u64>,
    },
    /// Issue a certificate offline with the cluster CA's key.
    ///
    /// Use this for a node or user that can no longer renew its certificate.
    Issue(IssueCertificateArgs),
    /// Inspect and replace the cluster CA.
    #[command(subcommand)]
    Ca(CaCommand),
}

#[derive(Debug, clap::Args)]
pub(crate) struct IssueCertificateArgs {
    /// Directory created by `cluster init`, which contains the CA.
    #[arg(long)]
    pub(crate) dir: PathBuf,
    /// Role that the certificate grants.
    #[arg(long, value_enum)]
    pub(crate) role: RoleName,
    /// Name of the node or user that the certificate is for.
    #[arg(long)]
    pub(crate) name: NodeName,
    /// Identity directory to write. An existing identity in it is moved to a subdirectory.
    #[arg(long)]
    pub(crate) out: PathBuf,
    /// Validity period of the certificate.
    #[arg(long, value_parser = parse_duration, default_value = "30days", value_name = "TIME")]
    pub(crate) lifetime: Duration,
}

/// A node of a new cluster.
struct FirstNode {
    name: NodeName,
    address: Address,
    /// The zone of a data node; `None` for a metadata node.
    zone: Option<ZoneName>,
}

impl FirstNode {
    fn metadata(MetadataAddress { name, address }: MetadataAddress) -> Self {
        Self {
            name,
            address,
            zone: None,
        }
    }

    /// Parses a data node from `NAME=HOST:PORT@ZONE`.
    fn parse_data(text: &str) -> Result<Self, Failure> {
        let malformed = || Failure::usage(format!("{text:?} is not NAME=HOST:PORT@ZONE"));
        let (node, zone) = text.rsplit_once('@').ok_or_else(malformed)?;
        let MetadataAddress { name, address } = node.parse().map_err(|_| malformed())?;

        let zone = Some(ZoneName::new(zone).map_err(Failure::usage)?);
        Ok(Self {
            name,
            address,
            zone,
        })
    }

    fn listens_at(&self, address: &Address) -> bool {
        self.address == *address
            || self.zone.is_none() && default_join_address(&self.address) == *address
    }

    fn clashes_with(&self, other: &Self) -> bool {
        self.name == other.name
            || self.listens_at(&other.address)
            || other.listens_at(&self.address)
    }
}

pub(crate) async fn run_cluster_command(
    context: &Context,
    command: ClusterCommand,
) -> Result<(), Failure> {
    match command {
        ClusterCommand::Init {
            dir,
            metadata,
            data,
            disk_bytes,
        } => create_cluster(
            &dir,
            &parse_first_nodes(metadata, &data)?,
            disk_bytes.unwrap_or(wmall_data_node::DiskConfig::WHOLE_FILE_SYSTEM),
        ),
        ClusterCommand::Issue(args) => issue_certificate(&args),
        ClusterCommand::Ca(command) => ca::run(context, command).await,
    }
}

/// Returns the metadata nodes and then the data nodes, if they can form a cluster.
fn parse_first_nodes(
    metadata: Vec<MetadataAddress>,
    data: &[String],
) -> Result<Vec<FirstNode>, Failure> {
    if !matches!(metadata.len(), 1 | 3 | 5) {
        return Err(Failure::usage(format!(
            "{} metadata nodes were given, but a cluster needs 1, 3 or 5",
            metadata.len()
        )));
    }

    let mut nodes = Vec::from_iter(metadata.into_iter().map(FirstNode::metadata));
    for text in data {
        nodes.push(FirstNode::parse_data(text)?);
    }

    for (i, node) in nodes.iter().enumerate() {
        if nodes[..i].iter().any(|other| other.clashes_with(node)) {
            let reason = format!("{} has the same name or address as another node", node.name);
            return Err(Failure::usage(reason).hint(
                "choose distinct names and ports; a metadata node also uses its port plus 1000 for \
                     join requests",
            ));
        }
    }
    Ok(nodes)
}

fn create_cluster(directory: &Path, nodes: &[FirstNode], disk_bytes: u64) -> Result<(), Failure> {
    let metadata = nodes.iter().filter(|node| node.zone.is_none());
    let members = metadata.zip(1..).map(|(node, id)| MemberEntry {
        id,
        name: node.name.clone(),
        address: node.address.clone(),
    });
    let cluster = NewCluster::create(
        directory,
        members.collect(),
        nodes.iter().map(|node| &node.name),
    )?;

    for FirstNode {
        name,
        address,
        zone,
    } in nodes
    {
        match zone {
            None => cluster.write_metadata_node(&cluster.metadata_config(
                name,
                address,
                &default_join_address(address),
            ))?,
            Some(zone) => {
                cluster.write_data_node(&cluster.data_config(name, address, zone, disk_bytes))?
            }
        }
    }
    cluster.write_client(&cluster.client_config())?;

    let folder = cluster.root().display();
    line(&format!(
        "{folder}/ca            the certificate authority: keep it off the nodes\n{folder}/nodes/NAME    \
         identity and configuration of each node: copy to its machine\n{folder}/identities    the first \
         admin, a viewer, and a client (grant it access with `wmall user set client \
         …`)\n{folder}/client.toml   client configuration, for `wmall --config`"
    ))
}

/// Returns the default address on which a metadata node accepts join requests.
fn default_join_address(address: &Address) -> Address {
    address.at_port(secondary_port(address.port()))
}

/// Returns the secondary port that `init` configures for a process: `port` plus 1000, or minus 1000 if that
/// would overflow.
pub(crate) fn secondary_port(port: u16) -> u16 {
    const SECONDARY_PORT_OFFSET: u16 = 1000;
    port.checked_add(SECONDARY_PORT_OFFSET)
        .unwrap_or_else(|| port - SECONDARY_PORT_OFFSET)
}

/// Issues a certificate offline, with the CA in the directory of `cluster init`.
fn issue_certificate(args: &IssueCertificateArgs) -> Result<(), Failure> {
    let failed = |e| Failure::local("cannot issue the certificate", &e);
    let authority = Authority::load(&args.dir.join("ca")).map_err(failed)?;
    let role = Role::from(args.role);
    if authority.oldest_ends_ms() <= wmall_runtime::clock::now_ms() {
        return Err(
            Failure::with_error_code("precondition_failed", "the cluster CA has expired")
                .hint("replace it with `wmall cluster ca rotate --offline`"),
        );
    }

    back_up_keys(&args.out)?;
    authority
        .oldest()
        .issue(&args.out, role, &args.name, args.lifetime)
        .map_err(failed)?;
    if role == Role::Metadata {
        authority.copy_to(&args.out).map_err(failed)?;
    }

    line(&format!("{}: {role} {}", args.out.display(), args.name))
}
