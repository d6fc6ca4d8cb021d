//! Creates the files of a new cluster and of a new chain's validators, for `wmall cluster init`, `wmall chain init`
//! and the devnet.
//!
//! This crate is internal, and its API may change in any release.

#![warn(missing_docs)]

mod cluster;
mod error;
mod files;
#[cfg(feature = "ledger")]
mod validator;

pub use cluster::{NODE_CERTIFICATE_VALIDITY, NewCluster};
pub use error::SetupError;
pub use files::{
    client_config_path, node_config_path, node_directory, require_paths_unused, write_config_file,
};
#[cfg(feature = "ledger")]
pub use validator::{create_archive_buckets, write_validator};
