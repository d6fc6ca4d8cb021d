//! The chain as its users and operators see it: the RPC interface, key files, and the files of a genesis.
//!
//! The validator serves [`ChainApiServer`], and the SDK calls [`ChainApiClient`]: one definition for both
//! sides. Deliberately absent: any state, and the decision whether a proof is good
//! (`wmall_ledger::LightClient`).

#![warn(missing_docs)]

mod conditions;
mod encoded;
mod files;
mod genesis_files;
mod key_file;
mod openrpc;
mod rpc;
mod sealed_key;
mod token;
mod units;
mod views;

pub use conditions::{ArchiveView, DiskView, RejoinView};
pub use encoded::{Bytes, Hex};
pub use files::FileError;
pub use genesis_files::{
    ArchiveEntry, ArchiveRuleEntry, AssetEntry, BalanceEntry, ChainFile, CouncilEntry, GenesisError,
    GenesisFiles, PredecessorEntry,
};
pub use key_file::{KeyFile, parse_public_key};
pub use openrpc::openrpc;
#[cfg(feature = "server")]
pub use rpc::ChainApiServer;
pub use rpc::{ApiCode, ChainApiClient};
pub use sealed_key::SealError;
pub use token::Token;
pub use views::{
    AccountView, BlockView, EntryView, EstimateView, FeeView, HistoryView, HoldingView, LookupView,
    ParametersView, PlaceView, ProgressView, ProofView, RefusalCode, ReleaseView, ReportView, SeatView,
    SimulationView, Stage, StatusView, Subject, Submitted, TransactionState, TransactionView, ValidatorsView,
};
