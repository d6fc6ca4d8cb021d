//! Assets, such as loyalty points, vouchers or currencies.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::Serialize;

use crate::ids::{AccountId, AssetId};
use crate::json::{Decimal, MaybeDecimal};
use crate::table::Table;

/// Maximum length of an asset's name: in characters, and before protocol 6 in bytes.
pub const MAX_NAME: usize = 32;

/// Returns the length of a name, as the limits of a protocol version count it. Internal and unstable.
#[doc(hidden)]
pub fn name_length(name: &str, protocol: u16) -> usize {
    if crate::rules::Rule::NamesInCharacters.is_active(protocol) {
        name.chars().count()
    } else {
        name.len()
    }
}

/// An asset's definition and total supply.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Asset {
    /// Display name. It need not be unique.
    pub name: String,
    /// Number of decimal places for display. The ledger itself counts in the smallest unit.
    pub decimals: u8,
    /// The account that may issue new units.
    pub issuer: AccountId,
    /// Total supply in units: the sum of all balances.
    #[serde(with = "Decimal")]
    pub supply: u64,
}

/// Each asset's fixed properties: its symbol, its supply cap and whether its issuer may freeze
/// accounts. An asset without a symbol has no entry.
pub const ASSET_TERMS: Table<AssetId, AssetTerms> = Table::new(0, "asset-terms");
/// Maps a symbol, such as `TEA`, to the id of its asset.
pub const SYMBOLS: Table<String, AssetId> = Table::new(0, "symbols");
/// The frozen accounts of each asset, by [`AccountId::prefix`].
pub const FROZEN: Table<(AssetId, [u8; 16]), ()> = Table::new(0, "frozen");
/// The module that may take back the units of an asset from their holders.
pub(crate) const RECLAIMING_MODULE_BY_ASSET: Table<AssetId, u16> = Table::new(0, "reclaimers");

/// The properties of an asset that never change. The ledger enforces them for all modules.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct AssetTerms {
    /// Unique symbol, such as `TEA`.
    pub symbol: String,
    /// Maximum supply in units.
    #[serde(with = "MaybeDecimal")]
    pub cap: Option<u64>,
    /// Whether the issuer may freeze accounts.
    pub freezable: bool,
}

/// Whether `text` is 2 to 12 capital letters and digits, and starts with a letter.
pub fn is_symbol(text: &str) -> bool {
    (2..=12).contains(&text.len())
        && text.starts_with(|first: char| first.is_ascii_uppercase())
        && text
            .bytes()
            .all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit())
}
