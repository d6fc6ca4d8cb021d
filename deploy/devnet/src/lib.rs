//! A whole cluster on one machine: its folders and configurations, its processes, and a demonstration.
//!
//! `D/devnet.json` says which nodes there are and which processes they run in; the commands that follow
//! (`kill`, `start`, `down`, …) read it, so they work from any shell.

#![warn(missing_docs)]

pub mod blocks;
mod chain;
mod cluster;
pub mod demo;
mod demo_chain;
mod error;
mod files;
mod founding;
mod in_process;
mod layout;
mod process;
mod prometheus;
mod settings;
mod state;

pub use cluster::{Devnet, NodeView, UpOptions};
pub use error::DevnetError;
pub use files::write_cluster;
pub use founding::{make_buckets, write_validator};
pub use in_process::InProcess;
pub use layout::{Layout, NodeKind, NodePlan};
pub use settings::Settings;
pub use state::NodeEntry;
