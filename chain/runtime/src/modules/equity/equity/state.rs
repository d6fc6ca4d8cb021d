//! Tables and types of the equity module.

use wmall_ledger::json::HexadecimalList;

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

/// The foundation's current or last committee, once committees have terms. Needs protocol 5.
pub const COMMITTEE_TERM: Table<(), CommitteeTerm> = Table::new(EQUITY_MODULE, "committee-term");

/// A committee's time in office. Times are in milliseconds since the Unix epoch.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct CommitteeTerm {
    /// The keys of its members.
    #[serde(with = "HexadecimalList")]
    pub keys: Vec<PublicKey>,
    /// Number of these keys that must sign.
    pub threshold: u8,
    /// The end of the term.
    pub until_ms: u64,
    /// The end of the grace period, after which neither the committee nor its chair can spend.
    pub grace_until_ms: u64,
    /// The chair, if the committee has appointed one.
    pub chair: Option<Chair>,
}

/// The account that pays from the foundation by itself. Amounts are in units of POINT or of WMALL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Chair {
    /// Its account.
    pub account: AccountId,
    /// The POINT that it can pay per UTC day.
    #[serde(with = "Decimal")]
    pub daily_point: u64,
    /// The WMALL that it can pay per UTC day.
    #[serde(with = "Decimal")]
    pub daily_wmall: u64,
    /// The day of its last payment, counted from the Unix epoch.
    pub day: u64,
    /// The POINT paid on that day.
    #[serde(with = "Decimal")]
    pub paid_point: u64,
    /// The WMALL paid on that day.
    #[serde(with = "Decimal")]
    pub paid_wmall: u64,
}
