//! RBFT, the ledger's consensus protocol: PBFT with batching, checkpoints, view changes based on signed
//! certificates, recovery as in the white paper, and validator set changes at epoch boundaries. README.md
//! maps each rule to its source.
//!
//! [`Rbft::step`] is the whole state machine: it takes the time and an input, and returns outputs. [`verify`]
//! checks signatures separately. The crate is deterministic: no I/O, clock, randomness or hash-order
//! iteration. Its caller, the *engine*, does the I/O and executes blocks.

#![warn(missing_docs)]
// No message from a peer may crash a validator.
#![cfg_attr(
    not(test),
    deny(
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::panic,
        clippy::indexing_slicing,
        clippy::iter_over_hash_type
    )
)]

#[cfg(feature = "testing")]
mod bug;
mod certificate;
mod codec;
mod config;
#[cfg(feature = "testing")]
mod debug;
mod durable;
mod evidence;
mod handle;
mod ids;
mod io;
mod listed;
mod message;
mod outbox;
mod outcome;
mod proposal;
mod quorum;
mod replica;
mod sets;
mod signature;
mod state;
mod validators;
mod verify;
mod vote;

#[cfg(test)]
mod tests;
#[cfg(test)]
mod vectors;

#[cfg(feature = "testing")]
pub use bug::InjectableBug;
pub use certificate::{BadCertificate, Certificate};
pub use codec::{CodecError, MAX_MESSAGE, describe_decode_error};
pub use config::{Config, ConfigError};
pub use durable::{Durable, Record};
pub use evidence::{BadEvidence, Evidence};
pub use ids::{ChainId, Digest, Epoch, Nonce, Seat, Sequence, Time, View};
pub use io::{Input, KnownBatch, Output, SetChange, To, ViewCause};
pub use listed::{Proposed, SequenceMap};
pub use message::{
    Committed, MAX_DIGESTS, MAX_PQC, Message, NewView, PqcEntry, Prepared, ViewChange,
};
pub use outbox::Outbox;
pub use outcome::NewViewPlan;
pub use proposal::{Batch, MAX_BATCH_BYTES, Proposal};
pub use quorum::{Quorum, QuorumError};
pub use replica::Rbft;
pub use sets::ValidatorSets;
#[doc(hidden)]
pub use signature::BackgroundSigner;
pub use signature::{Checker, Ed25519Signer, PublicKey, Signature, Signer, Zip215};
pub use validators::{MAX_VALIDATORS, ValidatorSet, ValidatorSetError};
pub use verify::{Rejected, Rules, Verified, verify};
pub use vote::{BadVote, SignedVote, Vote, VoteKind};
