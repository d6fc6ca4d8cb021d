//! Reads what a successor chain has inherited from its predecessor.

use wmall_chain_api::{ChainApiClient, Hex, InheritedBalancesView};
use wmall_client_light::{ChainError, Connection, failed};
use wmall_ledger::{AccountId, Checkpoint, Holding, decode};

use crate::ChainClient;

const NO_PROOF_MESSAGE: &str = "the inherited balances have no proof";

impl ChainClient {
    /// Returns the holdings that an account had when this chain succeeded its predecessor, as F + 1 validators
    /// report them. A chain without a predecessor has none.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotProven`] if too few validators agree.
    pub async fn inherited_holdings(
        &self,
        account: &AccountId,
    ) -> Result<Vec<Holding>, ChainError> {
        match self.genesis().predecessor {
            Some(_) => self.fetch_inherited_holdings(account, None).await,
            None => Ok(Vec::new()),
        }
    }

    /// Returns an account's inherited holdings, or only its holding of `asset`, as F + 1 validators
    /// report them.
    pub(crate) async fn fetch_inherited_holdings(
        &self,
        account: &AccountId,
        asset: Option<u32>,
    ) -> Result<Vec<Holding>, ChainError> {
        let id = (*account).into();
        let request = |client: Connection| async move {
            client.inherited_holdings(id, asset).await.map_err(failed)
        };
        let holdings = self
            .network
            .request_agreed_response(NO_PROOF_MESSAGE, request)
            .await?;

        holdings
            .iter()
            .map(|holding| Ok(decode(&holding.0)?))
            .collect()
    }

    /// Returns a page of the balances that all accounts have inherited. Requires an auditor's
    /// token.
    ///
    /// # Errors
    ///
    /// As [`Self::inherited_holdings`].
    pub async fn inherited_balances(
        &self,
        from: Option<Hex>,
    ) -> Result<InheritedBalancesView, ChainError> {
        let request = |client: Connection| async move {
            client.inherited_balances(from).await.map_err(failed)
        };
        self.network
            .request_agreed_response(NO_PROOF_MESSAGE, request)
            .await
    }

    /// Returns the predecessor's checkpoint from which this chain starts, verified against the genesis.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the chain has no predecessor.
    pub async fn inherited_checkpoint(&self) -> Result<Checkpoint, ChainError> {
        let Some(predecessor) = self.genesis().predecessor else {
            return Err(ChainError::NotFound("the chain has no predecessor".into()));
        };

        let request = |client: Connection| async move {
            let bytes = client.inherited_checkpoint().await.map_err(failed)?;
            let found: Option<Checkpoint> = bytes.map(|bytes| decode(&bytes.0)).transpose()?;
            found
                .filter(|checkpoint| checkpoint.digest().0 == predecessor.checkpoint)
                .ok_or_else(|| ChainError::NotProven("the genesis names another checkpoint".into()))
        };
        self.network
            .inquire(self.connect_nearest().await?, request)
            .await
    }
}
