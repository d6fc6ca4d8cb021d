//! Calls between the processes of a cluster: QUIC with mutual TLS, one stream a call.
//!
//! A call is a frame (length and encoded [`wmall_proto::rpc::Request`]), then bulk bytes if the call carries
//! any; the answer has the same form. The role in the caller's certificate is checked here, before a handler
//! sees the call.
//!
//! Deliberately absent: retries of anything but calls to the metadata nodes that say they are safe to
//! repeat (`members.rs`), and any queue of its own: QUIC's windows and
//! the rooms of each holder (`holders.rs`) are the bounds.

#![warn(missing_docs)]

mod authority;
mod body;
mod certificate;
mod clock;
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
mod members;
mod outgoing;
mod pool;
mod provider;
mod rate;
mod renewal;
mod reset;
mod room;
mod said;
mod serve;
mod socket;
mod sockets;
mod target;
#[cfg(test)]
mod testing;
mod tls;
mod tuning;

pub use authority::{create_authority, create_issuer};
pub use body::{Body, check_length, collect};
pub use endpoint::{BindError, Endpoint};
pub use error::AuthorityError;
pub use error::IdentityError;
pub use holders::{Answers, Holder, source};
pub use identity::{Identity, Peer};
pub use issuer::{Issuer, Subject, requested_key};
pub use join::{JoinError, JoinHandler, JoinServer, join, join_again};
pub use members::{Members, Refused};
pub use outgoing::{Call, Reply};
pub use rate::{Rate, Rates};
pub use renewal::{RenewBy, Renewal};
pub use room::{Reservation, Room};
pub use serve::{Handler, Incoming, Replier, admit};
pub use sockets::Sockets;
pub use target::Target;
pub use tuning::tune_path;
