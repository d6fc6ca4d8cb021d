//! Server infrastructure that all long-running processes share: logging, metrics, the operations endpoint,
//! the data directory lock, the key-value engines and shutdown.
//!
//! The modules of `wmall-base` are re-exported, so a server needs only this crate.

#![warn(missing_docs)]

pub mod ballast;
pub mod boot;
mod bounded;
pub mod control;
pub mod files;
pub mod folder;
pub mod listeners;
pub mod live;
pub mod logging;
#[doc(hidden)]
pub mod machine;
pub mod memory;
pub mod metrics;
pub mod ops;
pub mod ports;
#[doc(hidden)]
pub mod program;
pub mod reload;
pub mod report;
pub mod shutdown;
pub mod supervisor;
mod timed_disk;
pub mod tls;
pub mod view;
pub mod volume;

pub use bounded::{Bounded, Caller};
pub use folder::{FolderError, FolderLock};
pub use ops::{Ops, OpsConfig, Readiness};
pub use shutdown::{Running, Shutdown};
pub use timed_disk::TimedDisk;
#[doc(hidden)]
pub use wmall_base::flips;
pub use wmall_base::{
    ConfigError, OutFile, ScratchFolder, clock, config, human, key_material, out_file, random, text,
};
