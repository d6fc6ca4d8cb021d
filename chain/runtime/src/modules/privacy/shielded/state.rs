//! Tables, parameters and limits of the shielded module.

use std::ops::RangeInclusive;

use crate::modules::prelude::*;

/// The pools of the assets that allow hidden amounts, by asset id.
pub const POOLS: Table<Position, Pool> = Table::new(SHIELDED_MODULE, "pools");
/// The unspent notes, at [`note_position`].
pub const NOTES: Table<Position, HiddenNote> = Table::new(SHIELDED_MODULE, "notes");
pub(super) const NEXT_NOTE_ID: Table<(), u64> = Table::new(SHIELDED_MODULE, "next-id");

/// Maximum number of notes that one action spends.
pub const MAX_INPUTS: usize = 16;
/// Length of an encrypted opening: an HPKE key, the amount, the seed and a tag.
pub const SEALED_BYTES: usize = 32 + 8 + 32 + 16;
/// The account that holds the shielded units of all assets.
pub(super) const POOL_ACCOUNT: &str = "pool";

/// The hidden part of an asset's supply.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ShieldedPool")]
pub struct Pool {
    /// The asset.
    pub asset: AssetId,
    /// The account that must co-sign every action, and can read its amounts.
    pub auditor: Option<AccountId>,
    /// The sum of all notes.
    #[serde(with = "Decimal")]
    pub total: u64,
}

/// A new note.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "NoteOutput")]
pub struct Output {
    /// The account that can spend it.
    pub owner: AccountId,
    /// The commitment to its amount.
    #[serde(with = "Hexadecimal")]
    pub commitment: [u8; 32],
    /// The amount and the seed that open the commitment, encrypted to the owner's reader key.
    #[serde(with = "Base64")]
    pub for_owner: Vec<u8>,
    /// The amount and the seed that open the commitment, encrypted to the auditor's reader key.
    /// Empty if the asset has no auditor.
    #[serde(with = "Base64")]
    pub for_auditor: Vec<u8>,
}

/// An unspent note.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct HiddenNote {
    /// Its number.
    #[serde(with = "Decimal")]
    pub id: u64,
    /// Its asset.
    pub asset: AssetId,
    /// The account that created it.
    pub from: AccountId,
    /// Its owner and its hidden amount.
    pub output: Output,
}

/// Returns a note's key in [`NOTES`].
pub fn note_position(owner: &AccountId, id: u64) -> Position {
    Position(u128::from_be_bytes(owner.prefix()) >> 64 << 64 | u128::from(id))
}

pub(super) fn note_key_range(owner: &AccountId, from: u64) -> RangeInclusive<u128> {
    note_position(owner, from).0..=note_position(owner, u64::MAX).0
}
