//! `node`, `disk` and `pg`: places, and how safe what is in them is.

use clap::Subcommand;
use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::grade::{Grade, GradesOf, GradesView};
use wmall_proto::job::Operation;
use wmall_proto::node_or_disk::NodeOrDisk;
use wmall_proto::status::DiskStatus;
use wmall_proto::{DiskId, NodeName, PgId, PgRow, PoolId, PoolName, RpcError};

use super::drain::{self, DrainArgs};
use super::identity::{self, RoleName, TokenCommand};
use super::process;
use crate::cmd::consent::{self, Consent};
use crate::cmd::context::Context;
use crate::cmd::parse::{parse_duration, parse_setting};
use crate::cmd::render::{disks, fetch_status, grades, nodes, now_and_without};
use crate::exit::Failure;
use crate::output::table;

#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// All data nodes.
    Ls,
    /// One data node with its disks, and what would be in danger without it.
    Show {
        /// Its name.
        name: NodeName,
    },
    /// Whether nodes and validators may be stopped, all at once: exit code 5 if something could not be
    /// read or written without them, and those that are down already.
    OkToStop {
        /// Their names.
        #[arg(required = true)]
        names: Vec<NodeName>,
    },
    /// Have a data node emptied: its pieces move elsewhere, and it gets no new ones.
    Drain {
        /// Its name.
        name: NodeName,
        #[command(flatten)]
        args: DrainArgs,
    },
    /// Let a data node keep what it has, and take new pieces.
    Undrain {
        /// Its name.
        name: NodeName,
    },
    /// Announce that a data node will be down: its silence causes no repairs, but for chunks that the next
    /// loss would lose. Refused if chunks could not be read without it.
    Maintenance {
        /// Its name.
        name: NodeName,
        /// For so long.
        #[arg(long = "for", value_parser = parse_duration, value_name = "TIME", default_value = "1h")]
        time: std::time::Duration,
        /// It is over.
        #[arg(long, conflicts_with_all = ["time", "force"])]
        end: bool,
        /// Although chunks could not be read meanwhile.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        consent: Consent,
    },
    /// Change settings of a metadata or data node that runs. They last until it ends, or reads its file again
    /// at SIGHUP.
    Set {
        /// Its name.
        name: NodeName,
        /// Such as `log.filter=wmall_data_node=debug,info`, or `repair.slots_to_disk=16` of metadata nodes.
        #[arg(required = true, value_name = "KEY=VALUE", value_parser = parse_setting)]
        settings: Vec<(String, String)>,
    },
    /// Tokens, with which new nodes and users join.
    #[command(subcommand)]
    Token(TokenCommand),
    /// Have everybody refuse the certificates that somebody has now.
    Revoke {
        /// The holder's name.
        name: NodeName,
        /// Their role: for a name that is known in several, or in none since its certificate was issued
        /// offline. [default: found by the name]
        #[arg(long, value_enum)]
        role: Option<RoleName>,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum DiskCommand {
    /// All disks. One is added by naming it in its node's configuration: `wmall data-node init`, and a
    /// restart.
    Ls,
    /// One disk, and what would be in danger without its node.
    Show {
        /// NODE/DISK.
        disk: NodeOrDisk,
    },
    /// Have a disk emptied: its pieces move elsewhere, and it gets no new ones.
    Drain {
        /// NODE/DISK.
        disk: NodeOrDisk,
        #[command(flatten)]
        args: DrainArgs,
    },
    /// Let a disk keep what it has, and take new pieces.
    Undrain {
        /// NODE/DISK.
        disk: NodeOrDisk,
    },
    /// Have a disk emptied into another one.
    Replace {
        /// NODE/DISK that goes.
        old: NodeOrDisk,
        /// NODE/DISK that takes over, as large or larger.
        #[arg(long)]
        with: NodeOrDisk,
        #[command(flatten)]
        args: DrainArgs,
    },
    /// Let a disk out of quarantine. Its pieces count once they have been read and checked.
    Release {
        /// NODE/DISK.
        disk: NodeOrDisk,
    },
    /// Forget a disk that is empty and will not come back.
    Rm {
        /// NODE/DISK.
        disk: NodeOrDisk,
        #[command(flatten)]
        consent: Consent,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum PgCommand {
    /// The placement groups of a pool: their rows and grades. Only those that are not stable, unless all are
    /// wanted.
    Ls {
        /// The pool.
        pool: PoolName,
        /// Stable ones too.
        #[arg(long)]
        all: bool,
    },
    /// One placement group.
    Show {
        /// The pool.
        pool: PoolName,
        /// Its number.
        number: u32,
    },
}

/// A place with the grades of what is in it.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Graded<T> {
    #[serde(flatten)]
    place: T,
    grades: GradesView,
}

/// The effect of an act that was not done.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Would {
    would: String,
}

pub(crate) async fn node(context: &Context, command: NodeCommand) -> Result<(), Failure> {
    match command {
        NodeCommand::Token(command) => identity::token(context, command).await,
        NodeCommand::Drain { name, args } => drain::drain(context, NodeOrDisk::node(name), args).await,
        NodeCommand::Undrain { name } => drain::undrain(context, NodeOrDisk::node(name)).await,
        NodeCommand::Maintenance { name, time, end, force, consent } => {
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
            operate(context, Operation::Maintenance { node: name, for_ms, force }, Some((consent, what)))
                .await
        }
        NodeCommand::Set { name, settings } => process::set(context, name, settings).await,
        NodeCommand::Revoke { name, role } => identity::revoke(context, name, role.map(Into::into)).await,
        NodeCommand::Ls => context.format.print(&fetch_status(context).await?.nodes, |all| nodes(all)),
        NodeCommand::OkToStop { names } => process::ok_to_stop(context, names).await,
        NodeCommand::Show { name } => {
            let store = context.connect().await?;
            let status = store.status().await?;
            let found = status.nodes.into_iter().find(|n| n.name == name);
            let missing = || RpcError::not_found(format!("data node named {name}")).hint("`wmall node ls`");
            let place = found.ok_or_else(missing)?;
            let grades = store.grades(GradesOf::Node(name)).await?;
            store.close().await;
            context.format.print(&Graded { place, grades }, |shown| {
                let node = std::slice::from_ref(&shown.place);
                format!("{}\n\n{}\n\n{}", nodes(node), disks(node), now_and_without(&shown.grades))
            })
        }
    }
}

/// Has something done that has no figures of its own; if it is said what that is, only with consent.
async fn operate(
    context: &Context,
    operation: Operation,
    what: Option<(Consent, String)>,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    let given = match &what {
        Some((consent, what)) => consent::given(*consent, &store, &operation, what).await?,
        None => true,
    };
    if given {
        store.operate(operation).await?;
    } else if let Some((_, what)) = what {
        context.format.print(&Would { would: what }, |w| {
            format!("dry run, nothing was changed; the effect would be: {}", w.would)
        })?;
    }
    store.close().await;
    Ok(())
}

pub(crate) async fn disk(context: &Context, command: DiskCommand) -> Result<(), Failure> {
    match command {
        DiskCommand::Ls => context.format.print(&fetch_status(context).await?.nodes, |all| disks(all)),
        DiskCommand::Show { disk } => {
            let store = context.connect().await?;
            let mut status = store.status().await?;
            status.nodes.retain(|n| n.name == disk.node);
            let is_it = |d: &DiskStatus| disk.disk.as_ref().is_some_and(|name| d.name == name.as_str());
            status.nodes.iter_mut().for_each(|n| n.disks.retain(&is_it));
            let found = status.nodes.into_iter().find(|n| !n.disks.is_empty());
            let missing = || RpcError::not_found(format!("disk {disk}")).hint("`wmall disk ls`");
            let place = found.ok_or_else(missing)?;
            let grades = store.grades(GradesOf::Disk(place.disks[0].id)).await?;
            store.close().await;
            context.format.print(&Graded { place, grades }, |shown| {
                format!("{}\n\n{}", disks(std::slice::from_ref(&shown.place)), now_and_without(&shown.grades))
            })
        }
        DiskCommand::Drain { disk, args } => drain::drain(context, disk, args).await,
        DiskCommand::Undrain { disk } => drain::undrain(context, disk).await,
        DiskCommand::Replace { old, with, args } => drain::replace(context, (old, with), args).await,
        DiskCommand::Release { disk } => operate(context, Operation::Release(disk), None).await,
        DiskCommand::Rm { disk, consent } => {
            let what = format!(
                "{disk} is empty and would be removed from the cluster map; it could return only as a \
                     new disk"
            );
            operate(context, Operation::Forget(disk), Some((consent, what))).await
        }
    }
}

/// A placement group, its row and its grades.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Group {
    pool: PoolId,
    number: u32,
    row: PgRow,
    grades: GradesView,
}

pub(crate) async fn pg(context: &Context, command: PgCommand) -> Result<(), Failure> {
    let store = context.connect().await?;
    let (name, wanted, all) = match command {
        PgCommand::Ls { pool, all } => (pool, None, all),
        PgCommand::Show { pool, number } => (pool, Some(number), true),
    };
    let topology = store.current_topology().await?;
    let missing = || RpcError::not_found(format!("pool named {name}")).hint("`wmall pool ls`");
    let table_of = topology.pools.values().find(|t| t.pool.name == name).ok_or_else(missing)?;
    let pool = table_of.pool.id;
    let beyond = || RpcError::not_found(format!("placement group of pool {name}")).hint("`wmall pg ls`");
    if wanted.is_some_and(|n| n as usize >= table_of.rows.len()) {
        return Err(beyond().into());
    }
    let graded = match wanted {
        Some(number) => vec![(number, store.grades(GradesOf::Group(pool, PgId(number))).await?)],
        None => (0..).zip(store.group_grades(pool).await?).collect(),
    };
    store.close().await;
    let group = |(number, grades): (u32, GradesView)| {
        let row = table_of.rows.get(number as usize)?.clone();
        (all || grades.now.worst() > Grade::Stable).then_some(Group { pool, number, row, grades })
    };
    let groups: Vec<Group> = graded.into_iter().filter_map(group).collect();
    context.format.print(&groups, |groups| {
        let place = |disk: &DiskId| {
            let info = topology.disks.get(disk);
            info.map_or_else(|| disk.to_string(), |d| format!("{}/{}", d.node, d.name))
        };
        let row = |g: &Group| {
            let moving = g.row.sources.iter().flatten().count();
            let dirty = g.row.dirty_at.iter().flatten().count();
            vec![
                g.number.to_string(),
                g.row.version.to_string(),
                g.row.slots.iter().map(place).collect::<Vec<_>>().join(" "),
                moving.to_string(),
                dirty.to_string(),
                grades(&g.grades.now),
                grades(&g.grades.without),
            ]
        };
        let columns = ["group", "row", "slots", "moving", "dirty", "now", "without the worst node"];
        table(&columns, groups.iter().map(row))
    })
}
