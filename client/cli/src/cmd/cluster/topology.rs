//! `wmall node`, `wmall disk` and `wmall pg`: inspect and manage nodes, disks and placement groups, and show
//! the redundancy of their chunks.

mod placement_groups;

use clap::Subcommand;
use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::grade::{GradesOf, GradesView};
use wmall_proto::job::Operation;
use wmall_proto::node_or_disk::NodeOrDisk;
use wmall_proto::status::DiskStatus;
use wmall_proto::{NodeName, RpcError};

pub(crate) use self::placement_groups::{
    Group, PlacementGroupCommand, run_placement_group_command,
};
use super::drain::{self, DrainArgs};
use super::identity::{self, RoleName, TokenCommand};
use super::process;
use crate::cmd::consent::{self, ConfirmationArgs};
use crate::cmd::context::Context;
#[cfg(feature = "business")]
use crate::cmd::equity::storage::{self, RewardCommand};
use crate::cmd::parse::{parse_duration, parse_setting};
use crate::cmd::render::{disk_table, fetch_status, format_grades_view, node_table};
use crate::exit::Failure;

#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// List the data nodes.
    Ls,
    /// Show a data node, its disks, and how losing it would affect redundancy.
    Show {
        /// Name of the data node.
        name: NodeName,
    },
    /// Check whether nodes, gateways, followers or validators can safely be stopped together.
    ///
    /// Exits with 5 if data could not be read or written without them, taking into account the nodes that are
    /// already down.
    OkToStop {
        /// Names of the data nodes, metadata nodes, gateways, followers or validators to stop.
        #[arg(required = true)]
        names: Vec<NodeName>,
    },
    /// Move all data off a data node, and place no new data on it.
    Drain {
        /// Name of the data node to drain.
        name: NodeName,
        #[command(flatten)]
        args: DrainArgs,
    },
    /// Cancel a drain: the data node keeps its remaining data and accepts new data.
    Undrain {
        /// Name of the data node.
        name: NodeName,
    },
    /// Remove a data node for good: move its data elsewhere, revoke its certificate, and forget its disks.
    ///
    /// If the command is interrupted, the data keeps moving. Run it again to finish.
    Rm {
        /// Name of the data node.
        name: NodeName,
        #[command(flatten)]
        consent: ConfirmationArgs,
    },
    /// Announce planned downtime of a data node, to avoid needless repairs.
    ///
    /// While the node is down, only chunks that one more failure would lose are repaired. Rejected if some
    /// chunks would be unreadable without the node.
    Maintenance {
        /// Name of the data node.
        name: NodeName,
        /// Duration of the maintenance, such as 2h.
        #[arg(long = "for", value_parser = parse_duration, value_name = "TIME", default_value = "1h")]
        time: std::time::Duration,
        /// End the maintenance now.
        #[arg(long, conflicts_with_all = ["time", "force"])]
        end: bool,
        /// Start the maintenance even if some chunks would be unreadable while the node is down.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        consent: ConfirmationArgs,
    },
    /// Change settings of a running node or validator.
    ///
    /// The changes last until the process exits or rereads its configuration file on SIGHUP.
    Set {
        /// Name of the metadata node, data node or validator.
        name: NodeName,
        /// Settings to change, such as `log.filter=wmall_data_node=debug,info` or, on a metadata node,
        /// `repair.slots_to_disk=16`.
        #[arg(required = true, value_name = "KEY=VALUE", value_parser = parse_setting)]
        settings: Vec<(String, String)>,
    },
    #[cfg(feature = "business")]
    #[command(flatten)]
    Rewards(RewardCommand),
    /// Manage the tokens with which new nodes and users join.
    #[command(subcommand)]
    Token(TokenCommand),
    /// Revoke all current certificates of a node or user.
    Revoke {
        /// Name of the node or user.
        name: NodeName,
        /// Role of the node or user. Required if the name is used in several roles, or is unknown to the
        /// cluster because its certificate was issued offline. [default: looked up by name]
        #[arg(long, value_enum)]
        role: Option<RoleName>,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum DiskCommand {
    /// List the disks of all data nodes.
    ///
    /// To add a disk, run `wmall data-node attach` on its node's machine.
    Ls,
    /// Show a disk, and how losing its node would affect redundancy.
    Show {
        /// Disk to show, as NODE/DISK.
        disk: NodeOrDisk,
    },
    /// Move all data off a disk, and place no new data on it.
    Drain {
        /// Disk to drain, as NODE/DISK.
        disk: NodeOrDisk,
        #[command(flatten)]
        args: DrainArgs,
    },
    /// Cancel a drain: the disk keeps its remaining data and accepts new data.
    Undrain {
        /// Disk to stop draining, as NODE/DISK.
        disk: NodeOrDisk,
    },
    /// Move all data from one disk to a replacement disk.
    Replace {
        /// Disk to replace, as NODE/DISK.
        old: NodeOrDisk,
        /// Replacement disk, as NODE/DISK. It must be at least as large as the old disk.
        #[arg(long)]
        with: NodeOrDisk,
        #[command(flatten)]
        args: DrainArgs,
    },
    /// Release a disk from quarantine.
    ///
    /// Its pieces count towards redundancy again once they have been read and verified.
    Release {
        /// Disk to release, as NODE/DISK.
        disk: NodeOrDisk,
    },
    /// Permanently remove an empty disk from the cluster map.
    Rm {
        /// Disk to remove, as NODE/DISK.
        disk: NodeOrDisk,
        #[command(flatten)]
        consent: ConfirmationArgs,
    },
}

/// A node or disk, with a summary of the chunks stored on it by grade: how much redundancy they
/// have left.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Graded<T> {
    #[serde(flatten)]
    place: T,
    grades: GradesView,
}

/// Result of a dry run: what the operation would do.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Would {
    would: String,
}

pub(crate) async fn run_node_command(
    context: &Context,
    command: NodeCommand,
) -> Result<(), Failure> {
    match command {
        #[cfg(feature = "business")]
        NodeCommand::Rewards(command) => {
            storage::run(context, &context.chain_client()?, command).await
        }
        NodeCommand::Token(command) => identity::run_token_command(context, command).await,
        NodeCommand::Drain { name, args } => {
            drain::drain_node_or_disk(context, NodeOrDisk::node(name), args).await
        }
        NodeCommand::Rm { name, consent } => drain::remove_node(context, name, consent).await,
        NodeCommand::Undrain { name } => drain::undrain(context, NodeOrDisk::node(name)).await,
        NodeCommand::Maintenance {
            name,
            time,
            end,
            force,
            consent,
        } => {
            let for_ms = (!end).then_some(time.as_millis() as u64);
            let what = match end {
                true => format!(
                    "maintenance of {name} ends: from now on it counts as failed if it does not respond"
                ),
                false => format!(
                    "{name} is in maintenance and may be down for {}",
                    humantime::format_duration(time)
                ),
            };
            confirm_and_run_operation(
                context,
                Operation::Maintenance {
                    node: name,
                    for_ms,
                    force,
                },
                Some((consent, what)),
            )
            .await
        }
        NodeCommand::Set { name, settings } => {
            process::change_node_settings(context, name, settings).await
        }
        NodeCommand::Revoke { name, role } => {
            identity::revoke_identity(context, name, role.map(Into::into)).await
        }
        NodeCommand::Ls => context
            .format
            .print(&fetch_status(context).await?.nodes, |all| node_table(all)),
        NodeCommand::OkToStop { names } => process::check_nodes_ok_to_stop(context, names).await,
        NodeCommand::Show { name } => {
            let store = context.connect().await?;
            let status = store.status().await?;
            let found = status.nodes.into_iter().find(|n| n.name == name);
            let missing =
                || RpcError::not_found(format!("data node named {name}")).hint("`wmall node ls`");
            let place = found.ok_or_else(missing)?;
            let grades = store.grades(GradesOf::Node(name)).await?;
            store.close().await;

            context.format.print(&Graded { place, grades }, |shown| {
                let node = std::slice::from_ref(&shown.place);
                format!(
                    "{}\n\n{}\n\n{}",
                    node_table(node),
                    disk_table(node),
                    format_grades_view(&shown.grades)
                )
            })
        }
    }
}

/// Runs an operation that has no result to print. If `what` is given, honours `--dry-run` and asks for
/// confirmation with that description.
async fn confirm_and_run_operation(
    context: &Context,
    operation: Operation,
    what: Option<(ConfirmationArgs, String)>,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    let given = match &what {
        Some((consent, what)) => {
            consent::should_proceed(*consent, &store, &operation, what).await?
        }
        None => true,
    };

    if given {
        store.operate(operation).await?;
    } else if let Some((_, what)) = what {
        context.format.print(&Would { would: what }, |w| {
            format!(
                "dry run, nothing was changed; the effect would be: {}",
                w.would
            )
        })?;
    }

    store.close().await;
    Ok(())
}

pub(crate) async fn run_disk_command(
    context: &Context,
    command: DiskCommand,
) -> Result<(), Failure> {
    match command {
        DiskCommand::Ls => context
            .format
            .print(&fetch_status(context).await?.nodes, |all| disk_table(all)),
        DiskCommand::Show { disk } => {
            let store = context.connect().await?;
            let mut status = store.status().await?;
            status.nodes.retain(|n| n.name == disk.node);

            let is_requested = |d: &DiskStatus| {
                disk.disk
                    .as_ref()
                    .is_some_and(|name| d.name == name.as_str())
            };
            status
                .nodes
                .iter_mut()
                .for_each(|n| n.disks.retain(&is_requested));
            let found = status.nodes.into_iter().find(|n| !n.disks.is_empty());
            let missing = || RpcError::not_found(format!("disk {disk}")).hint("`wmall disk ls`");
            let place = found.ok_or_else(missing)?;

            let grades = store.grades(GradesOf::Disk(place.disks[0].id)).await?;
            store.close().await;

            context.format.print(&Graded { place, grades }, |shown| {
                format!(
                    "{}\n\n{}",
                    disk_table(std::slice::from_ref(&shown.place)),
                    format_grades_view(&shown.grades)
                )
            })
        }
        DiskCommand::Drain { disk, args } => drain::drain_node_or_disk(context, disk, args).await,
        DiskCommand::Undrain { disk } => drain::undrain(context, disk).await,
        DiskCommand::Replace { old, with, args } => {
            drain::replace_node_or_disk(context, old, with, args).await
        }
        DiskCommand::Release { disk } => {
            confirm_and_run_operation(context, Operation::Release(disk), None).await
        }
        DiskCommand::Rm { disk, consent } => {
            let what = format!(
                "{disk} is empty and would be removed from the cluster map; it could return only as a \
                     new disk"
            );
            confirm_and_run_operation(context, Operation::Forget(disk), Some((consent, what))).await
        }
    }
}
