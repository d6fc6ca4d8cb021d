//! Tables and types of the equity module.

use super::vesting::Allocation;
use crate::modules::prelude::*;

/// The grants of all allocations except the validators', which has no single beneficiary.
pub const GRANTS: Table<(), Vec<Grant>> = Table::new(EQUITY_MODULE, "grants");

/// An allocation with its progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Grant {
    /// The allocation.
    pub allocation: Allocation,
    /// The account that receives it.
    pub beneficiary: AccountId,
    /// The units that have been released.
    #[serde(with = "Decimal")]
    pub released: u64,
}
