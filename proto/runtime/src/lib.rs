//! The parts that all long-running processes share: configuration, logging, the operations' HTTP endpoint,
//! the lock on the folder, and stopping; and the files that commands write.

#![warn(missing_docs)]

pub mod ballast;
pub mod boot;
mod bounded;
pub mod clock;
pub mod config;
pub mod control;
pub mod files;
pub mod folder;
pub mod human;
pub mod listeners;
pub mod live;
pub mod logging;
pub mod memory;
pub mod metrics;
pub mod ops;
pub mod out_file;
pub mod ports;
pub mod random;
pub mod reload;
pub mod report;
pub mod shutdown;
pub mod supervisor;
pub mod text;
mod timed_disk;
pub mod tls;
pub mod view;
pub mod volume;

pub use bounded::{Bounded, Caller};
pub use config::ConfigError;
pub use folder::{FolderError, FolderLock};
pub use ops::{Ops, OpsConfig, Readiness};
pub use out_file::{OutFile, ScratchFolder};
pub use shutdown::{Running, Shutdown};
pub use timed_disk::TimedDisk;
