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
mod bridge;
mod client;
mod cosigning;
mod credentials;
mod delivery;
mod execute;
mod file_parts;
mod hidden;
mod ingest;
mod lookup;
mod mall;
mod points;
mod private;
mod proof_file;
mod send;
mod settlement;
mod signing;
mod simulate;
mod statement;
mod tables;
mod wmall;

pub use audit::Audited;
pub use bridge::Relayed;
pub use client::{ChainClient, Following};
pub use cosigning::{CheckedDraft, InvalidDraft};
pub use credentials::CredentialFile;
pub use delivery::SealedAddress;
pub use execute::{Executed, SendError};
pub use hidden::{AuditedNote, OwnNote, Payment};
pub use ingest::IngestedFile;
pub use lookup::TransactionStatus;
pub use mall::MallError;
pub use points::{RecordError, Recording};
pub use private::{Disclosure, MAX_PRIVATE_BYTES, PrivateError, PrivateRecords, Regrant};
pub use proof_file::{Claim, Proven, verify_proof_file};
pub use send::Acknowledged;
pub use settlement::StatementProof;
pub use signing::Provable;
pub use wmall_chain_base::{ChainAccess, ChainConfig};
pub use wmall_client_light::{
    CHAIN_CHECKS, CHAIN_PROMISES, ChainError, ChainLinks, ChainPromise, chain_health, finding_codes, halt_of,
    harm_of_deletion, harm_of_membership, harm_of_stop,
};
