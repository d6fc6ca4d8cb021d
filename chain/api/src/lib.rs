//! The ledger's public interface: the JSON-RPC API, key files, access tokens and genesis files.
//!
//! Validators implement [`ChainApiServer`] and the SDK calls [`ChainApiClient`]; both are generated from one
//! definition. This crate holds no state and verifies no proofs; `wmall_ledger::LightClient` does the latter.

#![warn(missing_docs)]

mod activity;
mod amount;
mod decoded;
mod genesis_files;
mod inherited;
mod member_secret;
mod openrpc;
mod rpc;
mod views;

pub use activity::{ActivityEntry, ActivityFilter, ActivityView, ChangeView, Direction, Feed};
pub use amount::{parse_amount, show_amount};
pub use decoded::{DecodedEvent, DecodedReceipt, DecodedTransaction, DecodedView};
pub use genesis_files::GenesisFiles;
pub use inherited::{InheritedBalanceView, InheritedBalancesView};
pub use member_secret::{MemberIds, MemberSecret, canonical_member, normalise_id};
pub use openrpc::openrpc;
pub use rpc::ChainApiClient;
#[cfg(feature = "server")]
pub use rpc::ChainApiServer;
pub use views::{
    AccountView, EntryView, EstimateView, HistoryView, HolderView, HoldersView, HoldingView,
    LookupView, ModuleParameterView, PlaceView, PreviewView, ProofView, RefusalCode,
    SimulationView, Stage, Subject, Submitted, TransactionState, TransactionView, ValidatorsView,
};
pub use wmall_chain_base::{
    AddressSecret, ApiCode, ArchiveEntry, ArchiveRuleEntry, ArchiveView, AssetEntry, BacklogView,
    BalanceEntry, BlockView, Bytes, ChainFile, CouncilEntry, DiskView, FeeView, FileError,
    GenesisError, Hex, KeyFile, LinkView, ParametersView, PeerView, PredecessorEntry, ProgressView,
    ProtocolView, RejoinView, ReleaseView, ReportView, SealError, SeatView, StatusView, Token,
    TokenRole, deserialize_key, deserialize_keys, parse_public_key,
};
// Exported only for other crates of this workspace. Not part of the stable API.
#[doc(hidden)]
pub use wmall_chain_base::{SESSION_HEADER, verify_session};
// Exported only for other crates of this workspace. Not part of the stable API.
#[doc(hidden)]
pub use rpc::is_unknown_query;
#[doc(hidden)]
pub use wmall_chain_base::add_signature;
