//! The rule that decides when a chunk is durable. Clients use it to stop sending, the state machine to
//! validate commits, and the leader to find placement groups that cannot accept writes.

use std::collections::BTreeSet;

use crate::ids::DiskId;
use crate::pg::PgRow;
use crate::rpc::Ack;
use crate::scheme::Scheme;
use crate::topology::Topology;

/// Receipts collected for a replica set, compared with what the acknowledgement mode requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Promised {
    /// Number of disks that issued a receipt.
    pub disks: usize,
    /// Number of disks required: one per slot, or the scheme's quorum.
    pub disks_needed: usize,
    /// Number of distinct zones among the disks that issued a receipt.
    pub zones: usize,
    /// Number of distinct zones that the receipts must come from. This is 2, unless the replica set
    /// spans fewer zones or `disks_needed` is lower.
    pub zones_needed: usize,
}

impl Promised {
    /// Counts the receipts of `disks`, which must be distinct.
    pub fn count(
        topology: &Topology,
        row: &PgRow,
        (scheme, ack): (Scheme, Ack),
        disks: impl Iterator<Item = DiskId> + Clone,
    ) -> Self {
        let disks_needed = match ack {
            Ack::All => row.slots.len(),
            Ack::Quorum => scheme.quorum(),
        };

        Self {
            disks: disks.clone().count(),
            disks_needed,
            zones: count_zones(topology, disks),
            zones_needed: count_zones(topology, row.slots.iter().copied())
                .min(2)
                .min(disks_needed),
        }
    }

    /// Returns true if the chunk counts as durable.
    pub fn is_enough(&self) -> bool {
        self.disks >= self.disks_needed && self.zones >= self.zones_needed
    }
}

fn count_zones(topology: &Topology, disks: impl Iterator<Item = DiskId>) -> usize {
    disks
        .filter_map(|disk| topology.node_of(disk))
        .map(|node| &node.zone)
        .collect::<BTreeSet<_>>()
        .len()
}
