//! The S3 and HTTP gateway. It keeps no state, and has no rights of its own: the metadata nodes authorise every
//! request by the caller's access key.
//!
//! `server.rs` accepts connections. `front.rs` applies the rules of `guard.rs` and `request_body.rs`, and passes the
//! request to `s3s`, which verifies the signature. Downloads and HTML indexes are then served by `read.rs`,
//! published snapshots by `snapshots.rs`, and all other operations by `s3/mod.rs`.

#![warn(missing_docs)]

mod accepted;
mod arrivals;
mod attributes;
mod aws_chunked;
mod callers;
mod completions;
mod conditions;
mod config;
mod content;
mod context;
mod cors;
mod digests;
mod error;
mod failed_loads;
mod front;
mod guard;
mod heartbeat;
mod hosts;
mod index;
mod keep_alive;
mod md5_lanes;
mod memory;
mod node;
mod objects;
mod observe;
mod parts;
mod placement;
mod presign;
mod properties;
mod query;
mod read;
mod request_body;
mod s3;
mod server;
mod sessions;
mod signature_v2;
mod snapshots;
mod write_timeout;
mod xml;

pub use config::{Config, ConfigFile, Limits, RateLimit};
pub use node::{RunError, check, run, run_file};
pub use presign::{MAX_PRESIGNED, Signer, encode_path};
