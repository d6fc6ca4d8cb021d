//! Assets, such as loyalty points, vouchers or currencies.

use bincode::{Decode, Encode};

use crate::ids::AccountId;

/// Maximum length of an asset's name in bytes.
pub const MAX_NAME: usize = 32;

/// An asset's definition and total supply.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Asset {
    /// Display name. It need not be unique.
    pub name: String,
    /// Number of decimal places for display. The ledger itself counts in the smallest unit.
    pub decimals: u8,
    /// The account that may issue new units.
    pub issuer: AccountId,
    /// Total supply in units: the sum of all balances.
    pub supply: u64,
}
