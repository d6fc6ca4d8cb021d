//! Words for a cluster on this machine.

use std::path::PathBuf;

use clap::Subcommand;
use wmall_proto::Scheme;

use super::parse::{parse_bytes, parse_duration, parse_groups};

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
