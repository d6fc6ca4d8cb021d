//! Queries of the payments module.

use wmall_ledger::{HOLDS, Hold, HoldTerms};

use super::state::{REFERENCES, Referenced};
use crate::modules::prelude::*;

/// Maximum number of holds in the response to a query.
const PAGE: usize = 1000;

/// An open hold with its id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
pub struct OpenHold {
    /// Id of the hold.
    #[serde(with = "Decimal")]
    pub id: u64,
    /// What it reserves.
    #[serde(flatten)]
    pub terms: HoldTerms,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "PaymentsQuery")]
pub(crate) enum Query {
    /// The first use of a sender's reference.
    Reference { sender: AccountId, reference: String },
    /// Up to 1,000 open holds, starting at an id.
    Holds {
        #[serde(with = "Decimal")]
        from: u64,
    },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "PaymentsResponse")]
pub(crate) enum Response {
    Reference(Option<Referenced>),
    Holds(Vec<OpenHold>),
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        match *self {
            Self::Reference { sender, .. } => Audience::Account(sender),
            Self::Holds { .. } => Audience::Auditors,
        }
    }

    fn run(self, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match self {
            Self::Reference { sender, reference } => {
                Response::Reference(state.get(&REFERENCES, &(sender, reference))?)
            }
            Self::Holds { from } => {
                let open = |(id, hold): (Position, Hold)| OpenHold { id: id.0 as u64, terms: hold.terms };
                Response::Holds(
                    state.scan(&HOLDS, from.into()..=u64::MAX.into(), PAGE)?.into_iter().map(open).collect(),
                )
            }
        })
    }
}
