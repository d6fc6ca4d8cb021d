//! The ledger's zero-knowledge proofs: range proofs over hidden amounts, and anonymous credentials.
//!
//! This crate only fixes parameters and guards its libraries. Verification is deterministic, draws no randomness, and
//! checks every length and point before a library parses it, because a panic would stop every validator.

#![warn(missing_docs)]
#![cfg_attr(
    not(test),
    deny(
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::panic,
        clippy::indexing_slicing
    )
)]

pub mod amount;
pub mod credential;

/// The hash of a transaction without its proof. A proof is tied to this hash, so that it cannot be
/// reused in another transaction.
pub type Binding = [u8; 32];

/// Why a proof or a credential could not be made.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot make the proof: {0}")]
pub struct ProofError(String);

impl ProofError {
    fn from_reason(why: impl std::fmt::Display) -> Self {
        Self(why.to_string())
    }
}

/// Whether this X25519 public key is usable for encryption. A key of small order is not: libraries
/// fail or panic on it.
pub fn is_encryption_key(key: &[u8; 32]) -> bool {
    curve25519_dalek_5::MontgomeryPoint(*key)
        .mul_clamped([1; 32])
        .0
        != [0; 32]
}
