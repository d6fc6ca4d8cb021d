//! Determines which placement groups cannot accept new chunks, from their replica sets and the set of
//! writable disks. This is a pure computation that makes no test writes.

use std::collections::{BTreeSet, HashSet};

use wmall_proto::durability::Promised;
use wmall_proto::pg::PgKey;
use wmall_proto::rpc::Ack;
use wmall_proto::status::RefusingPool;
use wmall_proto::topology::{PoolTable, Topology};
use wmall_proto::{DiskId, PgId};

/// Returns the placement groups of a pool that would reject puts if only the `writable` disks accepted writes:
/// those disks cannot supply the receipts for a write quorum (`proto/src/durability.rs`).
fn rejecting_groups(
    topology: &Topology,
    table: &PoolTable,
    writable: &HashSet<DiskId>,
) -> Vec<PgKey> {
    let takes_writes = |disk: &DiskId| writable.contains(disk);
    let rule = (table.pool.scheme, Ack::Quorum);

    let mut groups = Vec::new();
    // Usually every disk of a replica set is writable, and nothing has to be counted.
    for (number, row) in (0..)
        .zip(&table.rows)
        .filter(|(_, row)| !row.slots.iter().all(takes_writes))
    {
        let taking = row.slots.iter().copied().filter(takes_writes);
        if !Promised::count(topology, row, rule, taking).is_enough() {
            groups.push((table.pool.id, PgId(number)));
        }
    }
    groups
}

/// Returns the placement groups of all pools that would reject puts if only the `writable` disks accepted writes.
pub(super) fn groups_without_write_quorum(
    topology: &Topology,
    writable: &HashSet<DiskId>,
) -> BTreeSet<PgKey> {
    let tables = topology.pools.values();
    tables
        .flat_map(|table| rejecting_groups(topology, table, writable))
        .collect()
}

/// Returns the pools that have such groups.
pub(crate) fn pools_without_write_quorum(
    topology: &Topology,
    writable: &HashSet<DiskId>,
) -> Vec<RefusingPool> {
    let of_pool = |table: &PoolTable| {
        let refusing = rejecting_groups(topology, table, writable).len() as u64;
        let pool = table.pool.name.clone();
        let groups = table.rows.len() as u64;
        (refusing > 0).then_some(RefusingPool {
            pool,
            refusing,
            groups,
        })
    };
    topology.pools.values().filter_map(of_pool).collect()
}

/// Returns the number of placement groups that [`pools_without_write_quorum`] finds, over all pools.
pub(crate) fn count_groups_without_write_quorum(
    topology: &Topology,
    writable: &HashSet<DiskId>,
) -> u64 {
    groups_without_write_quorum(topology, writable).len() as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use wmall_proto::topology::{DiskInfo, NodeInfo};
    use wmall_proto::{Incarnation, PgRow, Pool, PoolId};

    /// Builds a cluster map with six single-disk nodes, two per zone.
    fn six_node_topology(scheme: &str, rows: &[&[u32]]) -> Topology {
        let mut topology = Topology::empty();
        for i in 1..=6u32 {
            let name: wmall_proto::NodeName = format!("data-{i}").parse().unwrap();
            let node = NodeInfo {
                name: name.clone(),
                zone: format!("zone-{}", i.div_ceil(2)).parse().unwrap(),
                address: ([127, 0, 0, 1], i as u16).into(),
                waiting_zone: None,
                maintenance_until_ms: None,
            };
            topology.nodes.insert(name.clone(), node);

            let disk = DiskInfo {
                id: DiskId(i),
                node: name,
                name: "disk-1".into(),
                weight: 100,
                configured_weight: 100,
                weight_waits: false,
                max_bytes: 1,
                incarnation: Incarnation([0; 16]),
                public_key: [0; 32],
                draining: false,
                drain_paused: false,
                successor: None,
                quarantined_ms: None,
                down_since_ms: None,
            };
            topology.disks.insert(DiskId(i), disk);
        }

        let rows = rows
            .iter()
            .map(|row| PgRow::new(row.iter().map(|d| DiskId(*d)).collect()))
            .collect();
        let id = PoolId(1);
        let name = "p".parse().unwrap();
        let pool = Pool {
            id,
            name,
            scheme: scheme.parse().unwrap(),
            pg_bits: 2,
        };
        topology.pools = BTreeMap::from([(id, PoolTable { pool, rows })]);
        topology
    }

    fn count_unwritable_groups(topology: &Topology, without: &[u32]) -> u64 {
        let takes = (1..=6)
            .filter(|d| !without.contains(d))
            .map(DiskId)
            .collect();
        pools_without_write_quorum(topology, &takes)
            .first()
            .map_or(0, |pool| {
                assert_eq!((pool.pool.as_str(), pool.groups), ("p", 4));
                pool.refusing
            })
    }

    #[test]
    fn groups_without_a_quorum_reject_writes() {
        // Disks 1 and 2 are in one zone, 3 and 4 in another.
        let copies = six_node_topology("3x", &[&[1, 3, 5], &[2, 4, 6], &[1, 2, 3], &[3, 5, 6]]);
        assert_eq!(count_unwritable_groups(&copies, &[]), 0);
        assert_eq!(count_unwritable_groups(&copies, &[1]), 0);
        assert_eq!(
            count_unwritable_groups(&copies, &[3]),
            2,
            "two that are left in one zone are no quorum"
        );
        assert_eq!(count_unwritable_groups(&copies, &[1, 3]), 3);
        assert_eq!(count_unwritable_groups(&copies, &[1, 2, 3, 4, 5, 6]), 4);

        let single = six_node_topology("1x", &[&[1], &[1], &[2], &[3]]);
        assert_eq!(count_unwritable_groups(&single, &[1]), 2);

        let all: &[u32] = &[1, 2, 3, 4, 5, 6];
        let shards = six_node_topology("rs:4+2", &[all; 4]);
        assert_eq!(
            (
                count_unwritable_groups(&shards, &[1]),
                count_unwritable_groups(&shards, &[1, 2])
            ),
            (0, 4),
            "five of six"
        );
    }
}
