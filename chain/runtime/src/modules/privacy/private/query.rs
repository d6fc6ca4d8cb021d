//! Queries of the private module.

use super::state::{PrivateRecord, RECORDS, record_position};
use crate::modules::prelude::*;

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "PrivateQuery")]
pub(crate) enum Query {
    /// Up to 256 records of the collection with this number, in the order of their ids, after an id.
    Records {
        collection: u32,
        after: Option<RecordId>,
    },
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[doc(hidden)]
pub struct RecordId(#[serde(with = "Hexadecimal")] pub [u8; 32]);

impl ModuleQuery for Query {
    type Response = Vec<PrivateRecord>;

    fn audience(&self) -> Audience {
        Audience::Everyone
    }

    fn run(self, state: Reader<'_>) -> Result<Vec<PrivateRecord>, StateError> {
        let Self::Records { collection, after } = self;
        let first = after.map_or(position_in_group(collection, 0).0, |id| {
            record_position(collection, &id.0).0.saturating_add(1)
        });
        let last = position_in_group(collection, u128::MAX).0;
        if first > last {
            Ok(Vec::new())
        } else {
            read_page(state, &RECORDS, first..=last, MAX_ITEMS_PER_QUERY_PAGE)
        }
    }
}
