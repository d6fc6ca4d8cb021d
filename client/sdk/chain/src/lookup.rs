//! Determines the status of a transaction by querying every validator.
//!
//! Mempools do not gossip, so usually only one validator knows of a pending transaction.

use futures_util::stream::{FuturesUnordered, StreamExt};
use jsonrpsee::core::client::Error as CallError;
use jsonrpsee::types::error::METHOD_NOT_FOUND_CODE;
use jsonrpsee_ws_client::WsClient;
use wmall_archive::FinalBlock;
use wmall_chain_api::{ChainApiClient, Hex, LookupView, Stage, TransactionState};
use wmall_client_light::{ChainError, QUICK_CALL_TIMEOUT, failed};
use wmall_ledger::{
    FinalReceipt, Receipt, Transaction, TransactionId, prove_inclusion, read_batch,
};
use wmall_proto::Address;

use crate::ChainClient;

/// What the validators know of a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionStatus {
    /// The most advanced state that any validator reported. `Final` and `Ordered` are proven. `Dropped`,
    /// `Expired` and `Unknown` mean that at least F + 1 validators responded and none of them holds the
    /// transaction.
    pub state: TransactionState,
    /// Why the transaction was dropped.
    pub reason: Option<String>,
    /// The latest block time at which the transaction can execute, if a validator knows it.
    pub valid_until_ms: Option<u64>,
    /// The block height of an ordered or final transaction.
    pub height: Option<u64>,
    /// The receipt of a final transaction.
    pub receipt: Option<FinalReceipt>,
    /// The transaction itself, if it is final. Validators of older releases do not return it.
    pub transaction: Option<Transaction>,
    /// Validators that did not respond. They may hold a transaction that the others do not know.
    pub unreachable: Vec<Address>,
}

/// Orders the states from least to most advanced.
fn progress_rank(state: TransactionState) -> u8 {
    match state {
        TransactionState::Unknown => 0,
        TransactionState::Dropped => 1,
        TransactionState::Expired => 2,
        TransactionState::Pending => 3,
        TransactionState::Ordered => 4,
        TransactionState::Final => 5,
    }
}

/// Calls `chain_lookup`, or `chain_transaction` on a validator of an older release.
async fn look_up_transaction(client: &WsClient, id: Hex) -> Result<LookupView, ChainError> {
    match client.lookup(id).await {
        Err(CallError::Call(error)) if error.code() == METHOD_NOT_FOUND_CODE => {}
        response => return response.map_err(failed),
    }

    let state = match client
        .transaction(id)
        .await
        .map(|view| view.stage)
        .map_err(failed)
    {
        Ok(Stage::Final) => TransactionState::Final,
        Ok(Stage::Ordered) => TransactionState::Ordered,
        Ok(Stage::Pending | Stage::Stored) => TransactionState::Pending,
        Err(ChainError::NotFound(_)) => TransactionState::Unknown,
        Err(error) => return Err(error),
    };
    Ok(LookupView {
        state,
        reason: None,
        valid_until_ms: None,
    })
}

impl ChainClient {
    /// Queries every validator about a transaction and returns the most advanced state.
    ///
    /// # Errors
    ///
    /// An [unconfirmed](ChainError::is_unconfirmed) [`ChainError::NotProven`] if no validator holds the
    /// transaction and fewer than F + 1 have responded.
    pub async fn transaction_status(&self, id: Hex) -> Result<TransactionStatus, ChainError> {
        let addresses = self.network.current_addresses().await;
        let mut responses = FuturesUnordered::new();
        for validator in &addresses {
            responses.push(async move {
                let response = async {
                    let (client, status) = self
                        .network
                        .dial_witness(validator, QUICK_CALL_TIMEOUT)
                        .await?;
                    Ok::<_, ChainError>((
                        status,
                        self.transaction_status_from_validator(&client, id).await?,
                    ))
                };
                (validator, response.await)
            });
        }

        let mut witnesses = self.network.witnesses();
        let mut unreachable = Vec::new();
        let mut best = None;
        let mut error = ChainError::Unreachable("the configuration lists no validators".into());
        while let Some((address, response)) = responses.next().await {
            match response {
                Ok((_, found)) if found.state == TransactionState::Final => return Ok(found),
                Ok((status, found)) => {
                    witnesses.add(address, &status);
                    best = best
                        .into_iter()
                        .chain([found])
                        .max_by_key(|found: &TransactionStatus| progress_rank(found.state));
                }
                Err(why) => {
                    unreachable.push(address.clone());
                    error = why;
                }
            }
        }

        let best = best.ok_or(error)?;
        if progress_rank(best.state) < progress_rank(TransactionState::Pending)
            && !witnesses.suffice()
        {
            let why = best
                .reason
                .map_or_else(String::new, |why| format!(" ({why})"));
            return Err(witnesses.confirm(ChainError::NotFound(format!(
                "no responding node has transaction {id}{why}"
            ))));
        }

        Ok(TransactionStatus {
            unreachable,
            ..best
        })
    }

    /// Returns the status that one validator reports, after verifying its proof of an ordered or
    /// final transaction.
    async fn transaction_status_from_validator(
        &self,
        client: &WsClient,
        id: Hex,
    ) -> Result<TransactionStatus, ChainError> {
        let LookupView {
            mut state,
            reason,
            valid_until_ms,
        } = look_up_transaction(client, id).await?;

        let mut height = None;
        let mut receipt = None;
        let mut transaction = None;
        if state == TransactionState::Ordered
            && let Ok(proof) = client.order_proof(id).await
        {
            height = Some(
                self.verify_ordering_proof(client, &TransactionId(id.0), &proof)
                    .await?,
            );
        } else if matches!(state, TransactionState::Ordered | TransactionState::Final) {
            // Without a proof, the transaction counts only as pending.
            state = TransactionState::Pending;
            let view = client.transaction(id).await.map_err(failed)?;
            if let Some(proof) = view.proof {
                let read = view
                    .transaction
                    .map(|bytes| Transaction::read(&bytes.0))
                    .transpose()?;
                transaction = read
                    .filter(|(_, found)| found.0 == id.0)
                    .map(|(transaction, _)| transaction);

                let proven = self.check_receipt(client, id, &proof).await?;
                state = TransactionState::Final;
                height = Some(proven.header.sequence.0);
                receipt = Some(proven);
            }
        }

        Ok(TransactionStatus {
            state,
            reason,
            valid_until_ms,
            height,
            receipt,
            transaction,
            unreachable: Vec::new(),
        })
    }

    /// Returns the proven receipt with this id in the final block at `height`, and its transaction.
    /// The receipt of a scheduled action has no transaction. This needs no index, so it also works
    /// for old blocks.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the block is not final or has no such receipt.
    pub async fn receipt_in_block(
        &self,
        id: Hex,
        height: u64,
    ) -> Result<(FinalReceipt, Option<Transaction>), ChainError> {
        let (
            FinalBlock {
                mut block,
                path: in_history,
                checkpoint,
            },
            _,
        ) = match self.export(height).await {
            // Validators serve whole blocks only to auditors. If the export is refused, look the
            // transaction up by its id instead. One validator's refusal is enough to fall back,
            // because the receipt found that way is proven too.
            Err(refused)
                if matches!(refused, ChainError::Refused(_)) || refused.is_unconfirmed() =>
            {
                let status = self.transaction_status(id).await?;
                return Ok((status.receipt.ok_or(refused)?, status.transaction));
            }
            exported => exported?,
        };

        let missing = || ChainError::NotFound(format!("block {height} has no transaction {id}"));
        let index = block
            .receipts
            .iter()
            .position(|receipt| receipt.id.0 == id.0)
            .ok_or_else(missing)?;
        let hashes: Vec<_> = block.receipts.iter().map(Receipt::hash).collect();
        let in_block = prove_inclusion(&hashes, index).ok_or_else(missing)?;

        let all = block
            .batches
            .iter()
            .flat_map(|batch| read_batch(&batch.payload).unwrap_or_default());
        let transaction = all
            .into_iter()
            .find(|transaction| transaction.unsigned.id().0 == id.0);

        let receipt = block.receipts.swap_remove(index);
        let header = block.header;
        Ok((
            FinalReceipt {
                receipt,
                index: index as u32,
                in_block,
                header,
                in_history,
                checkpoint,
            },
            transaction,
        ))
    }

    /// Returns the proven receipt of a final transaction, or `None` while the transaction is pending or
    /// ordered.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the transaction was dropped, has expired or is unknown.
    /// [`Self::transaction_status`] tells these apart.
    ///
    /// # Examples
    ///
    /// Waits for a transaction that was sent earlier:
    ///
    /// ```no_run
    /// use std::time::Duration;
    ///
    /// # async fn example(chain: wmall_client::ChainClient, id: wmall_chain_api::Hex)
    /// #     -> Result<(), Box<dyn std::error::Error>> {
    /// let proven = loop {
    ///     match chain.receipt(id).await? {
    ///         Some(proven) => break proven,
    ///         None => tokio::time::sleep(Duration::from_secs(1)).await,
    ///     }
    /// };
    /// println!("result code {}", proven.receipt.code);
    /// # Ok(()) }
    /// ```
    pub async fn receipt(&self, id: Hex) -> Result<Option<FinalReceipt>, ChainError> {
        let status = self.transaction_status(id).await?;
        let why = match (status.state, status.reason) {
            (TransactionState::Dropped, Some(why)) => format!("was dropped: {why}"),
            (TransactionState::Expired, _) => "has expired".into(),
            (TransactionState::Dropped | TransactionState::Unknown, _) => "is unknown".into(),
            _ => return Ok(status.receipt),
        };
        Err(ChainError::NotFound(format!("transaction {id} {why}")))
    }
}
