//! The part of the ledger's interface that needs none of its modules: key files, tokens, genesis files and a
//! validator's status. Applications use these items through `wmall_chain_api`.

#![warn(missing_docs)]

mod address_secret;
mod chain_file;
mod code;
mod conditions;
mod config;
mod encoded;
mod external_key;
mod files;
mod genesis_directory;
mod key_file;
mod node_certificate;
mod parameters;
mod peer;
mod sealed_key;
mod session;
mod signed_token;
mod status;
mod token;
mod units;
mod views;

pub use address_secret::AddressSecret;
pub use chain_file::{
    ArchiveEntry, ArchiveRuleEntry, AssetEntry, BalanceEntry, ChainFile, CouncilEntry,
    PredecessorEntry, Sections,
};
pub use code::ApiCode;
pub use conditions::{ArchiveView, DiskView, RejoinView};
pub use config::{ChainAccess, ChainConfig};
#[doc(hidden)]
pub use config::{is_unset, resolve_if_set};
pub use encoded::{Bytes, Hex};
#[doc(hidden)]
pub use external_key::{ExternalKey, SigningError, with_fallible_signer};
#[doc(hidden)]
pub use files::malformed_file_error;
pub use files::{FileError, read_secret, write_secret};
pub use genesis_directory::{GenesisDirectory, GenesisError};
pub use key_file::{KeyFile, deserialize_key, deserialize_keys, parse_public_key};
#[doc(hidden)]
pub use key_file::{TOKEN_KEY_HEADER, add_signature, read_private_file, write_private_file};
#[doc(hidden)]
pub use node_certificate::{NODE_SERVER_NAME, NodeCertificate, certificate_validity_ms};
pub use parameters::{FeeView, ParametersView};
pub use peer::{PeerView, ReleaseView};
pub use sealed_key::SealError;
#[doc(hidden)]
pub use signed_token::{ACCEPT_SIGNED_LINE, SignedToken};
#[doc(hidden)]
pub use token::{append_to_token_file, check_token_name};
// Exported only for other crates of this workspace. Not part of the stable API.
#[doc(hidden)]
pub use session::{SESSION_HEADER, prove_session, verify_session};
pub use status::BacklogView;
pub use status::{LinkView, ProgressView, ProtocolView, SeatView, StatusView};
pub use token::{Token, TokenRole};
pub use views::{BlockView, ReportView};
