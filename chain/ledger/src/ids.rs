//! Identifiers of accounts, assets and transactions.

use std::fmt;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_rbft::PublicKey;

macro_rules! hash {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
        pub struct $name(pub [u8; 32]);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({})"), self)
            }
        }
    };
}

hash! {
    /// An account's id: the hash of its first key. It stays the same when the keys change.
    AccountId
}
hash! {
    /// A transaction's id: the hash of its signed part, excluding the signatures.
    TransactionId
}

impl AccountId {
    /// Returns the id of the account derived from `key`.
    pub fn of(key: &PublicKey) -> Self {
        Self(blake3::derive_key("wmall 2026 account v1", key))
    }

    /// Returns the first 16 bytes, which are all that the keys of the state contain. Ids with the same prefix
    /// share their balances.
    pub fn prefix(&self) -> [u8; 16] {
        self.0.first_chunk().copied().unwrap_or_default()
    }
}

/// An asset's id. Assets are numbered in order of creation, starting at 0 in the genesis.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Encode,
    Decode,
    Serialize,
    Deserialize,
    JsonSchema,
)]
pub struct AssetId(pub u32);

impl fmt::Display for AssetId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
