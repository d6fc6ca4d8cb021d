//! Operator requests that concern nodes and disks, and the jobs that they start.
//!
//! A job is a durable record in the state machine. It only sets flags on its disks, and the repair planner
//! does the work. Jobs therefore survive a leader change and need no recovery.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::DiskId;
use crate::names::NodeName;
use crate::node_or_disk::NodeOrDisk;

/// Maximum number of jobs kept. The oldest finished jobs are pruned first.
pub const MAX_JOBS: usize = 1024;

/// Kind of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum JobKind {
    /// Moves all data off some disks.
    Drain,
    /// Moves all data from one disk to another.
    Replace,
    /// Moves objects to another pool. Such a job counts objects instead of slots.
    Move,
}

/// The first release's name for [`NodeOrDisk`].
#[deprecated(note = "use `node_or_disk::NodeOrDisk`")]
pub type Place = NodeOrDisk;

impl JobKind {
    /// Returns the kind's name as it is printed.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Drain => "drain",
            Self::Replace => "replace",
            Self::Move => "move",
        }
    }
}

/// State of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    /// The job is in progress.
    Running,
    /// An operator paused the job. No new moves start.
    Paused,
    /// The job finished and its disks are empty.
    Done,
    /// An operator cancelled the job. Its disks keep their remaining data and accept new pieces again.
    Cancelled,
}

impl JobState {
    /// Returns the state's name as it is printed.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Paused => "paused",
            Self::Done => "done",
            Self::Cancelled => "cancelled",
        }
    }

    /// Returns true if the job is done or cancelled, so that its state is final.
    pub fn has_ended(self) -> bool {
        matches!(self, Self::Done | Self::Cancelled)
    }
}

/// A job that drains or replaces disks, or moves objects.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Job {
    /// Job number, starting at 1 and never reused.
    pub number: u64,
    /// Kind of the job.
    pub kind: JobKind,
    /// Target node or disk, as it is written on the command line.
    pub what: String,
    /// Disks that the job drains.
    pub disks: Vec<DiskId>,
    /// Disk that receives the data, if one was specified.
    pub successor: Option<DiskId>,
    /// Current state of the job.
    pub state: JobState,
    /// Number of placement group slots on the disks when the job started.
    pub slots: u64,
    /// Estimated bytes in those slots.
    pub bytes: u64,
    /// When the job was created, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// When the job finished or was cancelled, in milliseconds since the Unix epoch.
    pub ended_ms: Option<u64>,
    /// Total running time before the most recent pause, in milliseconds.
    pub ran_ms: u64,
    /// When the job last started or resumed, in milliseconds since the Unix epoch. Unset while it is not
    /// running.
    pub running_since_ms: Option<u64>,
}

/// A job and its progress.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct JobView {
    /// The job's record.
    #[serde(flatten)]
    pub job: Job,
    /// Number of slots still assigned to the job's disks.
    pub slots_left: u64,
    /// Number of slots that were reassigned, but whose pieces stay until the new disks have copied them.
    pub leaving: u64,
    /// Number of slots that no other disk can currently take.
    pub stuck: u64,
    /// Estimated time to completion at the current rate, in milliseconds.
    pub eta_ms: Option<u64>,
}

impl JobView {
    /// Returns the job's progress in thousandths.
    pub fn permille(&self) -> u64 {
        let left = self.slots_left + self.leaving;
        if self.job.state == JobState::Done || self.job.slots == 0 {
            return 1000;
        }
        1000 - (left.min(self.job.slots) * 1000 / self.job.slots)
    }

    /// Estimates the remaining milliseconds from the rate so far. Returns `None` if the job is not running or
    /// has made no progress.
    pub fn eta(job: &Job, left: u64, now_ms: u64) -> Option<u64> {
        let running_ms = now_ms.saturating_sub(job.running_since_ms?) + job.ran_ms;
        let done = job.slots.checked_sub(left).filter(|done| *done > 0)?;
        u64::try_from(u128::from(running_ms) * u128::from(left) / u128::from(done)).ok()
    }
}

/// An operator's change to a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum JobChange {
    /// Stops starting new moves.
    Pause,
    /// Continues a paused job.
    Resume,
    /// Ends the job without finishing it.
    Cancel,
}

impl JobChange {
    /// Returns the name of the corresponding CLI command.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::Cancel => "cancel",
        }
    }
}

/// An operator request that concerns nodes or disks. An unsafe request is rejected with the reason.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Operation {
    /// Moves all data off the disks and stops placing new data on them. The response is the job's number.
    Drain(NodeOrDisk),
    /// Cancels a drain: the disks keep their remaining data and accept new pieces again.
    Undrain(NodeOrDisk),
    /// Moves all data from one disk to another. The response is the job's number.
    Replace {
        /// Disk to drain.
        old: NodeOrDisk,
        /// Disk that receives the data.
        new: NodeOrDisk,
    },
    /// Pauses, resumes or cancels a job.
    Job {
        /// Number of the job.
        number: u64,
        /// Change to make.
        change: JobChange,
    },
    /// Puts a node into maintenance. While the node is down, its chunks are repaired only if one
    /// more failure would lose them.
    Maintenance {
        /// Name of the data node.
        node: NodeName,
        /// Duration in milliseconds. `None` ends the maintenance.
        for_ms: Option<u64>,
        /// Whether to proceed even if some chunks would be unreadable without the node.
        force: bool,
    },
    /// Edits, applies or discards the layout draft.
    Layout(crate::layout::LayoutChange),
    /// Mutes a finding, so that it does not affect the result of `wmall health`.
    Mute {
        /// Code of the finding.
        code: String,
        /// Duration in milliseconds. `None` removes the mute.
        for_ms: Option<u64>,
    },
    /// Removes an empty, permanently retired disk from the cluster map.
    Forget(NodeOrDisk),
    /// Releases a disk from quarantine. Its pieces count towards redundancy again only after they
    /// have been rechecked.
    Release(NodeOrDisk),
    /// Raises the cluster's feature level. Rejected unless every process supports the new level.
    RaiseFeatureLevel(u32),
    /// Deletes whatever is lost of an object or a file. Internal and unstable.
    #[doc(hidden)]
    AcceptLoss {
        target: crate::damage::LossTarget,
        /// Whether pieces on disks that are down count as lost.
        force: bool,
        /// Whether to go on although a mirror of the bucket may have a good copy.
        despite_mirror: bool,
    },
    /// Lets repairs go on for this many milliseconds despite the present mass failure. `None` withdraws that
    /// decision. Internal and unstable.
    #[doc(hidden)]
    ResumeRepairs(Option<u64>),
}

#[cfg(test)]
mod tests {
    use super::*;

    fn running_drain_job(slots: u64) -> Job {
        Job {
            number: 1,
            kind: JobKind::Drain,
            what: "data-1".into(),
            disks: vec![],
            successor: None,
            state: JobState::Running,
            slots,
            bytes: 0,
            created_ms: 0,
            ended_ms: None,
            ran_ms: 500,
            running_since_ms: Some(1000),
        }
    }

    #[test]
    fn eta_is_based_on_running_time() {
        // The first 25 of 100 slots took 1.5 s to move, so the other 75 should take 4.5 s.
        assert_eq!(JobView::eta(&running_drain_job(100), 75, 2000), Some(4500));
        assert_eq!(
            JobView::eta(&running_drain_job(100), 100, 2000),
            None,
            "nothing is done yet"
        );
        assert_eq!(
            JobView::eta(
                &Job {
                    running_since_ms: None,
                    ..running_drain_job(100)
                },
                75,
                2000
            ),
            None,
            "paused"
        );
        assert_eq!(
            JobView::eta(&running_drain_job(100), 130, 2000),
            None,
            "more than there was"
        );
    }

    #[test]
    fn progress_in_thousandths() {
        let view = |left, leaving| JobView {
            job: running_drain_job(100),
            slots_left: left,
            leaving,
            stuck: 0,
            eta_ms: None,
        };
        assert_eq!(
            (
                view(100, 0).permille(),
                view(50, 25).permille(),
                view(0, 0).permille()
            ),
            (0, 250, 1000)
        );
    }
}
