//! A lookup table of each disk's node, zone and availability, built once from the cluster map and indexed by
//! disk ID.
//!
//! Grading needs these for every slot. A cluster with hundreds of disks has tens of thousands of replica
//! sets, and is graded every second.

use std::collections::{BTreeMap, BTreeSet};

use wmall_placement::{PieceFact, ZoneRule};
use wmall_proto::chunk::PieceState;
use wmall_proto::pg::{PgRow, UNVERIFIED};
use wmall_proto::{DiskId, NodeName, Topology, ZoneName};

/// Location and availability of one disk.
#[derive(Debug, Clone, Copy)]
struct DiskLocation {
    /// Indexes of the disk's node and zone. `None` if the node is not in the cluster map.
    at: Option<(usize, usize)>,
    state: PieceState,
}

/// Location and availability of all disks.
pub(crate) struct DiskLocations {
    /// Indexed by disk ID. IDs are assigned sequentially, so the table is dense.
    disks: Vec<Option<DiskLocation>>,
    /// Number of zones that have a disk with non-zero weight.
    zones: usize,
}

impl DiskLocations {
    /// Builds the table from the cluster map. Pieces on unavailable disks are suspect rather than
    /// missing, since those disks may return.
    pub(crate) fn new(topology: &Topology, unavailable: &BTreeSet<DiskId>) -> Self {
        let mut zones: BTreeMap<&ZoneName, usize> = BTreeMap::new();
        let mut nodes: BTreeMap<&NodeName, (usize, usize)> = BTreeMap::new();
        for (number, node) in topology.nodes.values().enumerate() {
            let next = zones.len();
            nodes.insert(
                &node.name,
                (number, *zones.entry(&node.zone).or_insert(next)),
            );
        }

        let end = topology
            .disks
            .last_key_value()
            .map_or(0, |(disk, _)| disk.0 as usize + 1);
        let mut disks = vec![None; end];
        let mut zones_with_weight = BTreeSet::new();
        for disk in topology.disks.values() {
            let at = nodes.get(&disk.node).copied();
            let state = if unavailable.contains(&disk.id) {
                PieceState::Suspect
            } else {
                PieceState::Live
            };
            disks[disk.id.0 as usize] = Some(DiskLocation { at, state });
            zones_with_weight.extend(at.filter(|_| disk.weight > 0).map(|(_, zone)| zone));
        }

        Self {
            disks,
            zones: zones_with_weight.len(),
        }
    }

    fn location_of(&self, disk: DiskId) -> Option<DiskLocation> {
        self.disks.get(disk.0 as usize).copied().flatten()
    }

    fn state(&self, disk: DiskId) -> PieceState {
        self.location_of(disk)
            .map_or(PieceState::Missing, |place| place.state)
    }

    /// Returns the state of each piece of a chunk in this replica set, assuming that the chunk has no repair
    /// tickets.
    ///
    /// A moving slot gets the worse of the states of its trusted source and its new disk, because chunks
    /// committed since the move started are only on the new disk.
    pub(crate) fn piece_states(&self, row: &PgRow) -> Vec<PieceFact> {
        let worse = |a: PieceState, b: PieceState| match (a, b) {
            (PieceState::Live, other) | (other, PieceState::Live) => other,
            (PieceState::Suspect, other) | (other, PieceState::Suspect) => other,
            _ => PieceState::Missing,
        };
        let state = |slot: usize| {
            let own = self.state(row.slots[slot]);
            match (row.dirty_at[slot], row.vouching_source(slot)) {
                (None, _) => own,
                (Some(_), Some(source)) => worse(self.state(source.disk), own),
                // The slot has not been verified since a restore or a disk failure, so the piece may well
                // exist.
                (Some(UNVERIFIED), None) => worse(own, PieceState::Suspect),
                (Some(_), None) => PieceState::Missing,
            }
        };

        (0..row.slots.len())
            .map(|slot| PieceFact { state: state(slot) })
            .collect()
    }

    /// Returns whether a replica set satisfies the zone rule for the current number of zones.
    pub(crate) fn satisfies_zone_rule(&self, row: &PgRow) -> bool {
        let places: Vec<_> = row
            .slots
            .iter()
            .filter_map(|disk| self.location_of(*disk)?.at)
            .collect();
        ZoneRule::new(places.len(), self.zones).keeps_places(&places)
    }
}
