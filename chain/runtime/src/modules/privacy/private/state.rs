//! Tables, parameters and limits of the private module.

use crate::modules::prelude::*;

/// The X25519 key to which private records and hidden amounts are encrypted for an account.
pub const READERS: Table<AccountId, [u8; 32]> = Table::new(PRIVATE_MODULE, "readers");
/// The collections, by name.
pub const COLLECTIONS: Table<String, Collection> = Table::new(PRIVATE_MODULE, "collections");
/// The records, at [`record_position`].
pub const RECORDS: Table<Position, PrivateRecord> = Table::new(PRIVATE_MODULE, "records");
pub(super) const COLLECTION_COUNT: Table<(), u32> = Table::new(PRIVATE_MODULE, "count");

/// Maximum number of members of a collection.
pub const MAX_MEMBERS: usize = 64;

/// A group of accounts that share private records.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Collection {
    /// Its number, which groups its records.
    pub number: u32,
    /// The account that chooses the members.
    pub owner: AccountId,
    /// The store's bucket that holds the files.
    pub bucket: String,
    /// Who may read and add records. The owner comes first.
    pub members: Vec<AccountId>,
}

/// What the chain knows of a private record.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct PrivateRecord {
    /// Name of its collection.
    pub collection: String,
    /// Its [`commitment`], which is also its id.
    #[serde(with = "Hexadecimal")]
    pub id: [u8; 32],
    /// The member that added it.
    pub author: AccountId,
    /// When it was added, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// When it was purged.
    pub purged_ms: Option<u64>,
}

/// Returns the commitment to a record. `salt` must be random, so that the content cannot be guessed.
pub fn commitment(
    chain: &[u8; 32],
    (collection, author): (&str, &AccountId),
    salt: &[u8; 32],
    content: &[u8],
) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new_derive_key("wmall 2026 private record v1");
    hasher
        .update(&encode(&(chain, collection, author, salt)))
        .update(content)
        .finalize()
        .into()
}

/// Returns a record's key in [`RECORDS`].
pub fn record_position(collection: u32, id: &[u8; 32]) -> Position {
    position_in_group(
        collection,
        id.first_chunk().copied().map_or(0, u128::from_be_bytes) >> 32,
    )
}
