//! Executes an operation exactly once, even when other processes use the same key.
//!
//! Each attempt takes a random nonce lane. If another transaction wins the nonce, the operation is signed again,
//! but only after a final checkpoint proves that the first attempt has not executed and no longer can. A
//! rejection is no such proof: the validator that sent it still has the signed transaction.

use std::time::{Duration, Instant};

use jsonrpsee_ws_client::WsClient;
use wmall_base::random;
use wmall_chain_api::{ChainApiClient, Hex, KeyFile, Stage};
use wmall_client_light::{ChainError, failed};
use wmall_ledger::{
    Account, Body, CertifiedCheckpoint, FinalReceipt, Header, MAX_LANES, TransactionId, Unsigned,
    account_key, decode,
};
use wmall_rbft::Digest;

use crate::ChainClient;
use crate::send::{Acknowledged, SendFailure};
use crate::signing::{PreparedTransaction, Provable};

/// Initial and maximum delay between checks of whether an attempt can still execute.
const FIRST_ATTEMPT_CHECK_DELAY: Duration = Duration::from_millis(300);
const MAX_ATTEMPT_CHECK_DELAY: Duration = Duration::from_secs(2);
/// Number of blocks to fetch per request when searching the chain for a transaction that was sent.
const BLOCKS_PER_REQUEST: u64 = 16;

/// A transaction that has reached the requested stage.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Executed {
    /// The id of the transaction. If the operation had to be signed more than once, this is the
    /// transaction that reached the requested stage.
    pub id: Hex,
    /// The stage that the transaction has reached, with its receipt if it is final.
    pub acknowledged: Acknowledged,
}

/// Why [`ChainClient::execute`] failed.
#[derive(Debug, thiserror::Error)]
#[error("{error}")]
#[non_exhaustive]
pub struct SendError {
    /// The cause.
    pub error: ChainError,
    /// The id and expiry time (milliseconds since the Unix epoch) of a transaction that may still execute.
    /// Check it with [`ChainClient::transaction_status`] before repeating the operation.
    pub in_doubt: Option<(Hex, u64)>,
    /// Whether validators report that another account's draft is in a block, but hide its result from
    /// the access token. The transaction is then also `in_doubt`.
    pub is_result_hidden: bool,
}

impl SendError {
    /// Creates the error for an operation that has not executed and never will.
    pub(crate) fn unexecuted(error: ChainError) -> Self {
        Self {
            error,
            in_doubt: None,
            is_result_hidden: false,
        }
    }

    pub(crate) fn for_sent_transaction(error: ChainError, sent: &Unsigned) -> Self {
        Self {
            in_doubt: error
                .is_in_doubt()
                .then(|| (sent.id().into(), sent.valid_until_ms)),
            ..Self::unexecuted(error)
        }
    }

    /// Converts to the underlying error. If the transaction may still execute, its id is added to
    /// the message of a `NotProven` error. A timeout error already contains the id.
    pub(crate) fn into_cause(self) -> ChainError {
        match (self.error, self.in_doubt) {
            (ChainError::NotProven(why), Some((id, _))) => {
                ChainError::NotProven(format!("{why}; transaction {id} may still execute"))
            }
            (error, _) => error,
        }
    }
}

/// Takes a host-wide lock on a transaction id, which lasts until the result is dropped. Returns
/// `Err` if another process holds the lock, which means that it has built an identical transaction.
#[cfg(target_os = "linux")]
fn claim(id: &TransactionId) -> Result<Option<std::os::unix::net::UnixDatagram>, ()> {
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::{SocketAddr, UnixDatagram};

    let name = SocketAddr::from_abstract_name(format!("wmall-transaction-{}", Hex(id.0)));
    match name.and_then(|name| UnixDatagram::bind_addr(&name)) {
        Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => Err(()),
        socket => Ok(socket.ok()),
    }
}

#[cfg(not(target_os = "linux"))]
fn claim(_: &TransactionId) -> Result<Option<()>, ()> {
    Ok(None)
}

impl ChainClient {
    /// Executes `body` for the key's account and returns the proven final receipt. Shorthand for
    /// [`Self::execute`] with [`Stage::Final`].
    ///
    /// # Errors
    ///
    /// Returns the [`SendError::error`] of [`Self::execute`]. If the error [is in doubt](ChainError::is_in_doubt), the
    /// operation may still execute, and the error names its transaction.
    pub async fn act(&self, key: &KeyFile, body: Body) -> Result<FinalReceipt, ChainError> {
        self.execute(key, body, Stage::Final)
            .await
            .map_err(SendError::into_cause)?
            .acknowledged
            .into_final()
    }

    /// Signs and sends `body` for the key's account, and waits for proof that it is [`Stage::Ordered`] or
    /// [`Stage::Final`].
    ///
    /// Each call executes at most once, and concurrent calls with the same key do not make each other fail.
    /// `Ok` does not mean that the operation succeeded: check that the final receipt's `code` is 0.
    ///
    /// # Errors
    ///
    /// Fails like [`Self::sign`] and [`Self::send_until`]. If [`SendError::in_doubt`] is set, the operation
    /// may still execute; do not repeat it before checking.
    ///
    /// # Examples
    ///
    /// Transfers 250 units of asset 0:
    ///
    /// ```no_run
    /// use wmall_chain_api::{KeyFile, Stage};
    /// use wmall_chain_runtime::assets::Act;
    /// use wmall_client::Acknowledged;
    /// use wmall_ledger::{AccountId, AssetId};
    ///
    /// # async fn example(chain: wmall_client::ChainClient, bob: AccountId)
    /// #     -> Result<(), Box<dyn std::error::Error>> {
    /// let key = KeyFile::load("alice.key".as_ref())?;
    /// let transfer = Act::Transfer { asset: AssetId(0), outputs: vec![(bob, 250)] };
    /// let executed = chain.execute(&key, transfer.body(), Stage::Final).await?;
    /// if let Acknowledged::Final(proven) = executed.acknowledged {
    ///     println!("transaction {}: result code {}", executed.id, proven.receipt.code);
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn execute(
        &self,
        key: &KeyFile,
        body: Body,
        until: Stage,
    ) -> Result<Executed, SendError> {
        self.execute_sponsored(key, None, body, until).await
    }

    /// Like [`Self::execute`], with an optional `sponsor`: a second account that co-signs and pays
    /// the fee. On a restricted chain, where transactions need a permit, the sponsor's permit is
    /// used.
    ///
    /// # Errors
    ///
    /// As [`Self::execute`].
    pub async fn execute_sponsored(
        &self,
        key: &KeyFile,
        sponsor: Option<&KeyFile>,
        body: Body,
        until: Stage,
    ) -> Result<Executed, SendError> {
        self.execute_proven(key, sponsor, &body.into(), until).await
    }

    /// Like [`Self::execute_sponsored`], for an action that needs a zero-knowledge proof.
    ///
    /// # Errors
    ///
    /// As [`Self::execute`].
    pub async fn execute_proven(
        &self,
        key: &KeyFile,
        sponsor: Option<&KeyFile>,
        action: &Provable,
        until: Stage,
    ) -> Result<Executed, SendError> {
        let deadline = Instant::now() + self.network.timeout;
        loop {
            // Pick one of the account's nonce lanes (independent nonce sequences) at random. Skip
            // the last lane, which is reserved for the validators' system transactions.
            let lane = random::bytes::<1>()[0] % (MAX_LANES as u8 - 1);
            let prepared = self.prepare_transaction(key, sponsor, action, lane).await;
            let attempt = prepared.map_err(SendError::unexecuted)?;

            let unsigned = &attempt.transaction.unsigned;
            let id = unsigned.id();
            let Ok(_claim) = claim(&id) else { continue };

            let sending = async {
                match self
                    .send_with_deadline(&attempt.transaction, until, deadline)
                    .await
                {
                    // A validator's claim that the nonce is used proves nothing. Wait until the
                    // deadline instead of failing, so that `wait_until_unexecutable`, which runs
                    // concurrently, has time to prove that signing again is safe.
                    Err(SendFailure::NonceUsed(_)) => {
                        tokio::time::sleep_until(deadline.into()).await;
                        Err(ChainError::Timeout {
                            id: id.into(),
                            after: self.network.timeout,
                        })
                    }
                    sent => sent.map_err(ChainError::from),
                }
            };

            tokio::select! {
                sent = sending => {
                    let acknowledged = sent.map_err(|error| SendError::for_sent_transaction(error, unsigned))?;
                    return Ok(Executed { id: id.into(), acknowledged });
                }
                () = self.wait_until_unexecutable(&attempt) => {}
            }

            if Instant::now() >= deadline {
                let why = "the operation was not executed: other transactions of this account kept taking its \
                     nonce until the timeout";
                return Err(SendError::unexecuted(ChainError::Refused(why.into())));
            }
        }
    }

    /// Returns once it is proven that the attempt has not executed and never will.
    async fn wait_until_unexecutable(&self, attempt: &PreparedTransaction) {
        let mut pause = FIRST_ATTEMPT_CHECK_DELAY;
        for first in self
            .home_validator_index(&attempt.transaction.unsigned.sender)
            .await..
        {
            tokio::time::sleep(pause).await;
            pause = MAX_ATTEMPT_CHECK_DELAY.min(pause * 3 / 2);

            if let Ok(client) = self.connect(first).await
                && self
                    .is_proven_unexecutable(&client, attempt)
                    .await
                    .unwrap_or(false)
            {
                return;
            }
        }
    }

    /// Returns whether it is proven that the transaction has not executed and never will. That is
    /// the case if it expired while its nonce was unused, or if another transaction used its nonce.
    async fn is_proven_unexecutable(
        &self,
        client: &WsClient,
        attempt: &PreparedTransaction,
    ) -> Result<bool, ChainError> {
        let unsigned = &attempt.transaction.unsigned;
        let view = client
            .entry_proof(unsigned.sender.into(), None)
            .await
            .map_err(failed)?;
        let (account, state) = self
            .verify_entry_proof(client, &view, &account_key(&unsigned.sender))
            .await?;
        let account: Option<Account> = account.map(|account| decode(&account)).transpose()?;

        if account
            .and_then(|account| account.nonce(unsigned.lane))
            .unwrap_or(0)
            <= unsigned.nonce
        {
            return Ok(state.time.0 > unsigned.valid_until_ms);
        }

        // Some transaction has used the nonce. To find out whether it was this one, search the
        // blocks after `anchor`, a checkpoint from before this transaction was signed.
        let mut first = 1;
        if let Some(anchor) = &attempt.anchor {
            let (light, _) = self
                .network
                .light_at(client, anchor.checkpoint.epoch.0)
                .await?;
            light.check(anchor, &wmall_rbft::Zip215)?;

            // The search for the transaction starts after the checkpoint `anchor`. Validators of an
            // epoch that has ended could forge an `anchor` with too great a height, so that the
            // search skips the transaction's block. Therefore cap that height at the last block of
            // the anchor's epoch.
            let end = self
                .network
                .epochs()
                .end_of(anchor.checkpoint.epoch.0)
                .unwrap_or(u64::MAX);
            first = anchor.checkpoint.sequence.0.min(end).saturating_add(1);
        }

        is_absent_from_blocks(client, &unsigned.id(), first, &decode(&view.checkpoint.0)?).await
    }
}

/// Returns whether no block from `first` up to the verified checkpoint `last` has a receipt for the
/// transaction.
async fn is_absent_from_blocks(
    client: &WsClient,
    id: &TransactionId,
    first: u64,
    last: &CertifiedCheckpoint,
) -> Result<bool, ChainError> {
    // Walk backwards from the checkpoint, so that each header is verified by a hash that is already
    // trusted.
    let mut height = last.checkpoint.sequence.0;
    let mut hash = last.checkpoint.block;
    while height >= first {
        let count = BLOCKS_PER_REQUEST.min(height - first + 1);
        let blocks = client
            .blocks(height + 1 - count, count as u32)
            .await
            .map_err(failed)?;
        if blocks.len() as u64 != count {
            return Err(ChainError::NotProven(
                "the validator returned fewer final blocks than requested".into(),
            ));
        }

        for block in blocks.iter().rev() {
            let header: Header = decode(&block.header.0)?;
            let ids: Vec<Digest> = block.transactions.iter().map(|id| Digest(id.0)).collect();
            if header.hash() != hash || !header.lists(&ids) {
                return Err(ChainError::NotProven(format!(
                    "block {height} does not match the checkpoint"
                )));
            }
            if ids.contains(&Digest(id.0)) {
                return Ok(false);
            }

            height -= 1;
            hash = header.parent;
        }
    }
    Ok(true)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn error_includes_id_of_unconfirmed_transaction() {
        let id = Hex([7; 32]);
        let failed = SendError {
            in_doubt: Some((id, 0)),
            ..SendError::unexecuted(ChainError::NotProven("why".into()))
        };
        assert!(failed.into_cause().to_string().contains(&id.to_string()));
    }

    #[test]
    fn transaction_id_has_one_claim_at_a_time() {
        let id = TransactionId(random::bytes());
        let first = claim(&id).unwrap();
        assert!(claim(&id).is_err());
        drop(first);
        assert!(claim(&id).is_ok());
    }
}
