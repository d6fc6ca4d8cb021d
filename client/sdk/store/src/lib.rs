//! Client of the storage cluster. Servers depend on this crate, because it needs none of the chain's modules.
//! Applications use it through `wmall_client`.

#![warn(missing_docs)]

mod admin;
mod batch;
mod bucket_cache;
mod check;
mod combiner;
mod config;
mod damage;
mod delivery;
mod deprecated;
mod direct_shards;
mod document;
mod error;
mod gateway;
mod get;
mod grants;
mod identity;
mod keyring_copy;
mod latency;
mod many;
mod map;
mod member_cache;
mod namespace;
mod network;
mod passes;
mod put;
mod queues;
mod raw;
mod running;
mod seal;
mod sealed;
mod sealed_objects;
mod store;
mod upkeep;
mod upload_limits;
mod verify;
mod versions;
mod window;

pub use config::ClientConfig;
pub use delivery::AddressFile;
#[allow(deprecated)]
pub use deprecated::Store;
pub use error::ClientError;
pub use get::{Download, RangeDownload, Source};
pub use put::{BeforeCommit, ObjectWriter, PutOptions, PutSummary};
#[doc(hidden)]
pub use put::{GuardedInput, Sha256Policy};
#[doc(hidden)]
pub use seal::content_of_segments;
pub use seal::{
    FileKey, Keyring, Opener, ReaderId, ReaderKey, SEGMENT, SealKeys, Sealer, content_size,
    sealed_size,
};
pub use sealed::KeyringChange;
pub use store::{Client, Progress};
pub use verify::{VerifyReport, VerifyTrouble};
