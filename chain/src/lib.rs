//! A validator: agrees on blocks with the others, executes them, and answers users.
//!
//! The way of a transaction: `rpc/` checks it and puts it in the `pool.rs`; `engine/` makes a batch of what
//! waits, and consensus (`wmall_rbft`) has it stored everywhere (`batch_log.rs`) and listed in a block; once
//! a quorum has committed that, `execution.rs` executes it over the state (`ledger_state.rs`) and appends it
//! to the `block_log.rs`. Every promise is in the `vote_log.rs` before a peer hears of it. Deliberately
//! absent: the rules of consensus and of the ledger, which are pure crates of their own.

mod archive;
mod batch_log;
mod block_log;
mod check;
mod clock;
mod conditions;
mod config;
mod engine;
mod error;
mod event;
mod execution;
mod extend;
mod fault_point;
mod file_id;
mod guard;
mod history;
mod index;
mod init;
mod ledger_state;
mod lookup;
mod metrics;
mod monitor;
mod ops;
mod peers;
mod pending;
mod pool;
mod progress;
mod refill;
mod relay;
mod reservations;
mod resume;
mod rpc;
mod run;
mod shared;
mod signatures;
mod snapshot_command;
mod snapshots;
mod start;
mod submission;
mod sync;
#[cfg(feature = "testing")]
mod testing;
mod tracker;
mod upper_pages;
mod vote_log;
mod workers;

#[cfg(test)]
mod tests;

pub use check::check;
pub use config::{AccessConfig, Config, FollowersConfig, MovedValidator, RawConfig, RpcConfig};
pub use error::RunError;
#[cfg(feature = "testing")]
pub use fault_point::abort_at;
pub use init::{InitError, InitOptions, init};
#[cfg(feature = "testing")]
pub use peers::{attack::attack, lying::begin_lying};
pub use resume::resume;
pub use run::run;
pub use snapshot_command::take_snapshot;
pub use snapshots::{SuccessionError, check_succession, succeed};
#[cfg(feature = "testing")]
pub use testing::{
    EmptyValidator, Interface, OPAQUE_AT_ONCE, SnapshotTrial, execute_blocks, read_any_frame,
    run_with_opaque_load,
};
#[cfg(feature = "testing")]
pub use upper_pages::UpperPages;
