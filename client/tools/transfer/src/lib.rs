//! The engines of the commands that move many files: directory sync, snapshots and migration from format 1.
//!
//! The engines print nothing. They return summaries, and report their progress through callbacks.
//! This crate is internal, and its API may change in any release.

mod error;
mod local_files;
pub mod migrate;
pub mod part_file;
pub mod snapshot;
pub mod tree;

pub use error::{TransferCode, TransferError, format_error_chain};
