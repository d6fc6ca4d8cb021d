//! Queries of the bills module.

use super::refund::refunded_as_points;
use super::state::{Bill, PAYMENTS, Payment, REFUNDED_AMOUNTS};
use crate::modules::prelude::*;

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "BillsQuery")]
pub(crate) enum Query {
    /// The payment of a bill, if `party` is its merchant or its payer.
    Payment { bill: Bill, party: AccountId },
    /// The units that were refunded of a bill, if `party` is its merchant or its payer. Points that a
    /// till has given instead count with their value.
    Refunded { bill: Bill, party: AccountId },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "BillsResponse")]
pub(crate) enum Response {
    Payment(Option<Payment>),
    Refunded(#[serde(with = "MaybeDecimal")] Option<u64>),
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        let (Self::Payment { party, .. } | Self::Refunded { party, .. }) = self;
        Audience::Account(*party)
    }

    fn run(self, state: Reader<'_>) -> StateReadResult<Response> {
        let (Self::Payment { bill, party } | Self::Refunded { bill, party }) = &self;
        let payment = state
            .get(&PAYMENTS, bill)?
            .filter(|paid| [paid.merchant, paid.payer].contains(party));

        Ok(match (&self, payment) {
            (Self::Payment { .. }, _) => Response::Payment(payment),
            (Self::Refunded { .. }, None) => Response::Refunded(None),
            (Self::Refunded { .. }, Some(payment)) => {
                let refunded = state.get(&REFUNDED_AMOUNTS, bill)?.unwrap_or(0);
                let credited = refunded_as_points(&state, bill, &payment)?;
                Response::Refunded(Some(refunded.saturating_add(credited).min(bill.units)))
            }
        })
    }
}
