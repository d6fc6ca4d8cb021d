//! The tables that refunds add to an order. Needs protocol 5.

use crate::modules::prelude::*;

/// What each shop has refunded after an order closed, by the order's number.
pub const LATE_REFUNDS: Table<Position, LateRefunds> = Table::new(MALL_MODULE, "late-refunds");
/// The minimum spend of the coupon that each order used. The order loses its discount if returns
/// take it below this amount. Stored only if the shop had enabled `return_voids_coupon`.
pub const COUPON_MINIMUMS: Table<Position, u64> = Table::new(MALL_MODULE, "coupon-minimums");

/// The refunds of a closed order. The order, its lines and its payout stay as they were at its closing.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[non_exhaustive]
pub struct LateRefunds {
    /// Their sum, in units of POINT.
    #[serde(with = "Decimal")]
    pub units: u64,
    /// The refunded units of each line, in the order of the lines.
    pub quantities: Vec<u32>,
}
