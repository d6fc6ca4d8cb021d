//! Types shared by every part of the cluster: ids, redundancy schemes, pools, placement groups, receipts,
//! redundancy grades, RPC messages, error codes, and the codec that encodes them.
//!
//! The crate is pure: it opens no files or sockets, reads no clock and generates no random numbers. Clippy's
//! `disallowed-methods` and the dependency table in `tests/` enforce this.

#![warn(missing_docs)]

pub mod access;
pub mod access_key;
pub mod address;
pub mod attestation;
pub mod attributes;
#[doc(hidden)]
#[allow(missing_docs)]
pub mod backup;
pub mod batch_signature;
pub mod capacity;
pub mod challenge;
pub mod chunk;
pub mod clock;
pub mod codec;
#[doc(hidden)]
pub mod copies;
#[doc(hidden)]
pub mod damage;
pub mod durability;
pub mod error;
pub mod event;
pub mod exact;
pub mod feed;
pub mod file;
pub mod grade;
pub mod grant;
pub mod health;
pub mod holdings;
pub mod identity;
pub mod ids;
#[doc(hidden)]
pub mod insight;
pub mod job;
pub mod join;
pub mod layout;
#[doc(hidden)]
pub mod lease;
pub mod lifecycle;
pub mod marks;
pub mod names;
pub mod network;
pub mod node_or_disk;
pub mod pg;
pub mod pool;
pub mod range;
pub mod receipt;
pub mod release;
mod resolved;
pub mod rpc;
mod schema;
pub mod scheme;
pub mod share;
pub mod sharing;
#[doc(hidden)]
pub mod sizing;
pub mod status;
pub mod text;
pub mod topology;
#[doc(hidden)]
#[allow(missing_docs)]
pub mod trust;
pub mod versions;
pub mod volume;

pub use access::Role;
pub use address::{Address, MetadataAddress};
pub use error::{ErrorCode, RpcError};
pub use ids::{ChunkId, DiskId, FileId, Incarnation, PoolId, RequestId, UploadId};
pub use names::{BucketName, NodeName, ObjectName, PoolName, ZoneName};
pub use pg::{PgId, PgRow};
pub use pool::Pool;
pub use receipt::Receipt;
pub use release::Release;
pub use scheme::Scheme;
pub use topology::Topology;

/// Newest version of the wire protocol. Earlier versions are also supported. A peer that supports none
/// is rejected during ALPN negotiation, before any message is read.
pub const PROTOCOL_VERSION: u16 = 4;

/// ALPN token of protocol version 1.
pub const ALPN: &[u8] = b"wmall/1";
/// ALPN token of protocol version 2, which adds tracing: a call may begin with its trace context
/// ([`codec::TRACED`]). Earlier releases do not offer this token and are sent no trace context.
pub const TRACED_ALPN: &[u8] = b"wmall/2";
/// ALPN token of protocol version 3, which adds [`codec::PROGRESS`] and [`codec::FORWARD`].
pub const WIDE_AREA_ALPN: &[u8] = b"wmall/3";
