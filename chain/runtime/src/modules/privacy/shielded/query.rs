//! Queries of the shielded module.

use super::state::{HiddenNote, NOTES, note_key_range};
use crate::modules::prelude::*;

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "ShieldedQuery")]
pub(crate) enum Query {
    /// Up to 256 unspent notes of an account, starting at an id.
    Notes {
        owner: AccountId,
        #[serde(with = "Decimal")]
        from: u64,
    },
}

impl ModuleQuery for Query {
    type Response = Vec<HiddenNote>;

    fn audience(&self) -> Audience {
        let Self::Notes { owner, .. } = self;
        Audience::Account(*owner)
    }

    fn run(self, state: Reader<'_>) -> Result<Vec<HiddenNote>, StateError> {
        let Self::Notes { owner, from } = self;
        read_page(
            state,
            &NOTES,
            note_key_range(&owner, from),
            MAX_ITEMS_PER_QUERY_PAGE,
        )
    }
}
