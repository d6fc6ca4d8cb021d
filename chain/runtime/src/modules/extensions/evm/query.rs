//! Queries of the EVM module.

use super::health::problems;
use super::state::{
    BRIDGE, Bridge, COMMITTEE_VOTES, MAX_ATTESTATIONS, Matter, OPEN_TRANSFERS, Outbound, TRANSFERS,
    VAULTS, Vault, Vote,
};
use crate::modules::prelude::*;

/// The bridge and the vaults.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "EvmOverview")]
#[non_exhaustive]
pub struct Overview {
    /// The bridge, if there is one.
    pub bridge: Option<Bridge>,
    /// The first 256 vaults.
    pub vaults: Vec<Vault>,
    /// The problems that need an operator.
    pub problems: Vec<String>,
}

/// A transfer that is neither confirmed as minted nor refunded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct OpenTransfer {
    /// The transfer.
    pub transfer: Outbound,
    /// Its approvals, and the attestations of its outcome.
    pub votes: Vec<Vote>,
    /// Whether its sender is frozen. Signers then withhold their approval, so that it expires.
    #[serde(default)]
    pub is_frozen: bool,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "EvmQuery")]
pub(crate) enum Query {
    /// The bridge, the vaults, and their problems at a time.
    Overview { at_ms: u64 },
    /// Up to 32 open transfers, starting at a number.
    Open { from: u64 },
    /// The signers' votes on a question that the bridge committee has not decided yet.
    Votes(Matter),
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "EvmResponse")]
pub(crate) enum Response {
    Overview(Box<Overview>),
    Open(Vec<OpenTransfer>),
    Votes(Vec<Vote>),
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        Audience::Everyone
    }

    fn run(self, state: Reader<'_>) -> StateReadResult<Response> {
        let votes = |matter| {
            state
                .get(&COMMITTEE_VOTES, &matter)
                .map(Option::unwrap_or_default)
        };
        Ok(match self {
            Self::Overview { at_ms } => Response::Overview(Box::new(Overview {
                bridge: state.get(&BRIDGE, &())?,
                vaults: read_page(
                    state,
                    &VAULTS,
                    0..=u32::MAX.into(),
                    MAX_ITEMS_PER_QUERY_PAGE,
                )?,
                problems: problems(state, at_ms)?,
            })),
            Self::Open { from } => {
                let mut open = Vec::new();
                let frozen = state
                    .get(&wmall_ledger::SUSPENDED, &())?
                    .unwrap_or_default();

                for (id, sender) in read_page(
                    state,
                    &OPEN_TRANSFERS,
                    from.into()..=u64::MAX.into(),
                    MAX_ATTESTATIONS,
                )? {
                    let votes =
                        [votes(Matter::Approval(id))?, votes(Matter::Outcome(id))?].concat();
                    open.extend(state.get(&TRANSFERS, &id)?.map(|transfer| OpenTransfer {
                        transfer,
                        votes,
                        is_frozen: frozen.contains(&sender),
                    }));
                }
                Response::Open(open)
            }
            Self::Votes(matter) => Response::Votes(votes(matter)?),
        })
    }
}
