//! The ledger's rules: transactions, accounts, balances, and block execution over a key-value state.
//!
//! Execution is deterministic. [`execute`] takes a block and the state before it, and returns the header,
//! each transaction's outcome and the changed keys, identically on every validator. The modules that
//! interpret transactions are supplied through [`Runtime`], so adding one needs no change here.
//!
//! This crate has no storage, networking or clock, and does not choose which transactions go into a block.

#![warn(missing_docs)]
// Execution must be deterministic and must not panic: a validator that computes a different result diverges
// from the chain.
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
mod accrual;
mod address;
mod allowance;
mod archive_rule;
mod asset;
mod bill;
mod block;
mod checkpoint;
mod citation;
mod codec;
mod context;
mod dry_run;
mod due;
mod events;
mod execute;
mod fault;
mod fees;
mod freeze;
mod genesis;
mod history;
mod hold;
mod ids;
pub mod json;
mod keys;
mod launch;
mod light;
mod module_account;
mod money;
mod ordered;
mod pages;
mod parameters;
mod parts;
mod proofs;
mod protocol;
mod range;
mod reader;
mod rules;
mod runtime;
mod seats;
mod state;
mod subtrees;
mod supply;
mod table;
mod transaction;
mod trie;

pub use account::{Account, BadKeys, Holding, KEY_RETIREMENT_TIMES, MAX_KEYS, MAX_LANES};
pub use accrual::{SHARES, STREAM, Share, Stream};
pub use address::{BadAddress, parse_key, show_key};
pub use allowance::{ALLOWANCE, Exemption, MAX_EXEMPTIONS, WORK_UNIT};
pub use archive_rule::ArchiveRule;
pub use asset::{
    ASSET_TERMS, Asset, AssetTerms, FROZEN, MAX_NAME, SYMBOLS, is_symbol, name_length,
};
pub use bill::FEE_TOO_LOW;
pub use block::{Block, Event, Header, Outcome, Receipt, ReceiptRoots, Skipped};
pub use checkpoint::Checkpoint;
pub use citation::{Citation, Citing};
#[doc(hidden)]
pub use codec::encoded_len;
pub use codec::{Malformed, decode, encode};
pub use context::{BLOCK_WORK, Context, TRANSACTION_WORK};
pub use dry_run::dry_run;
pub use due::{DUE_AT_ONCE, FAILED_ACTIONS, FailedAction, Priority, ScheduledAction};
pub use events::{HoldState, LedgerEvent};
pub use execute::{
    Executed, FREE_ACTS, FREE_GOV_ACTS, Simulated, estimate, execute, execute_with,
    execute_with_ids, simulate, would_skip,
};
pub use fault::Fault;
pub use fees::FeeRule;
pub use freeze::{FREEZES, Freeze, SUSPENDED};
pub use genesis::{BadGenesis, Council, FirstAsset, FirstValidator, Genesis, Predecessor, council};
pub use history::{
    Frontier, leaf, prove_consistency, prove_inclusion, verify_consistency, verify_inclusion,
};
pub use hold::{HOLDS, Hold, HoldTerms, held};
pub use ids::{AccountId, AssetId, TransactionId};
pub use keys::{
    Key, account as account_key, asset as asset_key, holding as holding_key, is_reserved,
};
pub use launch::{FirstUpgrade, Launch};
pub use light::{CertifiedCheckpoint, FinalReceipt, LightClient, NotProven};
pub use module_account::AcceptedPayments;
pub use money::{MoneyError, fee_pot, pot};
pub use ordered::{OrderedTransaction, join_batch, read_batch, split_batch};
pub use pages::{PageId, PagedState, Pages, Updated, is_inner, page_leaves, update};
pub use parameters::{BadParameters, MAX_BLOCK_BYTES, Parameters};
pub use parts::{join_parts, join_ranges, part_bits, part_of, part_root, range_root};
pub use proofs::{BLOCK_PROOF_WEIGHT, VerifyProofs};
pub use protocol::{
    ModuleParameter, NEWEST_PROTOCOL, PERMITS, PREDECESSORS, RESTRICTED, has_extra_checkpoint,
};
pub use range::KeyRange;
pub use reader::{InEpoch, Reader};
pub use rules::Rule;
pub use runtime::Runtime;
pub use seats::{NextSeats, REMEMBERED, Seats, SeatsError, is_address};
pub use state::{Overlay, State, StateError, WithWrites, Writes, hash_idle_writes};
pub use subtrees::{SubtreeId, Subtrees, TreeBuilder, frontier_at, grow, prove_block};
pub use table::{Position, Table, TableKey};
pub use transaction::{
    Body, MAX_TRANSACTION, MAX_VALID_MS, Rejected, Signed, Transaction, Unsigned,
};
pub use trie::{AccountPage, AccountProof, BadProof, KeyProof, prove, prove_key, state_root};

/// A day of chain time, in milliseconds.
pub const DAY_MS: u64 = 86_400_000;
