//! Holds: amounts that are reserved for a payee until they are captured, voided or expire.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::Serialize;

use crate::ids::{AccountId, AssetId};
use crate::json::Decimal;
use crate::money::pot;
use crate::table::{Position, Table};

/// The open holds, by id. Ids count up from 1.
pub const HOLDS: Table<Position, Hold> = Table::new(0, "holds");
pub(crate) const LAST_HOLD_ID: Table<(), u64> = Table::new(0, "last-hold");

pub(crate) const HOLDS_ACCOUNT_NAME: &str = "holds";

/// The payer, payee, amount and expiry time of a hold, which sets funds aside for a later payment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct HoldTerms {
    /// The account whose funds are set aside. It gets back whatever is not paid to the payee.
    pub payer: AccountId,
    /// The account that is paid when the hold is captured (settled).
    pub payee: AccountId,
    /// The reserved asset.
    pub asset: AssetId,
    /// Number of reserved units.
    #[serde(with = "Decimal")]
    pub units: u64,
    /// Block time at which the hold expires, in milliseconds since the Unix epoch.
    pub until_ms: u64,
}

/// An open hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Hold {
    /// The module that placed the hold. No other module can capture or void it.
    pub module: u16,
    /// What is reserved.
    pub terms: HoldTerms,
    /// Position of the scheduled action that makes the hold expire.
    pub(crate) expiry: u128,
}

/// Returns the escrow account in which the ledger keeps the funds of all open holds.
pub fn held() -> AccountId {
    pot(0, HOLDS_ACCOUNT_NAME)
}
