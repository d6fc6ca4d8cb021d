//! Publishes directories as snapshots, and fetches them. The crate `wmall-snapshot` has the format.
//!
//! `scan.rs` turns a directory into blocks, which `publish.rs` stores in a [`Repository`]. `prune.rs` commits a catalog
//! and removes unused blocks. `address.rs` finds a snapshot in the cluster or on HTTP servers, and opens it as a [`Tree`],
//! from which `fetch/mod.rs` updates a directory.

mod address;
mod block_reader;
mod cache;
mod errors;
mod fetch;
mod http;
mod inspect;
mod node_keys;
mod observer;
mod prune;
mod publish;
mod record_log;
mod repository;
mod scan;
mod source;
mod stamp;
mod tasks;
mod tree;
mod uploader;
mod walk;

pub use address::{OpenSnapshot, Selection, SnapshotAddress};
pub use fetch::{FetchOptions, FetchSummary, fetch, find_difference};
pub use inspect::{Change, ChangeKind, Differences, verify};
pub use observer::SnapshotObserver;
pub use prune::{Removal, remove};
pub use publish::{PublishOptions, PublishSummary, Signer, publish};
pub use repository::Repository;
pub use scan::{directory_cid, file_cid};
pub use tree::Tree;
pub use walk::{OutsideLinks, SourceDirectory};
