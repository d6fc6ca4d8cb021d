//! The store's commands, which every build has. They check a configured chain with the light client.

mod errors;
mod schemas;

use clap::Subcommand;

use super::area::{Area, CommandFuture, NoOptions, ProcessNeeds, boxed};
use super::output_schemas::OutputSchemas;
use crate::args::LazySubcommands;
use crate::cmd::cluster::audit::AuditArgs;
use crate::cmd::cluster::capacity::CapacityCommand;
use crate::cmd::cluster::events::EventsArgs;
use crate::cmd::cluster::identity::UserCommand;
use crate::cmd::cluster::job::JobCommand;
use crate::cmd::cluster::keys::{KeyCommand, ShareArgs};
use crate::cmd::cluster::layout::LayoutCommand;
use crate::cmd::cluster::lost::LostCommand;
use crate::cmd::cluster::meta::{MetaCommand, SnapshotCommand};
use crate::cmd::cluster::repair::RepairCommand;
use crate::cmd::cluster::support::SupportCommand;
use crate::cmd::cluster::topology::{DiskCommand, NodeCommand, PlacementGroupCommand};
use crate::cmd::cluster::upgrade::UpgradeCommand;
use crate::cmd::cluster::{
    self, audit, capacity, events, identity, job, layout, meta, status, support, top, topology,
    upgrade,
};
use crate::cmd::context::Context;
use crate::cmd::nodes::cluster_init::ClusterCommand;
use crate::cmd::nodes::data_disks;
use crate::cmd::nodes::devnet::DevnetCommand;
use crate::cmd::nodes::doctor::DoctorArgs;
use crate::cmd::nodes::gateway::GatewayJoinArgs;
use crate::cmd::nodes::join_metadata::MetadataJoinArgs;
use crate::cmd::nodes::role::RoleCommand;
use crate::cmd::nodes::show_config::ConfigCommand;
use crate::cmd::nodes::{self, cluster_init, devnet, doctor, role, show_config};
use crate::cmd::objects::buckets::{BucketCommand, PoolCommand};
use crate::cmd::objects::inspect::{ChunkCommand, FileCommand};
use crate::cmd::objects::list::LsArgs;
use crate::cmd::objects::migrate::MigrateArgs;
use crate::cmd::objects::proof::{ProofArgs, VerifyProofArgs};
use crate::cmd::objects::remove::{RmArgs, UndeleteArgs};
use crate::cmd::objects::seal::SealCommand;
use crate::cmd::objects::snapshot::{CidArgs, DirectorySnapshotCommand};
use crate::cmd::objects::transfer::{GetArgs, PutArgs};
use crate::cmd::objects::tree::sync::SyncArgs;
use crate::cmd::objects::verify::VerifyArgs;
use crate::cmd::objects::{
    self, buckets, inspect, list, migrate, proof, remove, transfer, tree, verify,
};

/// The store's top-level commands.
#[derive(Debug, Subcommand)]
pub(crate) enum Store {
    /// Upload a file, several files or a directory.
    ///
    /// For one file, its content id (CID) is printed as the last line on stdout. Otherwise a summary is printed.
    /// Running an interrupted upload again sends only what is missing.
    #[command(override_usage = "wmall put [OPTIONS] <FILE> [BUCKET/NAME]\n       \
                                wmall put [OPTIONS] <FILE>... <BUCKET/PREFIX/>\n       \
                                wmall put [OPTIONS] -r <DIR> <BUCKET/PREFIX/>")]
    Put(PutArgs),
    /// Download a file, a byte range or a directory, and verify every byte.
    ///
    /// Running an interrupted download of 16 MiB or more again fetches only what is missing.
    Get(GetArgs),
    /// Make a prefix in a bucket match a directory, or a directory match a prefix.
    ///
    /// Files are compared by content, and only new and changed files are copied. Symbolic links and special files
    /// are skipped. The exit code is 1 if any file failed.
    Sync(SyncArgs),
    /// Publish a directory, such as a node's database, under one CID, and fetch only what changed.
    #[command(subcommand)]
    Snapshot(LazySubcommands<DirectorySnapshotCommand>),
    /// Print the CID of a file or a directory, without a cluster.
    Cid(CidArgs),
    /// Copy a bucket to or from another cluster or an S3 service.
    ///
    /// Objects keep their CIDs and attributes, and sealed objects stay sealed. Nothing is removed without --delete. The
    /// exit code is 1 if any object failed.
    Mirror(crate::cmd::objects::mirror::MirrorArgs),
    /// List the objects in a bucket, or the buckets.
    Ls(LsArgs),
    /// Remove an object, all objects under a prefix, or a file that was uploaded without a name.
    ///
    /// Unless --purge is given, `wmall undelete` can restore an object during its bucket's undelete period,
    /// and an unnamed file for one day.
    Rm(RmArgs),
    /// Restore a removed object or file.
    Undelete(UndeleteArgs),
    /// Show a file's chunks and redundancy.
    #[command(subcommand)]
    File(LazySubcommands<FileCommand>),
    /// Show where a chunk's pieces are stored.
    #[command(subcommand)]
    Chunk(LazySubcommands<ChunkCommand>),
    /// Check that a file is stored intact.
    ///
    /// Verifies the file's manifest, asks each disk for a signed confirmation of its pieces, and reads every
    /// chunk once.
    Verify(VerifyArgs),
    /// Print a proof that a chunk is part of a file.
    Proof(ProofArgs),
    /// Verify a chunk's inclusion proof offline.
    VerifyProof(VerifyProofArgs),
    /// Show the state of the cluster, its nodes and its data.
    Status,
    /// Show a live cluster status, refreshed every second.
    Top,
    /// Print sign-in links for the web dashboard.
    ///
    /// Each link works once, and expires after five minutes.
    Dashboard {
        /// Optional: `login` is the only action, and the default.
        #[arg(value_parser = ["login"])]
        action: Option<String>,
    },
    /// Inspect the configuration of a client, node or validator.
    #[command(subcommand)]
    Config(LazySubcommands<ConfigCommand>),
    /// Show how full the cluster is, and plan its growth.
    ///
    /// Reports the completeness ratio, which is the space needed at full redundancy divided by the usable
    /// capacity. Also shows what the ratio would be without the largest node or zone.
    Capacity {
        #[command(subcommand)]
        command: Option<CapacityCommand>,
    },
    /// Check whether this machine is fit to run a node.
    ///
    /// Checks the processor, system limits, clock, disk and connection to the cluster. Exits with 3 if a node
    /// would perform poorly, and with 4 if no node should run here.
    Doctor(DoctorArgs),
    /// List cluster events, such as repairs and health findings.
    Events(EventsArgs),
    /// List, drain and configure nodes, and manage join tokens.
    #[command(subcommand)]
    Node(LazySubcommands<NodeCommand>),
    /// List, drain, replace and remove the disks of data nodes.
    #[command(subcommand)]
    Disk(LazySubcommands<DiskCommand>),
    /// Stage, preview and apply changes to disk weights and zones.
    #[command(subcommand)]
    Layout(LazySubcommands<LayoutCommand>),
    /// Inspect placement groups.
    #[command(subcommand)]
    Pg(LazySubcommands<PlacementGroupCommand>),
    /// List and control drain and disk replacement jobs.
    #[command(subcommand)]
    Job(LazySubcommands<JobCommand>),
    /// List the objects that are lost or in danger, and accept a loss.
    #[command(subcommand)]
    Lost(LazySubcommands<LostCommand>),
    /// Resume repairs after a mass failure.
    #[command(subcommand)]
    Repair(LazySubcommands<RepairCommand>),
    /// Check and finalize a rolling upgrade.
    #[command(subcommand)]
    Upgrade(LazySubcommands<UpgradeCommand>),
    /// Copy a first-release (format 1) cluster into this cluster.
    ///
    /// If the migration is interrupted, run the same command again to resume it.
    Migrate(MigrateArgs),
    /// Collect diagnostics for support.
    #[command(subcommand)]
    Support(LazySubcommands<SupportCommand>),
    /// Manage pools, which set the redundancy of stored data.
    #[command(subcommand)]
    Pool(LazySubcommands<PoolCommand>),
    /// Manage buckets, the namespaces that contain objects.
    #[command(subcommand)]
    Bucket(LazySubcommands<BucketCommand>),
    /// Encrypt a bucket on the client, and manage its readers.
    #[command(subcommand)]
    Seal(LazySubcommands<SealCommand>),
    /// Manage users and their bucket permissions.
    #[command(subcommand)]
    User(LazySubcommands<UserCommand>),
    /// Show the audit log of administrative actions.
    ///
    /// The entries form a hash chain, and each one is verified against the previous one.
    Audit(AuditArgs),
    /// Manage the metadata nodes: membership, backup and recovery.
    #[command(subcommand)]
    Meta(LazySubcommands<MetaCommand>),
    /// Run a whole store in one process, with its S3 gateway and dashboard.
    ///
    /// Prints the endpoint and an access key. The options are stored in the directory, and apply to later starts too.
    /// The store is a cluster of one, which other nodes can join.
    Serve(nodes::serve::ServeArgs),
    /// Set up a new cluster, issue certificates offline, and replace the CA.
    #[command(subcommand)]
    Cluster(LazySubcommands<ClusterCommand>),
    /// Initialise, check and run a metadata node.
    #[command(subcommand)]
    MetadataNode(LazySubcommands<RoleCommand<MetadataJoinArgs>>),
    /// Initialise, check and run a data node.
    #[command(subcommand)]
    DataNode(LazySubcommands<data_disks::DataNodeCommand>),
    /// Initialise, check and run an S3 and HTTP gateway.
    #[command(subcommand)]
    Gateway(LazySubcommands<RoleCommand<GatewayJoinArgs>>),
    /// Manage the access keys of S3 clients.
    #[command(subcommand)]
    Key(LazySubcommands<KeyCommand>),
    /// Print a presigned URL for an object.
    ///
    /// Signs with the key in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, for the gateway in AWS_ENDPOINT_URL.
    Share(ShareArgs),
    /// Run a local development cluster on this machine.
    #[command(subcommand)]
    Devnet(LazySubcommands<DevnetCommand>),
}

impl Area for Store {
    const ERROR_CODES: &[(&str, &str)] = errors::ERROR_CODES;

    type HealthOptions = NoOptions;

    fn run(self, context: &Context) -> CommandFuture<'_> {
        use LazySubcommands as Lazy;

        match self {
            Self::Put(args) => boxed(async move || transfer::put(context, args).await),
            Self::Get(args) => boxed(async move || transfer::get(context, args).await),
            Self::Sync(args) => boxed(async move || tree::sync::sync(context, args).await),
            Self::Snapshot(Lazy(command)) => {
                boxed(async move || objects::snapshot::run(context, command).await)
            }
            Self::Cid(args) => {
                boxed(async move || objects::snapshot::print_cid_of_path(context, args).await)
            }
            Self::Mirror(args) => boxed(async move || objects::mirror::run(context, args).await),
            Self::Ls(args) => boxed(async move || list::ls(context, args).await),
            Self::Rm(args) => boxed(async move || remove::rm(context, args).await),
            Self::Undelete(args) => boxed(async move || remove::undelete(context, args).await),
            Self::File(Lazy(command)) => {
                boxed(async move || inspect::run_file_command(context, command).await)
            }
            Self::Chunk(Lazy(command)) => {
                boxed(async move || inspect::run_chunk_command(context, command).await)
            }
            Self::Verify(args) => {
                boxed(async move || verify::verify(context, &args.source, args.deep).await)
            }
            Self::Proof(args) => {
                boxed(async move || proof::create_proof(context, args.cid, args.chunk).await)
            }
            Self::VerifyProof(args) => boxed(async move || {
                proof::verify_proof(&args.proof, args.cid, args.data.as_deref())
            }),
            Self::Status => boxed(async move || status::print_cluster_status(context).await),
            Self::Top => boxed(async move || top::run(context).await),
            Self::Dashboard { .. } => {
                boxed(async move || identity::print_dashboard_sign_in_links(context).await)
            }
            Self::Config(Lazy(ConfigCommand::Show { origin })) => {
                boxed(async move || show_config::show_config_of_any_role(context, origin))
            }
            Self::Capacity { command } => {
                boxed(async move || capacity::run_capacity_command(context, command).await)
            }
            Self::Doctor(args) => {
                boxed(async move || doctor::run(context, &args.dir, args.node.as_deref()).await)
            }
            Self::Events(args) => {
                boxed(async move || events::run_events_command(context, &args).await)
            }
            Self::Node(Lazy(command)) => {
                boxed(async move || topology::run_node_command(context, command).await)
            }
            Self::Disk(Lazy(command)) => {
                boxed(async move || topology::run_disk_command(context, command).await)
            }
            Self::Layout(Lazy(command)) => boxed(async move || layout::run(context, command).await),
            Self::Pg(Lazy(command)) => {
                boxed(async move || topology::run_placement_group_command(context, command).await)
            }
            Self::Job(Lazy(command)) => boxed(async move || job::run(context, command).await),
            Self::Lost(Lazy(command)) => {
                boxed(async move || cluster::lost::run(context, command).await)
            }
            Self::Repair(Lazy(command)) => {
                boxed(async move || cluster::repair::run(context, command).await)
            }
            Self::Upgrade(Lazy(command)) => {
                boxed(async move || upgrade::run(context, command).await)
            }
            Self::Migrate(args) => boxed(async move || migrate::run(context, &args).await),
            Self::Support(Lazy(SupportCommand::Bundle { file })) => {
                boxed(async move || support::write_support_bundle(context, &file).await)
            }
            Self::Pool(Lazy(command)) => {
                boxed(async move || buckets::run_pool_command(context, command).await)
            }
            Self::Bucket(Lazy(command)) => {
                boxed(async move || buckets::run_bucket_command(context, command).await)
            }
            Self::Seal(Lazy(command)) => {
                boxed(async move || objects::seal::run(context, command).await)
            }
            Self::User(Lazy(command)) => {
                boxed(async move || identity::run_user_command(context, command).await)
            }
            Self::Audit(args) => {
                boxed(async move || audit::run_audit_command(context, &args).await)
            }
            Self::Meta(Lazy(command)) => boxed(async move || meta::run(context, command).await),
            Self::Cluster(Lazy(command)) => {
                boxed(async move || cluster_init::run_cluster_command(context, command).await)
            }
            Self::Serve(args) => boxed(async move || nodes::serve::run(&args).await),
            Self::MetadataNode(Lazy(command)) => {
                boxed(async move || role::run_metadata_node_command(context, command).await)
            }
            Self::DataNode(Lazy(command)) => {
                boxed(async move || data_disks::run(context, command).await)
            }
            Self::Gateway(Lazy(command)) => {
                boxed(async move || nodes::gateway::run_gateway_command(context, command).await)
            }
            Self::Key(Lazy(command)) => {
                boxed(async move || cluster::keys::run_key_command(context, command).await)
            }
            Self::Share(args) => boxed(async move || cluster::keys::print_presigned_url(&args)),
            Self::Devnet(Lazy(command)) => boxed(async move || devnet::run(context, command).await),
        }
    }

    fn needs(&self) -> ProcessNeeds {
        use LazySubcommands as Lazy;

        let modifies_directories = ProcessNeeds {
            modifies_directories: true,
            ..ProcessNeeds::default()
        };
        match self {
            Self::Serve(_) => ProcessNeeds::of_node(true),
            Self::MetadataNode(Lazy(command)) => ProcessNeeds::of_node(command.is_run()),
            Self::DataNode(Lazy(command)) => ProcessNeeds::of_node(command.is_run()),
            Self::Gateway(Lazy(command)) => ProcessNeeds::of_node(command.is_run()),
            Self::Devnet(Lazy(DevnetCommand::Up { .. } | DevnetCommand::Demo { .. })) => {
                ProcessNeeds {
                    handles_signals: true,
                    ..modifies_directories
                }
            }
            Self::Devnet(_)
            | Self::Cluster(_)
            | Self::Meta(Lazy(
                MetaCommand::Recover(_)
                | MetaCommand::Restore(_)
                | MetaCommand::Snapshot(SnapshotCommand::Restore { .. }),
            )) => modifies_directories,
            _ => ProcessNeeds::default(),
        }
    }

    fn add_schemas(all: &mut OutputSchemas, _: &clap::Command) {
        schemas::add_store_outputs(all);
        schemas::add_operator_outputs(all);
    }
}
