//! Reads currencies, their exchange rates, and the funds of gateways that hold a foreign one.

use wmall_chain_runtime::currencies::{
    Currency, FOREIGN_CURRENCIES, ForeignCurrency, POINT_CURRENCY,
};
use wmall_chain_runtime::exchange::{FOREIGN_RATES, ForeignRate};
use wmall_chain_runtime::reserve::{FUNDS, Funds};
use wmall_client_light::ChainError;
use wmall_ledger::{AccountId, AssetId, Key, Position, decode};

use crate::ChainClient;

impl ChainClient {
    /// Returns the currency of which one POINT is one unit, proven. `None` until a decision names it.
    ///
    /// # Errors
    ///
    /// As [`Self::table_entry`].
    pub async fn point_currency(&self) -> Result<Option<Currency>, ChainError> {
        if self.protocol().await? < 5 {
            return Ok(None);
        }
        self.proven_value(&POINT_CURRENCY.key(&()), false).await
    }

    /// Returns a listed currency with its last exchange rate, proven. The code is case-insensitive.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the currency is not listed.
    pub async fn foreign_currency(&self, code: &str) -> Result<ForeignCurrency, ChainError> {
        let code = code.to_ascii_uppercase();
        let found = self.latest_entry(&FOREIGN_CURRENCIES, &code).await?;

        found.ok_or_else(|| {
            ChainError::NotFound(format!(
                "the currency {code:?} is not listed; `wmall currency show` lists the currencies"
            ))
        })
    }

    /// Returns the newest funds of a gateway that holds a foreign currency, proven. `None` if the
    /// gateway holds the currency of POINT.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the account is no member.
    pub async fn gateway_funds(&self, gateway: &AccountId) -> Result<Option<Funds>, ChainError> {
        let id = self.member(gateway).await?.id;
        self.funds_of_member(id).await
    }

    /// Like [`Self::gateway_funds`], by member id. Internal and unstable.
    #[doc(hidden)]
    pub async fn funds_of_member(&self, id: u32) -> Result<Option<Funds>, ChainError> {
        match self.latest_entry(&FUNDS, &Position(id.into())).await {
            // A release without this table refuses to prove it to most tokens.
            Err(ChainError::Refused(_)) if self.protocol().await? < 5 => Ok(None),
            found => found,
        }
    }

    /// Like [`Self::funds_of_member`], at a checkpoint that is no older than the state entry `since`. The
    /// absence of funds at an older checkpoint would make a foreign withdrawal look domestic. Internal
    /// and unstable.
    #[doc(hidden)]
    pub async fn funds_of_member_since(
        &self,
        id: u32,
        since: &Key,
    ) -> Result<Option<Funds>, ChainError> {
        let ((earlier, _), entry) = self.newest_proven_entry(since).await?;
        let key = FUNDS.key(&Position(id.into()));
        let ((later, _), funds) = match self.newest_proven_entry(&key).await {
            Err(ChainError::Refused(_)) if self.protocol().await? < 5 => return Ok(None),
            proven => proven?,
        };

        if entry.is_none() || later.checkpoint.sequence < earlier.checkpoint.sequence {
            let why = "only lagging validators have proven the gateway's currency";
            return Err(ChainError::NotProven(why.into()));
        }
        Ok(funds.map(|funds| decode(&funds)).transpose()?)
    }

    /// Returns a merchant's rate as the merchant has stated it, if that is in a foreign currency, proven.
    ///
    /// # Errors
    ///
    /// As [`Self::table_entry`].
    pub async fn foreign_rate(&self, points: AssetId) -> Result<Option<ForeignRate>, ChainError> {
        if self.protocol().await? < 5 {
            return Ok(None);
        }
        self.latest_entry(&FOREIGN_RATES, &Position(points.0.into()))
            .await
    }

    /// Returns the foreign currency in which a gateway pays withdrawals, if it has one, proven.
    ///
    /// # Errors
    ///
    /// As [`Self::gateway_funds`].
    pub async fn gateway_currency(
        &self,
        gateway: &AccountId,
    ) -> Result<Option<ForeignCurrency>, ChainError> {
        match self.gateway_funds(gateway).await? {
            Some(funds) => self.foreign_currency(&funds.currency).await.map(Some),
            None => Ok(None),
        }
    }
}
