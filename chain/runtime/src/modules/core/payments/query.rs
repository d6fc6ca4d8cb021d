//! Queries of the payments module.

use wmall_ledger::{HOLDS, Hold, HoldTerms};

use super::state::{REFERENCES, Referenced};
use crate::modules::prelude::*;

/// Maximum number of holds in the response to a query.
const MAX_HOLDS_PER_PAGE: usize = 1000;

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

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "PaymentsQuery")]
pub(crate) enum Query {
    /// The transaction in which `sender` first used the idempotency key `reference`.
    Reference {
        sender: AccountId,
        reference: String,
    },
    /// Up to 1,000 open holds, starting at an id.
    Holds {
        #[serde(with = "Decimal")]
        from: u64,
    },
    /// Searches up to 1,000 open holds, starting at the id `from`. Returns the holds that involve
    /// `account`, and the id at which to continue the search.
    HoldsOf {
        account: AccountId,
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
    HoldsOf {
        holds: Vec<OpenHold>,
        next: Option<u64>,
    },
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        match *self {
            Self::HoldsOf {
                account: sender, ..
            }
            | Self::Reference { sender, .. } => Audience::Account(sender),
            Self::Holds { .. } => Audience::Auditors,
        }
    }

    fn run(self, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match self {
            Self::Reference { sender, reference } => {
                Response::Reference(state.get(&REFERENCES, &(sender, reference))?)
            }
            Self::Holds { from } => Response::Holds(open_holds_page(state, from)?),
            Self::HoldsOf { account, from } => {
                let mut holds = open_holds_page(state, from)?;
                let next = holds
                    .last()
                    .filter(|_| holds.len() == MAX_HOLDS_PER_PAGE)
                    .map(|last| last.id.saturating_add(1));
                holds.retain(|hold| [hold.terms.payer, hold.terms.payee].contains(&account));
                Response::HoldsOf { holds, next }
            }
        })
    }
}

fn open_holds_page(state: Reader<'_>, from: u64) -> StateReadResult<Vec<OpenHold>> {
    let open = |(id, hold): (Position, Hold)| OpenHold {
        id: id.0 as u64,
        terms: hold.terms,
    };
    Ok(state
        .scan(&HOLDS, from.into()..=u64::MAX.into(), MAX_HOLDS_PER_PAGE)?
        .into_iter()
        .map(open)
        .collect())
}
