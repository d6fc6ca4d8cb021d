//! Identifiers and counters of the protocol. Each has its own type, so that a view cannot be mistaken for a
//! sequence number.

use std::cmp::Ordering;
use std::fmt;

use bincode::{Decode, Encode};

macro_rules! number {
    ($(#[$doc:meta])* $name:ident, $inner:ty) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number! {
    /// A period with a fixed validator set. A vote is valid only in its own epoch.
    Epoch, u64
}
number! {
    /// A view number, which selects the primary within an epoch (PBFT section 4). It only increases.
    View, u64
}
number! {
    /// A sequence number: the height of a block. Sequence 0 is the genesis.
    Sequence, u64
}
number! {
    /// A validator's index in the validator set of its epoch.
    Seat, u16
}
number! {
    /// A reading of the engine's clock, in milliseconds. The replica receives it as an input.
    Time, u64
}
number! {
    /// A random number that proves a response is fresh.
    Nonce, u64
}

impl View {
    /// Returns the next view. Saturates at `u64::MAX`, which only a faulty replica would come near.
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl Sequence {
    /// Returns the next sequence, saturating at `u64::MAX`.
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// Returns the sequence `n` later, saturating at `u64::MAX`.
    pub fn plus(self, n: u64) -> Self {
        Self(self.0.saturating_add(n))
    }
}

impl Time {
    /// Returns the time `ms` milliseconds later.
    pub fn plus(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms))
    }
}

/// A BLAKE3-256 hash.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, Encode, Decode)]
pub struct Digest(pub [u8; 32]);

impl Ord for Digest {
    /// Compares bytewise, in printed order. The first eight bytes are compared as one integer, because they
    /// usually differ and every batch lookup compares digests.
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        let first = |digest: &Self| digest.0.first_chunk().copied().map(u64::from_be_bytes);
        first(self)
            .cmp(&first(other))
            .then_with(|| self.0.cmp(&other.0))
    }
}

impl PartialOrd for Digest {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Digest({self})")
    }
}

/// A chain's identifier: the digest of its genesis. Signatures cover it, so a vote is valid on only one
/// chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ChainId(pub Digest);
