//! Transactions on their way: to the account's home validator, and to the next one if that is silent, full,
//! or does not get them into a block.

use std::time::{Duration, Instant};

use jsonrpsee::core::client::Error as CallError;
use jsonrpsee_ws_client::WsClient;
use tokio::time::timeout;
use wmall_chain_api::{Bytes, ChainApiClient, Hex, RefusalCode, Stage, StatusView};
use wmall_ledger::{AccountId, FinalReceipt, OrderedTransaction, Transaction, TransactionId, decode, encode};
use wmall_proto::Address;
use wmall_rbft::Zip215;

use super::ChainClient;
use super::dial::PROMPT;
use super::error::{ChainError, failed};

/// How long a validator has for a transaction before the next one gets it too.
const PATIENCE: Duration = Duration::from_secs(15);
/// Between tries.
const PAUSE: Duration = Duration::from_millis(200);

/// How far a transaction has come, with the proof checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Acknowledged {
    /// It has its place in this block. Whether it had its effect is not known yet.
    Ordered(u64),
    /// Its receipt is under a checkpoint that a quorum has signed.
    Final(Box<FinalReceipt>),
}

impl Acknowledged {
    pub(super) fn into_final(self) -> Result<FinalReceipt, ChainError> {
        match self {
            Self::Final(receipt) => Ok(*receipt),
            Self::Ordered(_) => Err(ChainError::NotProven("the transaction is not final".into())),
        }
    }
}

/// Why sending has ended without an acknowledgement.
pub(super) enum Unsent {
    /// Validators report that another transaction has the nonce.
    NonceUsed(ChainError),
    Other(ChainError),
}

impl From<Unsent> for ChainError {
    fn from(unsent: Unsent) -> Self {
        let (Unsent::NonceUsed(error) | Unsent::Other(error)) = unsent;
        error
    }
}

/// Why a validator has not brought a transaction so far.
enum Failed {
    /// The validator rejects it for good.
    Refused(String, Option<RefusalCode>),
    /// The validator can't take it now.
    Busy(ChainError),
    /// It was taken, or may have been, and is not proven to have come so far.
    Taken,
}

/// Hands a transaction to a validator.
async fn submit(client: &WsClient, transaction: &Bytes) -> Result<(), Failed> {
    let answers = match timeout(PROMPT, client.submit(vec![transaction.clone()])).await {
        Ok(Ok(answers)) => answers,
        Ok(Err(refusal @ CallError::Call(_))) => return Err(Failed::Busy(failed(refusal))),
        // Only the answer may be lost. A user who is told of a failure signs anew, and pays twice.
        Ok(Err(_)) | Err(_) => return Err(Failed::Taken),
    };
    let Some(answer) = answers.into_iter().next() else { return Err(Failed::Taken) };
    match (answer.refused, answer.retry_after_ms) {
        (None, _) => Ok(()),
        (Some(why), None) => Err(Failed::Refused(why, answer.code)),
        (Some(why), Some(_)) => Err(Failed::Busy(ChainError::Refused(why))),
    }
}

impl ChainClient {
    /// The home validator of an account.
    pub(super) fn home(&self, account: &AccountId) -> usize {
        usize::from(account.0[0]) % self.validators.len().max(1)
    }

    /// Sends a signed transaction, and waits until its receipt is final and proven.
    pub async fn send(&self, transaction: &Transaction) -> Result<FinalReceipt, ChainError> {
        self.send_until(transaction, Stage::Final).await?.into_final()
    }

    /// Sends a signed transaction, and waits until it is [`Stage::Ordered`] or [`Stage::Final`], proven. If
    /// its validator goes away or does not get it into a block, the next one gets it too: it has its effect
    /// once, however many do.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] means that F + 1 validators rejected the transaction and none accepted it. After
    /// [`ChainError::Timeout`] or an [unconfirmed](ChainError::is_unconfirmed) rejection, the transaction can
    /// still execute until its `valid_until_ms`.
    pub async fn send_until(
        &self,
        transaction: &Transaction,
        until: Stage,
    ) -> Result<Acknowledged, ChainError> {
        Ok(self.send_before(transaction, until, Instant::now() + self.timeout).await?)
    }

    pub(super) async fn send_before(
        &self,
        transaction: &Transaction,
        until: Stage,
        deadline: Instant,
    ) -> Result<Acknowledged, Unsent> {
        let (id, bytes) = (transaction.unsigned.id(), Bytes(encode(transaction)));
        if let Err(why) = Transaction::check(&bytes.0, &self.genesis.id(), &Zip215) {
            return Err(Unsent::Other(ChainError::Refused(why.to_string())));
        }
        let (home, count) = (self.home(&transaction.unsigned.sender), self.validators.len());
        let (mut taken, mut last) =
            (false, ChainError::Unreachable("the configuration lists no validators".into()));
        // Validators that reject it for good, and those that have declined it for any reason.
        let (mut rejecting, mut declining, mut rejection) = (self.witnesses(), self.witnesses(), None);
        let (mut is_any_busy, mut busy) = (false, None);
        for (tries, validator) in self.validators.iter().cycle().skip(home).enumerate() {
            let left = deadline.saturating_duration_since(Instant::now());
            let is_round_over = tries > 0 && tries % count == 0;
            // One that a validator has taken may still become final, though the others know nothing of it.
            if left.is_zero() && (taken || tries == 0) {
                return Err(Unsent::Other(ChainError::Timeout { id: id.into(), after: self.timeout }));
            }
            if left.is_zero() || !taken && (rejecting.suffice() || is_round_over && !is_any_busy) {
                break;
            }
            is_any_busy &= !is_round_over;
            // Longer each time: a busy chain is not helped by more of the same.
            let patience = left.min(PATIENCE * (1 << tries.min(4)));
            let (client, status) = match self.dial_for_sending(validator, tries, patience).await {
                Ok(dialed) => dialed,
                Err(why) => {
                    is_any_busy |= matches!(why, ChainError::Refused(_));
                    last = why;
                    tokio::time::sleep(if taken { PAUSE } else { Duration::ZERO }).await;
                    continue;
                }
            };
            match self.send_by(&client, &bytes, &id, (until, patience)).await {
                Ok(acknowledged) => return Ok(acknowledged),
                Err(Failed::Taken) => taken = true,
                Err(Failed::Refused(why, code)) => {
                    rejecting.add(validator, &status);
                    declining.add(validator, &status);
                    // A used nonce explains any other rejection, and lets the caller sign again.
                    if !matches!(rejection, Some((_, Some(RefusalCode::NonceUsed)))) {
                        rejection = Some((why, code));
                    }
                }
                Err(Failed::Busy(why)) => {
                    declining.add(validator, &status);
                    (is_any_busy, busy) = (true, Some(why));
                }
            }
            if !rejecting.suffice() || taken {
                tokio::time::sleep(PAUSE).await;
            }
        }
        Err(match rejection {
            Some((why, Some(RefusalCode::NonceUsed))) => {
                Unsent::NonceUsed(rejecting.confirm(ChainError::Refused(why)))
            }
            Some((why, _)) => Unsent::Other(rejecting.confirm(ChainError::Refused(why))),
            None => Unsent::Other(busy.map_or(last, |why| declining.confirm(why))),
        })
    }

    async fn dial_for_sending(
        &self,
        validator: &Address,
        tries: usize,
        patience: Duration,
    ) -> Result<(WsClient, StatusView), ChainError> {
        let count = self.validators.len();
        // The last one of a round has longer, since all of them may be slow.
        let limit = if (tries + 1).is_multiple_of(count) { patience } else { PROMPT };
        let (client, status) = self.dial_witness(validator, limit).await?;
        // One that is behind would judge by an old state. If all are, any has to do.
        if tries < count && status.is_behind() {
            return Err(ChainError::Refused(format!("{validator} is lagging behind the other validators")));
        }
        Ok((client, status))
    }

    /// Has one validator take a transaction, and waits for it.
    async fn send_by(
        &self,
        client: &WsClient,
        transaction: &Bytes,
        id: &TransactionId,
        (until, patience): (Stage, Duration),
    ) -> Result<Acknowledged, Failed> {
        submit(client, transaction).await?;
        // From here on it may have its effect, though the validator stalls or its proof proves nothing.
        let proven = timeout(patience + PROMPT, self.await_proof(client, id, (until, patience))).await;
        proven.ok().and_then(Result::ok).ok_or(Failed::Taken)
    }

    /// Waits until a transaction that a validator has taken has come so far, and checks the proof.
    async fn await_proof(
        &self,
        client: &WsClient,
        id: &TransactionId,
        (until, patience): (Stage, Duration),
    ) -> Result<Acknowledged, ChainError> {
        let (named, patience) = (Hex::from(*id), patience.as_millis() as u64);
        if until < Stage::Final {
            client.wait(named, until, patience).await.map_err(failed)?;
            // It may be final already, and then that is what is proven.
            if let Ok(proof) = client.order_proof(named).await {
                return self.check_ordered(client, id, &proof).await.map(Acknowledged::Ordered);
            }
        }
        let proof = client.wait(named, Stage::Final, patience).await.map_err(failed)?.proof;
        let proof = proof.ok_or_else(|| {
            ChainError::NotProven("the final transaction was returned without a proof".into())
        })?;
        Ok(Acknowledged::Final(Box::new(self.check(client, named, &proof).await?)))
    }

    /// Checks that a transaction has its place, and returns the height of its block.
    pub(super) async fn check_ordered(
        &self,
        client: &WsClient,
        id: &TransactionId,
        proof: &Bytes,
    ) -> Result<u64, ChainError> {
        let found: OrderedTransaction = decode(&proof.0)?;
        let epoch = found.block.proposal.epoch.0;
        if epoch < self.epochs().current() {
            return Err(ChainError::NotProven(format!("epoch {epoch} is known to have ended")));
        }
        let (light, _) = self.light_at(client, epoch).await?;
        light.check_ordered(id, &found, &Zip215)?;
        Ok(found.block.proposal.sequence.0)
    }
}
