//! Runs a complete cluster on one machine: generates its directories and configuration files, manages its
//! processes, and provides the demo.
//!
//! `devnet.json` in the devnet's directory lists the nodes and their process ids. Later commands (`kill`,
//! `start`, `down`, …) read it, so they work from any shell.

#![warn(missing_docs)]

pub mod blocks;
mod chain;
mod cleanup;
mod cluster;
pub mod demo;
mod demo_chain;
mod demo_points;
mod demo_repair;
mod equity;
mod error;
mod explorer;
mod files;
mod founding;
mod gateway;
mod in_process;
mod layout;
mod merchants;
mod plan;
mod process;
mod production;
mod prometheus;
mod ready;
mod settings;
mod state;

pub use cluster::{Devnet, NodeView};
pub use error::DevnetError;
pub use files::write_cluster;
pub use founding::{make_buckets, write_validator};
pub use in_process::InProcess;
pub use layout::{Layout, NodeKind, NodePlan};
pub use merchants::MAX_MERCHANTS;
pub use plan::UpOptions;
pub use production::{add_party, new_party};
pub use settings::Settings;
pub use state::NodeEntry;
