//! Copies a bucket between two clusters, or between a cluster and an S3 service.
//!
//! Objects are copied as they are stored, so sealed data needs no key and every CID stays. A pass compares the two
//! listings, and keeps no state that it depends on: after a kill, the next pass copies what is still missing.

#![warn(missing_docs)]

mod chain;
mod cluster;
mod index;
mod listing;
mod object;
mod pass;
mod plan;
mod s3;
mod s3_foreign;
mod s3_format;
mod s3_history;
mod s3_progress;
mod s3_responses;
mod side;
mod summary;

pub use chain::{ChainExtent, limit_to_complete_blocks};
pub use pass::{Mirror, MirrorOptions};
pub use plan::IfNewer;
pub use side::Side;
pub use summary::{FailedObject, MirrorSummary, Omissions};
