//! Queries of the rewards module.

use super::state::{BUDGET, Budget, EARNINGS, Earnings, OPEN_PERIOD, PERIODS, Period};
use super::storage::{
    ATTESTOR_REPORTS, ATTESTORS, Attestors, MAX_ATTESTORS, NODE_REWARDS, NodeReward, PAYOUTS,
};
use crate::modules::prelude::*;

/// The budgets and the recent periods.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "RewardsOverview")]
pub struct Overview {
    /// The budgets per period.
    pub budget: Budget,
    /// The accounts that report on the store.
    pub attestors: Attestors,
    /// The current period and up to twelve before it, newest first. Empty before the listing.
    pub periods: Vec<Period>,
    /// The attestors that have reported on the period that ended last.
    pub reported: Vec<AccountId>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "RewardsQuery")]
pub(crate) enum Query {
    /// The budgets and the recent periods.
    Overview,
    /// What an account has earned.
    Earnings(AccountId),
    /// The data nodes' rewards in one of the last twelve periods that were paid.
    Nodes { period: u32 },
    /// The payout account of a disk's key.
    Payout(#[serde(with = "Hexadecimal")] PublicKey),
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "RewardsResponse")]
pub(crate) enum Response {
    Overview(Overview),
    Earnings(Earnings),
    Nodes(Vec<NodeReward>),
    Payout(Option<AccountId>),
}

/// Whether the data nodes' rewards for the last period that was due went unpaid, because too few
/// attestors reported on the store.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read.
pub fn is_unattested(state: Reader<'_>) -> Result<bool, StateError> {
    let Some(number) = state
        .get(&OPEN_PERIOD, &())?
        .and_then(|open| open.number.checked_sub(2))
    else {
        return Ok(false);
    };
    Ok(state
        .get(&PERIODS, &Position(number.into()))?
        .is_some_and(|period| period.is_unattested))
}

fn rewards_overview(state: Reader<'_>) -> Result<Overview, StateError> {
    let open = state.get(&OPEN_PERIOD, &())?;
    let last = open.map_or(0, |open| open.number.saturating_sub(1));
    let ended = read_page(
        state,
        &PERIODS,
        last.saturating_sub(11).into()..=last.into(),
        12,
    )?;
    let reports = read_page(
        state,
        &ATTESTOR_REPORTS,
        key_range_of_group(last, 0),
        MAX_ATTESTORS,
    )?;

    Ok(Overview {
        budget: state.get(&BUDGET, &())?.unwrap_or_default(),
        attestors: state.get(&ATTESTORS, &())?.unwrap_or_default(),
        periods: open.into_iter().chain(ended.into_iter().rev()).collect(),
        reported: reports.into_iter().map(|(attestor, _)| attestor).collect(),
    })
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        match *self {
            Self::Overview | Self::Nodes { .. } | Self::Payout(_) => Audience::Everyone,
            Self::Earnings(account) => Audience::Account(account),
        }
    }

    fn run(self, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match self {
            Self::Overview => Response::Overview(rewards_overview(state)?),
            Self::Earnings(account) => {
                let stored = state.get(&EARNINGS, &account)?.unwrap_or_default();
                Response::Earnings(
                    stored
                        .with_period_reward(state.get(&PERIODS, &Position(stored.period.into()))?),
                )
            }
            Self::Nodes { period } => Response::Nodes(
                state
                    .get(&NODE_REWARDS, &Position(period.into()))?
                    .unwrap_or_default(),
            ),
            Self::Payout(disk) => {
                Response::Payout(state.get(&PAYOUTS, &disk)?.map(|(account, _)| account))
            }
        })
    }
}
