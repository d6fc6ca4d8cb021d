//! `wmall devnet`: creates and controls a local development cluster.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use wmall_devnet::{
    Devnet, InProcess, MAX_MERCHANTS, NodeKind, NodeView, Settings, UpOptions, demo,
};
use wmall_ledger::NEWEST_PROTOCOL;
use wmall_proto::Scheme;
use wmall_runtime::Shutdown;

use crate::builds::Feature;
#[cfg(feature = "ledger")]
use crate::cmd::chain::party::{PartyArgs, add_party};
use crate::cmd::context::Context;
use crate::cmd::parse::{parse_bytes, parse_duration, parse_pg_count_log2};
use crate::exit::Failure;
use crate::output::{format_table, line};

#[derive(Debug, Subcommand)]
pub(crate) enum DevnetCommand {
    /// Create a local cluster and start it.
    Up {
        /// Directory for the devnet's configuration and data.
        #[arg(long)]
        dir: PathBuf,
        /// Number of metadata nodes.
        #[arg(long, default_value_t = 3)]
        metadata: u32,
        /// Number of data nodes.
        #[arg(long, default_value_t = 5)]
        data: u32,
        /// Number of validators: 4 to 21, or 0 for no chain.
        #[arg(long, default_value_t = 0)]
        validators: u32,
        /// Also start an S3 and HTTP gateway, or N of them, and write its endpoint and a key to gateway.env.
        #[arg(long, num_args = 0..=1, default_value_t = 0, default_missing_value = "1", value_name = "N", conflicts_with = "in_process")]
        gateway: u32,
        /// Also start the chain's explorer, and write its URL to explorer.url.
        #[arg(long, conflicts_with = "in_process")]
        explorer: bool,
        /// Number of blocks per segment of the chain's archive, or 0 for a chain without an archive.
        #[arg(long, default_value_t = 10_000, value_name = "N")]
        segment_blocks: u64,
        /// Number of blocks between snapshots of the chain's state.
        #[arg(long, default_value_t = 50_000, value_name = "N")]
        snapshot_blocks: u64,
        /// Maximum number of blocks by which the chain may run ahead of its archive.
        #[arg(long, default_value_t = 1000, value_name = "N")]
        archive_bound: u64,
        /// Protocol version that the chain starts with. Choose an older one to rehearse an upgrade.
        #[arg(long, default_value_t = NEWEST_PROTOCOL, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=i64::from(NEWEST_PROTOCOL)))]
        protocol: u16,
        /// Set up POINT, a payment gateway, an arbiter and N merchants, with their keys under accounts/.
        #[arg(long, default_value_t = 0, value_name = "N", conflicts_with = "in_process", value_parser = clap::value_parser!(u8).range(..=i64::from(MAX_MERCHANTS)))]
        merchants: u8,
        /// Length of a settlement period, and of its dispute window. [default: 30 days, and 3 days]
        #[arg(long, value_parser = parse_duration, value_name = "TIME")]
        settlement_period: Option<std::time::Duration>,
        /// Create and list WMALL, give each merchant a million, and shorten auctions, votes and periods to seconds.
        #[arg(long)]
        equity: bool,
        /// Number of channels beside the main chain, each with its own validators and a sealed archive.
        #[arg(long, default_value_t = 0, value_name = "N", conflicts_with = "in_process", value_parser = clap::value_parser!(u8).range(..=4))]
        channels: u8,
        /// Number of zones to spread the data nodes over. [default: one zone per node]
        #[arg(long)]
        zones: Option<u32>,
        /// Maximum space that each disk may use, such as 500M or 8G.
        #[arg(long, value_parser = parse_bytes, default_value = "8G", value_name = "N")]
        disk_bytes: u64,
        /// How long unreferenced chunks are kept before they are deleted.
        #[arg(long, value_parser = parse_duration, default_value = "10min", value_name = "TIME")]
        condemned_grace: std::time::Duration,
        /// Time within which an upload must commit.
        #[arg(long, value_parser = parse_duration, default_value = "1day", value_name = "TIME")]
        upload_grace: std::time::Duration,
        /// How long a data node may be unresponsive before it is marked down and its data is re-replicated.
        #[arg(long, value_parser = parse_duration, default_value = "10min", value_name = "TIME")]
        down_grace: std::time::Duration,
        /// Time in which each data node scrubs (rereads and verifies) all of its data once.
        #[arg(long, value_parser = parse_duration, default_value = "14days", value_name = "TIME")]
        scrub_pass: std::time::Duration,
        /// Validity period of the certificates that the running cluster issues.
        #[arg(long, value_parser = parse_duration, default_value = "30days", value_name = "TIME")]
        certificate_life: std::time::Duration,
        /// Initial feature level of the cluster. [default: the newest]
        #[arg(long, value_name = "N")]
        feature_level: Option<u32>,
        /// Create a pool with this redundancy scheme. Repeatable. [default: 3x, and also rs:4+2 with six or
        /// more data nodes]
        #[arg(long = "scheme", value_name = "SCHEME")]
        schemes: Vec<Scheme>,
        /// Number of placement groups in each pool, a power of two.
        #[arg(long, value_parser = parse_pg_count_log2, default_value = "1024", value_name = "N")]
        pgs: u8,
        /// Local IP address that all nodes listen on. Without --production, the validators' RPC stays on loopback.
        #[arg(
            long,
            default_value = "127.0.0.1",
            value_name = "IP",
            env = "WMALL_DEVNET_IP"
        )]
        ip: std::net::IpAddr,
        /// Run all nodes inside this process, in the foreground.
        #[arg(long, conflicts_with = "detach")]
        in_process: bool,
        /// Return once the cluster is up and leave it running. Stop it with `wmall devnet down`.
        #[arg(long)]
        detach: bool,
        /// Use a consortium's settings: a restricted chain, TLS, and in DIR/parties one directory per party with its own key
        /// and least-privileged token. Implies 4 validators.
        #[arg(long, conflicts_with = "in_process")]
        production: bool,
    },
    /// Kill a node with SIGKILL, to simulate a crash.
    Kill(DevnetNodeArgs),
    /// Stop a node gracefully.
    Stop(DevnetNodeArgs),
    /// Restart a stopped or killed node.
    Start {
        #[command(flatten)]
        node: DevnetNodeArgs,
        /// Delete the node's data first. A data node starts with an empty disk, and a metadata node joins as
        /// a new member. A validator keeps only its key, and does not vote until it has rejoined.
        #[arg(long)]
        wipe: bool,
    },
    /// List the devnet's nodes and whether they are running.
    Status {
        /// Directory of the devnet, as given to `devnet up`.
        #[arg(long)]
        dir: PathBuf,
    },
    /// Stop all nodes and delete the devnet's data and configuration.
    Down {
        /// Directory of the devnet, as given to `devnet up`.
        #[arg(long)]
        dir: PathBuf,
    },
    /// Run a demo that stores files, kills a node, then reads the files back and verifies them.
    Demo {
        /// Files to store. If none are given, sample blocks are generated.
        files: Vec<PathBuf>,
    },
    /// Add a party to a production devnet: a directory with its key, its token and its client.toml.
    #[command(after_help = "wmall devnet party alice --dir net")]
    #[cfg(feature = "ledger")]
    Party(PartyArgs),
}

#[derive(Debug, clap::Args)]
pub(crate) struct DevnetNodeArgs {
    /// Name of the node, such as data-2.
    pub(crate) node: String,
    /// Directory of the devnet, as given to `devnet up`.
    #[arg(long)]
    pub(crate) dir: PathBuf,
}

/// Returns the path of this executable, which the devnet's nodes run.
fn current_executable() -> Result<PathBuf, Failure> {
    std::env::current_exe()
        .map_err(|e| Failure::local("cannot determine the path of this executable", &e))
}

pub(crate) async fn run(context: &Context, command: DevnetCommand) -> Result<(), Failure> {
    match command {
        DevnetCommand::Up {
            dir,
            metadata,
            data,
            validators,
            gateway,
            explorer,
            segment_blocks,
            snapshot_blocks,
            archive_bound,
            protocol,
            merchants,
            settlement_period,
            equity,
            channels,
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
            production,
        } => {
            let options = UpOptions {
                metadata,
                data,
                validators: if production && validators == 0 {
                    4
                } else {
                    validators
                },
                gateways: gateway,
                explorer,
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
                    protocol,
                    merchants,
                    settlement_period,
                    equity,
                    channels,
                    dashboard_downloads: true,
                    ..Settings::default()
                },
                schemes,
                pg_bits: pgs,
                ip,
                detach,
            };

            let has_business = merchants > 0 || equity || settlement_period.is_some();
            if options.validators > 0 || channels > 0 || has_business {
                Feature::Ledger.require("a devnet with a chain")?;
            }
            if explorer {
                Feature::Business.require("a devnet with an explorer")?;
            }

            if in_process {
                run_devnet_in_process(&dir, &options).await
            } else {
                start_devnet(&dir, &options, production).await
            }
        }
        #[cfg(feature = "ledger")]
        DevnetCommand::Party(args) => add_party(context, args),
        DevnetCommand::Kill(node) => {
            Ok(Devnet::open(&node.dir, &current_executable()?)?.kill(&node.node)?)
        }
        DevnetCommand::Stop(node) => {
            Ok(Devnet::open(&node.dir, &current_executable()?)?.stop(&node.node)?)
        }
        DevnetCommand::Start { node, wipe } => start_node(&node, wipe).await,
        DevnetCommand::Status { dir } => {
            let nodes = Devnet::open(&dir, &current_executable()?)?.nodes();
            context.format.print(&nodes, |nodes| {
                format_table(
                    &["node", "role", "address", "http", "pid", "running"],
                    nodes.iter().map(node_row),
                )
            })
        }
        DevnetCommand::Down { dir } => Ok(Devnet::open(&dir, &current_executable()?)?.down()?),
        DevnetCommand::Demo { files } => {
            if let Some(path) = files.iter().find(|path| !path.is_file()) {
                let reason = format!("{} is not a file", path.display());
                return Err(Failure::usage(reason).hint("name the files of a directory with DIR/*"));
            }

            let demo_dir = std::env::temp_dir().join(format!("wmall-demo-{}", std::process::id()));
            let mut print_line = |text: &str| {
                let _ = line(text);
            };
            Ok(demo::run(&demo_dir, &current_executable()?, &files, &mut print_line).await?)
        }
    }
}

async fn start_node(args: &DevnetNodeArgs, wipe: bool) -> Result<(), Failure> {
    let mut devnet = Devnet::open(&args.dir, &current_executable()?)?;

    // A larger build may have created the devnet. Check before `wipe` deletes data that this build cannot recreate.
    let mut entries = devnet.nodes().into_iter().map(|node| node.entry);
    if let Some(entry) = entries.find(|entry| entry.name.as_str() == args.node) {
        crate::builds::require_command(entry.kind.command())?;
    }

    Ok(devnet.start(&args.node, wipe).await?)
}

fn node_row(node: &NodeView) -> Vec<String> {
    let entry = &node.entry;
    let role = match &entry.kind {
        NodeKind::MetadataNode { .. } => "metadata".to_string(),
        NodeKind::DataNode { zone } => format!("data in {zone}"),
        NodeKind::Gateway => "gateway".into(),
        NodeKind::Explorer => "explorer".into(),
        NodeKind::Validator { rpc } => format!("validator, RPC at {rpc}"),
    };
    let running = if node.running { "yes" } else { "no" };
    let address = entry.address.to_string();
    let http = entry.ops.to_string();

    vec![
        entry.name.to_string(),
        role,
        address,
        http,
        entry.pid.to_string(),
        running.into(),
    ]
}

/// Starts a devnet of separate processes. Unless detached, waits for a signal and then deletes the
/// devnet.
async fn start_devnet(dir: &Path, options: &UpOptions, is_production: bool) -> Result<(), Failure> {
    let devnet = (if is_production {
        Devnet::up_production(dir, &current_executable()?, options).await
    } else {
        Devnet::up(dir, &current_executable()?, options).await
    })?;

    let printed = print_cluster_ready(&devnet.layout().client());
    if options.detach {
        printed?;
        return line(&format!(
            "`wmall devnet down --dir {}` stops it and deletes its data",
            dir.display()
        ));
    }

    // If stdout is closed, shut down as if Ctrl-C had been pressed.
    let printed = printed.and_then(|()| line("press Ctrl-C to stop it and delete its data"));
    if printed.is_ok() {
        wait_for_signal().await?;
    }

    devnet.down()?;
    printed
}

async fn run_devnet_in_process(dir: &Path, options: &UpOptions) -> Result<(), Failure> {
    let cluster = InProcess::up(dir, options).await?;
    print_cluster_ready(&cluster.layout().client())?;
    line("press Ctrl-C to stop it; its directory is kept")?;

    wait_for_signal().await?;
    cluster.down().await;
    Ok(())
}

fn print_cluster_ready(client: &Path) -> Result<(), Failure> {
    line(&format!(
        "the cluster is up: wmall --config {} status",
        client.display()
    ))
}

async fn wait_for_signal() -> Result<(), Failure> {
    let shutdown = Shutdown::new();
    shutdown
        .on_signals()
        .map_err(|e| Failure::local("cannot install signal handlers", &e))?;
    shutdown.requested().await;
    Ok(())
}
