//! Guardians, and their requests.

use crate::modules::prelude::*;

/// Maximum number of an account's guardians.
pub const MAX_GUARDIANS: usize = 8;

pub(super) const GUARDIANS_AND_REQUESTS: Table<AccountId, Protection> =
    Table::new(RECOVERY_MODULE, "protections");

/// Who may replace an account's key.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct Guardians {
    /// The guardians' accounts.
    pub accounts: Vec<AccountId>,
    /// How many of them must ask for the same key.
    pub threshold: u8,
    /// The time in which the owner can object once the threshold is reached, in seconds.
    pub delay_s: u32,
}

/// A request to replace an account's key.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct KeyRequest {
    /// A guardian, or the council.
    pub by: AccountId,
    /// The new key.
    #[serde(with = "Hexadecimal")]
    pub key: PublicKey,
    /// When the key is replaced. It is absent until enough guardians agree.
    pub due_ms: Option<u64>,
}

/// An account's guardians, and the open requests.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[non_exhaustive]
pub struct Protection {
    /// The guardians. The list is empty if the account has none.
    pub guardians: Guardians,
    /// The latest request of each guardian and of the council.
    pub requests: Vec<KeyRequest>,
}
