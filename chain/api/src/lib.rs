//! The ledger's public interface: the JSON-RPC API, key files, access tokens and genesis files.
//!
//! Validators implement [`ChainApiServer`] and the SDK calls [`ChainApiClient`]; both are generated from one
//! definition. This crate holds no state and verifies no proofs; `wmall_ledger::LightClient` does the latter.

#![warn(missing_docs)]

mod activity;
mod address_secret;
mod amount;
mod conditions;
mod decoded;
mod encoded;
mod files;
mod genesis_files;
mod key_file;
mod member_secret;
mod openrpc;
mod rpc;
mod sealed_key;
mod token;
mod units;
mod views;

pub use activity::{ActivityEntry, ActivityFilter, ActivityView, ChangeView, Direction, Feed};
pub use address_secret::AddressSecret;
pub use amount::{parse_amount, show_amount};
pub use conditions::{ArchiveView, DiskView, RejoinView};
pub use decoded::{DecodedEvent, DecodedReceipt, DecodedTransaction, DecodedView};
pub use encoded::{Bytes, Hex};
pub use files::FileError;
pub use genesis_files::{
    ArchiveEntry, ArchiveRuleEntry, AssetEntry, BalanceEntry, ChainFile, CouncilEntry, GenesisError,
    GenesisFiles, PredecessorEntry,
};
pub use key_file::{KeyFile, deserialize_key, deserialize_keys, parse_public_key};
pub use member_secret::MemberSecret;
pub use openrpc::openrpc;
#[cfg(feature = "server")]
pub use rpc::ChainApiServer;
pub use rpc::{ApiCode, ChainApiClient};
pub use sealed_key::SealError;
pub use token::{Token, TokenRole};
pub use views::{
    AccountView, BlockView, EntryView, EstimateView, FeeView, HistoryView, HoldingView, LookupView,
    ModuleParameterView, ParametersView, PlaceView, ProgressView, ProofView, ProtocolView, RefusalCode,
    ReleaseView, ReportView, SeatView, SimulationView, Stage, StatusView, Subject, Submitted,
    TransactionState, TransactionView, ValidatorsView,
};
