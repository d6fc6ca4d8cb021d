//! Says beforehand which losses of a zone or a node would stop a pool's reads or writes.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::durability::Promised;
use wmall_proto::rpc::Ack;
use wmall_proto::topology::{NodeInfo, PoolTable};
use wmall_proto::{DiskId, PoolName, Topology};

use crate::words;

/// What a loss would stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LossEffect {
    /// Some writes fail until the nodes count as down and other disks have taken their slots.
    WritesPause,
    /// Some writes fail until nodes come back or are added.
    WritesStop,
    /// Some chunks cannot be read.
    ReadsStop,
}

/// A kind of failure domain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LossUnit {
    Node,
    Zone,
}

/// The nodes or zones whose loss, each alone, would have one effect on a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Exposure {
    pub pool: PoolName,
    pub unit: LossUnit,
    pub names: Vec<String>,
    pub effect: LossEffect,
}

impl LossUnit {
    fn name_of(self, node: &NodeInfo) -> &str {
        match self {
            Self::Node => node.name.as_str(),
            Self::Zone => node.zone.as_str(),
        }
    }
}

fn effect_of_loss(
    topology: &Topology,
    table: &PoolTable,
    unit: LossUnit,
    name: &str,
) -> Option<LossEffect> {
    let scheme = table.pool.scheme;
    let remaining = topology.disks.values().filter(|disk| {
        let node = topology.nodes.get(&disk.node);
        node.is_some_and(|node| unit.name_of(node) != name)
    });
    let disks = BTreeSet::from_iter(remaining.clone().map(|disk| disk.id));
    let receivers = remaining.filter(|disk| disk.weight > 0 && !disk.draining && disk.is_trusted());
    let nodes = BTreeSet::from_iter(receivers.map(|disk| &disk.node)).len();

    let is_left = |disk: &DiskId| disks.contains(disk);
    let affected = table
        .rows
        .iter()
        .filter(|row| !row.slots.iter().all(is_left));
    let effects = affected.filter_map(|row| {
        let left = row.slots.iter().copied().filter(is_left);
        let receipts = Promised::count(topology, row, (scheme, Ack::Quorum), left);
        // A quorum needs two zones if the replica set has two, so a lost zone may have to give up all its slots.
        let nodes_needed = if receipts.zones < receipts.zones_needed {
            scheme.width()
        } else {
            scheme.quorum()
        };

        match receipts.is_enough() {
            _ if receipts.disks < scheme.needed() => Some(LossEffect::ReadsStop),
            true => None,
            false if nodes >= nodes_needed => Some(LossEffect::WritesPause),
            false => Some(LossEffect::WritesStop),
        }
    });
    effects.max()
}

impl Exposure {
    /// Returns the exposures of the pools with redundancy, the worst of each pool first. Zones count only if there are
    /// several, and only where they differ from their nodes.
    pub fn all(topology: &Topology) -> Vec<Self> {
        let names = |unit: LossUnit| {
            BTreeSet::from_iter(topology.nodes.values().map(|node| unit.name_of(node)))
        };
        let has_zones = (2..topology.nodes.len()).contains(&names(LossUnit::Zone).len());
        let units = [Some(LossUnit::Node), has_zones.then_some(LossUnit::Zone)];

        let mut all: Vec<Self> = Vec::new();
        for table in topology
            .pools
            .values()
            .filter(|table| table.pool.scheme.width() > 1)
        {
            let mut of_pool: Vec<Self> = Vec::new();
            for unit in units.into_iter().flatten() {
                let effects = names(unit)
                    .into_iter()
                    .filter_map(|name| Some((name, effect_of_loss(topology, table, unit, name)?)));
                for (name, effect) in effects {
                    match of_pool
                        .iter_mut()
                        .find(|one| (one.unit, one.effect) == (unit, effect))
                    {
                        Some(one) => one.names.push(name.into()),
                        None => of_pool.push(Self {
                            pool: table.pool.name.clone(),
                            unit,
                            names: vec![name.into()],
                            effect,
                        }),
                    }
                }
            }

            of_pool.sort_by_key(|one| std::cmp::Reverse(one.effect));
            all.extend(of_pool);
        }
        all
    }

    pub fn describe(&self) -> String {
        let unit = match self.unit {
            LossUnit::Node => "node",
            LossUnit::Zone => "zone",
        };
        let loss = match &self.names[..] {
            [name] => format!("{unit} {name}"),
            names => format!("one {unit} ({})", words::format_name_list(names)),
        };
        let effect = match self.effect {
            LossEffect::WritesPause => "pause writes until `down_after` has passed",
            LossEffect::WritesStop => "stop writes, because too few nodes would remain",
            LossEffect::ReadsStop => "stop reads and writes",
        };
        format!("in pool {}, losing {loss} would {effect}", self.pool)
    }
}
