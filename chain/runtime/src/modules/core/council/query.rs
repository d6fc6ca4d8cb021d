//! Queries of the council module.

use wmall_ledger::{PERMITS, council};

use crate::modules::prelude::*;

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "CouncilQuery")]
pub(crate) enum Query {
    /// Whether an account has a permit.
    Permitted(AccountId),
}

impl ModuleQuery for Query {
    type Response = bool;

    fn audience(&self) -> Audience {
        let Self::Permitted(account) = self;
        Audience::Account(*account)
    }

    fn run(self, state: Reader<'_>) -> Result<bool, StateError> {
        let Self::Permitted(account) = self;
        Ok(account == council() || state.get(&PERMITS, &account)?.is_some())
    }
}
