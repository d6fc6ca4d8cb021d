//! The words every part of the cluster shares: ids, schemes, pools, placement-group rows,
//! receipts, grades, RPC messages, error codes, and the one codec that carries them.
//!
//! Everything here is a value. This crate opens no file, reads no clock, draws no random number and talks to
//! no socket; clippy's `disallowed-methods` and the table in `tests/` hold it to that.

#![warn(missing_docs)]

pub mod access;
pub mod address;
pub mod attestation;
pub mod batch_signature;
pub mod capacity;
pub mod challenge;
pub mod chunk;
pub mod clock;
pub mod codec;
pub mod durability;
pub mod error;
pub mod event;
pub mod exact;
pub mod feed;
pub mod file;
pub mod grade;
pub mod health;
pub mod identity;
pub mod ids;
pub mod job;
pub mod join;
pub mod layout;
pub mod names;
pub mod node_or_disk;
pub mod pg;
pub mod pool;
pub mod range;
pub mod receipt;
pub mod release;
pub mod rpc;
mod schema;
pub mod scheme;
pub mod share;
pub mod status;
pub mod text;
pub mod topology;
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

/// Newest version of the wire protocol; the one before it is spoken as well. A peer that speaks neither is
/// refused by name (ALPN) before a byte of a message is read.
pub const PROTOCOL_VERSION: u16 = 2;

/// ALPN token of version 1.
pub const ALPN: &[u8] = b"wmall/1";
/// ALPN token of version 2, which has traces: a call may begin with the one that it belongs to
/// ([`codec::TRACED`]). A process of an earlier release does not offer it, and is told of no trace.
pub const TRACED_ALPN: &[u8] = b"wmall/2";
