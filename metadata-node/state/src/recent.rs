//! Tracks recent changes to the cluster map, so that a data node with a recent version receives only a delta.
//! While slots move, the map changes several times a second, and the full map can be megabytes.

use std::collections::{BTreeSet, VecDeque};

use wmall_proto::Topology;
use wmall_proto::pg::PgKey;
use wmall_proto::topology::{MapRest, TopologyDelta};

/// Number of changes kept. A node that is further behind gets the full map.
const MAX_RETAINED_MAP_CHANGES: usize = 16_384;

/// The part of the cluster map that changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChangedPart {
    /// The replica set of one placement group.
    Row(PgKey),
    /// Disks, nodes, metadata members or revocations.
    Rest,
    /// Pools. No delta can express this change, so nodes with an older version need the full map.
    All,
}

/// Log of every change to the cluster map after version `base`.
#[derive(Debug)]
pub(crate) struct RecentDeltas {
    base: u64,
    changes: VecDeque<(u64, ChangedPart)>,
}

impl RecentDeltas {
    /// Creates an empty log that starts at version `base`.
    pub(crate) fn new(base: u64) -> Self {
        Self {
            base,
            changes: VecDeque::new(),
        }
    }

    /// Records the change that produced `version`.
    pub(crate) fn push(&mut self, version: u64, part: ChangedPart) {
        if part == ChangedPart::All {
            *self = Self::new(version);
            return;
        }

        self.changes.push_back((version, part));
        while self.changes.len() > MAX_RETAINED_MAP_CHANGES {
            self.base = self
                .changes
                .pop_front()
                .map_or(self.base, |(oldest, _)| oldest);
        }
    }

    /// Returns the delta since version `known`. Returns `None` if nothing has changed, `known` is too old, or
    /// more than half of the replica sets have changed.
    pub(crate) fn delta_since(&self, known: u64, topology: &Topology) -> Option<TopologyDelta> {
        // Version 0 requests the full map.
        if known == 0 || known < self.base || known >= topology.version {
            return None;
        }

        let first = self
            .changes
            .partition_point(|&(version, _)| version <= known);
        let mut groups = BTreeSet::new();
        let mut rest = false;
        for (_, part) in self.changes.range(first..) {
            match part {
                ChangedPart::Row(group) => drop(groups.insert(*group)),
                ChangedPart::Rest | ChangedPart::All => rest = true,
            }
        }

        let all: usize = topology.pools.values().map(|t| t.rows.len()).sum();
        if groups.len() * 2 > all {
            return None;
        }

        let row = |group: PgKey| Some((group, topology.row(group)?.clone()));
        let rows = groups.into_iter().map(row).collect::<Option<Vec<_>>>()?;
        let rest = rest.then(|| MapRest {
            disks: topology.disks.clone(),
            nodes: topology.nodes.clone(),
            members: topology.members.clone(),
            revoked: topology.revoked.clone(),
        });
        Some(TopologyDelta {
            base: known,
            version: topology.version,
            rows,
            rest,
        })
    }
}

#[cfg(test)]
mod tests {
    use wmall_proto::{PgId, PgRow, Pool, PoolId};

    use super::*;

    fn topology_with_rows(rows: u32) -> Topology {
        let pool = Pool {
            id: PoolId(1),
            name: "p".parse().unwrap(),
            scheme: "2x".parse().unwrap(),
            pg_bits: 4,
        };
        let rows = (0..rows).map(|_| PgRow::new(vec![])).collect();
        let mut map = Topology::empty();
        map.pools
            .insert(PoolId(1), wmall_proto::topology::PoolTable { pool, rows });
        map
    }

    #[test]
    fn only_recent_versions_get_a_delta() {
        let mut recent = RecentDeltas::new(10);
        let mut map = topology_with_rows(16);
        let key = |n| (PoolId(1), PgId(n));
        map.version = 10;
        let mut versions = vec![map.clone()];
        for (n, part) in [
            ChangedPart::Row(key(3)),
            ChangedPart::Row(key(4)),
            ChangedPart::Rest,
            ChangedPart::Row(key(3)),
        ]
        .iter()
        .enumerate()
        {
            map.version += 1;
            match part {
                ChangedPart::Row(group) => {
                    map.pools.get_mut(&group.0).unwrap().rows[group.1.0 as usize].version += 7
                }
                _ => map.revoked.push(wmall_proto::identity::Revocation {
                    actor: wmall_proto::identity::Actor {
                        role: wmall_proto::Role::Data,
                        name: format!("data-{n}").parse().unwrap(),
                    },
                    before: 1,
                    at_ms: 1,
                }),
            }
            recent.push(map.version, *part);
            versions.push(map.clone());
        }

        for known in &versions[..4] {
            let changes = recent.delta_since(known.version, &map).unwrap();
            let mut updated = known.clone();
            assert!(updated.change(changes));
            assert_eq!(updated, map, "from {}", known.version);
        }

        assert_eq!(recent.delta_since(12, &map).unwrap().rows.len(), 1);
        assert_eq!(
            recent.delta_since(9, &map),
            None,
            "before what is remembered"
        );
        assert_eq!(recent.delta_since(14, &map), None, "nothing is new");

        let changes = recent.delta_since(11, &map).unwrap();
        assert!(
            !versions[0].clone().change(changes),
            "to another version than it is for"
        );

        recent.push(15, ChangedPart::All);
        map.version = 15;
        assert_eq!(recent.delta_since(14, &map), None, "a pool is new");
    }

    #[test]
    fn no_delta_if_most_rows_changed_or_the_log_overflowed() {
        let mut recent = RecentDeltas::new(0);
        let mut map = topology_with_rows(4);
        for n in 0..3 {
            map.version += 1;
            recent.push(map.version, ChangedPart::Row((PoolId(1), PgId(n))));
        }

        assert_eq!(recent.delta_since(0, &map), None, "all of it is asked for");
        let more = map.pools[&PoolId(1)].rows.len() - 1;
        assert!(more > 2 && recent.delta_since(1, &map).is_some());

        map.pools.get_mut(&PoolId(1)).unwrap().rows.truncate(3);
        assert_eq!(
            recent.delta_since(1, &map),
            None,
            "two of three rows are most of it"
        );

        map.pools
            .get_mut(&PoolId(1))
            .unwrap()
            .rows
            .resize(4, PgRow::new(vec![]));
        assert_eq!(recent.delta_since(1, &map).unwrap().rows.len(), 2);

        for _ in 0..MAX_RETAINED_MAP_CHANGES {
            map.version += 1;
            recent.push(map.version, ChangedPart::Row((PoolId(1), PgId(0))));
        }
        assert_eq!(recent.changes.len(), MAX_RETAINED_MAP_CHANGES);
        assert_eq!(recent.delta_since(2, &map), None);
        assert_eq!(recent.delta_since(3, &map).unwrap().rows.len(), 1);
    }
}
