//! Counters summed over many runs. They show that faults really occurred, without which a passing run proves
//! little.

use std::fmt;
use std::ops::{Index, IndexMut};

/// Declares the counters, each with its label and the minimum that a full run must reach for every validator
/// count.
macro_rules! counts {
    ($($(#[$doc:meta])* $name:ident: $word:literal, $floor:literal;)*) => {
        /// A counter in a report.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Count {
            $($(#[$doc])* $name,)*
        }

        impl Count {
            /// Every counter.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// Returns the label for printed reports.
            pub fn word(self) -> &'static str {
                match self {
                    $(Self::$name => $word,)*
                }
            }

            /// Returns the minimum that a full run must reach for every validator count.
            pub fn floor(self) -> u64 {
                match self {
                    $(Self::$name => $floor,)*
                }
            }
        }
    };
}

counts! {
    /// Simulation events processed.
    Events: "events", 7_000_000;
    /// Blocks executed.
    Blocks: "blocks", 500;
    /// Checkpoints that became stable, summed over all nodes.
    Checkpoints: "checkpoints", 500;
    /// Views entered, summed over all nodes.
    Views: "views", 50;
    /// Epochs started, summed over all nodes.
    Epochs: "epochs", 50;
    /// Recoveries completed after a crash.
    Recoveries: "recoveries", 200;
    /// State transfers completed.
    Updates: "state transfers", 50;
    /// State transfers in which an adversary served its newest state instead of the requested one.
    LiedAboutState: "false states served", 5;
    /// State transfer attempts that found no reachable source.
    NoSource: "state transfers without a source", 0;
    /// Validators whose disks were wiped.
    Forgotten: "disks wiped", 10;
    /// Validators that rejoined after a disk wipe.
    Rejoins: "rejoined", 5;
    /// Submitted batches that were not accepted.
    Busy: "batches rejected", 0;
    /// Messages that were lost.
    Lost: "messages lost", 5_000;
    /// Messages that were duplicated.
    Repeated: "repeated", 5_000;
    /// Messages that were reordered on their link.
    Overtaken: "overtaken", 5_000;
    /// Network partitions.
    Partitions: "partitions", 20;
    /// Times that a node was isolated just after preparing a proposal.
    Cuts: "isolations after prepare", 20;
    /// Node crashes.
    Crashes: "crashes", 50;
    /// Crashes that lost unsynced writes.
    Torn: "crashes with lost writes", 20;
    /// Simultaneous crashes of all nodes.
    PowerCuts: "cluster-wide power cuts", 10;
    /// Syncs that took longer than the maximum message delay.
    SlowSyncs: "slow syncs", 1_000;
    /// Times that the archive stalled.
    Held: "archive stalls", 50;
    /// Nodes with a skewed clock, within the allowed drift.
    Skewed: "skewed clocks", 50;
    /// Messages that an adversary dropped.
    Omitted: "messages dropped by adversaries", 1_000;
    /// Batches that an adversary withheld.
    Withheld: "batches withheld", 20;
    /// Conflicting votes sent to half of the peers.
    Equivocated: "equivocations", 1_000;
    /// Conflicting proposals sent to half of the peers.
    TwoProposals: "equivocating proposals", 20;
    /// Messages with a mutated field.
    Changed: "mutated messages", 1_000;
    /// Old messages from any sender that an adversary replayed.
    Replayed: "replays", 1_000;
    /// Replays in a later view or epoch.
    ReplayedLater: "replays across views or epochs", 100;
    /// False responses to recovery requests.
    LiedToRecovering: "false recovery responses", 100;
    /// `Pqc` responses that were tampered with.
    ForgedPqc: "forged PQC responses", 20;
    /// View changes to view `u64::MAX`.
    HugeView: "huge view numbers", 10;
    /// `ViewChange` and `NewView` messages that contain an invalid or mismatched certificate.
    NestedCertificate: "invalid nested certificates", 10;
    /// Messages that an adversary built from parts of received ones.
    Composed: "composed", 1_000;
    /// Messages sent by twins: pairs of nodes that share a key.
    Twins: "messages from twins", 5_000;
    /// Equivocations that a replica detected and reported.
    Evidence: "equivocations detected", 20;
    /// Actions checked against the specification.
    Reviewed: "actions checked against the specification", 20_000;
    /// Worlds that used real ed25519 signatures.
    Sealed: "worlds with real signatures", 0;
}

/// The counters and the verdict of a run.
#[derive(Debug, Clone)]
pub struct Report {
    /// Number of validators.
    pub size: usize,
    counts: Vec<u64>,
    /// The invariant violation, if the run failed.
    pub violation: Option<String>,
}

impl Default for Report {
    fn default() -> Self {
        Self {
            size: 0,
            counts: vec![0; Count::ALL.len()],
            violation: None,
        }
    }
}

impl Index<Count> for Report {
    type Output = u64;

    fn index(&self, count: Count) -> &u64 {
        &self.counts[count as usize]
    }
}

impl IndexMut<Count> for Report {
    fn index_mut(&mut self, count: Count) -> &mut u64 {
        &mut self.counts[count as usize]
    }
}

impl Report {
    /// Creates an empty report for `size` validators.
    pub fn for_validator_count(size: usize) -> Self {
        Self {
            size,
            ..Self::default()
        }
    }

    /// Adds the counters of another run.
    pub fn add(&mut self, other: &Self) {
        for (sum, more) in self.counts.iter_mut().zip(&other.counts) {
            *sum += more;
        }
    }

    /// Describes each counter that is below its required minimum.
    pub fn counters_below_minimum(&self) -> Vec<String> {
        let below = Count::ALL
            .iter()
            .filter(|count| self[**count] < count.floor());
        below
            .map(|c| format!("{} {}, expected at least {}", self[*c], c.word(), c.floor()))
            .collect()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all: Vec<String> = Count::ALL
            .iter()
            .map(|c| format!("{} {}", self[*c], c.word()))
            .collect();
        f.write_str(&all.join(", "))
    }
}
