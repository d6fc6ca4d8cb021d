//! `wmall data-node attach` and `wmall data-node detach`.

use std::path::PathBuf;

use clap::Subcommand;
use wmall_data_node::attach::{
    AttachError, AttachOptions, attach_disk, detach_disk, prepare_disk, remove_disk,
};
use wmall_proto::{ErrorCode, NodeName};

use super::join::DataJoinArgs;
use super::node_config::load_data_node_config;
use super::role::{RoleCommand, run_data_node_command};
use crate::cmd::context::Context;
use crate::cmd::parse::parse_bytes;
use crate::exit::Failure;
use crate::output::{format_bytes, line};

#[derive(Debug, Subcommand)]
#[expect(clippy::large_enum_variant, reason = "there is one value per process")]
pub(crate) enum DataNodeCommand {
    #[command(flatten)]
    Role(RoleCommand<DataJoinArgs>),
    /// Add, remount or replace a disk, while the node runs.
    ///
    /// Run this on the node's machine, as root or as the node's user. A new disk is formatted and added to the
    /// configuration. A known disk is opened again, for example after it failed or was unmounted.
    Attach {
        /// Name of the disk on this node, such as disk-2.
        disk: NodeName,
        /// Directory of the disk, normally the mount point of its own file system. [default: the configured one]
        #[arg(long, value_name = "DIR")]
        path: Option<PathBuf>,
        /// Maximum space that a new disk may use, such as 500G. [default: its file system, less a reserve]
        #[arg(long, value_parser = parse_bytes, value_name = "N")]
        max_bytes: Option<u64>,
        /// Format the empty directory as the replacement for a lost disk. Its pieces are then fetched again.
        #[arg(long)]
        replace: bool,
    },
    /// Close a disk of the running node, so that it can be unmounted.
    ///
    /// The cluster treats the disk as failed until it is attached again, or removed with `wmall disk rm`.
    Detach {
        /// Name of the disk on this node.
        disk: NodeName,
        /// Also remove the disk from the configuration. Its files are not deleted.
        #[arg(long)]
        remove: bool,
    },
}

impl DataNodeCommand {
    pub(crate) fn is_run(&self) -> bool {
        matches!(self, Self::Role(command) if command.is_run())
    }
}

pub(crate) async fn run(context: &Context, command: DataNodeCommand) -> Result<(), Failure> {
    match command {
        DataNodeCommand::Role(command) => run_data_node_command(context, command).await,
        DataNodeCommand::Attach {
            disk,
            path,
            max_bytes,
            replace,
        } => {
            let path = path.map(std::path::absolute).transpose();
            let options = AttachOptions {
                name: disk,
                path: path
                    .map_err(|e| Failure::local("cannot resolve the path given with --path", &e))?,
                max_bytes,
                replace,
            };
            attach(context, &options).await
        }
        DataNodeCommand::Detach { disk, remove } => detach(context, &disk, remove).await,
    }
}

fn config_failure(error: AttachError) -> Failure {
    Failure::with_error_code("bad_config", wmall_transfer::format_error_chain(&error))
}

async fn detach(context: &Context, disk: &NodeName, remove: bool) -> Result<(), Failure> {
    let file = context.node_config_path()?;
    let config = load_data_node_config(file)?;
    let is_running = detach_disk(&config, disk).await?;
    if remove {
        remove_disk(file, disk).map_err(config_failure)?;
    }

    let node = &config.raw.name;
    line(&match (is_running, remove) {
        (_, true) => format!("removed {disk}; unregister it with `wmall disk rm {node}/{disk}`"),
        (true, false) => format!("detached {disk}; it can be unmounted"),
        (false, false) => format!("{node} does not respond, so it has no disk open"),
    })
}

async fn attach(context: &Context, options: &AttachOptions) -> Result<(), Failure> {
    let file = context.node_config_path()?;
    let config = load_data_node_config(file)?;
    if let Some(path) = &options.path {
        super::node_config::reject_format_1_disk(path)?;
    }

    let disk = prepare_disk(file, options).map_err(config_failure)?;

    // The size shows at a glance if the directory is on the wrong file system.
    let size = wmall_runtime::volume::size(&disk.path).map_or("unknown size".into(), format_bytes);
    let what = format!(
        "{} at {}, on a file system of {size}",
        disk.name,
        disk.path.display()
    );
    let attached = attach_disk(&config, &disk).await;
    let is_new = config.raw.disks.iter().all(|known| known.name != disk.name);
    if is_new
        && attached
            .as_ref()
            .is_err_and(|error| error.code == ErrorCode::PreconditionFailed)
    {
        remove_disk(file, &disk.name).map_err(config_failure)?;
    }

    line(&match attached? {
        true => format!("attached {what}"),
        false => format!(
            "prepared {what}; {} does not respond, and will open it when it starts",
            config.raw.name
        ),
    })
}
