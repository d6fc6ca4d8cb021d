//! The optional index of transactions by id, account and topic. It is derived from the blocks, and can be deleted.

mod activity;
mod feeds;
mod history;
mod refill;
mod store;

pub(crate) use self::history::update_index;
pub(crate) use self::refill::refill_index;
pub(crate) use self::store::{Index, ReceiptPosition, transactions};
