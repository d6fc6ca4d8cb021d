//! Queries of the credentials module.

use super::state::{PURPOSES, Purpose, PurposeId};
use crate::modules::prelude::*;

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "CredentialsQuery")]
pub(crate) enum Query {
    /// A purpose with its votes.
    Purpose(PurposeId),
}

impl ModuleQuery for Query {
    type Response = Option<Purpose>;

    fn audience(&self) -> Audience {
        Audience::Everyone
    }

    fn run(self, state: Reader<'_>) -> Result<Option<Purpose>, StateError> {
        let Self::Purpose(id) = self;
        state.get(&PURPOSES, &id)
    }
}
