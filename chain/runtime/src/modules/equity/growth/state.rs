//! The growth module's state: the reward campaign, whose rate falls over time, the pools of WMALL
//! that pay for it, and who has invited whom.

use crate::equity::Allocation;
use crate::modules::prelude::*;

/// The most recent reward campaign, and its start time in milliseconds.
pub(super) const LATEST_REWARD_CAMPAIGN: Table<(), (Campaign, u64)> =
    Table::new(GROWTH_MODULE, "campaign");
pub(super) const POOL_FUNDS: Table<Pool, Fund> = Table::new(GROWTH_MODULE, "funds");
/// The units of WMALL that all accounts together can claim.
pub(super) const TOTAL_UNCLAIMED_REWARDS: Table<(), u64> = Table::new(GROWTH_MODULE, "unclaimed");
/// The account whose invitation each account has accepted.
pub(crate) const REFERRERS: Table<AccountId, AccountId> = Table::new(GROWTH_MODULE, "referrers");

/// A pool of WMALL that pays growth rewards. Each pool is funded from the share of the WMALL supply
/// (the allocation) of the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "GrowthPool")]
pub enum Pool {
    /// Pays sellers, customers and communities.
    Community,
    /// Pays those who invited the customers.
    Marketing,
}

impl Pool {
    pub(super) fn wmall_allocation(self) -> Allocation {
        match self {
            Self::Community => Allocation::Community,
            Self::Marketing => Allocation::Marketing,
        }
    }
}

/// The balance, budget and spending of a reward pool, in units of WMALL.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[schemars(rename = "GrowthFund")]
#[non_exhaustive]
pub struct Fund {
    /// The units that the beneficiary has paid in and nobody has earned yet.
    #[serde(with = "Decimal")]
    pub balance: u64,
    /// The most that the campaign pays.
    #[serde(with = "Decimal")]
    pub budget: u64,
    /// What the campaign has paid.
    #[serde(with = "Decimal")]
    pub spent: u64,
}

impl Fund {
    /// Returns the fund with `spent` rounded down to a whole percent of the budget, because exact
    /// figures would reveal individual fees.
    pub(super) fn rounded_for_privacy(self) -> Self {
        let hidden = self
            .spent
            .checked_rem(self.budget / 100)
            .filter(|_| self.available() > 0)
            .unwrap_or(0);
        Self {
            balance: self.balance.saturating_add(hidden),
            spent: self.spent.saturating_sub(hidden),
            ..self
        }
    }

    /// Returns how much WMALL the pool can still pay in rewards: its unspent budget, limited by its
    /// balance.
    pub fn available(&self) -> u64 {
        self.budget.saturating_sub(self.spent).min(self.balance)
    }
}

/// The budgets and the reward rate of a growth campaign, as decided by vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GrowthCampaign")]
pub struct Campaign {
    /// The budget from the community allocation, in units of WMALL.
    #[serde(with = "Decimal")]
    pub community: u64,
    /// The budget from the marketing allocation.
    #[serde(with = "Decimal")]
    pub marketing: u64,
    /// The initial rate, in basis points of what the treasury keeps of a fee. At most 9,000.
    pub rate_bps: u16,
    /// The time in which the rate falls by half.
    pub half_life_ms: u64,
    /// The lowest price at which WMALL is valued, in 0.00000001 POINT. It rises with the market.
    #[serde(with = "Decimal")]
    pub price: u64,
}

impl Campaign {
    /// Returns the rate `elapsed_ms` after the start. The rate falls linearly within each
    /// half-life.
    pub fn rate_after(&self, elapsed_ms: u64) -> u16 {
        let halvings = elapsed_ms
            .checked_div(self.half_life_ms)
            .unwrap_or(u64::MAX)
            .min(16);
        let rate = u64::from(self.rate_bps) >> halvings;
        let part_ms = elapsed_ms.checked_rem(self.half_life_ms).unwrap_or(0);
        rate.saturating_sub(mul_div_floor(rate / 2, part_ms, self.half_life_ms)) as u16
    }
}
