//! The layout: the weights and zones that determine each disk's share of the data. Changes are staged in a
//! draft, reviewed, and applied atomically.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::DiskId;
use crate::names::{NodeName, ZoneName};
use crate::node_or_disk::NodeOrDisk;

/// Maximum weight of a disk.
pub const MAX_WEIGHT: u32 = 1_000_000;

/// Returns true if `weight` is a valid disk weight: 1 to [`MAX_WEIGHT`].
pub fn is_weight(weight: u32) -> bool {
    (1..=MAX_WEIGHT).contains(&weight)
}

/// An operator's change to the layout draft.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum LayoutChange {
    /// Stages a new weight for a disk.
    Stage {
        /// Disk to change.
        disk: NodeOrDisk,
        /// New weight: 1 to [`MAX_WEIGHT`].
        weight: u32,
    },
    /// Applies the draft, unless it has changed since it was reviewed.
    Apply {
        /// [`LayoutDraft::version`] of the draft that was reviewed.
        version: u64,
    },
    /// Discards the draft.
    Revert,
    /// Stages the disk weights and the zone that a node has requested and that await approval.
    Accept {
        /// Node whose request is accepted.
        node: NodeName,
    },
    /// Sets weights in proportion to the disks' capacities, without a draft. Internal and unstable.
    #[doc(hidden)]
    Fit {
        /// Whether to override the weights that a configuration or an operator has set.
        all: bool,
    },
}

/// Weight and zone changes that are staged but not yet applied.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct LayoutDraft {
    /// Raft index of the last change to the draft.
    pub version: u64,
    /// New disk weights, sorted by disk id.
    pub weights: Vec<(DiskId, u32)>,
    /// New node zones, sorted by node name.
    pub zones: Vec<(NodeName, ZoneName)>,
}

impl LayoutDraft {
    /// Returns true if nothing is staged.
    pub fn is_empty(&self) -> bool {
        self.weights.is_empty() && self.zones.is_empty()
    }
}

/// A disk in the layout, and the effect that the draft would have on it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct LayoutDisk {
    /// Id of the disk.
    pub disk: DiskId,
    /// Node that the disk belongs to.
    pub node: NodeName,
    /// Name of the disk on its node.
    pub name: String,
    /// Current zone of the node.
    pub zone: ZoneName,
    /// Current weight of the disk.
    pub weight: u32,
    /// Zone of the node in the draft.
    pub draft_zone: ZoneName,
    /// Zone that the node has requested, if it awaits approval.
    pub waiting_zone: Option<ZoneName>,
    /// Weight of the disk in the draft.
    pub draft_weight: u32,
    /// Weight that the node has requested for the disk, if it awaits approval.
    pub waiting_weight: Option<u32>,
    /// Number of placement group slots on the disk now.
    pub slots: u64,
    /// Number of slots on the disk once the draft is applied and all moves finish.
    pub draft_slots: u64,
    /// Estimated bytes that would move to the disk.
    pub bytes_in: u64,
    /// Estimated bytes that would move off the disk.
    pub bytes_out: u64,
    /// Why the disk would receive no data, if that is the case.
    pub why_nothing: Option<String>,
}

/// The current layout and a preview of the draft.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct LayoutView {
    /// Version of the draft, to pass to `apply`. Unset if nothing is staged.
    pub version: Option<u64>,
    /// Current and draft placement of every disk.
    pub disks: Vec<LayoutDisk>,
    /// Number of slots that would move if the draft were applied.
    pub slots: u64,
    /// Estimated bytes that would move.
    pub bytes: u64,
    /// For each zone: its name, and the estimated bytes that would move in and out.
    pub zones: Vec<(ZoneName, u64, u64)>,
    /// Number of slots that would need to move but that no disk could take.
    pub stuck: u64,
}
