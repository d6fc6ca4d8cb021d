//! RPC between the processes of a cluster, over QUIC with mutual TLS. Each call uses one stream. Within a site, a
//! call with a large body uses a TCP connection instead, if one is available (`tcp_pool.rs`).
//!
//! A request is a frame (a length and an encoded [`wmall_proto::rpc::Request`]), optionally followed by a
//! body of bulk bytes. The response has the same form. The role in the caller's certificate is checked here,
//! before a handler sees the call.
//!
//! Only calls to the metadata nodes are retried, and only if they are safe to repeat (`members.rs`). The
//! transport has no queues of its own: load is bounded by QUIC's flow control windows and by per-principal
//! limits (`holders.rs`).

#![warn(missing_docs)]

mod authority;
mod backup_seal;
mod body;
mod certificate;
mod clock;
mod congestion;
mod connection_id;
mod credentials;
mod dial;
mod endpoint;
mod error;
mod files;
mod holders;
mod identity;
mod issuer;
mod join;
mod measure;
mod member_errors;
mod members;
mod outgoing;
mod paths;
mod pool;
pub mod progress;
mod provider;
mod rate;
mod renewal;
mod replier;
mod reset;
mod room;
mod rotation;
mod serve;
mod socket;
mod sockets;
mod stream;
mod target;
mod tcp_framing;
mod tcp_pool;
mod tcp_stalls;
#[cfg(test)]
mod testing;
mod tls;
mod trust;
mod tuning;

pub use authority::{create_authority, create_issuer};
#[doc(hidden)]
pub use backup_seal::{BackupOpener, BackupSealer, RecoveryKeys};
pub use body::{Body, check_length, collect};
pub use endpoint::{BindError, Endpoint};
pub use error::AuthorityError;
pub use error::IdentityError;
pub use holders::{Answers, Holder, source};
pub use identity::{Identity, Peer};
pub use issuer::{Issuer, Subject, requested_key};
pub use join::{JoinError, JoinHandler, JoinServer, join, join_again};
pub use measure::path_of;
pub use members::{Members, Refused};
pub use outgoing::{Call, Reply};
pub use rate::{Rate, Rates};
pub use renewal::{RenewBy, Renewal};
pub use replier::Replier;
pub use room::{Reservation, Room};
#[doc(hidden)]
pub use rotation::Authority;
pub use serve::{Handler, Incoming, admit};
pub use sockets::Sockets;
#[doc(hidden)]
pub use stream::transferred_bytes;
pub use target::Target;
pub use tuning::tune_path;
