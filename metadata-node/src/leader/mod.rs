//! The leader's duties: batching commands into Raft entries, sharing read-index rounds, tracking heartbeats,
//! collecting garbage, planning repairs, challenging disks and probing nodes.
//!
//! These tasks keep their state in memory only, so a new leader starts without it.

mod activity;
mod challenge;
mod clock;
mod collector;
mod examiner;
mod gateways;
mod headroom;
mod healer;
pub(crate) mod history;
mod links;
mod liveness;
pub(crate) mod load_history;
pub(crate) mod mover;
mod propose;
mod reach;
mod read_index;
pub(crate) mod reencode;
mod repair;
mod space;
mod stalls;
mod volumes;
mod writes;

pub(crate) use activity::ActivityLog;
pub(crate) use challenge::{Challenger, register_outcome_counter as challenge_outcomes};
pub(crate) use clock::{ClockSkewReport, ClusterClock};
pub use collector::{GarbageCollector, GracePeriods};
pub(crate) use collector::{random_feed_epoch, start_ms_of_incarnation};
pub(crate) use examiner::Examiner;
pub(crate) use gateways::GatewayReports;
pub(crate) use links::LinkMonitor;
pub use liveness::Liveness;
pub(crate) use liveness::is_recorded_down;
pub use propose::Proposer;
pub(crate) use propose::not_leader_error;
pub(crate) use reach::{NodeProber, ProbeFailures};
pub(crate) use read_index::ForwarderVote;
pub use read_index::ReadIndex;
pub(crate) use repair::{RepairRules, Repairer};
pub(crate) use space::{ClusterSpace, occupied_bytes, share_file_systems, slots_by_disk};
pub(crate) use volumes::VolumeSpaceTracker;
pub(crate) use writes::{count_groups_without_write_quorum, pools_without_write_quorum};
