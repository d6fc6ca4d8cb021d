//! Tables and types of the equity module.

use super::vesting::Allocation;
use crate::modules::prelude::*;

/// The beneficiary of each allocation of the WMALL supply, and how much has been released to it.
/// The validators' allocation is not listed, because it has no single beneficiary.
pub const GRANTS: Table<(), Vec<Grant>> = Table::new(EQUITY_MODULE, "grants");

/// One share of the WMALL supply, its recipient, and how much of it has been released so far.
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
