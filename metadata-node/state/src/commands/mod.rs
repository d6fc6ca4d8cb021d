//! The command handlers. `apply.rs` dispatches to them.

pub(crate) mod access_keys;
pub(crate) mod admission;
pub(crate) mod buckets;
pub(crate) mod commit;
mod copies;
mod gateways;
pub(crate) mod gc;
pub(crate) mod grants;
pub(crate) mod identity;
mod import;
mod leases;
pub(crate) mod levels;
mod losses;
pub(crate) mod moves;
pub(crate) mod multipart;
pub(crate) mod names;
pub(crate) mod nodes;
pub(crate) mod operations;
pub(crate) mod parts;
mod pool_moves;
pub(crate) mod pools;
pub(crate) mod rebuild;
mod restored_access;
mod series;
mod settings;
mod shared_chunks;
pub(crate) mod tickets;
mod undelete;
mod upkeep;
pub(crate) mod uploads;
mod usage_history;
mod versions;
mod weights;

pub use moves::clean_groups;
pub use operations::slots_and_sources;
pub use rebuild::{FoundFile, Holders, Shards};
