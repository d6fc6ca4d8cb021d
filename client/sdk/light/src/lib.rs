//! The part of the ledger client that needs none of the chain's modules: connections, verified checkpoints and blocks,
//! and health checks. Metadata nodes monitor a chain with it. Applications use `wmall_client`.
//!
//! No single validator is trusted. The client learns each validator set by following the epochs from the genesis.

#![warn(missing_docs)]

mod addresses;
mod backlog;
mod checkpoints;
mod dial;
mod discovery;
mod download;
mod epochs;
mod error;
mod health;
mod links;
mod network;
mod node_checks;
mod operations;
mod pool;
mod rpc;
mod safety;
mod tcp;
mod tls;
mod witnesses;

#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use backlog::EXPIRY_CODES;
pub use backlog::{BACKING_UNREACHABLE_FINDING_CODE, BACKLOG_CODES};
pub use dial::{Dialer, QUICK_CALL_TIMEOUT};
pub use epochs::Epochs;
pub use error::{ChainError, failed};
pub use health::{
    CHAIN_CHECKS, CHAIN_PROMISES, ChainPromise, MAILBOX_FAILING, chain_health, finding_codes,
    halt_of,
};
pub use links::ChainLinks;
pub use network::{Followed, Network};
pub use node_checks::UPSTREAM_FAILING;
#[doc(hidden)]
pub use node_checks::{NODE_CHECKS, NodeCheck};
pub use pool::Connection;
#[doc(hidden)]
pub use safety::harm_of_stop_now;
pub use safety::{harm_of_deletion, harm_of_membership, harm_of_stop};
pub use witnesses::Witnesses;
pub use wmall_chain_base::{ChainAccess, ChainConfig};
