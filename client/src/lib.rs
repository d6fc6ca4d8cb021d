//! The SDK: files in, files out, every byte verified.
//!
//! [`Client::connect`] needs a configuration (`client.toml`), and the cluster; [`Client::open`] can do
//! without the latter for as long as it is away. [`Client::put`] and [`Client::get`] stream with bounded
//! memory, retry and fail over by themselves, and may be dropped at any point: nothing goes on behind the
//! caller's back, and no half-put file ever becomes visible.

#![warn(missing_docs)]

mod admin;
mod chain;
mod check;
mod config;
mod deprecated;
mod error;
mod get;
mod identity;
mod latency;
mod map;
mod put;
mod running;
mod store;
mod verify;

pub use chain::{
    Acknowledged, Audited, CHAIN_CHECKS, CHAIN_PROMISES, ChainAccess, ChainClient, ChainConfig, ChainError,
    ChainPromise, Executed, Following, IngestedFile, SendError, TransactionStatus, chain_health,
    finding_codes, halt_of, harm_of_deletion, harm_of_membership, harm_of_stop,
};
pub use config::ClientConfig;
#[allow(deprecated)]
pub use deprecated::Store;
pub use error::ClientError;
pub use get::{Download, Source};
pub use put::{BeforeCommit, PutOptions, PutSummary};
pub use store::{Client, Progress};
pub use verify::{VerifyReport, VerifyTrouble};
