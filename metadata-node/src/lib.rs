//! The metadata node: stores file manifests and chunk locations, replicated with Raft.
//!
//! `rpc/mod.rs` checks each request. Reads go to `state/src/queries/mod.rs`; linearizable reads first wait
//! for a shared read-index round (`leader/read_index.rs`). Writes go through `leader/propose.rs` into the
//! Raft log (`raft/log_store.rs`, built on the journal), and every member then applies them in
//! `state/src/apply.rs`.
//!
//! This crate stores no chunk data. Placement decisions are made by the `placement` crate.

mod admission;
mod backup;
mod bootstrap;
mod born;
mod catch_up;
mod check;
mod config;
mod dashboard;
mod free_space;
mod init;
mod insight;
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
mod summary;
mod superseded;
mod survivor;
mod types;
mod view;

#[doc(hidden)]
pub use admission::new_member_id;
pub use backup::{RestoreError, restore, verify as verify_snapshot};
#[doc(hidden)]
pub use backup::{RestoredMetadata, StoredBackups, decrypt_snapshot};
pub use born::is_format_1;
pub use check::check;
#[doc(hidden)]
pub use config::ConfigFile;
pub use config::{BackupConfig, Config, MemberEntry, RawConfig, VolumeConfig};
pub use dashboard::DashboardConfig;
pub use init::{InitError, found, init};
pub use node::run;
#[doc(hidden)]
pub use node::run_file;
pub use raft::{NotAMember, SnapshotError, SnapshotSummary};
pub use rebuild::{OtherMap, RebuildError, Rebuilt, rebuild, rebuild_onto};
pub use recover::{RecoverError, Recovered};
pub use run_error::RunError;
pub use survivor::{KnownMember, Standing, Survivor, SurvivorError};
pub use wmall_state::Audit;
