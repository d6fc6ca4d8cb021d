//! Twins: two correct replicas that share a key, each connected to only some of the other nodes (Bano et al.,
//! "Twins: BFT Systems Made Robust", 2021). Such a pair equivocates, proposes conflicting blocks and appears
//! to lose its votes, without any hand-written attack.

use std::collections::{BTreeMap, BTreeSet};

use crate::node::Node;
use crate::report::Count;
use crate::rng::Rng;
use crate::world::World;

/// The twin pairs of a world, and which nodes each twin is connected to.
#[derive(Debug, Clone, Default)]
pub(super) struct Twins {
    /// Maps the index of each original node to that of its twin.
    second: BTreeMap<usize, usize>,
    /// The nodes that talk to the added copy in each pair of twins. All other nodes talk to the
    /// original.
    audience: BTreeSet<usize>,
}

impl World {
    /// Replaces each adversary with a pair of twins, and splits the other nodes randomly between them.
    pub(super) fn replace_adversaries_with_twins(&mut self, rng: &mut Rng) {
        let seats: Vec<usize> = std::mem::take(&mut self.adversaries).into_keys().collect();
        if seats.is_empty() {
            return;
        }

        for index in 0..self.nodes.len() {
            if !seats.contains(&index) && rng.one_in(2) {
                self.twins.audience.insert(index);
            }
        }

        for first in seats {
            let second = self.nodes.len();
            let (set, ledger) = &self.genesis;
            let mut twin = Node::new(second, self.nodes[first].key_source, set, ledger.clone());
            twin.byzantine = true;
            self.nodes.push(twin);
            self.twins.second.insert(first, second);
            self.twins.audience.insert(second);
        }
    }

    /// Returns the node that receives a message addressed to `to`, which may be its twin. Returns `None` if
    /// the two are not connected.
    pub(super) fn resolve_receiver(&mut self, from: usize, to: usize) -> Option<usize> {
        if self.twins.second.is_empty() {
            return Some(to);
        }

        let Twins { second, audience } = &self.twins;
        let is_twin = |n: usize| second.contains_key(&n) || second.values().any(|s| *s == n);
        let side = audience.contains(&from);
        if is_twin(from) {
            self.report[Count::Twins] += 1;
        }

        match second.get(&to) {
            Some(other) => Some(if side { *other } else { to }),
            None if is_twin(from) && audience.contains(&to) != side => None,
            None => Some(to),
        }
    }

    /// Changes which twin some nodes are connected to. Twins are two replicas that share one
    /// validator key.
    pub(super) fn reassign_twin_peers(&mut self, rng: &mut Rng) {
        let fixed: Vec<usize> = self
            .twins
            .second
            .iter()
            .flat_map(|(a, b)| [*a, *b])
            .collect();
        for index in (0..self.nodes.len()).filter(|n| !fixed.contains(n)) {
            if rng.one_in(4) && !self.twins.audience.remove(&index) {
                self.twins.audience.insert(index);
            }
        }
    }

    /// Whether the world has twins.
    pub(super) fn has_twins(&self) -> bool {
        !self.twins.second.is_empty()
    }
}
