//! Runs a complete cluster on one machine: generates its directories and configuration files, manages its
//! processes, and provides the demo.
//!
//! `devnet.json` in the devnet's directory lists the nodes and their process ids. Later commands (`kill`,
//! `start`, `down`, …) read it, so they work from any shell.

#![warn(missing_docs)]
// The default build finds dead code.
#![cfg_attr(not(feature = "ledger"), allow(dead_code))]

pub mod blocks;
mod chain;
mod cleanup;
mod cluster;
pub mod demo;
mod demo_output;
mod demo_repair;
mod demo_snapshots;
mod error;
mod files;
mod gateway;
mod in_process;
mod layout;
#[cfg(feature = "ledger")]
mod ledger;
mod plan;
mod process;
mod prometheus;
mod ready;
mod settings;
mod state;

pub use cluster::{Devnet, NodeView};
pub use error::DevnetError;
pub use files::write_cluster;
pub use in_process::InProcess;
pub use layout::{Layout, NodeKind, NodePlan};
#[cfg(feature = "ledger")]
pub use ledger::founding::{make_buckets, write_validator};
#[cfg(feature = "ledger")]
pub use ledger::production::{add_party, new_party};
pub use plan::UpOptions;
pub use settings::{MAX_MERCHANTS, Settings};
pub use state::NodeEntry;
