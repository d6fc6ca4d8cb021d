//! The validator: agrees on blocks with its peers, executes and archives them, and serves clients.
//!
//! A transaction enters through `rpc` and is admitted by `mempool`. `consensus` puts it in a batch, which
//! `network` sends to all validators, and orders the batch in a block. `execution` applies the block to the
//! ledger in `storage`, and `archive` writes final blocks to the store. `sync` catches up from peers and from
//! the archive, `index` finds old transactions, and `node` wires these parts together.
//!
//! The rules of consensus and of the ledger are in pure crates, `wmall_rbft` and `wmall_ledger`.

mod archive;
mod clock;
mod config;
mod consensus;
mod error;
mod execution;
mod fault_point;
mod freshness;
mod index;
mod mempool;
mod network;
mod node;
mod proofs;
mod revocations;
mod rpc;
mod session_key;
mod signatures;
mod status;
mod storage;
mod sync;
#[cfg(feature = "testing")]
mod testing;
mod workers;

#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use config::NodeFile;
pub use config::{
    AccessConfig, Config, FollowersConfig, MovedValidator, NodeConfig, RawConfig, RpcConfig,
    Upstream,
};
#[cfg(feature = "testing")]
pub use consensus::equivocation::begin_equivocating;
pub use error::RunError;
#[cfg(feature = "testing")]
pub use fault_point::abort_at;
#[cfg(feature = "testing")]
pub use network::{
    attack::{occupy_follower_slots, run_byzantine_validator},
    lying::start_corrupting_responses,
};
pub use node::check::{check, check_node};
#[doc(hidden)]
pub use node::init::init_with_new_key;
pub use node::init::{InitError, InitOptions, init};
pub use node::resume::resume;
pub use node::run::{run, run_node};
pub use node::snapshot::take_snapshot;
pub use storage::snapshots::{SuccessionError, check_succession, succeed};
#[cfg(feature = "testing")]
pub use storage::upper_pages::UpperTriePageCache;
#[cfg(feature = "testing")]
pub use testing::{RpcFuzzHarness, SnapshotBenchmark, fuzz_peer_frame_decoding};
