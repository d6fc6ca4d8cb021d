//! Queries of the bills module.

use super::state::{Bill, PAYMENTS, Payment};
use crate::modules::prelude::*;

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "BillsQuery")]
pub(crate) enum Query {
    /// The payment of a bill, if `party` is its merchant or its payer.
    Payment { bill: Bill, party: AccountId },
}

impl ModuleQuery for Query {
    type Response = Option<Payment>;

    fn audience(&self) -> Audience {
        let Self::Payment { party, .. } = self;
        Audience::Account(*party)
    }

    fn run(self, state: Reader<'_>) -> Read<Option<Payment>> {
        let Self::Payment { bill, party } = self;
        Ok(state
            .get(&PAYMENTS, &bill)?
            .filter(|paid| [paid.merchant, paid.payer].contains(&party)))
    }
}
