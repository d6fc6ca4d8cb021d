//! The leader's duties: batching commands into Raft entries, sharing read-index rounds, tracking heartbeats,
//! collecting garbage, planning repairs, challenging disks and probing nodes.
//!
//! These tasks keep their state in memory only, so a new leader starts without it.

mod activity;
mod challenge;
mod clock;
mod collector;
mod gateways;
mod headroom;
mod healer;
pub(crate) mod history;
mod links;
mod liveness;
pub(crate) mod mover;
mod propose;
mod reach;
mod read_index;
pub(crate) mod reencode;
mod repair;
mod space;
mod volumes;
mod writes;

pub(crate) use activity::ActivityLog;
pub(crate) use challenge::{Challenger, outcomes as challenge_outcomes};
pub(crate) use clock::{Clocks, ClusterClock};
pub(crate) use collector::new_epoch;
pub use collector::{Collector, Graces};
pub(crate) use gateways::GatewayReports;
pub(crate) use links::LinkMonitor;
pub use liveness::Liveness;
pub use propose::Proposer;
pub(crate) use propose::not_leader;
pub(crate) use reach::{NodeProber, ProbeFailures};
pub use read_index::ReadIndex;
pub(crate) use read_index::Witness;
pub(crate) use repair::{RepairRules, Repairer};
pub(crate) use space::Space;
pub(crate) use volumes::Volumes;
pub(crate) use writes::{refusing_groups, refusing_pools};
