//! Queries of the channels module.

use super::state::{OUTBOX, PEER_IDS, PEERS, Peer, Transfer};
use crate::modules::prelude::*;

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "ChannelsQuery")]
pub(crate) enum Query {
    /// The connected chains.
    Peers {},
    /// Up to 256 unsettled transfers, starting at an id.
    Outbox {
        #[serde(with = "Decimal")]
        from: u64,
    },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "ChannelsResponse")]
pub(crate) enum Response {
    Peers(Vec<Peer>),
    Outbox(Vec<Transfer>),
}

pub(super) fn connected_peer_chains(state: Reader<'_>) -> Result<Vec<Peer>, StateError> {
    let ids = state.get(&PEER_IDS, &())?.unwrap_or_default();
    ids.iter()
        .filter_map(|id| state.get(&PEERS, id).transpose())
        .collect()
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        Audience::Everyone
    }

    fn run(self, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match self {
            Self::Peers {} => Response::Peers(connected_peer_chains(state)?),
            Self::Outbox { from } => Response::Outbox(read_page(
                state,
                &OUTBOX,
                from.into()..=u128::MAX,
                MAX_ITEMS_PER_QUERY_PAGE,
            )?),
        })
    }
}
