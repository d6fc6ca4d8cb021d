//! Bills and their payments.

use crate::modules::prelude::*;

/// The bills that have been paid.
pub const PAYMENTS: Table<Bill, Payment> = Table::new(BILLS_MODULE, "payments");

/// The units refunded of each bill. Needs protocol 5. The table belongs to the mall module, which
/// runs all refunds.
pub(crate) const REFUNDED_AMOUNTS: Table<Bill, u64> = Table::new(MALL_MODULE, "bill-refunds");

/// A till's request for payment. The amount is part of the bill's identity, so paying less neither
/// settles nor blocks the bill.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Bill {
    /// The merchant that is paid.
    pub merchant: AccountId,
    /// The merchant's id for the sale.
    pub reference: String,
    /// The amount, in units of POINT or of the merchant's points.
    #[serde(with = "Decimal")]
    pub units: u64,
    /// Whether the customer redeems the merchant's own points, instead of paying POINT.
    pub in_points: bool,
}

/// The payment of a bill.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BillPayment")]
pub struct Payment {
    /// The merchant that was paid.
    pub merchant: AccountId,
    /// The customer.
    pub payer: AccountId,
    /// The transaction.
    pub transaction: TransactionId,
    /// The time of its block, in milliseconds since the Unix epoch.
    pub at_ms: u64,
}
