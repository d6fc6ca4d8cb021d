//! The data node: stores pieces (replicas or shards of chunks) on its disks, signs a receipt for each, and
//! serves reads.
//!
//! Write path: `service.rs` dispatches a put to `put.rs`, which checks it against the cluster map, hashes the
//! bytes as they arrive and, in an erasure-coded pool, encodes them into shards. `relay.rs` forwards them to
//! the other slots. `disk/store.rs` appends the piece to the journal, indexes it and signs the receipt.
//!
//! In the background, `heartbeat.rs` registers the node and sends heartbeats, `backfill/mod.rs` fetches
//! missing pieces, and `integrity/scrub.rs` rereads all stored data.
//!
//! Placement and deletion are decided by the metadata nodes. A data node only follows the cluster map and the
//! commit feed.

#[doc(hidden)]
pub mod attach;
mod backfill;
mod backups;
mod capacity;
mod check;
mod config;
mod corrupt;
mod disk;
mod disks;
mod foreground;
mod gauge;
mod grant_keys;
mod heartbeat;
mod init;
#[cfg(feature = "testing")]
mod injected;
mod integrity;
mod inventory;
mod metrics;
mod node;
mod opening;
mod ops;
mod peers;
mod put;
mod read_buffers;
mod relay;
mod room;
mod run_error;
#[doc(hidden)]
pub mod seeks;
mod service;
mod stalls;
mod topology_cache;
mod topology_file;
mod uncommitted;

pub use check::{check, is_format_1};
#[doc(hidden)]
pub use config::ConfigFile;
pub use config::{COMPARE_MS, Config, DiskConfig, RawConfig, SCRUB_PASS_MS};
#[cfg(feature = "testing")]
pub use disk::scan_any_segment;
pub use disk::{FormatError, Superblock};
pub use init::{InitError, init, replace};
#[cfg(feature = "testing")]
pub use injected::{InjectedFaults, inject};
pub use node::run;
#[doc(hidden)]
pub use node::run_file;
pub use run_error::RunError;
