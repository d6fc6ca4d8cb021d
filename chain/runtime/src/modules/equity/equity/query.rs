//! Queries of the equity module.

use wmall_ledger::STREAM;

use super::income::{INCOME_TOTALS, Income};
use super::state::{GRANTS, Grant};
use super::vesting::Allocation;
use crate::modules::prelude::*;
use crate::point::POINT;
use crate::wmall::{BUYBACK_ACCOUNT, INCOME_ACCOUNT, LISTED, VALIDATORS_ACCOUNT, WMALL, treasury};

/// A summary of WMALL's supply, and of how the network's income has been distributed. Amounts are
/// in the smallest unit of WMALL or of POINT.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "EquityOverview")]
pub struct Overview {
    /// The id of WMALL.
    pub asset: AssetId,
    /// The time of the listing, in milliseconds since the Unix epoch.
    pub listed_ms: Option<u64>,
    /// One billion WMALL, less what was burnt.
    #[serde(with = "Decimal")]
    pub supply: u64,
    /// The WMALL that earns dividends.
    #[serde(with = "Decimal")]
    pub earning: u64,
    /// Each share of the WMALL supply, and how much of it has been released. The validators' share
    /// has no single recipient, so its `beneficiary` is the module account that keeps the
    /// unreleased part.
    pub grants: Vec<Grant>,
    /// The income that has gone to dividends, the buyback and the treasury so far.
    pub income: Income,
    /// The income, in POINT, that has been collected but not yet divided between dividends, the
    /// buyback and the treasury.
    #[serde(with = "Decimal")]
    pub unsplit: u64,
    /// The POINT that the buyback has not spent yet.
    #[serde(with = "Decimal")]
    pub buyback_funds: u64,
    /// The treasury's POINT.
    #[serde(with = "Decimal")]
    pub treasury_point: u64,
    /// The treasury's WMALL.
    #[serde(with = "Decimal")]
    pub treasury_wmall: u64,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "EquityQuery")]
pub(crate) enum Query {
    /// The supply and the income.
    Overview,
    /// The units of POINT that an account could claim at a time.
    Dividends { account: AccountId, at_ms: u64 },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "EquityResponse")]
pub(crate) enum Response {
    Overview(Option<Overview>),
    Dividends(#[serde(with = "Decimal")] u64),
}

pub(super) fn load_equity_overview(state: Reader<'_>) -> Result<Option<Overview>, StateError> {
    let Some(asset) = state.get(&WMALL, &())? else {
        return Ok(None);
    };

    let point = state.get(&POINT, &())?;
    let held = |account: AccountId, asset: Option<AssetId>| {
        asset
            .map_or(Ok(0), |asset| balance(state, &account, asset))
            .map(|units| units as u64)
    };

    let allocation = Allocation::Validators;
    let beneficiary = pot(REWARDS_MODULE, VALIDATORS_ACCOUNT);
    let mut grants = state.get(&GRANTS, &())?.unwrap_or_default();
    let released = allocation
        .total()
        .saturating_sub(held(beneficiary, Some(asset))?);
    grants.push(Grant {
        allocation,
        beneficiary,
        released,
    });

    Ok(Some(Overview {
        asset,
        listed_ms: state.get(&LISTED, &())?,
        supply: state.asset(asset)?.map_or(0, |asset| asset.supply),
        earning: state.get(&STREAM, &())?.map_or(0, |stream| stream.earning),
        grants,
        income: state.get(&INCOME_TOTALS, &())?.unwrap_or_default(),
        unsplit: held(pot(EQUITY_MODULE, INCOME_ACCOUNT), point)?,
        buyback_funds: held(pot(MARKET_MODULE, BUYBACK_ACCOUNT), point)?,
        treasury_point: held(treasury(), point)?,
        treasury_wmall: held(treasury(), Some(asset))?,
    }))
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        match *self {
            Self::Overview => Audience::Everyone,
            Self::Dividends { account, .. } => Audience::Account(account),
        }
    }

    fn run(self, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match self {
            Self::Overview => Response::Overview(load_equity_overview(state)?),
            Self::Dividends { account, at_ms } => {
                Response::Dividends(state.accrued(&account, Time(at_ms))?)
            }
        })
    }
}
