//! Chooses the cluster map for a rebuild: the newest one that two data nodes agree on. The whole rebuild
//! depends on this map, and a single node's copy could be corrupt or forged.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::{NodeName, Topology, codec};

/// Number of data nodes that must have the same map, if at least that many returned one.
const MIN_AGREEING_NODES: usize = 2;

/// A data node whose cluster map differs from the one used for the rebuild.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct OtherMap {
    /// Name of the data node.
    pub node: NodeName,
    /// Version of the node's cluster map.
    pub version: u64,
}

/// The cluster map chosen for a rebuild.
#[derive(Debug)]
pub(super) struct AgreedMap {
    pub(super) map: Topology,
    /// The nodes that have this map.
    pub(super) by: Vec<NodeName>,
    pub(super) others: Vec<OtherMap>,
}

/// Chooses among the maps that nodes returned: the map of node `choice` if given, otherwise the newest that
/// two nodes agree on, or the only one. If none qualifies, the error lists every node's map version.
pub(super) fn choose_map(
    mut maps: BTreeMap<NodeName, Topology>,
    choice: Option<&NodeName>,
) -> Result<AgreedMap, Vec<OtherMap>> {
    let mut nodes_by_map: BTreeMap<(u64, [u8; 32]), Vec<NodeName>> = BTreeMap::new();
    for (node, map) in &maps {
        let digest = *blake3::hash(&codec::encode(map)).as_bytes();
        nodes_by_map
            .entry((map.version, digest))
            .or_default()
            .push(node.clone());
    }

    let enough = MIN_AGREEING_NODES.min(maps.len());
    let mut newest_first = nodes_by_map.iter().rev();
    let by = match choice {
        Some(node) => newest_first.find(|(_, nodes)| nodes.contains(node)),
        None => newest_first.find(|(_, nodes)| nodes.len() >= enough),
    };
    let by = by.map_or_else(Vec::new, |(_, nodes)| nodes.clone());

    let others = maps.iter().filter(|(node, _)| !by.contains(node));
    let others = others
        .map(|(node, map)| OtherMap {
            node: node.clone(),
            version: map.version,
        })
        .collect();

    match by.first().and_then(|node| maps.remove(node)) {
        Some(map) => Ok(AgreedMap { map, by, others }),
        None => Err(others),
    }
}

/// Chooses the newest map that two nodes agree on. If a leader was lost while it changed the map, no two may agree. The
/// median version is then used, which one lying node cannot raise.
pub(super) fn choose_map_unattended(maps: BTreeMap<NodeName, Topology>) -> Option<AgreedMap> {
    let mut all = match choose_map(maps.clone(), None) {
        Ok(agreed) => return Some(agreed),
        Err(all) => all,
    };

    all.sort_by_key(|one| one.version);
    let median = all.get(all.len().saturating_sub(1) / 2)?;
    choose_map(maps, Some(&median.node)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use wmall_proto::Role;
    use wmall_proto::identity::{Actor, Revocation};

    fn data_node_name(n: u8) -> NodeName {
        NodeName::new(format!("data-{n}")).unwrap()
    }

    /// Builds maps from `(node, version, kind)` triples. Maps of different kinds differ in content.
    fn node_maps(maps: &[(u8, u64, u8)]) -> BTreeMap<NodeName, Topology> {
        let map = |&(node, version, kind): &(u8, u64, u8)| {
            let mut map = Topology {
                version,
                ..Topology::empty()
            };
            let actor = Actor {
                role: Role::Client,
                name: data_node_name(kind),
            };
            map.revoked.push(Revocation {
                actor,
                before: 0,
                at_ms: 0,
            });
            (data_node_name(node), map)
        };
        maps.iter().map(map).collect()
    }

    fn summarize_map_choice(
        maps: &[(u8, u64, u8)],
        choice: Option<u8>,
    ) -> Option<(u64, Vec<NodeName>, Vec<NodeName>)> {
        let choice = choice.map(data_node_name);
        let agreed = choose_map(node_maps(maps), choice.as_ref()).ok()?;
        Some((
            agreed.map.version,
            agreed.by,
            agreed.others.into_iter().map(|o| o.node).collect(),
        ))
    }

    #[test]
    fn newest_map_shared_by_two_nodes_is_chosen() {
        let nodes = |numbers: &[u8]| {
            numbers
                .iter()
                .map(|&n| data_node_name(n))
                .collect::<Vec<_>>()
        };
        let all = [(1, 7, 0), (2, 9, 0), (3, 9, 0), (4, 12, 0)];
        assert_eq!(
            summarize_map_choice(&all, None),
            Some((9, nodes(&[2, 3]), nodes(&[1, 4]))),
            "a newer one of one node"
        );

        let liar = [(1, 9, 0), (2, 9, 1), (3, 9, 0)];
        assert_eq!(
            summarize_map_choice(&liar, None),
            Some((9, nodes(&[1, 3]), nodes(&[2]))),
            "another one of that version"
        );
        assert_eq!(
            summarize_map_choice(&[(1, 7, 0)], None),
            Some((7, nodes(&[1]), vec![])),
            "nobody else has told"
        );

        let older = [(1, 7, 0), (2, 7, 0), (3, 6, 0), (4, 6, 0), (5, 6, 0)];
        assert_eq!(
            summarize_map_choice(&older, None).map(|o| o.0),
            Some(7),
            "newer, though fewer have it"
        );
    }

    #[test]
    fn restore_takes_the_median_map_if_nodes_disagree() {
        let version =
            |maps: &[_]| choose_map_unattended(node_maps(maps)).map(|one| one.map.version);

        assert_eq!(version(&[(1, 9, 0), (2, 9, 0), (3, 7, 0)]), Some(9));
        assert_eq!(version(&[(1, 900, 1), (2, 7, 0), (3, 8, 0)]), Some(8));
        assert_eq!(version(&[(1, 900, 1), (2, 7, 0)]), Some(7));
        assert_eq!(version(&[]), None);
    }

    #[test]
    fn operator_must_choose_map_if_nodes_disagree() {
        let all = [(1, 7, 0), (2, 8, 0), (3, 9, 1)];
        assert_eq!(summarize_map_choice(&all, None), None);
        assert_eq!(
            choose_map(node_maps(&all), None).unwrap_err().len(),
            3,
            "all are named"
        );

        assert_eq!(summarize_map_choice(&all, Some(2)).map(|o| o.0), Some(8));
        assert_eq!(
            summarize_map_choice(&all, Some(9)),
            None,
            "one that has not told its map"
        );
        assert_eq!(summarize_map_choice(&[], None), None);
    }
}
