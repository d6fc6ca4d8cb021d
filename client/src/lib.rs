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

#[doc(inline)]
pub use wmall_client_chain::*;
#[allow(deprecated)]
#[doc(inline)]
pub use wmall_client_store::*;
