//! Queries of the exchange module.

use super::market::PointsMarket;
use super::rate::{RATES, Rate};
use crate::modules::prelude::*;

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "ExchangeQuery")]
pub(crate) enum Query {
    /// The rate of a merchant.
    Rate(AccountId),
    /// The result of a trade of `units` at the prices of a time, even if they are stale. With only `from`, it is the
    /// POINT received; with only `to`, the POINT paid; with both, the points received.
    Quote {
        from: Option<AccountId>,
        to: Option<AccountId>,
        #[serde(with = "Decimal")]
        units: u64,
        at_ms: u64,
    },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "ExchangeResponse")]
pub(crate) enum Response {
    Rate(Option<Rate>),
    Quote(#[serde(with = "MaybeDecimal")] Option<u64>),
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        match self {
            Self::Rate(_) | Self::Quote { .. } => Audience::Everyone,
        }
    }

    fn run(self, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match self {
            Self::Rate(merchant) => Response::Rate(state.get(&RATES, &merchant)?),
            Self::Quote {
                from,
                to,
                units,
                at_ms,
            } => {
                let read = |merchant: Option<AccountId>| {
                    merchant
                        .map(|id| PointsMarket::read(&state, &id, at_ms))
                        .transpose()
                };
                Response::Quote(match (read(from)?, read(to)?) {
                    (Some(Some(from)), None) => from.bid_price().proceeds(units),
                    (None, Some(Some(to))) => to.ask_price().cost(units),
                    (Some(Some(from)), Some(Some(to))) => from
                        .bid_price()
                        .proceeds(units)
                        .and_then(|point| to.ask_price().affordable(point)),
                    _ => None,
                })
            }
        })
    }
}
