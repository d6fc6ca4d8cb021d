//! Queries of the growth module.

use super::execute::wmall_price_for_rewards;
use super::state::{Campaign, Fund, LATEST_REWARD_CAMPAIGN, POOL_FUNDS, Pool, REFERRERS};
use super::statements::{ACCOUNT_BOOKS, MonthlyStatement};
use crate::modules::prelude::*;

/// The reward campaign and the pools that pay for it. The pools' figures are rounded to steps of 1%
/// of their budgets, so that they do not reveal individual fees.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct GrowthOverview {
    /// The latest campaign, or null if none has been started.
    pub campaign: Option<Campaign>,
    /// The current rate, in basis points of what the treasury keeps of a fee.
    pub rate_bps: u16,
    /// The price at which WMALL is valued now, in 0.00000001 POINT.
    #[serde(with = "Decimal")]
    pub price: u64,
    /// The pool that rewards sellers, customers and communities.
    pub community: Fund,
    /// The pool that rewards accounts for inviting customers.
    pub marketing: Fund,
}

/// An account's invitations, rewards and statements.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Contributor {
    /// The account that invited this account.
    pub referrer: Option<AccountId>,
    /// Number of accounts that have accepted this account's invitation.
    pub invited: u64,
    /// The units of WMALL that it can claim.
    #[serde(with = "Decimal")]
    pub claimable: u64,
    /// The account's monthly statements, newest first. Months without activity have no statement.
    /// At least the latest 24 statements are kept.
    pub statements: Vec<MonthlyStatement>,
}

/// A query of the growth module.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "GrowthQuery")]
#[non_exhaustive]
pub enum Query {
    /// The campaign and its funds.
    Overview {
        /// The current time.
        at_ms: u64,
    },
    /// An account's invitations, rewards and statements.
    Account(AccountId),
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "GrowthResponse")]
pub(crate) enum Response {
    Overview(GrowthOverview),
    Account(Contributor),
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        match *self {
            Self::Overview { .. } => Audience::Everyone,
            Self::Account(account) => Audience::Account(account),
        }
    }

    fn run(self, state: Reader<'_>) -> StateReadResult<Response> {
        Ok(match self {
            Self::Overview { at_ms } => {
                let last = state.get(&LATEST_REWARD_CAMPAIGN, &())?;
                Response::Overview(GrowthOverview {
                    campaign: last.map(|(campaign, _)| campaign),
                    rate_bps: last.map_or(0, |(campaign, since_ms)| {
                        campaign.rate_after(at_ms.saturating_sub(since_ms))
                    }),
                    price: last.map_or(Ok(0), |(campaign, _)| {
                        wmall_price_for_rewards(&state, &campaign, at_ms)
                    })?,
                    community: state
                        .get(&POOL_FUNDS, &Pool::Community)?
                        .unwrap_or_default()
                        .rounded_for_privacy(),
                    marketing: state
                        .get(&POOL_FUNDS, &Pool::Marketing)?
                        .unwrap_or_default()
                        .rounded_for_privacy(),
                })
            }
            Self::Account(account) => {
                let books = state.get(&ACCOUNT_BOOKS, &account)?.unwrap_or_default();
                Response::Account(Contributor {
                    referrer: state.get(&REFERRERS, &account)?,
                    invited: books.invited,
                    claimable: books.claimable,
                    statements: books.statements(state, account)?,
                })
            }
        })
    }
}
