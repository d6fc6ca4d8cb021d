//! A metadata node: keeps what files are made of and where their chunks live, agreed on by Raft.
//!
//! The way of a call: `rpc/mod.rs` checks it; reads go to `state/src/queries/mod.rs` (after a shared round of
//! `leader/read_index.rs` if they must be linearizable); changes go through `leader/propose.rs` into the
//! log (`raft/log_store.rs`, on the journal), and from there, on every member, to `state/src/apply.rs`.
//! Deliberately absent: pieces, and any decision about placement, which is in the crate `placement`.

mod backup;
mod bootstrap;
mod born;
mod catch_up;
mod check;
mod config;
mod dashboard;
mod gauge;
mod init;
mod join;
mod leader;
mod members;
mod metrics;
mod node;
mod ops;
mod own_address;
mod parts;
mod raft;
mod rebuild;
mod recover;
mod rpc;
mod run_error;
mod status;
mod survivor;
mod types;
mod view;

pub use backup::{RestoreError, restore, verify as verify_snapshot};
pub use born::is_format_1;
pub use check::check;
pub use config::{BackupConfig, Config, MemberEntry, RawConfig, VolumeConfig};
pub use dashboard::DashboardConfig;
pub use init::{InitError, found, init};
pub use node::run;
pub use raft::{NotAMember, SnapshotError, SnapshotSummary};
pub use rebuild::{OtherMap, RebuildError, Rebuilt, rebuild};
pub use recover::{RecoverError, Recovered};
pub use run_error::RunError;
pub use survivor::{KnownMember, Standing, Survivor, SurvivorError};
pub use wmall_state::Audit;
