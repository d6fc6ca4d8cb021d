//! The store's benchmarks. They need neither the ledger nor the features for tests, so they run the ordinary release
//! build of the store alone.

mod backfill;
mod backup;
mod disk;
mod gateway;
mod growth;
mod large;
mod limits;
mod planner;
mod publish;
mod ranges;
#[path = "../../../tests/src/reboot.rs"]
mod reboot;
pub(crate) mod small;
mod startup;

use crate::setup::Benchmark;

pub(crate) const BENCHMARKS: &[Benchmark] = &[
    ("backfill", backfill::run),
    ("backup", backup::run),
    ("gateway", gateway::run),
    ("growth", growth::run),
    ("large", large::run),
    ("planner", planner::run),
    ("publish", publish::run),
    ("ranges", ranges::run),
    ("small", small::run),
    ("startup", startup::run),
];
