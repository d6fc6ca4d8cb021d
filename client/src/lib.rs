//! Client library (SDK) for Wmall Store and its ledger.
//!
//! - [`Client`] uploads, downloads and lists files, and administers the storage cluster. It verifies every
//!   downloaded byte against the file's id.
//! - [`ChainClient`] sends transactions to the ledger and reads accounts and blocks. It verifies proofs
//!   against the genesis.
//!
//! Both are configured by `client.toml` ([`ClientConfig`]) and need a Tokio runtime. [`Client::connect`]
//! contacts the cluster immediately; [`Client::open`] also succeeds while the cluster is down.
//!
//! [`Client::put`] and [`Client::get`] stream with bounded memory, and retry and fail over automatically.
//! Dropping either stops the transfer, and a partly uploaded file never becomes visible.
//!
//! For many small files, use [`Client::put_many`] and [`Client::get_many`], or make concurrent calls on one
//! client. Either way the client combines them into batches.
//!
//! # Examples
//!
//! ```no_run
//! use std::path::Path;
//! use wmall_client::{Client, ClientConfig, PutOptions, Source};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::connect(&ClientConfig::load(Path::new("client.toml"))?).await?;
//!
//! let mut input = tokio::fs::File::open("report.pdf").await?;
//! let stored = client.put(&mut input, &PutOptions::default()).await?;
//!
//! let mut output = tokio::fs::File::create("copy.pdf").await?;
//! let download = client.get(&Source::File(stored.id), None).await?;
//! download.copy_to(&mut output, None).await?;
//! # Ok(()) }
//! ```

#![warn(missing_docs)]

mod admin;
mod batch;
mod bucket_cache;
mod chain;
mod check;
mod combiner;
mod config;
mod delivery;
mod deprecated;
mod error;
mod gateway;
mod get;
mod grants;
mod identity;
mod latency;
mod many;
mod map;
mod namespace;
mod passes;
mod private;
mod put;
mod queues;
mod running;
mod seal;
mod sealed;
mod store;
mod verify;

pub use chain::{
    Acknowledged, Audited, CHAIN_CHECKS, CHAIN_PROMISES, ChainAccess, ChainClient, ChainConfig, ChainError,
    ChainPromise, Claim, Executed, Following, IngestedFile, MallError, Proven, RecordError, Recording,
    SendError, StatementProof, TransactionStatus, chain_health, finding_codes, halt_of, harm_of_deletion,
    harm_of_membership, harm_of_stop, verify_proof_file,
};
pub use chain::{AuditedNote, CredentialFile, OwnNote, Payment, Provable, Relayed};
pub use config::ClientConfig;
pub use delivery::SealedAddress;
#[allow(deprecated)]
pub use deprecated::Store;
pub use error::ClientError;

pub use get::{Download, Source};
pub use private::{Disclosure, MAX_PRIVATE_BYTES, PrivateError, PrivateRecords};
pub use put::{BeforeCommit, ObjectWriter, PutOptions, PutSummary};
pub use seal::{Keyring, Opener, ReaderId, ReaderKey, SEGMENT, SealKeys, Sealer, content_size, sealed_size};
pub use sealed::KeyringChange;
pub use store::{Client, Progress};
pub use verify::{VerifyReport, VerifyTrouble};
