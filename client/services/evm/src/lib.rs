//! The EVM side of the bridge and of the stablecoin gateways: a client for the contracts, and the two daemons.
//!
//! The two chains hold all state that matters, so a daemon can be killed, restored or run twice without paying twice.
//! docs/business/design/evm.md describes the protocol.

#![warn(missing_docs)]

mod abi;
mod backing;
mod config;
mod currency;
mod daemon;
mod error;
mod fees;
mod fields;
mod gateway;
mod key;
mod ledger;
mod messages;
mod node;
mod owner;
mod pass;
mod provider;
mod queue;
mod relay;
mod signer;
mod token;
mod vault;
mod wallet;

#[doc(hidden)]
pub use backing::VaultBooks;
pub use config::Config;
#[doc(hidden)]
pub use currency::VaultCurrency;
pub use daemon::{Daemon, Role};
pub use error::{EvmError, Revert};
pub use key::EvmKey;
pub use ledger::{bridge, overview, vault_of};
pub use messages::Message;
pub use node::{At, Mined, Node};
#[doc(hidden)]
pub use owner::{OwnerCall, VaultOwner};
pub use relay::{Relayed, approvals, relay};
pub use signer::Signer;
pub use token::{TokenContract, TokenStatus};
pub use vault::{VaultContract, VaultStatus, VaultTerms, payout_id};
pub use wallet::Wallet;
