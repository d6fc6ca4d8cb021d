//! Everything that a validator keeps on disk: the logs of votes, batches and blocks, the state database, and
//! snapshots.

pub(crate) mod batch_log;
pub(crate) mod block_log;
pub(crate) mod copy_marker;
pub(crate) mod decoded_batches;
pub(crate) mod fetched_blocks;
pub(crate) mod file_id;
pub(crate) mod key_records;
pub(crate) mod ledger;
pub(crate) mod reader;
pub(crate) mod snapshots;
pub(crate) mod stable;
pub(crate) mod state;
pub(crate) mod upper_pages;
pub(crate) mod view;
pub(crate) mod vote_log;
