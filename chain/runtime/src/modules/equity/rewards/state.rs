//! The budgets, the periods, and what each account has earned.

use crate::modules::prelude::*;
use crate::point::POINT;
use crate::wmall::{REWARDS_ACCOUNT, Request, treasury};

/// The budgets per period.
pub const BUDGET: Table<(), Budget> = Table::new(REWARDS_MODULE, "budget");
/// The current reward period. It exists only once WMALL has been listed.
pub const OPEN_PERIOD: Table<(), Period> = Table::new(REWARDS_MODULE, "open-period");
/// The periods that have ended, by number.
pub const PERIODS: Table<Position, Period> = Table::new(REWARDS_MODULE, "periods");
/// What each account has earned.
pub const EARNINGS: Table<AccountId, Earnings> = Table::new(REWARDS_MODULE, "earnings");

/// The most that the treasury pays per period, in units of POINT.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[schemars(rename = "RewardBudget")]
pub struct Budget {
    /// The budget for rewarding merchants and their communities.
    #[serde(with = "Decimal")]
    pub trade: u64,
    /// The budget for rewarding data nodes.
    #[serde(with = "Decimal")]
    pub storage: u64,
}

/// One period of rewards. Amounts are in units of POINT.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[schemars(rename = "RewardPeriod")]
pub struct Period {
    /// Number of the period, from 1.
    pub number: u32,
    /// Start, in milliseconds since the Unix epoch.
    pub from_ms: u64,
    /// End, in milliseconds since the Unix epoch.
    pub until_ms: u64,
    /// The total of the period's fees on which merchants and communities earn rewards.
    #[serde(with = "Decimal")]
    pub fees: u64,
    /// The reward of the merchants and communities. While the period is open, this is the upper
    /// limit derived from the fees.
    #[serde(with = "Decimal")]
    pub trade_reward: u64,
    /// The reward of the data nodes. It is paid at the end of the following period.
    #[serde(with = "Decimal")]
    pub storage_reward: u64,
    /// Whether the storage budget was not paid because too few attestors reported.
    pub is_unattested: bool,
}

/// An account's rewards, in units of POINT.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct Earnings {
    /// What the account can claim.
    #[serde(with = "Decimal")]
    pub claimable: u64,
    /// The fees credited to the account in `period`. They determine its share of that period's
    /// reward.
    #[serde(with = "Decimal")]
    pub fees: u64,
    /// The number of the reward period in which `fees` were paid.
    pub period: u32,
    /// The community that a merchant has named.
    pub community: Option<AccountId>,
}

impl Earnings {
    /// Returns these earnings with the account's share of a period's trade reward added to
    /// `claimable`. The share is in proportion to the account's fees.
    ///
    /// `ended` is the period in which those fees were paid. It is `None` while that period is still
    /// open, and then nothing changes.
    pub(super) fn with_period_reward(self, ended: Option<Period>) -> Self {
        let Some(period) = ended else { return self };
        let reward = mul_div_floor(period.trade_reward, self.fees, period.fees);
        Self {
            claimable: self.claimable.saturating_add(reward),
            fees: 0,
            ..self
        }
    }

    /// Loads an account's earnings, credits any reward from a period that has ended, applies
    /// `change`, and stores the result.
    pub(super) fn update<T>(
        context: &mut Context<'_, '_>,
        account: &AccountId,
        change: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let stored = context.get(&EARNINGS, account).unwrap_or_default();
        let mut earnings =
            stored.with_period_reward(context.get(&PERIODS, &Position(stored.period.into())));
        let result = change(&mut earnings);
        context.put(&EARNINGS, account, &earnings);
        result
    }
}

/// Moves up to `units` of POINT from the treasury to the rewards account, and returns the units
/// moved.
pub(super) fn draw_from_treasury(context: &mut Context<'_, '_>, units: u64) -> Outcome<u64> {
    let Some(asset) = context.get(&POINT, &()) else {
        return Ok(0);
    };

    let units = units.min(context.holding(&treasury(), asset).balance);
    Request::Draw {
        to: pot(REWARDS_MODULE, REWARDS_ACCOUNT),
        asset,
        units,
    }
    .send(context, EQUITY_MODULE)
    .map(|()| units)
}
