//! Account statements: the list of changes to a balance.
//!
//! The state holds a hash chain of these changes, so the client can prove a statement complete whichever
//! validator serves the transactions.

use std::time::{Duration, Instant};

use wmall_chain_api::{ChainApiClient, EntryView, PlaceView, Subject};
use wmall_chain_runtime::queries;
use wmall_chain_runtime::records::Record;
use wmall_chain_runtime::{Change, Served, Statement};
use wmall_client_light::{ChainError, failed};
use wmall_ledger::{
    AccountId, AssetId, Holding, Receipt, Transaction, TransactionId, decode, holding_key,
};
use wmall_rbft::Time;

use crate::ChainClient;

/// Number of transactions per request.
const PAGE_SIZE: u32 = 100;
/// Delay between polls while the validator's index lags behind its checkpoint.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Decodes the state entry that has an account's balance of `asset`. Returns a zero balance if the
/// entry is absent, because the account never held the asset.
fn decode_holding(entry: Option<Vec<u8>>, asset: AssetId) -> Result<Holding, ChainError> {
    let empty = Holding {
        asset,
        balance: 0,
        entries: 0,
        head: [0; 32],
    };
    Ok(entry
        .map(|entry| decode(&entry))
        .transpose()?
        .unwrap_or(empty))
}

/// Decodes a history entry. An older validator sends no receipt, but its chain has no events, so
/// the entry's other fields are enough to rebuild the receipt.
fn decode_history_entry(entry: &EntryView) -> Result<Served, ChainError> {
    let bare = Receipt {
        id: TransactionId(entry.id.0),
        code: entry.code,
        fee: entry.fee,
        events: Vec::new(),
    };
    Ok(Served {
        time: Time(entry.time_ms),
        transaction: (!entry.transaction.0.is_empty())
            .then(|| decode(&entry.transaction.0))
            .transpose()?,
        receipt: entry
            .receipt
            .as_ref()
            .map_or(Ok(bare), |receipt| decode(&receipt.0))?,
    })
}

impl ChainClient {
    /// Returns an account's balance before the chain's first block, as set by the genesis or
    /// inherited from a predecessor.
    ///
    /// # Errors
    ///
    /// As [`Self::inherited_holdings`].
    pub async fn opening_balance(
        &self,
        account: &AccountId,
        asset: AssetId,
    ) -> Result<u64, ChainError> {
        Ok(self.opening_holding(account, asset).await?.balance)
    }

    /// Returns an account's open positions: the funds that the ledger's modules hold on its behalf,
    /// and the debts that they record for it. Plain balances are not included. The result is
    /// unverified.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the validator runs a release before 0.4.0.
    pub async fn positions(
        &self,
        account: &AccountId,
    ) -> Result<wmall_chain_runtime::OpenPositions, ChainError> {
        let query = queries::Positions {
            account: *account,
            at_ms: wmall_base::clock::now_ms(),
        };
        let found = self.run_query_if_supported(query).await?;
        found.ok_or_else(|| {
            ChainError::NotFound(
                "the validator cannot list positions; it needs release 0.4.0".into(),
            )
        })
    }

    /// Returns an account's holding before the chain's first block.
    async fn opening_holding(
        &self,
        account: &AccountId,
        asset: AssetId,
    ) -> Result<Holding, ChainError> {
        if self.genesis().predecessor.is_none() {
            return decode_holding(
                self.entry_at_genesis(&holding_key(account, asset))?.0,
                asset,
            );
        }

        self.fetch_inherited_holdings(account, Some(asset.0))
            .await?
            .pop()
            .map_or_else(|| decode_holding(None, asset), Ok)
    }

    /// Returns all changes to an account's balance of `asset` since the genesis, proven to be complete, and
    /// the height of the checkpoint at which the list ends. On a successor chain, the list starts with the
    /// [inherited](Self::inherited_holdings) balance.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if no validator's transaction index covers the whole chain,
    /// [`ChainError::NotProven`] if the list is incomplete.
    pub async fn statement(
        &self,
        account: &AccountId,
        asset: AssetId,
    ) -> Result<(Vec<Change>, u64), ChainError> {
        let client = self.connect_indexed(PlaceView::default()).await?;
        let begun = Instant::now();
        let (current_holding, state) = self
            .proven_account_entry(
                self.connect_indexed(PlaceView::default()).await?,
                account,
                Some(asset),
            )
            .await?;
        let height = state.height;
        let time = state.time;

        let fee_asset = AssetId(client.parameters().await.map_err(failed)?.fees.asset);
        let first = self.opening_holding(account, asset).await?;
        let mut statement = Statement::new(*account, fee_asset, first);

        let protocol = client.status().await.map_err(failed)?.protocol;
        let scheduled = protocol.map(|_| Subject::Scheduled((*account).into()));
        let mut history = Vec::new();
        for subject in [Subject::Account((*account).into())]
            .into_iter()
            .chain(scheduled)
        {
            let mut next = PlaceView::default();
            while next.height <= height {
                let part = client
                    .history(subject.clone(), next, PAGE_SIZE)
                    .await
                    .map_err(failed)?;
                let is_behind = part.entries.is_empty() && part.next <= next;
                for entry in part
                    .entries
                    .iter()
                    .filter(|entry| entry.place.height <= height)
                {
                    let mut entry = decode_history_entry(entry)?;
                    // Drop the payload of a data record to save memory. It can be large, and a
                    // record affects the balance only through its fee.
                    if let Some(Transaction { unsigned, .. }) = &mut entry.transaction
                        && Record::of(&unsigned.body).is_some()
                        && (entry.receipt.fee == 0
                            || entry.receipt.ledger_events().next().is_some())
                    {
                        unsigned.body.payload = Vec::new();
                    }
                    history.push(entry);
                }

                next = part.next;
                if is_behind {
                    if begun.elapsed() > self.network.timeout {
                        let why = format!(
                            "timed out waiting for the validator's index to reach block {height}"
                        );
                        return Err(ChainError::Refused(why));
                    }
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            }
        }

        statement
            .add_all(history)
            .map_err(|e| ChainError::NotProven(e.to_string()))?;
        let changes = statement.finish(time, &decode_holding(current_holding, asset)?);
        Ok((
            changes.map_err(|e| ChainError::NotProven(e.to_string()))?,
            height,
        ))
    }
}
