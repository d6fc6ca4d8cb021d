//! The ledger's web pages: the explorer, and the wallet that adds forms to them and signs with a local key.
//!
//! Neither stores any chain data. Each request reads from a validator's RPC (`site.rs`), and a page is a
//! [`wmall_pages::Document`] that renders as HTML or JSON. `wmall_chain_runtime::Viewer` decides who sees what.

#![warn(missing_docs)]

mod app;
mod applications;
mod cells;
mod error;
mod explorer;
mod http;
mod language;
mod money;
mod names;
mod pages;
mod sign_in;
mod site;
mod together;
mod wallet;
mod words;

pub use explorer::{Explorer, ExplorerOptions};
pub use wallet::{KeySource, Wallet, WalletOptions};
pub use wmall_mail::sign_challenge;
