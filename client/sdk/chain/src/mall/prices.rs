//! Reads and changes a shop's prices in the currency in which the shop states them.

use wmall_chain_runtime::currencies::Currency;
use wmall_chain_runtime::mall::{Act, FOREIGN_POLICIES, Offer, Policy, Query, SHOP_CURRENCIES};
use wmall_client_light::ChainError;
use wmall_ledger::AccountId;

use crate::ChainClient;

/// A shop's prices, delivery fees and coupons in its own currency, which is POINT unless the shop has
/// chosen a foreign one. Every other call of [`ChainClient`] converts them to POINT.
#[derive(Clone)]
pub struct PriceList<'a> {
    chain: &'a ChainClient,
    merchant: AccountId,
    currency: Option<Currency>,
}

impl ChainClient {
    /// Looks up the currency of a shop's prices, proven.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn price_list(&self, merchant: AccountId) -> Result<PriceList<'_>, ChainError> {
        let code = if self.protocol().await? >= 5 {
            self.latest_entry(&SHOP_CURRENCIES, &merchant).await?
        } else {
            None
        };
        let currency = match code.filter(|code| !code.is_empty()) {
            Some(code) => Some(self.foreign_currency(&code).await?.currency),
            None => None,
        };

        Ok(PriceList {
            chain: self,
            merchant,
            currency,
        })
    }
}

impl<'a> PriceList<'a> {
    /// Returns the client that reads the prices.
    pub fn chain(&self) -> &'a ChainClient {
        self.chain
    }

    /// Returns the shop's merchant.
    pub fn merchant(&self) -> AccountId {
        self.merchant
    }

    /// Returns the shop's foreign currency, or `None` if its prices are in POINT.
    pub fn currency(&self) -> Option<&Currency> {
        self.currency.as_ref()
    }

    /// Makes a query for this shop return amounts in the shop's currency.
    pub fn query(&self, query: Query) -> Query {
        match self.currency {
            Some(_) => Query::InShopCurrency(Box::new(query)),
            None => query,
        }
    }

    /// Marks the amounts in an action as amounts of the shop's currency. The ledger rejects the action
    /// if the shop has changed its currency meanwhile.
    pub fn action(&self, act: Act) -> Act {
        match &self.currency {
            Some(currency) => act.in_currency(currency.code.clone()),
            None => act,
        }
    }

    /// Like [`ChainClient::catalogue`], with the prices in the shop's currency.
    ///
    /// # Errors
    ///
    /// As [`ChainClient::catalogue`].
    pub async fn catalogue(&self) -> Result<Vec<Offer>, ChainError> {
        self.chain
            .read_catalogue(self.merchant, |page| self.query(page))
            .await
    }

    /// Like [`ChainClient::shop_policy`], with the fees in the shop's currency.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn policy(&self) -> Result<Policy, ChainError> {
        if self.currency.is_none() {
            return self.chain.shop_policy(&self.merchant).await;
        }

        let policy = self.chain.latest_entry(&FOREIGN_POLICIES, &self.merchant);
        Ok(policy.await?.unwrap_or_default())
    }
}
