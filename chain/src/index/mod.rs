//! The optional index of transactions by id, account and topic, and the mall's search index. Both can be deleted.

mod activity;
pub(crate) mod feeds;
mod history;
mod holders;
mod refill;
mod search;
mod store;

pub(crate) use self::history::update_index;
pub(crate) use self::refill::refill_index;
pub(crate) use self::search::ProductIndex;
pub(crate) use self::store::{ReceiptPosition, TransactionIndex, executed_transactions};
