//! `devnet`.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use wmall_devnet::{Devnet, InProcess, NodeKind, NodeView, Settings, UpOptions, demo};
use wmall_proto::Scheme;
use wmall_runtime::Shutdown;

use crate::cmd::context::Context;
use crate::cmd::parse::{parse_bytes, parse_duration, parse_groups};
use crate::exit::Failure;
use crate::output::{line, table};

#[derive(Debug, Subcommand)]
pub(crate) enum DevnetCommand {
    /// Make a cluster and start it.
    Up {
        /// Its folder.
        #[arg(long)]
        dir: PathBuf,
        /// Metadata nodes.
        #[arg(long, default_value_t = 3)]
        metadata: u32,
        /// Data nodes.
        #[arg(long, default_value_t = 5)]
        data: u32,
        /// Validators of a chain: 4 to 21.
        #[arg(long, default_value_t = 0)]
        validators: u32,
        /// Blocks of a segment of the chain's archive in the cluster; 0 for a chain without an archive.
        #[arg(long, default_value_t = 10_000, value_name = "N")]
        segment_blocks: u64,
        /// Blocks from one snapshot of the chain's state to the next.
        #[arg(long, default_value_t = 50_000, value_name = "N")]
        snapshot_blocks: u64,
        /// Blocks that the chain may be ahead of its archive.
        #[arg(long, default_value_t = 1000, value_name = "N")]
        archive_bound: u64,
        /// Zones that the data nodes are spread over. [default: each its own]
        #[arg(long)]
        zones: Option<u32>,
        /// The most bytes that each disk may use.
        #[arg(long, value_parser = parse_bytes, default_value = "8G", value_name = "N")]
        disk_bytes: u64,
        /// How long chunks that nothing refers to are kept.
        #[arg(long, value_parser = parse_duration, default_value = "10min", value_name = "TIME")]
        condemned_grace: std::time::Duration,
        /// How long an upload may take before it is given up.
        #[arg(long, value_parser = parse_duration, default_value = "1day", value_name = "TIME")]
        upload_grace: std::time::Duration,
        /// How long a data node is silent before it counts as down, and what it held is made anew elsewhere.
        #[arg(long, value_parser = parse_duration, default_value = "10min", value_name = "TIME")]
        down_grace: std::time::Duration,
        /// How long a scrub of everything may take.
        #[arg(long, value_parser = parse_duration, default_value = "14days", value_name = "TIME")]
        scrub_pass: std::time::Duration,
        /// How long certificates are valid that are issued later.
        #[arg(long, value_parser = parse_duration, default_value = "30days", value_name = "TIME")]
        certificate_life: std::time::Duration,
        /// The feature level that the cluster begins with. [default: the newest]
        #[arg(long, value_name = "N")]
        feature_level: Option<u32>,
        /// A pool to make. Repeatable. [default: 3x, and rs:4+2 with six data nodes or more]
        #[arg(long = "scheme", value_name = "SCHEME")]
        schemes: Vec<Scheme>,
        /// Groups of each pool: a power of two.
        #[arg(long, value_parser = parse_groups, default_value = "1024", value_name = "N")]
        pgs: u8,
        /// The IP address of all nodes, one of this machine.
        #[arg(long, default_value = "127.0.0.1", value_name = "IP", env = "WMALL_DEVNET_IP")]
        ip: std::net::IpAddr,
        /// All nodes in this process; it must stay in the foreground.
        #[arg(long, conflicts_with = "detach")]
        in_process: bool,
        /// Return once it is up; `devnet down` ends it.
        #[arg(long)]
        detach: bool,
    },
    /// End a node at once, as a power cut would.
    Kill(NodeOf),
    /// Stop a node in order.
    Stop(NodeOf),
    /// Start a node again.
    Start {
        #[command(flatten)]
        node: NodeOf,
        /// With nothing left of what it had: a data node on an empty disk, a metadata node as a new member.
        /// A validator keeps its key alone, and casts no vote until it has rejoined.
        #[arg(long)]
        wipe: bool,
    },
    /// The nodes, and whether they run.
    Status {
        /// The devnet's folder.
        #[arg(long)]
        dir: PathBuf,
    },
    /// Stop everything and remove the folder.
    Down {
        /// The devnet's folder.
        #[arg(long)]
        dir: PathBuf,
    },
    /// See it work: files in, a node killed, files out, proven.
    Demo {
        /// Files to store; generated blocks if none.
        files: Vec<PathBuf>,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct NodeOf {
    /// The node, such as data-2.
    pub(crate) node: String,
    /// The devnet's folder.
    #[arg(long)]
    pub(crate) dir: PathBuf,
}

/// The binary that the nodes run: this one.
fn binary() -> Result<PathBuf, Failure> {
    std::env::current_exe().map_err(|e| Failure::local("cannot determine the path of this executable", &e))
}

pub(crate) async fn run(context: &Context, command: DevnetCommand) -> Result<(), Failure> {
    match command {
        DevnetCommand::Up {
            dir,
            metadata,
            data,
            validators,
            segment_blocks,
            snapshot_blocks,
            archive_bound,
            zones,
            disk_bytes,
            condemned_grace,
            upload_grace,
            down_grace,
            scrub_pass,
            certificate_life,
            feature_level,
            schemes,
            pgs,
            ip,
            in_process,
            detach,
        } => {
            let options = UpOptions {
                metadata,
                data,
                validators,
                zones,
                settings: Settings {
                    max_bytes: disk_bytes,
                    condemned_grace,
                    upload_grace,
                    down_grace,
                    scrub_pass,
                    certificate_life,
                    first_feature_level: feature_level,
                    segment_blocks,
                    snapshot_blocks,
                    archive_bound,
                    ..Settings::default()
                },
                schemes,
                pg_bits: pgs,
                ip,
                detach,
            };
            if in_process { up_in_process(&dir, &options).await } else { up(&dir, &options).await }
        }
        DevnetCommand::Kill(node) => Ok(Devnet::open(&node.dir, &binary()?)?.kill(&node.node)?),
        DevnetCommand::Stop(node) => Ok(Devnet::open(&node.dir, &binary()?)?.stop(&node.node)?),
        DevnetCommand::Start { node, wipe } => {
            Ok(Devnet::open(&node.dir, &binary()?)?.start(&node.node, wipe).await?)
        }
        DevnetCommand::Status { dir } => {
            let nodes = Devnet::open(&dir, &binary()?)?.nodes();
            context.format.print(&nodes, |nodes| {
                table(&["node", "role", "address", "http", "pid", "running"], nodes.iter().map(row))
            })
        }
        DevnetCommand::Down { dir } => Ok(Devnet::open(&dir, &binary()?)?.down()?),
        DevnetCommand::Demo { files } => {
            let folder = std::env::temp_dir().join(format!("wmall-demo-{}", std::process::id()));
            let mut say = |text: &str| {
                let _ = line(text);
            };
            Ok(demo::run(&folder, &binary()?, &files, &mut say).await?)
        }
    }
}

fn row(node: &NodeView) -> Vec<String> {
    let entry = &node.entry;
    let role = match &entry.kind {
        NodeKind::MetadataNode { .. } => "metadata".to_string(),
        NodeKind::DataNode { zone } => format!("data in {zone}"),
        NodeKind::Validator { rpc } => format!("validator, RPC at {rpc}"),
    };
    let running = if node.running { "yes" } else { "no" };
    let (address, http) = (entry.address.to_string(), entry.ops.to_string());
    vec![entry.name.to_string(), role, address, http, entry.pid.to_string(), running.into()]
}

async fn up(dir: &Path, options: &UpOptions) -> Result<(), Failure> {
    let devnet = Devnet::up(dir, &binary()?, options).await?;
    let said = announce(&devnet.layout().client());
    if options.detach {
        said?;
        return line(&format!("`wmall devnet down --dir {}` stops it and deletes its data", dir.display()));
    }
    // Without anybody who reads this it ends as it would by Ctrl-C.
    let said = said.and_then(|()| line("press Ctrl-C to stop it and delete its data"));
    if said.is_ok() {
        wait_for_signal().await?;
    }
    devnet.down()?;
    said
}

async fn up_in_process(dir: &Path, options: &UpOptions) -> Result<(), Failure> {
    let cluster = InProcess::up(dir, options).await?;
    announce(&cluster.layout().client())?;
    line("press Ctrl-C to stop it; its directory is kept")?;
    wait_for_signal().await?;
    cluster.down().await;
    Ok(())
}

fn announce(client: &Path) -> Result<(), Failure> {
    line(&format!("the cluster is up: wmall --config {} status", client.display()))
}

async fn wait_for_signal() -> Result<(), Failure> {
    let shutdown = Shutdown::new();
    shutdown.on_signals().map_err(|e| Failure::local("cannot install signal handlers", &e))?;
    shutdown.requested().await;
    Ok(())
}
