//! Pure functions that decide where pieces are placed and how safe they are.
//!
//! This crate holds no state and does no I/O. It computes a pool's initial replica sets (weighted rendezvous
//! hashing under the zone rule, then balancing), redundancy grades, the next slots to move, and the
//! completeness ratio.

#![warn(missing_docs)]

mod balance;
mod budget;
mod capacity;
mod conditions;
mod drain;
mod forecast;
mod grading;
mod halt;
#[doc(hidden)]
pub mod headroom;
mod layout;
mod loads;
mod plan;
mod rendezvous;
mod repair;
mod savings;
mod shares;
mod snapshot;
mod space;
mod steps;
#[doc(hidden)]
pub mod weights;
mod zone_rule;

pub use budget::Budget;
pub use capacity::{DiskSpace, PoolNeed, capacity};
#[doc(hidden)]
pub use capacity::{capacity_ignoring_node_shortage, live_bytes, to_ppm, usable_bytes};
#[doc(hidden)]
pub use conditions::Conditions;
pub use drain::{DrainPreview, preview_drain};
#[doc(hidden)]
pub use forecast::{Trend, median_growth};
pub use forecast::{forecast, forecast_with};
pub use grading::{GroupFacts, PieceFact, grade, margin, tally};
pub use halt::Halt;
#[doc(hidden)]
pub use layout::simulate_all_moves;
pub use layout::{DiskChange, Drafted, LayoutPreview, preview_layout};
pub use plan::{PlannedMove, Reason, RepairPlan};
pub use rendezvous::{PlacementError, propose_rows};
#[doc(hidden)]
pub use repair::plan_moves;
pub use repair::{Policy, plan_repairs};
pub use savings::Savings;
pub use snapshot::{DiskFact, DiskState, GroupFact, SlotFact, Snapshot};
pub use space::Space;
pub use zone_rule::{Candidate, ZoneRule};
