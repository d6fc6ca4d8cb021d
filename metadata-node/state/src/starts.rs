//! Per-node registration state: the process that runs under the node's name, and how often each of its disks
//! has been opened.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use wmall_proto::{Address, DiskId, Release};

/// Process ID that means "none". Set after a restore, so that the node has to register again.
pub(crate) const NO_PROCESS: [u8; 16] = [0; 16];

/// A data node's registered process and the start counts of its disks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct NodeStarts {
    /// Random ID that the process generated.
    pub(crate) process: [u8; 16],
    /// For each disk, the highest start count that the disk or any copy of it has reported. The
    /// start count is the number of times that a disk has been opened.
    pub(crate) disks: BTreeMap<DiskId, u64>,
    /// Whether every weight that the node requests needs operator approval.
    pub(crate) waits: bool,
    /// Release that the process runs. `None` if the node has not registered yet.
    pub(crate) release: Option<Release>,
    /// The most recent duplicate process that used this node's name.
    pub(crate) clone: Option<DuplicateProcess>,
}

/// A duplicate process: one that used the name of another running data node.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct DuplicateProcess {
    /// When it was seen, in milliseconds since the Unix epoch by the cluster clock.
    pub(crate) at_ms: u64,
    /// Address of the duplicate. `None` if it was the registered process until another replaced it.
    pub(crate) address: Option<Address>,
    /// Address of the registered process at that time.
    pub(crate) runs_at: Address,
}

impl NodeStarts {
    /// Returns a copy with the process cleared, so that the node has to register again.
    pub(crate) fn without_process(&self) -> Self {
        Self {
            process: NO_PROCESS,
            ..self.clone()
        }
    }

    /// Returns whether a registering disk is a stale copy (lower start count) or a duplicate (same count,
    /// different process).
    pub(crate) fn is_stale_or_duplicate_disk(
        &self,
        id: DiskId,
        process: &[u8; 16],
        starts: u64,
    ) -> bool {
        let known = self.disks.get(&id).copied().unwrap_or(0);
        starts < known || (starts == known && self.process != *process)
    }
}
