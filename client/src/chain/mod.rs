//! Ledger client: sends transactions to validators and verifies the results.
//!
//! No single validator is trusted. A transaction counts as final once its receipt is proven to be in a block
//! under a checkpoint that a quorum has signed. The client learns each validator set by following the epochs
//! from the genesis.
//!
//! Each account has a home validator, so that its transactions arrive in order. If that validator is
//! unresponsive or its mempool is full, the client tries the next one.

mod accounts;
mod audit;
mod bridge;
mod checkpoints;
mod config;
mod credentials;
mod dial;
mod epochs;
mod error;
mod execute;
mod file_parts;
mod health;
mod hidden;
mod ingest;
mod lookup;
mod mall;
mod points;
mod proof_file;
mod safety;
mod send;
mod settlement;
mod signing;
mod simulate;
mod statement;
mod tables;
#[cfg(test)]
mod tests;
mod witnesses;
mod wmall;

use std::sync::Mutex;
use std::time::Duration;

use futures_util::future::join_all;
use jsonrpsee::core::client::Subscription;
use jsonrpsee_ws_client::WsClient;
use wmall_archive::FinalBlock;
use wmall_chain_api::{
    BlockView, Bytes, ChainApiClient, EntryView, GenesisFiles, Hex, HistoryView, ParametersView, PlaceView,
    ReportView, StatusView, Subject, ValidatorsView,
};
use wmall_chain_runtime::Sections;
use wmall_ledger::{CertifiedCheckpoint, FinalReceipt, Genesis, LightClient, decode};
use wmall_proto::Address;
use wmall_rbft::Zip215;

pub use self::audit::Audited;
pub use self::bridge::Relayed;
pub use self::config::{ChainAccess, ChainConfig};
pub use self::credentials::CredentialFile;
use self::dial::{Dialer, QUICK_CALL_TIMEOUT};
use self::epochs::Epochs;
pub use self::error::ChainError;
use self::error::failed;
pub use self::execute::{Executed, SendError};
pub use self::health::{CHAIN_CHECKS, CHAIN_PROMISES, ChainPromise, chain_health, finding_codes, halt_of};
pub use self::hidden::{AuditedNote, OwnNote, Payment};
pub use self::ingest::IngestedFile;
pub use self::lookup::TransactionStatus;
pub use self::mall::MallError;
pub use self::points::{RecordError, Recording};
pub use self::proof_file::{Claim, Proven, verify_proof_file};
pub use self::safety::{harm_of_deletion, harm_of_membership, harm_of_stop};
pub use self::send::Acknowledged;
pub use self::settlement::StatementProof;
pub use self::signing::Provable;

/// A light client that knows an epoch's validators, with the epoch-ending checkpoints that lead to that
/// epoch.
type Followed = (LightClient, Vec<CertifiedCheckpoint>);

/// A subscription to transactions as they become final. Returned by [`ChainClient::follow`].
pub struct Following {
    entries: Subscription<EntryView>,
    next: PlaceView,
    /// Keeps the connection open, and with it the subscription.
    _client: WsClient,
}

impl Following {
    /// Waits for the next transaction. Returns `None` once the validator has ended the subscription, for
    /// example because the caller reads too slowly.
    ///
    /// # Errors
    ///
    /// [`ChainError::Unreachable`] if a notification cannot be decoded.
    pub async fn next(&mut self) -> Option<Result<EntryView, ChainError>> {
        let entry = self.entries.next().await?.map_err(|e| ChainError::Unreachable(e.to_string()));
        if let Ok(EntryView { place, .. }) = &entry {
            self.next = PlaceView { index: place.index.saturating_add(1), ..*place };
        }
        Some(entry)
    }

    /// Returns the position to pass to [`ChainClient::follow`] to resume without missing or repeating an
    /// entry.
    pub fn resume_at(&self) -> PlaceView {
        self.next
    }
}

/// A client of the ledger. It holds no connection: each call connects to a validator and fails over to
/// others.
///
/// Results described as *proven* are verified against a checkpoint signed by a quorum. Other results are one
/// validator's unverified report. F is the number of faulty validators that the chain tolerates:
/// floor((N - 1) / 3) out of N.
///
/// # Errors
///
/// Any call that contacts a validator can fail with these errors. Each call documents only its additional
/// cases.
///
/// - [`ChainError::Unreachable`]: no validator responded, or the connection broke.
/// - [`ChainError::Denied`]: the validator rejected the client's access token.
/// - [`ChainError::Access`] with [`is_other_chain`](ChainError::is_other_chain): the configured genesis
///   belongs to another chain.
/// - [`ChainError::Refused`]: the validator cannot serve the request, for example because its state has
///   diverged.
/// - [`ChainError::NotProven`]: a proof is invalid, or fewer than F + 1 validators confirmed a "not found" or
///   "rejected" response ([`is_unconfirmed`](ChainError::is_unconfirmed)).
pub struct ChainClient {
    validators: Vec<Address>,
    genesis: Genesis,
    sections: Sections,
    timeout: Duration,
    dialer: Dialer,
    epochs: Mutex<Epochs>,
}

impl ChainClient {
    /// Creates a client from the genesis and access files that `config` names, without contacting a
    /// validator. `timeout` limits how long a call waits for a transaction to become final.
    ///
    /// # Errors
    ///
    /// [`ChainError::Genesis`] if the genesis is unreadable or invalid, [`ChainError::Access`] if the CA
    /// certificates or the token are.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// use std::path::Path;
    /// use std::time::Duration;
    /// use wmall_client::{ChainClient, ClientConfig};
    ///
    /// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// let config = ClientConfig::load(Path::new("client.toml"))?;
    /// let config = config.chain.ok_or("client.toml has no [chain] section")?;
    /// let chain = ChainClient::new(&config, Duration::from_secs(60))?;
    /// println!("height {}", chain.block(None).await?.height);
    /// # Ok(()) }
    /// ```
    pub fn new(config: &ChainConfig, timeout: Duration) -> Result<Self, ChainError> {
        let files = GenesisFiles::new(&config.genesis);
        let (genesis, sections) =
            (files.load()?, files.sections().map_err(wmall_chain_api::GenesisError::from)?);
        let dialer = Dialer::new(config, genesis.id().0.into(), timeout)?;
        Ok(Self {
            validators: config.validators.clone(),
            genesis,
            sections,
            timeout,
            dialer,
            epochs: Mutex::default(),
        })
    }

    /// Returns the chain's genesis.
    pub fn genesis(&self) -> &Genesis {
        &self.genesis
    }

    /// Connects to the first up-to-date validator that responds, starting at index `first`. Falls back to a
    /// lagging validator.
    async fn connect(&self, first: usize) -> Result<WsClient, ChainError> {
        self.choose(first, |_| 0).await
    }

    /// Connects to a validator whose transaction index covers all blocks from `from` on, or else to the one
    /// that lacks the fewest blocks.
    async fn indexed(&self, from: PlaceView) -> Result<WsClient, ChainError> {
        let lacking = |first: u64| first.saturating_sub(from.height.max(1));
        self.choose(0, |status| status.first_indexed.map_or(u64::MAX, lacking)).await
    }

    /// Connects to a validator at which block `height` is final, or else to the one that is closest.
    async fn final_up_to(&self, height: u64) -> Result<WsClient, ChainError> {
        self.choose(0, |status| height.saturating_sub(status.final_height)).await
    }

    /// Connects to the first up-to-date validator for which `lacks` returns 0, or else to the best one that
    /// responds.
    async fn choose(&self, first: usize, lacks: impl Fn(&StatusView) -> u64) -> Result<WsClient, ChainError> {
        let (mut others, mut last) =
            (Vec::new(), ChainError::Unreachable("the configuration lists no validators".into()));
        for i in 0..self.validators.len() {
            let is_only_one_left = i + 1 == self.validators.len() && others.is_empty();
            let limit = if is_only_one_left { self.timeout } else { QUICK_CALL_TIMEOUT };
            let validator = &self.validators[(first + i) % self.validators.len()];
            match self.dialer.dial_with_status(validator, limit).await {
                Ok((client, status)) => match (status.is_behind(), lacks(&status)) {
                    (false, 0) => return Ok(client),
                    faults => others.push((faults, client)),
                },
                Err(error) => last = error,
            }
        }
        others.into_iter().min_by_key(|(faults, _)| *faults).map(|(_, client)| client).ok_or(last)
    }

    /// Connects to any validator, preferably an up-to-date one, for raw RPC calls. Their responses are not
    /// verified.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn any(&self) -> Result<WsClient, ChainError> {
        self.connect(0).await
    }

    /// Like [`Self::any`], and prefers a validator that indexes the whole chain and has reached `final_height`.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn any_indexed(&self, final_height: u64) -> Result<WsClient, ChainError> {
        let lacks = |status: &StatusView| {
            let unindexed = status.first_indexed.map_or(u64::MAX, |first| first.saturating_sub(1));
            unindexed.saturating_add(final_height.saturating_sub(status.final_height))
        };
        self.choose(0, lacks).await
    }

    /// Returns the block at `height`, or the latest block for `None`, unverified. [`Self::export`] returns a
    /// proven block.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the block does not exist yet.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(chain: wmall_client::ChainClient) -> Result<(), Box<dyn std::error::Error>> {
    /// let block = chain.block(None).await?;
    /// println!("block {} has {} transactions", block.height, block.transactions.len());
    /// # Ok(()) }
    /// ```
    pub async fn block(&self, height: Option<u64>) -> Result<BlockView, ChainError> {
        self.inquire(self.any().await?, |client| async move { client.block(height).await.map_err(failed) })
            .await
    }

    /// Returns a complete final block, proven, with the epoch-ending checkpoints that link the genesis to the
    /// validators who signed its proof.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the block is not final yet.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(chain: wmall_client::ChainClient) -> Result<(), Box<dyn std::error::Error>> {
    /// let (proven, _epoch_ends) = chain.export(42).await?;
    /// for receipt in &proven.block.receipts {
    ///     println!("result code {}, fee {}", receipt.code, receipt.fee);
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn export(&self, height: u64) -> Result<(FinalBlock, Vec<CertifiedCheckpoint>), ChainError> {
        let request = |client: WsClient| async move {
            let mut followed = None;
            let block = self.proven_block(&client, height, &mut followed).await?;
            Ok((block, followed.map(|(_, ends)| ends).unwrap_or_default()))
        };
        self.inquire(self.final_up_to(height).await?, request).await
    }

    /// Returns up to `limit` (at most 100) final transactions of an account or topic, starting at `from`,
    /// unverified.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if no reachable validator has a transaction index that reaches back to `from`.
    pub async fn history(&self, of: Subject, from: PlaceView, limit: u32) -> Result<HistoryView, ChainError> {
        self.indexed(from).await?.history(of, from, limit).await.map_err(failed)
    }

    /// Subscribes to the final transactions of an account or topic: first the existing ones, starting at
    /// `from`, then new ones as they become final. The entries are not verified.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if no reachable validator has a transaction index.
    pub async fn follow(&self, of: Subject, from: PlaceView) -> Result<Following, ChainError> {
        let client = self.indexed(from).await?;
        let entries = client.follow_history(of, from).await.map_err(failed)?;
        Ok(Following { entries, next: from, _client: client })
    }

    /// Returns the validator set of the current epoch, as one validator reports it.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn validators(&self) -> Result<ValidatorsView, ChainError> {
        self.any().await?.validators().await.map_err(failed)
    }

    /// Returns the chain parameters in force, as one validator reports them.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn parameters(&self) -> Result<ParametersView, ChainError> {
        self.any().await?.parameters().await.map_err(failed)
    }

    /// Queries every configured validator, and returns each address with its status or error.
    pub async fn statuses(&self) -> Vec<(Address, Result<StatusView, ChainError>)> {
        self.ask_each(|client| async move { self.dialer.same_chain(client.status().await.map_err(failed)?) })
            .await
    }

    /// Changes a setting of one validator until it restarts or reloads its configuration.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if the setting cannot be changed at run time, the value is invalid, or the
    /// client is on another machine and has no operator token.
    pub async fn change_setting(
        &self,
        validator: &Address,
        key: &str,
        value: &str,
    ) -> Result<(), ChainError> {
        self.dialer.dial(validator).await?.change_setting(key.into(), value.into()).await.map_err(failed)
    }

    /// Fetches settings, metrics and recent log lines from every configured validator, and returns each
    /// address with its report or error. From another machine this requires an operator token.
    pub async fn reports(&self) -> Vec<(Address, Result<ReportView, ChainError>)> {
        self.ask_each(|client| async move { client.report().await.map_err(failed) }).await
    }

    /// Sends a request to all validators concurrently.
    async fn ask_each<T, F: Future<Output = Result<T, ChainError>>>(
        &self,
        ask: impl Fn(WsClient) -> F,
    ) -> Vec<(Address, Result<T, ChainError>)> {
        let answer = async |validator: &Address| ask(self.dialer.dial(validator).await?).await;
        join_all(self.validators.iter().map(async |v| (v.clone(), answer(v).await))).await
    }

    /// Verifies the proof of a receipt.
    async fn check(&self, client: &WsClient, id: Hex, proof: &Bytes) -> Result<FinalReceipt, ChainError> {
        let receipt: FinalReceipt = decode(&proof.0)?;
        if Hex::from(receipt.receipt.id) != id {
            return Err(ChainError::NotProven("the proof is for a different transaction".into()));
        }
        let (light, _) = self.light_at(client, receipt.checkpoint.checkpoint.epoch.0).await?;
        light.check_receipt(&receipt, &Zip215)?;
        self.accept(&receipt.checkpoint)?;
        Ok(receipt)
    }
}
