//! Notes of the cash that changes hands at a till. Like a refund, this is an action of the mall. Needs
//! protocol 6.
//!
//! A note moves nothing, and only its reference is stored. All tills of a shop read the notes from
//! the shop's transactions, so they agree on what a sale was and on what is left to refund.

use crate::currencies::{describe_in_currency, load_currency};
use crate::members::{self, Right};
use crate::modules::prelude::*;
use crate::payments::{INVALID_REFERENCE_MESSAGE, MAX_REFERENCE};
use crate::point::{MAX_AMOUNT, POINT_DECIMALS, describe_point_amount};

/// The part of a sale that was paid or refunded outside the ledger: in cash, or by card.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct CashNote {
    /// The merchant.
    pub merchant: AccountId,
    /// The sale's reference, which its bill and its award have too.
    pub sale: String,
    /// The code of a foreign currency, or null for the currency of POINT.
    pub currency: Option<String>,
    /// The amount, in units of 0.0001.
    #[serde(with = "Decimal")]
    pub units: u64,
    /// Whether the shop has paid the customer.
    pub is_refund: bool,
    /// An id from the sender, which makes the note idempotent.
    pub reference: String,
}

impl CashNote {
    /// Creates the note of a payment in the currency of POINT.
    pub fn new(merchant: AccountId, sale: String, units: u64, reference: String) -> Self {
        Self {
            merchant,
            sale,
            currency: None,
            units,
            is_refund: false,
            reference,
        }
    }

    pub(crate) fn check(&self, context: &mut Context<'_, '_>) -> Outcome {
        members::authorize_merchant_or_staff(context, &self.merchant, Right::Till)?;
        if let Some(code) = &self.currency {
            load_currency(context, code)?;
        }

        let has_references = [&self.sale, &self.reference]
            .into_iter()
            .all(|text| is_valid_text(text, MAX_REFERENCE));
        require(context, has_references, INVALID_REFERENCE_MESSAGE)?;
        require(
            context,
            (1..=MAX_AMOUNT).contains(&self.units),
            "an amount is between 0.0001 and 100000000000",
        )
    }

    pub(crate) fn describe(&self) -> Description {
        let amount = match &self.currency {
            Some(code) => describe_in_currency(self.units, POINT_DECIMALS, code),
            None => describe_point_amount(&self.units),
        };

        let sentence = if self.is_refund {
            say!(
                "[Note|Noted] a refund of {amount} in cash or by card",
                amount
            )
        } else {
            say!(
                "[Note|Noted] a payment of {amount} in cash or by card",
                amount
            )
        };
        sentence.with_reference(&self.sale)
    }
}
