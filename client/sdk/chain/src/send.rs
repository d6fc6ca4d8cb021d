//! Sends a transaction to the account's home validator. Fails over to the next validator if that one is
//! unresponsive, has a full mempool, or does not get the transaction into a block.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use jsonrpsee::core::client::Error as CallError;
use jsonrpsee_ws_client::WsClient;
use tokio::time::timeout;
use wmall_chain_api::{ApiCode, Bytes, ChainApiClient, Hex, RefusalCode, Stage, StatusView};
use wmall_client_light::{ChainError, Connection, QUICK_CALL_TIMEOUT, failed};
use wmall_ledger::{
    AccountId, FinalReceipt, OrderedTransaction, Transaction, TransactionId, decode, encode,
};
use wmall_proto::Address;
use wmall_proto::marks::Mark;
use wmall_rbft::Zip215;

use crate::ChainClient;

/// Initial time to wait for one validator before also sending the transaction to the next.
const FAILOVER_DELAY: Duration = Duration::from_secs(15);
/// Delay between attempts.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The stage that a transaction is proven to have reached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Acknowledged {
    /// The transaction is in the committed block at this height. Its result is not known yet.
    Ordered(u64),
    /// The transaction's receipt is covered by a checkpoint that a quorum has signed.
    Final(Box<FinalReceipt>),
}

impl Acknowledged {
    pub(crate) fn into_final(self) -> Result<FinalReceipt, ChainError> {
        match self {
            Self::Final(receipt) => Ok(*receipt),
            Self::Ordered(_) => Err(ChainError::NotProven("the transaction is not final".into())),
        }
    }
}

/// Why sending ended without an acknowledgement.
pub(crate) enum SendFailure {
    /// Validators report that another transaction has used the nonce.
    NonceUsed(ChainError),
    /// Validators report that the transaction is in a block, but that the token may not see it.
    ResultHidden(ChainError),
    Other(ChainError),
}

impl SendFailure {
    /// No validator has proven anything, so callers must treat the transaction as in doubt.
    fn result_hidden(id: Hex) -> Self {
        Self::ResultHidden(ChainError::NotProven(format!(
            "{}transaction {id} is in a block, but this token may not see its result",
            Mark::UNCONFIRMED
        )))
    }
}

impl From<SendFailure> for ChainError {
    fn from(unsent: SendFailure) -> Self {
        let (SendFailure::NonceUsed(error)
        | SendFailure::ResultHidden(error)
        | SendFailure::Other(error)) = unsent;
        error
    }
}

/// Why an attempt at one validator did not reach the requested stage.
enum AttemptFailure {
    /// The validator rejected the transaction permanently.
    Refused(String, Option<RefusalCode>),
    /// The validator cannot accept the transaction now.
    Busy(ChainError),
    /// The validator accepted the transaction, or may have, but has not proven the requested stage.
    Taken,
    /// The validator accepted the transaction, but does not show the result to this token.
    Hidden,
}

impl AttemptFailure {
    fn of_wait(error: CallError) -> Self {
        match error {
            CallError::Call(answer) if answer.code() == ApiCode::Denied as i32 => Self::Hidden,
            _ => Self::Taken,
        }
    }
}

/// Submits a transaction to one validator.
async fn submit_to_validator(client: &WsClient, transaction: &Bytes) -> Result<(), AttemptFailure> {
    let answers = match timeout(QUICK_CALL_TIMEOUT, client.submit(vec![transaction.clone()])).await
    {
        Ok(Ok(answers)) => answers,
        Ok(Err(refusal @ CallError::Call(_))) => return Err(AttemptFailure::Busy(failed(refusal))),
        // The validator may have accepted the transaction even though the response was lost.
        // Reporting a failure would make the user sign again and pay twice.
        Ok(Err(_)) | Err(_) => return Err(AttemptFailure::Taken),
    };

    let Some(answer) = answers.into_iter().next() else {
        return Err(AttemptFailure::Taken);
    };
    match (answer.refused, answer.retry_after_ms) {
        (None, _) => Ok(()),
        (Some(why), None) => Err(AttemptFailure::Refused(why, answer.code)),
        (Some(why), Some(_)) => Err(AttemptFailure::Busy(ChainError::Refused(why))),
    }
}

impl ChainClient {
    /// Returns the index of the validator to which an account's transactions are sent first. That
    /// is the account's home validator, which is derived from its id, or the nearest validator if
    /// the home validator is unavailable.
    pub(crate) async fn home_validator_index(&self, account: &AccountId) -> usize {
        let count = self.network.current_addresses().await.len();
        self.network
            .home_or_nearest(usize::from(account.0[0]) % count.max(1))
            .await
    }

    /// Sends a signed transaction, waits until it is final, and returns the proven receipt. The transaction
    /// succeeded only if the receipt's `code` is 0.
    ///
    /// # Errors
    ///
    /// Fails like [`Self::send_until`].
    pub async fn send(&self, transaction: &Transaction) -> Result<FinalReceipt, ChainError> {
        self.send_until(transaction, Stage::Final)
            .await?
            .into_final()
    }

    /// Sends a signed transaction, and waits for proof that it is [`Stage::Ordered`] or [`Stage::Final`].
    ///
    /// If a validator fails or does not get the transaction into a block, the next validator receives it too.
    /// It executes at most once, however many validators receive it.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if the transaction is invalid, or if F + 1 validators rejected it and none
    /// accepted it. After [`ChainError::Timeout`] or an [unconfirmed](ChainError::is_unconfirmed) rejection,
    /// it can still execute until its `valid_until_ms`. The error is also unconfirmed if the access token may
    /// not see the transaction's result.
    pub async fn send_until(
        &self,
        transaction: &Transaction,
        until: Stage,
    ) -> Result<Acknowledged, ChainError> {
        Ok(self
            .send_with_deadline(transaction, until, Instant::now() + self.network.timeout)
            .await?)
    }

    /// Like `send_until`, with an explicit deadline, and an error that distinguishes a used nonce.
    pub(crate) async fn send_with_deadline(
        &self,
        transaction: &Transaction,
        until: Stage,
        deadline: Instant,
    ) -> Result<Acknowledged, SendFailure> {
        let id = transaction.unsigned.id();
        let bytes = Bytes(encode(transaction));
        if let Err(why) = Transaction::check(&bytes.0, &self.network.genesis.id(), &Zip215) {
            return Err(SendFailure::Other(ChainError::Refused(why.to_string())));
        }

        let home = self
            .home_validator_index(&transaction.unsigned.sender)
            .await;
        let addresses = self.network.addresses();
        let count = addresses.len();
        let mut last_dial_error =
            ChainError::Unreachable("the configuration lists no validators".into());
        // `rejecting` collects the validators that rejected the transaction permanently.
        // `declining` also includes those that were only busy.
        let mut rejecting = self.network.witnesses();
        let mut declining = self.network.witnesses();
        let mut hiding = self.network.witnesses();
        let mut hiding_indexes = BTreeSet::new();
        let mut rejection = None;
        let mut is_any_busy = false;
        let mut busy = None;
        let mut waits = 0;

        for (tries, validator) in addresses.iter().cycle().skip(home).enumerate() {
            let left = deadline.saturating_duration_since(Instant::now());
            let is_round_over = tries > 0 && tries % count == 0;
            // Once any validator has accepted the transaction, it may become final even if the others have
            // never seen it.
            let may_be_accepted = waits > 0;
            if left.is_zero() && (may_be_accepted || tries == 0) {
                return Err(SendFailure::Other(ChainError::Timeout {
                    id: id.into(),
                    after: self.network.timeout,
                }));
            }
            if left.is_zero()
                || !may_be_accepted && (rejecting.suffice() || is_round_over && !is_any_busy)
            {
                break;
            }

            is_any_busy &= !is_round_over;
            // Double the timeout each time a validator took the transaction but did not confirm it,
            // because resending sooner does not help a busy chain.
            let wait_limit = left.min(FAILOVER_DELAY * (1 << waits.min(4)));
            let (client, status) = match self
                .dial_for_sending(validator, tries, count, wait_limit)
                .await
            {
                Ok(dialed) => dialed,
                Err(why) => {
                    is_any_busy |= matches!(why, ChainError::Refused(_));
                    last_dial_error = why;
                    tokio::time::sleep(if may_be_accepted {
                        RETRY_DELAY
                    } else {
                        Duration::ZERO
                    })
                    .await;
                    continue;
                }
            };

            match self
                .submit_and_await_proof(&client, &bytes, &id, until, wait_limit)
                .await
            {
                Ok(acknowledged) => return Ok(acknowledged),
                Err(AttemptFailure::Taken) => waits += 1,
                Err(AttemptFailure::Hidden) => {
                    waits += 1;
                    hiding.add(validator, &status);
                    hiding_indexes.insert(tries % count);
                    if hiding.suffice() || hiding_indexes.len() == count {
                        return Err(SendFailure::result_hidden(id.into()));
                    }
                }
                Err(AttemptFailure::Refused(why, code)) => {
                    rejecting.add(validator, &status);
                    declining.add(validator, &status);
                    // Never overwrite a `NonceUsed` rejection. It explains any other rejection, and
                    // tells the caller that signing again may help.
                    if !matches!(rejection, Some((_, Some(RefusalCode::NonceUsed)))) {
                        rejection = Some((why, code));
                    }
                }
                Err(AttemptFailure::Busy(why)) => {
                    declining.add(validator, &status);
                    is_any_busy = true;
                    busy = Some(why);
                }
            }

            if !rejecting.suffice() || waits > 0 {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }

        Err(match rejection {
            Some((why, Some(RefusalCode::NonceUsed))) => {
                SendFailure::NonceUsed(rejecting.confirm(ChainError::Refused(why)))
            }
            Some((why, _)) => SendFailure::Other(rejecting.confirm(ChainError::Refused(why))),
            None => SendFailure::Other(busy.map_or(last_dial_error, |why| declining.confirm(why))),
        })
    }

    async fn dial_for_sending(
        &self,
        validator: &Address,
        tries: usize,
        count: usize,
        wait_limit: Duration,
    ) -> Result<(Connection, StatusView), ChainError> {
        // Give the last validator in each pass over the list more time to respond, because all
        // validators may be slow.
        let limit = if (tries + 1).is_multiple_of(count) {
            wait_limit
        } else {
            QUICK_CALL_TIMEOUT
        };
        let (client, status) = self.network.dial_witness(validator, limit).await?;

        // On the first pass over the list, skip lagging validators, which would check the
        // transaction against stale state. Also skip followers (nodes without a validator seat)
        // unless no other node is left, because a node that has just lost its seat can no longer
        // relay transactions.
        if tries < count && status.is_behind() || tries + 1 < count && status.seat.is_none() {
            let why = if status.is_behind() {
                "is lagging behind the other validators"
            } else {
                "has no seat"
            };
            return Err(ChainError::Refused(format!("{validator} {why}")));
        }
        if tries + 1 < count && status.is_cut_off() {
            return Err(ChainError::Refused(format!(
                "{validator} reaches too few other validators"
            )));
        }

        Ok((client, status))
    }

    /// Submits a transaction to one validator and waits for its proof.
    async fn submit_and_await_proof(
        &self,
        client: &WsClient,
        transaction: &Bytes,
        id: &TransactionId,
        until: Stage,
        wait_limit: Duration,
    ) -> Result<Acknowledged, AttemptFailure> {
        submit_to_validator(client, transaction).await?;
        // From here on the transaction may execute, even if the validator stalls or returns an invalid proof.
        let proven = timeout(
            wait_limit + QUICK_CALL_TIMEOUT,
            self.await_proof(client, id, until, wait_limit),
        )
        .await;
        proven.unwrap_or(Err(AttemptFailure::Taken))
    }

    /// Waits until an accepted transaction reaches the stage `until`, and verifies the proof.
    async fn await_proof(
        &self,
        client: &WsClient,
        id: &TransactionId,
        until: Stage,
        wait_limit: Duration,
    ) -> Result<Acknowledged, AttemptFailure> {
        let hex_id = Hex::from(*id);
        let wait_limit_ms = wait_limit.as_millis() as u64;
        if until < Stage::Final {
            client
                .wait(hex_id, until, wait_limit_ms)
                .await
                .map_err(AttemptFailure::of_wait)?;
            // Once a transaction is final, the validator no longer serves the proof that it was
            // ordered. In that case, fall through and verify its receipt instead.
            if let Ok(proof) = client.order_proof(hex_id).await {
                return self
                    .verify_ordering_proof(client, id, &proof)
                    .await
                    .map(Acknowledged::Ordered)
                    .map_err(|_| AttemptFailure::Taken);
            }
        }

        let view = client.wait(hex_id, Stage::Final, wait_limit_ms).await;
        let proof = view.map_err(AttemptFailure::of_wait)?.proof;
        let proof = proof.ok_or(AttemptFailure::Taken)?;

        let receipt = self.check_receipt(client, hex_id, &proof).await;
        let receipt = receipt.map_err(|_| AttemptFailure::Taken)?;
        Ok(Acknowledged::Final(Box::new(receipt)))
    }

    /// Verifies the proof that a transaction is ordered, and returns the height of its block.
    pub(crate) async fn verify_ordering_proof(
        &self,
        client: &WsClient,
        id: &TransactionId,
        proof: &Bytes,
    ) -> Result<u64, ChainError> {
        let found: OrderedTransaction = decode(&proof.0)?;
        let epoch = found.block.proposal.epoch.0;
        if epoch < self.network.epochs().current() {
            return Err(ChainError::NotProven(format!(
                "epoch {epoch} is known to have ended"
            )));
        }

        let (light, _) = self.network.light_at(client, epoch).await?;
        light.check_ordered(id, &found, &Zip215)?;
        Ok(found.block.proposal.sequence.0)
    }
}
