//! Deterministic simulator for the consensus core. Each seed defines one simulated world, which replays
//! exactly.

mod adversary;
mod arbitrary;
mod compose;
mod fault;
mod faults;
mod invariants;
mod keys;
mod ledger;
mod mix;
mod node;
mod report;
mod rng;
mod shell;
mod shrink;
mod slow_key;
mod spec;
mod storm;
mod streams;
mod stub;
mod twins;
mod world;

pub use arbitrary::{AcceptAllChecker, MessageGenerator};
pub use fault::{Fault, FaultKind};
pub use keys::SignatureScheme;
pub use report::{Count, Report};
pub use rng::Rng;
pub use shrink::{ShrunkFailure, shrink_failing_run};
pub use spec::ProtocolSpecChecker;
pub use storm::FuzzedReplica;
pub use stub::{StubChecker, StubSigner};
pub use world::{RunParameters, VALIDATOR_SET_SIZES, run, run_with};
