//! Weighted rendezvous hashing (Thaler and Ravishankar 1998, with the logarithmic weights of Schindelhauer
//! and Schomaker 2005) under the zone rule. A placement group's replica set consists of its highest-scoring
//! disks that the rule allows together.
//!
//! Scores use floating point, so only the proposing node computes them. The stored replica set is
//! authoritative.

use std::collections::BTreeSet;

use wmall_proto::DiskId;

use crate::balance::balance_replica_sets;
use crate::zone_rule::{Candidate, ZoneRule};

/// An error from computing the replica sets of a pool.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlacementError {
    /// The nodes and zones cannot hold all pieces of a chunk under the zone rule.
    #[error(
        "{width} pieces per chunk need {width} nodes, with at most {per_zone} per zone, but the {nodes} \
         nodes in {zones} zones can hold only {places}"
    )]
    TooFewNodes {
        /// Number of pieces per chunk.
        width: usize,
        /// Maximum number of pieces per zone.
        per_zone: usize,
        /// Number of nodes that have a disk with non-zero weight.
        nodes: usize,
        /// Number of zones that contain such a node.
        zones: usize,
        /// Number of pieces that can be placed under the zone rule.
        places: usize,
    },
}

/// Computes the initial replica sets for a pool with `1 << pg_bits` placement groups. `salt` makes the
/// placements of different pools independent.
pub fn propose_rows(
    candidates: &[Candidate],
    width: usize,
    pg_bits: u8,
    salt: u64,
) -> Result<Vec<Vec<DiskId>>, PlacementError> {
    let usable: Vec<&Candidate> = candidates.iter().filter(|c| c.weight > 0).collect();
    let zones: BTreeSet<_> = usable.iter().map(|c| &c.zone).collect();
    let rule = ZoneRule::new(width, zones.len());

    let mut rows = Vec::with_capacity(1 << pg_bits);
    for group in 0..1u32 << pg_bits {
        let row = best_replica_set(&usable, &rule, width, group, salt);
        if row.len() < width {
            let nodes = usable
                .iter()
                .map(|c| &c.node)
                .collect::<BTreeSet<_>>()
                .len();
            let zones = zones.len();
            let places = row.len();
            let per_zone = rule.per_zone;
            return Err(PlacementError::TooFewNodes {
                width,
                per_zone,
                nodes,
                zones,
                places,
            });
        }
        rows.push(row);
    }

    balance_replica_sets(&mut rows, &usable, &rule);
    Ok(rows
        .into_iter()
        .map(|row| row.into_iter().map(|c| c.disk).collect())
        .collect())
}

/// Builds a replica set by repeatedly taking the highest-scoring disk that is allowed. This fills the set
/// whenever that is possible: the rule (one piece per node, a limit per zone) is a laminar matroid, on which
/// the greedy algorithm is optimal.
fn best_replica_set<'a>(
    usable: &[&'a Candidate],
    rule: &ZoneRule,
    width: usize,
    group: u32,
    salt: u64,
) -> Vec<&'a Candidate> {
    let mut ranked: Vec<(f64, &Candidate)> =
        usable.iter().map(|c| (score(c, group, salt), *c)).collect();
    ranked.sort_by(|a, b| b.0.total_cmp(&a.0).then(a.1.disk.cmp(&b.1.disk)));

    let mut row: Vec<&Candidate> = Vec::with_capacity(width);
    for (_, candidate) in ranked {
        if row.len() < width && rule.allows(&row, candidate) {
            row.push(candidate);
        }
    }
    row
}

/// Returns `−weight ÷ ln(u)`, where `u` is uniform in (0, 1) and derived from a hash of the salt, the
/// placement group and the disk.
fn score(candidate: &Candidate, group: u32, salt: u64) -> f64 {
    let mut hasher = blake3::Hasher::new();
    hasher.update(b"wmall.rendezvous.v1");
    hasher.update(&salt.to_le_bytes());
    hasher.update(&group.to_le_bytes());
    hasher.update(&candidate.disk.0.to_le_bytes());
    let mut word = [0u8; 8];
    word.copy_from_slice(&hasher.finalize().as_bytes()[..8]);

    // Take 53 bits and add one half, so that `u` is strictly between 0 and 1.
    let u = ((u64::from_le_bytes(word) >> 11) as f64 + 0.5) / (1u64 << 53) as f64;
    -f64::from(candidate.weight) / u.ln()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;
    use wmall_proto::{NodeName, ZoneName};

    fn candidates_from_zones_and_weights(spec: &[(u32, u32)]) -> Vec<Candidate> {
        spec.iter()
            .enumerate()
            .map(|(i, &(zone, weight))| Candidate {
                disk: DiskId(i as u32 + 1),
                node: NodeName::new(format!("data-{}", i + 1)).unwrap(),
                zone: ZoneName::new(format!("z{zone}")).unwrap(),
                weight,
            })
            .collect()
    }

    fn count_slots_by_disk(rows: &[Vec<DiskId>]) -> BTreeMap<DiskId, usize> {
        let mut loads = BTreeMap::new();
        for disk in rows.iter().flatten() {
            *loads.entry(*disk).or_default() += 1;
        }
        loads
    }

    #[test]
    fn equal_disks_get_equal_shares() {
        let five =
            candidates_from_zones_and_weights(&[(1, 100), (2, 100), (3, 100), (4, 100), (5, 100)]);
        let rows = propose_rows(&five, 3, 10, 7).unwrap();
        let ideal = 1024.0 * 3.0 / 5.0;
        for (disk, load) in count_slots_by_disk(&rows) {
            assert!(
                (load as f64 - ideal).abs() <= ideal * 0.05 + 1.0,
                "{disk}: {load} of {ideal}"
            );
        }
    }

    #[test]
    fn too_few_nodes_error_has_counts() {
        let two = candidates_from_zones_and_weights(&[(1, 1), (1, 1), (2, 0)]);
        assert_eq!(
            propose_rows(&two, 3, 4, 0),
            Err(PlacementError::TooFewNodes {
                width: 3,
                per_zone: 3,
                nodes: 2,
                zones: 1,
                places: 2
            })
        );
    }

    #[test]
    fn rows_are_deterministic_per_salt() {
        let five = candidates_from_zones_and_weights(&[(1, 1), (1, 2), (2, 3), (2, 1), (3, 1)]);
        assert_eq!(propose_rows(&five, 3, 6, 1), propose_rows(&five, 3, 6, 1));
        assert_ne!(propose_rows(&five, 3, 6, 1), propose_rows(&five, 3, 6, 2));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(128))]
        #[test]
        fn rows_obey_zone_rule_whenever_feasible(
            spec in proptest::collection::vec((0u32..4, 0u32..4), 1..12),
            width in 1usize..7,
        ) {
            let all = candidates_from_zones_and_weights(&spec);
            let usable: Vec<&Candidate> = all.iter().filter(|c| c.weight > 0).collect();
            let zones: BTreeSet<_> = usable.iter().map(|c| &c.zone).collect();
            let rule = ZoneRule::new(width, zones.len());

            // Each disk is on its own node, so a zone holds the smaller of its node count and the per-zone
            // limit.
            let places: usize = zones
                .iter()
                .map(|z| usable.iter().filter(|c| c.zone == **z).count().min(rule.per_zone))
                .sum();

            match propose_rows(&all, width, 5, 3) {
                Err(PlacementError::TooFewNodes { places: found, .. }) => {
                    prop_assert!(places < width);
                    prop_assert_eq!(found, places);
                }
                Ok(rows) => {
                    prop_assert!(places >= width);
                    for row in rows {
                        let row: Vec<&Candidate> = row
                            .iter()
                            .map(|d| *usable.iter().find(|c| c.disk == *d).unwrap())
                            .collect();
                        prop_assert_eq!(row.len(), width);
                        prop_assert!(rule.keeps(&row));
                    }
                }
            }
        }
    }
}
