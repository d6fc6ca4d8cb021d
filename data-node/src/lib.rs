//! A data node: holds pieces on its disks, promises by signed receipt to keep them, hands them out.
//!
//! The way of a put: `service.rs` checks it against the node's map; `put.rs` hashes the bytes as they come,
//! cuts them into shards where the pool has such, and `relay.rs` sends them to the other slots;
//! `disk/store.rs` appends them to the journal, enters them in the index and signs the receipt. Beside it,
//! `heartbeat.rs` keeps the node registered and heard of, `backfill/mod.rs` fetches what its disks should
//! hold and do not, and `scrub.rs` reads everything again. Deliberately absent: any decision about placement
//! or deletion. A data node does what rows and feeds say.

mod backfill;
mod capacity;
mod check;
mod config;
mod corrupt;
mod disk;
mod foreground;
mod gauge;
mod heartbeat;
mod init;
#[cfg(feature = "testing")]
mod injected;
mod integrity;
mod inventory;
mod metrics;
mod node;
mod ops;
mod put;
mod read_buffers;
mod relay;
mod room;
mod service;
mod topology_cache;
mod topology_file;

pub use check::{check, is_format_1};
pub use config::{COMPARE_MS, Config, DiskConfig, RawConfig, SCRUB_PASS_MS};
#[cfg(feature = "testing")]
pub use disk::scan_any_segment;
pub use init::{InitError, init, replace};
#[cfg(feature = "testing")]
pub use injected::{InjectedFaults, inject};
pub use node::{RunError, run};
