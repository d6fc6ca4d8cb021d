//! Tables, types and limits of the payments module.

use crate::modules::prelude::*;

/// Maximum length of a memo in bytes.
pub const MAX_MEMO: usize = 256;
/// Maximum length of a reference in bytes.
pub const MAX_REFERENCE: usize = 128;
/// The references that have been used, by sender and text.
pub const REFERENCES: Table<(AccountId, String), Referenced> =
    Table::new(PAYMENTS_MODULE, "references");
/// The committee behind each hold of the foundation. Needs protocol 6.
pub(super) const HOLD_COMMITTEES: Table<u64, u32> = Table::new(PAYMENTS_MODULE, "committees");
pub(crate) const INVALID_REFERENCE_MESSAGE: &str =
    "a reference has 1 to 128 bytes, without control characters";

/// Records the transaction that first used a payment reference (the sender's idempotency key), so
/// that retries can be recognised.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Referenced {
    /// The hash of the action, which a retry must match; see [`Act::content`](super::Act::content).
    #[serde(with = "Hexadecimal")]
    pub content: [u8; 32],
    /// The transaction that used the reference.
    pub transaction: TransactionId,
    /// Height of its block.
    pub height: u64,
    /// The id of the hold that it placed, if any.
    #[serde(with = "MaybeDecimal")]
    pub hold: Option<u64>,
}
