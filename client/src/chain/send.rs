//! Transactions on their way: to the account's home validator, and to the next one if that is silent, full,
//! or does not get them into a block.

use std::time::{Duration, Instant};

use jsonrpsee::core::client::Error as CallError;
use jsonrpsee_ws_client::WsClient;
use tokio::time::timeout;
use wmall_chain_api::{Bytes, ChainApiClient, Hex, KeyFile, Stage};
use wmall_ledger::{
    AccountId, Body, FinalReceipt, OrderedTransaction, Signed, Transaction, TransactionId, Unsigned, decode,
    encode,
};
use wmall_rbft::Zip215;

use super::dial::PROMPT;
use super::error::{ChainError, failed};
use super::{ChainClient, VALID};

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

/// Why a validator has not brought a transaction so far.
enum Failed {
    /// It will never have an effect, by this validator's word.
    Refused(ChainError),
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
    match answers.into_iter().next().map(|answer| (answer.refused, answer.retry_after_ms)) {
        Some((None, _)) => Ok(()),
        Some((Some(why), None)) => Err(Failed::Refused(ChainError::Refused(why))),
        Some((Some(why), Some(_))) => Err(Failed::Busy(ChainError::Refused(why))),
        None => Err(Failed::Taken),
    }
}

impl ChainClient {
    /// The home validator of an account.
    fn home(&self, account: &AccountId) -> usize {
        usize::from(account.0[0]) % self.validators.len().max(1)
    }

    /// Signs an act with a key's own account, sends it, and waits until its receipt is final and proven.
    pub async fn act(&self, key: &KeyFile, body: Body) -> Result<FinalReceipt, ChainError> {
        self.send(&self.sign(key, body).await?).await
    }

    /// Signs an act with a key's own account: with its next nonce, and at most twice the fee that it would
    /// cost now.
    pub async fn sign(&self, key: &KeyFile, body: Body) -> Result<Transaction, ChainError> {
        let client = self.connect(self.home(&key.account())).await?;
        let account = client.account(key.account().into(), None).await.map_err(failed)?;
        let nonce = account.nonces.first().copied().unwrap_or(0);
        let until = wmall_runtime::clock::now_ms() + VALID.as_millis() as u64;
        let unsigned = Unsigned::new(&self.genesis.id(), key.account(), nonce, until, body);
        // Without a signature it is good for an estimate, and for nothing else.
        let signatures = vec![Signed { key: key.public(), signature: [0; 64] }];
        let draft = Transaction { unsigned: unsigned.clone(), signatures };
        let fee = client.estimate(Bytes(encode(&draft))).await.map_err(failed)?.fee;
        Ok(key.sign(Unsigned { max_fee: fee.saturating_mul(2), ..unsigned }))
    }

    /// Sends a signed transaction, and waits until its receipt is final and proven.
    pub async fn send(&self, transaction: &Transaction) -> Result<FinalReceipt, ChainError> {
        match self.send_until(transaction, Stage::Final).await? {
            Acknowledged::Final(receipt) => Ok(*receipt),
            Acknowledged::Ordered(_) => Err(ChainError::NotProven("it is not final".into())),
        }
    }

    /// Sends a signed transaction, and waits until it is [`Stage::Ordered`] or [`Stage::Final`], proven. If
    /// its validator goes away or does not get it into a block, the next one gets it too: it has its effect
    /// once, however many do.
    pub async fn send_until(
        &self,
        transaction: &Transaction,
        until: Stage,
    ) -> Result<Acknowledged, ChainError> {
        let (id, begun) = (transaction.unsigned.id(), Instant::now());
        let bytes = Bytes(encode(transaction));
        let home = self.home(&transaction.unsigned.sender);
        let (mut taken, mut last) = (false, ChainError::Unreachable("the configuration names none".into()));
        for tries in 0.. {
            let left = self.timeout.saturating_sub(begun.elapsed());
            let after_all = tries > 0 && tries % self.validators.len().max(1) == 0;
            // One that a validator has taken may still become final, though the others know nothing of it.
            if left.is_zero() && taken {
                return Err(ChainError::Timeout { id: id.into(), after: self.timeout });
            }
            let is_lost = matches!(last, ChainError::Unreachable(_) | ChainError::Denied(_));
            if left.is_zero() || after_all && !taken && is_lost {
                return Err(last);
            }
            // Longer each time: a busy chain is not helped by more of the same.
            let patience = left.min(PATIENCE * (1 << tries.min(4)));
            match self.send_by((home, tries), &bytes, &id, (until, patience)).await {
                Ok(acknowledged) => return Ok(acknowledged),
                Err(Failed::Refused(why)) if !taken => return Err(why),
                Err(Failed::Taken) => taken = true,
                Err(Failed::Refused(why) | Failed::Busy(why)) => last = why,
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err(last)
    }

    /// Has one validator take a transaction, and waits for it.
    async fn send_by(
        &self,
        (home, tries): (usize, usize),
        transaction: &Bytes,
        id: &TransactionId,
        (until, patience): (Stage, Duration),
    ) -> Result<Acknowledged, Failed> {
        let count = self.validators.len().max(1);
        let validator = self.validators.get((home + tries) % count);
        let none = || Failed::Busy(ChainError::Unreachable("the configuration names none".into()));
        let validator = validator.ok_or_else(none)?;
        // The last one of a round has longer, since all of them may be slow.
        let limit = if (tries + 1).is_multiple_of(count) { patience } else { PROMPT };
        let (client, status) = self.dialer.dial_with_status(validator, limit).await.map_err(Failed::Busy)?;
        // One that is behind would judge by an old state. If all are, any has to do.
        if tries < count && status.is_behind() {
            return Err(Failed::Busy(ChainError::Refused(format!("{validator} is behind the others"))));
        }
        submit(&client, transaction).await?;
        // From here on it may have its effect, though the validator stalls or its proof proves nothing.
        let proven = timeout(patience + PROMPT, self.await_proof(&client, id, (until, patience))).await;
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
        let proof = proof.ok_or_else(|| ChainError::NotProven("it has no proof".into()))?;
        Ok(Acknowledged::Final(Box::new(self.check(client, named, &proof).await?)))
    }

    /// Checks that a transaction has its place, and returns the height of its block.
    async fn check_ordered(
        &self,
        client: &WsClient,
        id: &TransactionId,
        proof: &Bytes,
    ) -> Result<u64, ChainError> {
        let found: OrderedTransaction = decode(&proof.0)?;
        let (light, _) = self.light_at(client, found.block.proposal.epoch.0).await?;
        light.check_ordered(id, &found, &Zip215)?;
        Ok(found.block.proposal.sequence.0)
    }
}
