//! Actions of the bills module, and their descriptions.

use super::refund::Refund;
use super::state::{Bill, Payment};
use crate::mall::Conversion;
use crate::modules::prelude::*;

/// An action of the bills module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "BillsAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Sells up to 8 kinds of points, and pays a bill. It fails after `until_ms`, when the till no longer waits.
    Pay {
        bill: Bill,
        convert: Vec<Conversion>,
        until_ms: u64,
    },
    /// The merchant or its staff gives back a part of a bill's payment.
    Refund { bill: Bill, refund: Refund },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        body(BILLS_MODULE, self)
    }

    /// Decodes a body if it is an action of this module.
    pub fn of(body: &Body) -> Option<Self> {
        act_in(BILLS_MODULE, body)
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
        let (bill, convert) = match self {
            Self::Pay { bill, convert, .. } => (bill, convert),
            Self::Refund { bill, refund } => {
                let what = message!("the bill {bill}", bill = &bill.reference);
                return refund.describe(what, |units| bill.show(units));
            }
        };

        let Bill {
            merchant,
            reference,
            ..
        } = bill;
        let amount = bill.show(&bill.units);
        let points = Part::list(
            convert
                .iter()
                .map(|sale| points_of(&sale.merchant, &sale.units)),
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
        .reference(reference)
    }

    fn named(self) -> Vec<AccountId> {
        let (Self::Pay { bill, .. } | Self::Refund { bill, .. }) = self;
        vec![bill.merchant]
    }

    /// The action does not name its assets, so this counts it for any.
    fn outgoing(&self, _: AssetId) -> u64 {
        match self {
            Self::Pay { bill, convert, .. } => convert
                .iter()
                .map(|sale| sale.units)
                .fold(bill.units, u64::max),
            Self::Refund { bill, refund } if !bill.in_points => refund.units.unwrap_or(0),
            Self::Refund { .. } => 0,
        }
    }

    fn since(&self) -> u16 {
        if matches!(self, Self::Refund { .. }) {
            5
        } else {
            0
        }
    }

    fn is_exit(&self) -> bool {
        true
    }
}
