//! Actions of the bills module, and their descriptions.

use super::state::{Bill, Payment};
use crate::mall::Conversion;
use crate::modules::prelude::*;
use crate::point::describe_point_amount;

/// An action of the bills module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "BillsAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Pays a bill, after selling up to 8 kinds of the sender's points to fund it. The action fails
    /// after `until_ms`, the time at which the till stops waiting for the payment.
    Pay {
        bill: Bill,
        convert: Vec<Conversion>,
        until_ms: u64,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(BILLS_MODULE, self)
    }

    /// Decodes a body if it is an action of this module.
    pub fn of(body: &Body) -> Option<Self> {
        decode_module_action(BILLS_MODULE, body)
    }
}

/// An event of the bills module.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "BillsEvent")]
#[non_exhaustive]
pub enum Event {
    /// The sender had already paid the bill, so nothing changed.
    Repeated(Payment),
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        let Self::Pay {
            bill:
                Bill {
                    merchant,
                    reference,
                    units,
                    in_points,
                },
            convert,
            ..
        } = self;
        let amount = if *in_points {
            describe_merchant_points(merchant, units)
        } else {
            describe_point_amount(units)
        };
        let points = Part::list(
            convert
                .iter()
                .map(|sale| describe_merchant_points(&sale.merchant, &sale.units)),
        );

        match convert.is_empty() {
            true => say!("[Pay|Paid] {amount} at {merchant}", amount, merchant),
            false => say!(
                "[Pay|Paid] {amount} at {merchant}, converting {points}",
                amount,
                merchant,
                points
            ),
        }
        .with_reference(reference)
    }

    fn named(self) -> Vec<AccountId> {
        let Self::Pay { bill, .. } = self;
        vec![bill.merchant]
    }

    /// Returns the most that the action can take from the sender. The action carries no asset ids,
    /// so its largest amount is returned whichever asset is asked about.
    fn outgoing(&self, _: AssetId) -> u64 {
        let Self::Pay { bill, convert, .. } = self;
        convert
            .iter()
            .map(|sale| sale.units)
            .fold(bill.units, u64::max)
    }

    fn is_exit(&self) -> bool {
        true
    }
}
