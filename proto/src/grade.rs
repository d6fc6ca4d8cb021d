//! Redundancy grades, which summarise how close a chunk is to being lost.

use std::ops::AddAssign;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{DiskId, FileId, PoolId};
use crate::names::NodeName;
use crate::pg::PgId;

/// Redundancy grade of a chunk, ordered from best to worst.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Encode,
    Decode,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Grade {
    /// All pieces are available and the zone rule is satisfied.
    Stable,
    /// Redundancy is reduced, but one more failure would not lose data.
    Warning,
    /// One more failure would lose data.
    Danger,
    /// Too few pieces are reachable to read the chunk, but enough are on disks that may come back.
    Unavailable,
    /// Too few pieces remain to recover the chunk.
    Lost,
}

impl Grade {
    /// All grades, best first.
    pub const ALL: [Self; 5] = [
        Self::Stable,
        Self::Warning,
        Self::Danger,
        Self::Unavailable,
        Self::Lost,
    ];

    /// Returns the grade's name, as printed and used in metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Stable => "stable",
            Self::Warning => "warning",
            Self::Danger => "danger",
            Self::Unavailable => "unavailable",
            Self::Lost => "lost",
        }
    }
}

/// Number of chunks in each redundancy grade.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct GradeCounts {
    /// Chunks graded stable.
    pub stable: u64,
    /// Chunks graded warning.
    pub warning: u64,
    /// Chunks graded danger.
    pub danger: u64,
    /// Chunks graded unavailable.
    pub unavailable: u64,
    /// Chunks graded lost.
    pub lost: u64,
}

impl GradeCounts {
    /// Adds `count` chunks of a grade.
    pub fn add(&mut self, grade: Grade, count: u64) {
        *self.count_mut(grade) += count;
    }

    /// Returns the number of chunks with this grade.
    pub fn get(&self, grade: Grade) -> u64 {
        let mut copy = *self;
        *copy.count_mut(grade)
    }

    /// Returns the total number of chunks.
    pub fn total(&self) -> u64 {
        Grade::ALL.iter().map(|&g| self.get(g)).sum()
    }

    /// Returns the worst grade of any chunk, or `Stable` if there are no chunks.
    pub fn worst(&self) -> Grade {
        Grade::ALL
            .into_iter()
            .rev()
            .find(|&g| self.get(g) > 0)
            .unwrap_or(Grade::Stable)
    }

    fn count_mut(&mut self, grade: Grade) -> &mut u64 {
        match grade {
            Grade::Stable => &mut self.stable,
            Grade::Warning => &mut self.warning,
            Grade::Danger => &mut self.danger,
            Grade::Unavailable => &mut self.unavailable,
            Grade::Lost => &mut self.lost,
        }
    }
}

/// Selects the chunks whose redundancy grades are requested.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum GradesOf {
    /// One page of a file's chunks.
    File {
        /// Id of the file.
        id: FileId,
        /// Index of the first chunk.
        first: u64,
    },
    /// The chunks of a placement group.
    Group(PoolId, PgId),
    /// The chunks that have a piece on this disk.
    Disk(DiskId),
    /// The chunks that have a piece on this node.
    Node(NodeName),
    /// All chunks of a pool.
    Pool(PoolId),
}

/// Redundancy grades of a set of chunks, now and after a hypothetical failure.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct GradesView {
    /// Current number of chunks per grade.
    pub now: GradeCounts,
    /// Number of chunks per grade after a hypothetical failure. A query about a disk or a node
    /// assumes that this disk or node fails. Any other query assumes the failure of the node whose
    /// loss would harm the grades most.
    pub without: GradeCounts,
    /// Node that is assumed to fail in `without`, or the node of the queried disk.
    pub lost: Option<NodeName>,
    /// Number of chunks covered. For a file, this is the number in the page.
    pub chunks: u64,
}

impl AddAssign for GradeCounts {
    fn add_assign(&mut self, other: Self) {
        for grade in Grade::ALL {
            self.add(grade, other.get(grade));
        }
    }
}
