//! The basket's table, and the reserve's accounts.

use crate::modules::prelude::*;

/// The points in the basket, by asset id.
pub const BASKET: Table<Position, Listing> = Table::new(RESERVE_MODULE, "basket");

/// The account that holds the deposited points.
pub(super) const BASKET_ACCOUNT: &str = "basket";

/// One merchant's points in the basket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BasketListing")]
pub struct Listing {
    /// The merchant's account.
    pub merchant: AccountId,
    /// Its points.
    pub asset: AssetId,
    /// The most POINT that may be minted against this merchant's points at any one time.
    #[serde(with = "Decimal")]
    pub ceiling: u64,
    /// The share of the points' value for which no POINT is minted, in basis points.
    pub haircut_bps: u16,
    /// The units of points that are deposited.
    #[serde(with = "Decimal")]
    pub points: u64,
    /// The POINT that was minted against the deposited points, and has not been burnt since.
    #[serde(with = "Decimal")]
    pub minted: u64,
}

/// The account that issues POINT.
pub(super) const ISSUER_ACCOUNT: &str = "issuer";

/// Returns the account that holds the points in the basket.
pub fn basket_account() -> AccountId {
    pot(RESERVE_MODULE, BASKET_ACCOUNT)
}

/// Returns the account that issues POINT, and through which paid withdrawals pass.
pub fn withdrawals_account() -> AccountId {
    pot(RESERVE_MODULE, ISSUER_ACCOUNT)
}
