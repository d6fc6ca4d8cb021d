//! The format of published directory snapshots, which `README.md` specifies.
//!
//! A snapshot is a tree of blocks. Its [`Root`] lists pages, a page lists [`Entry`]s, and the entry of a file lists the
//! blocks of its content. A [`Catalog`] lists the snapshots of one name.
//!
//! The crate is pure. It is internal, and its API may change in any release; the format does not.

mod block;
mod catalog;
mod entry;
mod error;
pub mod layout;
mod tree;

pub use block::{BLOCK_BYTES, IDS_PER_LIST, block_id, decode_list, encode_list, zero_block_id};
pub use catalog::{Catalog, Labels, PublisherKey, Snapshot, check_labels};
pub use entry::{
    Entry, EntryKind, FileContent, INCOMPLETE_MARKER, MAX_TAR_NAME_BYTES, STATE_DIRECTORY,
    TAR_RECORD_BYTES, check_path, compare_paths, is_below,
};
pub use error::FormatError;
pub use tree::{PageRef, Root, TreeBuilder, TreeChecker};
