//! Prices trades and withdrawals. From a trade's quoted price, derives the worst price that the
//! transaction will accept.

use wmall_chain_runtime::exchange::{self, Price};
use wmall_chain_runtime::market::{self, Side};
use wmall_chain_runtime::point::BPS;
use wmall_chain_runtime::reserve;
use wmall_chain_runtime::wmall::WMALL_DECIMALS;
use wmall_client_light::ChainError;
use wmall_ledger::{AccountId, Body, ModuleParameter};

use crate::ChainClient;

/// The default slippage for trades in points: by how many basis points the cost may exceed the
/// quote, or the proceeds fall short of it.
pub const DEFAULT_SLIPPAGE_BPS: u16 = 50;

/// A trade at a price that a merchant or the treasury has published. Each `AccountId` in a variant
/// identifies the merchant whose points are traded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Trade {
    /// Sells points for POINT.
    Sell(AccountId),
    /// Buys points with POINT.
    Buy(AccountId),
    /// Sells points of `from` for points of `to`.
    Convert { from: AccountId, to: AccountId },
    /// Deposits points in the basket that backs POINT, and receives newly minted POINT.
    Mint(AccountId),
    /// Pays POINT to take points out of the basket that backs POINT.
    Redeem(AccountId),
    /// Buys WMALL from the treasury, or sells WMALL to it.
    Treasury(Side),
}

impl Trade {
    /// Returns the worst result to accept: the highest cost, or the lowest proceeds.
    pub fn limit(self, quote: u64, slippage_bps: u16) -> u64 {
        let margin =
            (u128::from(quote) * u128::from(BPS.min(slippage_bps.into())) / u128::from(BPS)) as u64;
        match self {
            Self::Buy(_) | Self::Redeem(_) | Self::Treasury(Side::Buy) => {
                quote.saturating_add(margin)
            }
            Self::Sell(_) | Self::Convert { .. } | Self::Mint(_) | Self::Treasury(Side::Sell) => {
                quote - margin
            }
        }
    }

    /// Builds the transaction body that trades `units` of the merchant's points, or of WMALL for a
    /// treasury trade. `limit` is the highest cost or the lowest proceeds to accept.
    pub fn body(self, units: u64, limit: u64, reference: String) -> Body {
        match self {
            Self::Sell(merchant) => exchange::Act::Sell {
                merchant,
                units,
                limit,
                reference,
            }
            .body(),
            Self::Buy(merchant) => exchange::Act::Buy {
                merchant,
                units,
                limit,
                reference,
            }
            .body(),
            Self::Mint(merchant) => reserve::Act::Mint {
                merchant,
                units,
                limit,
                reference,
            }
            .body(),
            Self::Redeem(merchant) => reserve::Act::Redeem {
                merchant,
                units,
                limit,
                reference,
            }
            .body(),
            Self::Convert { from, to } => exchange::Act::Convert {
                from,
                to,
                units,
                limit,
                reference,
            }
            .body(),
            Self::Treasury(side) => market::Act::TradeWithTreasury {
                side,
                units,
                limit,
                reference,
            }
            .body(),
        }
    }
}

impl ChainClient {
    /// Returns what a trade of `units` costs or yields now, without a proof.
    ///
    /// If the treasury has no price for WMALL, this does not fail, but returns an impossible quote:
    /// a cost of 0, or proceeds of `u64::MAX`. The caller can then still plan the trade. Planning
    /// reports why a new trade is rejected, and finds the original result if the trade is a retry.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if points have no price.
    pub async fn price(&self, trade: Trade, units: u64) -> Result<u64, ChainError> {
        match trade {
            Trade::Sell(merchant) => self.quote(Some(merchant), None, units).await,
            Trade::Buy(merchant) => self.quote(None, Some(merchant), units).await,
            Trade::Convert { from, to } => self.quote(Some(from), Some(to), units).await,
            Trade::Mint(merchant) => self.basket_quote(&merchant, units, false).await,
            Trade::Redeem(merchant) => self.basket_quote(&merchant, units, true).await,
            Trade::Treasury(side) => {
                let price = self
                    .treasury_quote(side)
                    .await?
                    .price
                    .map(|price| Price::new(price, WMALL_DECIMALS, BPS));
                Ok(match side {
                    Side::Buy => price.and_then(|price| price.cost(units)).unwrap_or(0),
                    Side::Sell => price
                        .and_then(|price| price.proceeds(units))
                        .unwrap_or(u64::MAX),
                })
            }
        }
    }

    /// Returns the fee that is paid on top of a withdrawal of POINT.
    ///
    /// # Errors
    ///
    /// As [`Self::parameter`].
    pub async fn withdrawal_fee(&self, units: u64) -> Result<u64, ChainError> {
        Ok(reserve::withdrawal_fee(
            units,
            self.parameter(&reserve::WITHDRAWAL_FEE).await?,
        ))
    }

    /// Returns the value of a module's parameter, without a proof.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the chain's protocol version does not have the parameter.
    pub async fn parameter(
        &self,
        ModuleParameter { name, .. }: &ModuleParameter,
    ) -> Result<u64, ChainError> {
        let found = self
            .module_parameters()
            .await?
            .into_iter()
            .find(|found| found.name == *name);
        Ok(found
            .ok_or_else(|| ChainError::NotFound(format!("the chain has no parameter {name}")))?
            .value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slippage_raises_a_cost_and_lowers_proceeds() {
        let shop = AccountId([1; 32]);
        let trades = [
            Trade::Buy(shop),
            Trade::Redeem(shop),
            Trade::Sell(shop),
            Trade::Mint(shop),
        ];
        assert_eq!(
            trades.map(|trade| trade.limit(1199, 50)),
            [1204, 1204, 1194, 1194]
        );
        assert_eq!(
            trades.map(|trade| trade.limit(u64::MAX, u16::MAX)),
            [u64::MAX, u64::MAX, 0, 0]
        );
    }
}
