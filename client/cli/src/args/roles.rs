//! Words that set up a cluster and run its processes.

use std::path::PathBuf;

use clap::Subcommand;
use wmall_proto::MetadataAddress;

use super::parse::parse_bytes;
use super::{ClusterIssueArgs, ValidatorInitArgs};

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Make the CA, an identity and a configuration for each first node, and those of the first users.
    Init {
        /// The folder; keep its `ca` part safe, and off the nodes.
        #[arg(long)]
        dir: PathBuf,
        /// A metadata node, as NAME=HOST:PORT; 1, 3 or 5 of them.
        #[arg(long = "metadata", required = true, value_name = "NAME=HOST:PORT")]
        metadata: Vec<MetadataAddress>,
        /// A data node, as NAME=HOST:PORT@ZONE.
        #[arg(long = "data", value_name = "NAME=HOST:PORT@ZONE")]
        data: Vec<String>,
        /// The most bytes that each data node's disk may use.
        #[arg(long, value_parser = parse_bytes, default_value = "64G", value_name = "N")]
        disk_bytes: u64,
    },
    /// Issue a certificate by hand, with the CA's folder: for who can't renew theirs any more.
    Issue(ClusterIssueArgs),
}

#[derive(Debug, Subcommand)]
pub(crate) enum RoleCommand<J: clap::Args> {
    /// Make the node's folders, once; with --join, its identity and configuration too.
    Init(J),
    /// Run the node.
    Run {
        /// Stop when standard input ends, that is with the process that started this one.
        #[arg(long, hide = true)]
        exit_with_parent: bool,
    },
    /// Read the configuration and say what is wrong with it.
    CheckConfig,
    /// Print every setting in effect, and its source: the file, the environment, or the default.
    ShowConfig,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ValidatorCommand {
    #[command(flatten)]
    Role(RoleCommand<ValidatorInitArgs>),
    /// Take a snapshot of the last state that a quorum has signed. A validator that runs goes on meanwhile.
    Snapshot,
    /// Let a stopped validator vote again after too many validators have lost their votes.
    ///
    /// Every member runs this with the same height. See CHAIN_STOPPED in docs/runbook.md.
    Resume {
        /// The last final block, as `wmall chain status` shows it for every validator.
        #[arg(long)]
        height: u64,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Print every setting in effect.
    Show {
        /// With the source of each: the file, the environment, or the default.
        #[arg(long)]
        origin: bool,
    },
}
