//! The ledger's rules: transactions, accounts, money, and the execution of a block over a state of keys and
//! values.
//!
//! Everything is a function of values. [`execute`] takes a block and the state before it, and returns the
//! header, a receipt for each transaction and the keys that changed, alike at every validator. Modules that
//! give transactions a meaning are handed in ([`Runtime`]), so that new ones change nothing here.
//!
//! Deliberately absent: storage, networks, clocks, and the choice of which transactions make a block.

#![warn(missing_docs)]
// A validator that computes otherwise than the others has left the chain.
#![cfg_attr(
    not(test),
    deny(
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::panic,
        clippy::indexing_slicing,
        clippy::iter_over_hash_type,
        clippy::arithmetic_side_effects,
        clippy::float_arithmetic
    )
)]

mod account;
mod archive_rule;
mod asset;
mod block;
mod checkpoint;
mod codec;
mod context;
mod due;
mod execute;
mod fees;
mod genesis;
mod history;
mod ids;
mod keys;
mod light;
mod money;
mod ordered;
mod pages;
mod parameters;
mod parts;
mod range;
mod reader;
mod seats;
mod state;
mod subtrees;
mod supply;
mod transaction;
mod trie;

pub use account::{Account, BadKeys, Holding, MAX_KEYS, MAX_LANES};
pub use archive_rule::ArchiveRule;
pub use asset::{Asset, MAX_NAME};
pub use block::{Block, Event, Header, Outcome, Receipt, ReceiptRoots, Skipped};
pub use checkpoint::Checkpoint;
pub use codec::{Malformed, decode, encode};
pub use context::Context;
pub use due::DUE_AT_ONCE;
pub use execute::{
    Executed, FEE_TOO_LOW, FREE_ACTS, Runtime, Simulated, estimate, execute, simulate, would_skip,
};
pub use fees::FeeRule;
pub use genesis::{BadGenesis, Council, FirstAsset, FirstValidator, Genesis, Predecessor, council};
pub use history::{Frontier, leaf, prove_consistency, prove_inclusion, verify_consistency, verify_inclusion};
pub use ids::{AccountId, AssetId, TransactionId};
pub use keys::{Key, account as account_key, holding as holding_key};
pub use light::{CertifiedCheckpoint, FinalReceipt, LightClient, NotProven};
pub use money::{MoneyError, pot};
pub use ordered::{OrderedTransaction, join_batch, read_batch, split_batch};
pub use pages::{PageId, PagedState, Pages, Updated, is_inner, page_leaves, update};
pub use parameters::{BadParameters, MAX_BLOCK_BYTES, Parameters};
pub use parts::{join_parts, join_ranges, part_bits, part_of, part_root, range_root};
pub use range::KeyRange;
pub use reader::{InEpoch, Reader};
pub use seats::{NextSeats, REMEMBERED, Seats, SeatsError};
pub use state::{Overlay, State, StateError, Writes, hash_idle_writes};
pub use subtrees::{SubtreeId, Subtrees, TreeBuilder, frontier_at, grow, prove_block};
pub use transaction::{Body, MAX_TRANSACTION, MAX_VALID_MS, Rejected, Signed, Transaction, Unsigned};
pub use trie::{AccountPage, AccountProof, BadProof, KeyProof, prove, prove_key, state_root};
