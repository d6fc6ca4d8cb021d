//! Independent random streams, one per source of decisions. A draw from one stream does not affect the
//! others, so removing some faults leaves the rest of a run unchanged.

use std::collections::BTreeMap;

use crate::rng::Rng;

/// A source of random decisions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RngStreamId {
    /// Loss, duplication and delay on the link between two nodes.
    Link(usize, usize),
    /// A node's disk and execution latency, its nonce seed, and when it is isolated.
    Node(usize),
    /// The latency and the failures of a node's slow key.
    Key(usize),
    /// An adversary's behaviour.
    Lie(usize),
    /// Client requests.
    Client,
    /// Crashes and partitions.
    Fault,
    /// Archive stalls.
    Archive,
}

/// The random streams of one seed.
#[derive(Debug, Clone)]
pub(super) struct RngStreams {
    seed: u64,
    order: u64,
    rng: BTreeMap<RngStreamId, Rng>,
}

impl RngStreams {
    /// Creates the streams of a seed. A different `order` changes only the link and node streams, and so the
    /// timing of messages and disks.
    pub(super) fn new(seed: u64, order: u64) -> Self {
        Self {
            seed,
            order,
            rng: BTreeMap::new(),
        }
    }

    /// Returns the generator of a stream.
    pub(super) fn rng_of(&mut self, stream: RngStreamId) -> &mut Rng {
        let other = if matches!(stream, RngStreamId::Link(..) | RngStreamId::Node(_)) {
            self.order
        } else {
            0
        };
        let seed = self.seed ^ other << 40;

        self.rng.entry(stream).or_insert_with(|| {
            let [kind, a, b] = match stream {
                RngStreamId::Link(from, to) => [1, from, to],
                RngStreamId::Node(node) => [2, node, 0],
                RngStreamId::Lie(node) => [3, node, 0],
                RngStreamId::Client => [4, 0, 0],
                RngStreamId::Fault => [5, 0, 0],
                RngStreamId::Archive => [6, 0, 0],
                RngStreamId::Key(node) => [7, node, 0],
            };
            let name = (kind << 32 | a << 16 | b) as u64;
            Rng::new(Rng::new(seed ^ name.rotate_left(20)).next_u64() ^ name)
        })
    }

    /// Returns a new generator for one event, seeded from `stream`. The stream then advances by
    /// exactly one draw, no matter how many random numbers the event uses.
    pub(super) fn fork(&mut self, stream: RngStreamId) -> Rng {
        Rng::new(self.rng_of(stream).next_u64())
    }
}
