//! `wmall pg`: shows placement groups, their replica sets and the redundancy of their chunks.

use clap::Subcommand;
use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::grade::{Grade, GradesOf, GradesView};
use wmall_proto::{DiskId, PgId, PgRow, PoolId, PoolName, RpcError};

use crate::cmd::context::Context;
use crate::cmd::render::format_redundancy_grades;
use crate::exit::Failure;
use crate::output::format_table;

#[derive(Debug, Subcommand)]
pub(crate) enum PlacementGroupCommand {
    /// List a pool's placement groups with their disks and redundancy grades.
    ///
    /// By default, lists only the placement groups whose grade is worse than stable.
    Ls {
        /// Name of the pool.
        pool: PoolName,
        /// Include stable placement groups.
        #[arg(long)]
        all: bool,
    },
    /// Show one placement group's disks and redundancy grades.
    Show {
        /// Name of the pool.
        pool: PoolName,
        /// Number of the placement group, as shown by `wmall pg ls`.
        number: u32,
    },
}

/// A placement group with its replica set (`row`) and redundancy grades.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Group {
    pool: PoolId,
    number: u32,
    row: PgRow,
    grades: GradesView,
}

pub(crate) async fn run_placement_group_command(
    context: &Context,
    command: PlacementGroupCommand,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    let (name, wanted, all) = match command {
        PlacementGroupCommand::Ls { pool, all } => (pool, None, all),
        PlacementGroupCommand::Show { pool, number } => (pool, Some(number), true),
    };

    let topology = store.current_topology().await?;
    let missing = || RpcError::not_found(format!("pool named {name}")).hint("`wmall pool ls`");
    let pool_table = topology
        .pools
        .values()
        .find(|t| t.pool.name == name)
        .ok_or_else(missing)?;
    let pool = pool_table.pool.id;
    let no_such_group =
        || RpcError::not_found(format!("placement group of pool {name}")).hint("`wmall pg ls`");
    if wanted.is_some_and(|n| n as usize >= pool_table.rows.len()) {
        return Err(no_such_group().into());
    }

    let graded = match wanted {
        Some(number) => vec![(
            number,
            store.grades(GradesOf::Group(pool, PgId(number))).await?,
        )],
        None => (0..).zip(store.group_grades(pool).await?).collect(),
    };
    store.close().await;

    let group = |(number, grades): (u32, GradesView)| {
        let row = pool_table.rows.get(number as usize)?.clone();
        (all || grades.now.worst() > Grade::Stable).then_some(Group {
            pool,
            number,
            row,
            grades,
        })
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
                format_redundancy_grades(&g.grades.now),
                format_redundancy_grades(&g.grades.without),
            ]
        };

        let columns = [
            "group",
            "row",
            "slots",
            "moving",
            "dirty",
            "now",
            "without the worst node",
        ];
        format_table(&columns, groups.iter().map(row))
    })
}
