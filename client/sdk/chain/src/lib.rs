//! Ledger client: sends transactions to validators and verifies the results. Applications use it through
//! `wmall_client`.
//!
//! No single validator is trusted. A transaction counts as final once its receipt is proven to be in a block
//! under a checkpoint that a quorum has signed. The client learns each validator set by following the epochs
//! from the genesis.
//!
//! Each account has a home validator, so that its transactions arrive in order. If that validator is
//! unresponsive or its mempool is full, the client tries the next one.

#![warn(missing_docs)]

mod accounts;
mod audit;
mod client;
mod contracts;
mod equity;
mod execute;
mod file_parts;
mod ingest;
mod inherited;
mod lookup;
mod loyalty;
mod mall;
mod planner;
mod privacy;
mod proof_file;
mod recovery;
mod sandbox;
mod send;
mod signing;
mod statement;
mod tables;

pub use audit::Audited;
pub use client::{ChainClient, Following};
pub use execute::{Executed, SendError};
pub use ingest::IngestedFile;
pub use lookup::TransactionStatus;
pub use loyalty::points::{RecordError, Recording};
pub use loyalty::settlement::StatementProof;
pub use mall::checkout::{Checkout, PayWith, PricedOrder};
pub use mall::delivery::SealedAddress;
pub use mall::orders::MallError;
pub use mall::prices::PriceList;
pub use planner::cosigning::{CheckedDraft, SigningAs};
pub use planner::error::{InvalidDraft, PlanError, Rejection};
pub use planner::plan::{Plan, Planner};
pub use planner::trade::{DEFAULT_SLIPPAGE_BPS, Trade};
pub use privacy::bridge::Relayed;
pub use privacy::credentials::CredentialFile;
pub use privacy::hidden::{AuditedNote, OwnNote, Payment};
pub use privacy::private::{Disclosure, MAX_PRIVATE_BYTES, PrivateError, PrivateRecords, Regrant};
pub use proof_file::{Claim, Proven, verify_proof_file};
pub use sandbox::Sandbox;
pub use send::Acknowledged;
pub use signing::Provable;
pub use wmall_chain_base::{ChainAccess, ChainConfig};
pub use wmall_client_light::{
    CHAIN_CHECKS, CHAIN_PROMISES, ChainError, ChainLinks, ChainPromise, MAILBOX_FAILING,
    chain_health, finding_codes, halt_of, harm_of_deletion, harm_of_membership, harm_of_stop,
};
