//! Limits how much data a data node can attract without an operator's approval.
//!
//! A node's configuration requests disk weights and a zone. Requests that are typical for the cluster are
//! granted; the rest stays pending until an operator runs `wmall layout accept` (docs/design/storage.md). So whatever
//! weight a node requests, it gets at most three times the typical share of data, and whatever size it
//! reports, at most thirty times.

use std::collections::{BTreeMap, BTreeSet};

use wmall_placement::ZoneRule;
use wmall_proto::rpc::Registration;
use wmall_proto::sizing::DEFAULT_WEIGHT;
use wmall_proto::topology::{DiskInfo, MAX_DISKS, MAX_DISKS_PER_NODE, NodeInfo, Topology};
use wmall_proto::{ErrorCode, NodeName, RpcError, ZoneName};

use crate::State;

/// A disk may have up to this multiple of the typical disk weight without approval.
const MAX_DISK_WEIGHT_MULTIPLE: u64 = 2;
/// A node may have up to this multiple of the typical node weight without approval. Nodes differ in their
/// number of disks.
const MAX_NODE_WEIGHT_MULTIPLE: u64 = 3;
/// A weight that follows a disk's size has this many times the allowance of a configured weight, because
/// sizes differ widely between generations of disks.
const SIZE_ALLOWANCE_MULTIPLE: u64 = 10;
/// When the typical weight of the data nodes is computed, the `1 / OUTLIER_DIVISOR` of them with
/// the highest weights are ignored as outliers.
const WEIGHT_OUTLIER_SHARE_DIVISOR: usize = 4;

/// Typical weights among the other data nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TypicalWeights {
    /// Typical weight of one disk.
    disk: u64,
    /// Typical total weight of a node. `None` if no other node has any weight.
    node: Option<u64>,
}

impl TypicalWeights {
    /// Computes the typical weights from the disks with non-zero weight on all nodes except `node`.
    pub(crate) fn from_nodes_except(node: &NodeName, topology: &Topology) -> Self {
        let mut others: BTreeMap<&NodeName, (u64, u64)> = BTreeMap::new();
        for disk in topology
            .disks
            .values()
            .filter(|d| d.node != *node && d.weight > 0)
        {
            let (largest, sum) = others.entry(&disk.node).or_default();
            *largest = (*largest).max(u64::from(disk.weight));
            *sum += u64::from(disk.weight);
        }

        let disk = max_without_outliers(others.values().map(|(largest, _)| *largest))
            .unwrap_or(DEFAULT_WEIGHT.into());
        Self {
            disk,
            node: max_without_outliers(others.values().map(|(_, sum)| *sum)),
        }
    }

    /// Returns the limits for a weight that follows a disk's size.
    pub(crate) fn allowing_for_size(self) -> Self {
        Self {
            disk: self.disk * SIZE_ALLOWANCE_MULTIPLE,
            node: self.node.map(|node| node * SIZE_ALLOWANCE_MULTIPLE),
        }
    }

    /// Returns the weight granted to a disk that requests `requested`, and whether the request stays pending.
    ///
    /// `other_disks_weight` is the total weight of the node's other disks. `present` is the disk's current weight, if
    /// it is already registered.
    pub(crate) fn grant_weight(
        &self,
        requested: u32,
        other_disks_weight: u64,
        present: Option<u32>,
    ) -> (u32, bool) {
        let node_headroom = self.node.map_or(u64::MAX, |node| {
            (node * MAX_NODE_WEIGHT_MULTIPLE).saturating_sub(other_disks_weight)
        });
        let within =
            u64::from(requested) <= (self.disk * MAX_DISK_WEIGHT_MULTIPLE).min(node_headroom);

        match present {
            // A lower weight moves no data to this disk, so it needs no operator's approval.
            Some(present) if requested <= present => (requested, false),
            _ if within => (requested, false),
            Some(present) => (present, true),
            None => (
                u32::try_from(self.disk.min(node_headroom).min(u64::from(requested)))
                    .unwrap_or(requested),
                true,
            ),
        }
    }
}

/// Returns the largest value after discarding the top outliers, or `None` if there are no values.
fn max_without_outliers(values: impl Iterator<Item = u64>) -> Option<u64> {
    let mut values: Vec<u64> = values.collect();
    values.sort_unstable();
    let outliers = values.len() / WEIGHT_OUTLIER_SHARE_DIVISOR;
    values.iter().rev().nth(outliers).copied()
}

/// Returns whether `zone` is new, and adding it would lower the number of slots of a replica set
/// that one zone may hold. As the only node in the new zone, `node` would then receive a slot of
/// every placement group.
pub(crate) fn new_zone_changes_slot_limit(
    node: &NodeName,
    zone: &ZoneName,
    topology: &Topology,
) -> bool {
    let of_others = topology
        .disks
        .values()
        .filter(|d| d.node != *node && d.weight > 0);
    let zones: BTreeSet<&ZoneName> = of_others
        .filter_map(|d| Some(&topology.nodes.get(&d.node)?.zone))
        .collect();

    let before = zones.len();
    let per_zone = |width, zones| ZoneRule::new(width, zones).per_zone;
    let widths = topology
        .pools
        .values()
        .map(|table| table.pool.scheme.width());
    let mut changed =
        widths.filter(|&width| per_zone(width, before + 1) != per_zone(width, before));

    before > 0 && !zones.contains(zone) && changed.next().is_some()
}

/// Rejects a registration with no disks, duplicate disk names, or more disks than a node or the cluster may
/// have. Call it before registering any of the disks.
pub(crate) fn check_registration_disks(
    registration: &Registration,
    topology: &Topology,
) -> Result<(), RpcError> {
    let refused = |reason: String| Err(RpcError::new(ErrorCode::OutOfBounds, reason));
    if registration.disks.is_empty() {
        return refused(format!(
            "a node must register 1 to {MAX_DISKS_PER_NODE} disks"
        ));
    }

    let known: BTreeSet<&str> = disks_of_node(topology, &registration.node)
        .map(|d| d.name.as_str())
        .collect();
    let named: BTreeSet<&str> = registration.disks.iter().map(|d| d.name.as_str()).collect();
    if named.len() < registration.disks.len() {
        return refused("two of the node's disks have the same name".into());
    }

    let new = named.difference(&known).count();
    let of_node = known.len() + new;
    let all = topology.disks.len() + new;
    if of_node > MAX_DISKS_PER_NODE {
        return refused(format!(
            "node {} would have {of_node} disks; the limit is {MAX_DISKS_PER_NODE}",
            registration.node
        ))
        .map_err(|e: RpcError| {
            e.hint("remove disks that no longer exist with `wmall disk rm NODE/DISK`")
        });
    }

    if new > 0 && all > MAX_DISKS {
        return refused(format!(
            "the cluster would have {all} disks; the limit is {MAX_DISKS}"
        ))
        .map_err(|e: RpcError| {
            e.hint("remove disks that no longer exist with `wmall disk rm NODE/DISK`")
        });
    }

    Ok(())
}

pub(crate) fn disks_of_node<'a>(
    topology: &'a Topology,
    node: &'a NodeName,
) -> impl Iterator<Item = &'a DiskInfo> {
    topology.disks.values().filter(move |d| d.node == *node)
}

/// Returns the zone in the node's configuration: the pending zone if there is one, else the effective zone.
pub(crate) fn configured_zone(node: &NodeInfo) -> &ZoneName {
    node.waiting_zone.as_ref().unwrap_or(&node.zone)
}

impl State {
    /// Rejects a registration with no disks, duplicate disk names, or too many disks.
    pub fn check_disks(&self, registration: &Registration) -> Result<(), RpcError> {
        check_registration_disks(registration, &self.read().topology)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typical_weight_ignores_the_largest_quarter() {
        assert_eq!(max_without_outliers([].into_iter()), None);
        assert_eq!(max_without_outliers([7].into_iter()), Some(7));
        assert_eq!(
            max_without_outliers([100, 900, 100].into_iter()),
            Some(900),
            "one of three is no exception"
        );
        assert_eq!(
            max_without_outliers([100, 900, 100, 100].into_iter()),
            Some(100)
        );
        // With eight nodes, the two highest weights are both ignored. Two unusually heavy nodes
        // therefore cannot raise the weight limit for each other.
        assert_eq!(
            max_without_outliers([100, 100, 100, 100, 100, 100, 200, 400].into_iter()),
            Some(100)
        );
    }

    #[test]
    fn weight_above_twice_the_typical_stays_pending() {
        let usual = TypicalWeights {
            disk: 100,
            node: Some(200),
        };
        assert_eq!(usual.grant_weight(200, 0, None), (200, false));
        assert_eq!(
            usual.grant_weight(201, 0, None),
            (100, true),
            "it begins with the usual"
        );
        assert_eq!(
            usual.grant_weight(1_000_000, 550, None),
            (50, true),
            "as far as the node's share goes"
        );
        assert_eq!(
            usual.grant_weight(100, 600, None),
            (0, true),
            "and that is used up"
        );
        assert_eq!(
            usual.grant_weight(1_000_000, 0, Some(100)),
            (100, true),
            "a known one keeps what it has"
        );
        assert_eq!(usual.grant_weight(150, 0, Some(100)), (150, false));
        assert_eq!(
            usual.grant_weight(500, 9000, Some(900)),
            (500, false),
            "an operator gave it more"
        );

        let first = TypicalWeights {
            disk: 100,
            node: None,
        };
        assert_eq!(first.grant_weight(100, 6300, None), (100, false));
        assert_eq!(first.grant_weight(1_000_000, 0, None), (100, true));
    }
}
