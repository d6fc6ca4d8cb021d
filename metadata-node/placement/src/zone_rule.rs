//! The zone rule: a zone holds at most ⌈width ÷ zones⌉ pieces of a chunk, and no node holds more than one.

use wmall_proto::{DiskId, NodeName, ZoneName};

/// A disk that is a candidate for placement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// Id of the disk.
    pub disk: DiskId,
    /// Node that has the disk.
    pub node: NodeName,
    /// Zone of that node.
    pub zone: ZoneName,
    /// Placement weight, relative to the other disks. A disk with weight 0 gets no slots.
    pub weight: u32,
}

/// The zone rule for a given replica set width and number of zones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ZoneRule {
    /// Maximum number of a chunk's pieces in one zone.
    pub per_zone: usize,
}

impl ZoneRule {
    /// Returns the rule for `width` pieces spread over `zones` zones.
    pub fn new(width: usize, zones: usize) -> Self {
        Self {
            per_zone: width.div_ceil(zones.max(1)),
        }
    }

    /// Returns whether `next` may be added to the partial replica set `row`.
    pub fn allows(&self, row: &[&Candidate], next: &Candidate) -> bool {
        self.allows_node_and_zone(
            row.iter().map(|c| (&c.node, &c.zone)),
            (&next.node, &next.zone),
        )
    }

    /// Returns whether a complete replica set satisfies the rule.
    pub fn keeps(&self, row: &[&Candidate]) -> bool {
        (0..row.len()).all(|i| self.allows(&row[..i], row[i]))
    }

    /// Returns whether a complete replica set satisfies the zone rule. Unlike in `keeps`, each disk
    /// is given as a pair of node index and zone index.
    pub fn keeps_places(&self, row: &[(usize, usize)]) -> bool {
        (0..row.len()).all(|i| self.allows_node_and_zone(row[..i].iter().copied(), row[i]))
    }

    /// Returns whether a disk with the given node and zone may be added to `row`.
    fn allows_node_and_zone<N: PartialEq, Z: PartialEq>(
        &self,
        row: impl Iterator<Item = (N, Z)> + Clone,
        (node, zone): (N, Z),
    ) -> bool {
        row.clone().all(|(other, _)| other != node)
            && row.filter(|(_, other)| *other == zone).count() < self.per_zone
    }
}
