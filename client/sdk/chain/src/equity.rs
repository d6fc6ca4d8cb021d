//! Reads the state of WMALL, the network's equity token: its supply and income, the rewards paid in
//! it, its market, and governance by the members' association.

use wmall_base::clock::now_ms;
use wmall_chain_runtime::gov::{Association, PROPOSALS, Proposal, VotingPower};
use wmall_chain_runtime::market::{Book, Order, Side, TreasuryQuote};
use wmall_chain_runtime::queries;
use wmall_chain_runtime::rewards::{Earnings, NodeReward};
use wmall_chain_runtime::{equity, rewards};
use wmall_client_light::ChainError;
use wmall_ledger::{AccountId, AssetId, Position};

use crate::ChainClient;

impl ChainClient {
    /// Returns the supply of WMALL, its allocations and the network's income, unverified.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the council has not created WMALL.
    pub async fn equity(&self) -> Result<equity::Overview, ChainError> {
        let overview: Option<_> = self.run_query(queries::EquityOverview {}).await?;
        overview.ok_or_else(|| {
            ChainError::NotFound(
                "the council has not created WMALL yet (`wmall equity create`)".into(),
            )
        })
    }

    /// Returns the units of POINT that an account can claim as dividends now, unverified.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn dividends(&self, account: &AccountId) -> Result<u64, ChainError> {
        let query = queries::Dividends {
            account: *account,
            at_ms: now_ms(),
        };
        let units: String = self.run_query(query).await?;
        units
            .parse()
            .map_err(|_| ChainError::NotProven("the dividends are not a number".into()))
    }

    /// Returns a proposal with its votes, proven.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if no proposal has this id.
    pub async fn proposal(&self, id: u64) -> Result<Proposal, ChainError> {
        let found = self.table_entry(&PROPOSALS, &Position(id.into())).await?;
        found.ok_or_else(|| {
            ChainError::NotFound(format!(
                "there is no proposal {id}; `wmall gov proposals` lists them"
            ))
        })
    }

    /// Returns the budgets from which WMALL rewards are paid, and an overview of the recent reward
    /// periods. The result is unverified.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn rewards(&self) -> Result<rewards::Overview, ChainError> {
        self.run_query(queries::RewardsOverview {}).await
    }

    /// Returns the WMALL rewards that an account has earned by trading and by providing storage.
    /// The result is unverified.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn earnings(&self, account: &AccountId) -> Result<Earnings, ChainError> {
        self.run_query(queries::Earnings { account: *account })
            .await
    }

    /// Returns each data node's statistics and reward for one reward period that has already been
    /// paid out. The result is unverified.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn node_rewards(&self, period: u32) -> Result<Vec<NodeReward>, ChainError> {
        self.run_query(queries::NodeRewards { period }).await
    }

    /// Returns the order book and the recent auctions of WMALL or a merchant's points, unverified.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn book(&self, asset: AssetId) -> Result<Book, ChainError> {
        self.run_query(queries::OrderBook { asset }).await
    }

    /// Returns an account's open orders, unverified.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn orders(&self, account: &AccountId) -> Result<Vec<Order>, ChainError> {
        self.run_query(queries::MarketOrders { account: *account })
            .await
    }

    /// Returns the price at which a holder can buy WMALL from the treasury now, or sell it, unverified.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn treasury_quote(&self, side: Side) -> Result<TreasuryQuote, ChainError> {
        self.run_query(queries::TreasuryQuote {
            side,
            at_ms: now_ms(),
        })
        .await
    }

    /// Returns the state of the members' governing association: its seats, the candidates for them,
    /// and the election. The result is unverified.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn association(&self) -> Result<Association, ChainError> {
        self.run_query(queries::Association {}).await
    }

    /// Returns a member's locked WMALL and its voting weight, unverified.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn voting_power(&self, member: &AccountId) -> Result<VotingPower, ChainError> {
        self.run_query(queries::VotingPower { member: *member })
            .await
    }

    /// Returns up to 25 proposals, starting at an id, unverified.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn proposals(&self, from: u64) -> Result<Vec<Proposal>, ChainError> {
        self.run_query(queries::Proposals { from }).await
    }

    /// Returns the result code of a proposal that passed but was not executed. Always `None` before
    /// protocol 4.
    ///
    /// # Errors
    ///
    /// Fails if no validator responds, or the token may not see this.
    pub async fn proposal_failure(&self, id: u64) -> Result<Option<u16>, ChainError> {
        if self.protocol().await? < 4 {
            return Ok(None);
        }

        self.table_entry(
            &wmall_chain_runtime::gov::PROPOSAL_FAILURES,
            &Position(id.into()),
        )
        .await
    }
}
