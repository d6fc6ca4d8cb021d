//! The ledger client, and its calls about blocks, histories and validators.

use std::path::Path;
use std::time::Duration;

use jsonrpsee::core::client::Subscription;
use jsonrpsee_ws_client::WsClient;
use wmall_archive::FinalBlock;
use wmall_chain_api::{
    BlockView, Bytes, ChainApiClient, EntryView, GenesisFiles, Hex, HistoryView, ParametersView,
    PlaceView, ReportView, StatusView, Subject, ValidatorsView,
};
use wmall_chain_base::ChainConfig;
use wmall_chain_runtime::Sections;
use wmall_client_light::{ChainError, Connection, Network, failed};
use wmall_ledger::{CertifiedCheckpoint, FinalReceipt, Genesis, decode};
use wmall_proto::Address;
use wmall_rbft::Zip215;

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
        let entry = self
            .entries
            .next()
            .await?
            .map_err(|e| ChainError::Unreachable(e.to_string()));

        if let Ok(EntryView { place, .. }) = &entry {
            self.next = PlaceView {
                index: place.index.saturating_add(1),
                ..*place
            };
        }
        Some(entry)
    }

    /// Returns the position to pass to [`ChainClient::follow`] to resume without missing or repeating an
    /// entry.
    pub fn resume_at(&self) -> PlaceView {
        self.next
    }
}

/// A client of the ledger. It keeps a few connections open, reads from the nearest validator, and fails over
/// to others.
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
    pub(crate) network: Network,
    pub(crate) sections: Sections,
}

impl ChainClient {
    /// Creates a client from the genesis and access files that `config` names, without contacting a
    /// validator. `timeout` limits how long a call waits for a transaction to become final.
    ///
    /// # Errors
    ///
    /// [`ChainError::Genesis`] if the genesis is unreadable or invalid, [`ChainError::Access`] if
    /// the CA certificates or the token are unreadable or invalid.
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
        let network = Network::new(config, files.load()?, timeout)?;
        let sections = files
            .sections()
            .map_err(wmall_chain_api::GenesisError::from)?;
        Ok(Self { network, sections })
    }

    /// Persists the verified epochs in `file`, so that later processes also reject retired validators.
    ///
    /// A missing or damaged file counts as empty. If the file cannot be written, the client logs a warning
    /// and remembers the epochs in memory only.
    #[must_use]
    pub fn with_epoch_file(self, file: &Path) -> Self {
        Self {
            network: self.network.with_epoch_file(file),
            ..self
        }
    }

    /// Attaches a session key: the temporary key with which the holder of an anonymous credential
    /// acts under a pseudonym.
    ///
    /// With only a visitor's access token, the client can then read the account of `key`, and send
    /// that account's enrolment, payments and votes. Call this once, before the first request.
    #[must_use]
    pub fn with_session(self, key: &wmall_chain_api::KeyFile) -> Self {
        self.network.dialer.set_session(key);
        self
    }

    /// Returns the chain's genesis.
    pub fn genesis(&self) -> &Genesis {
        &self.network.genesis
    }

    /// Connects to the first up-to-date validator that responds, starting at index `first`. Falls back to a
    /// lagging validator.
    pub(crate) async fn connect(&self, first: usize) -> Result<Connection, ChainError> {
        self.network.choose(first, |_| 0).await
    }

    /// Connects to a validator whose transaction index covers all blocks from `from` on, or else to the one
    /// that lacks the fewest blocks.
    pub(crate) async fn connect_indexed(&self, from: PlaceView) -> Result<Connection, ChainError> {
        let lacking = |first: u64| first.saturating_sub(from.height.max(1));
        self.network
            .choose(self.network.nearest().await, |status| {
                status.first_indexed.map_or(u64::MAX, lacking)
            })
            .await
    }

    /// Connects to any validator, preferably an up-to-date one, for raw RPC calls. Their responses are not
    /// verified.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn any(&self) -> Result<WsClient, ChainError> {
        self.network.dialer.detach(self.connect_nearest().await?)
    }

    /// Returns the RPC addresses of the configured validators.
    pub fn addresses(&self) -> &[Address] {
        &self.network.validators
    }

    /// Like [`Self::any`], but connects to the given validator.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn dial(&self, validator: &Address) -> Result<WsClient, ChainError> {
        self.network.dialer.dial(validator).await
    }

    /// Connects to the nearest up-to-date validator.
    pub(crate) async fn connect_nearest(&self) -> Result<Connection, ChainError> {
        self.connect(self.network.nearest().await).await
    }

    /// Like [`Self::any`], but prefers a validator that indexes the whole chain and has reached
    /// `final_height`.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn any_indexed(&self, final_height: u64) -> Result<WsClient, ChainError> {
        let missing_blocks = |status: &StatusView| {
            let unindexed = status
                .first_indexed
                .map_or(u64::MAX, |first| first.saturating_sub(1));
            unindexed.saturating_add(final_height.saturating_sub(status.final_height))
        };

        self.network.dialer.detach(
            self.network
                .choose(self.network.nearest().await, missing_blocks)
                .await?,
        )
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
        self.network.block(height).await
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
    pub async fn export(
        &self,
        height: u64,
    ) -> Result<(FinalBlock, Vec<CertifiedCheckpoint>), ChainError> {
        self.network.export(height).await
    }

    /// Returns up to `limit` (at most 100) final transactions of an account or topic, starting at `from`,
    /// unverified.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if no reachable validator has a transaction index that reaches back to `from`.
    pub async fn history(
        &self,
        of: Subject,
        from: PlaceView,
        limit: u32,
    ) -> Result<HistoryView, ChainError> {
        self.connect_indexed(from)
            .await?
            .history(of, from, limit)
            .await
            .map_err(failed)
    }

    /// Subscribes to the final transactions of an account or topic: first the existing ones, starting at
    /// `from`, then new ones as they become final. The entries are not verified.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if no reachable validator has a transaction index.
    pub async fn follow(&self, of: Subject, from: PlaceView) -> Result<Following, ChainError> {
        let client = self
            .network
            .dialer
            .detach(self.connect_indexed(from).await?)?;
        let entries = client.follow_history(of, from).await.map_err(failed)?;
        Ok(Following {
            entries,
            next: from,
            _client: client,
        })
    }

    /// Returns the validator set of the current epoch, as one validator reports it.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn validators(&self) -> Result<ValidatorsView, ChainError> {
        self.connect_nearest()
            .await?
            .validators()
            .await
            .map_err(failed)
    }

    /// Returns the chain parameters in force, as one validator reports them.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn parameters(&self) -> Result<ParametersView, ChainError> {
        self.connect_nearest()
            .await?
            .parameters()
            .await
            .map_err(failed)
    }

    /// Queries every configured validator, and returns each address with its status or error.
    pub async fn statuses(&self) -> Vec<(Address, Result<StatusView, ChainError>)> {
        self.network.statuses().await
    }

    /// Asks every configured validator for the state of its network connections to the other
    /// validators.
    pub async fn links(&self) -> wmall_client_light::ChainLinks {
        self.network.links().await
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
        self.network.change_setting(validator, key, value).await
    }

    /// Fetches settings, metrics and recent log lines from every configured validator, and returns each
    /// address with its report or error. From another machine this requires an operator token.
    pub async fn reports(&self) -> Vec<(Address, Result<ReportView, ChainError>)> {
        self.network.reports().await
    }

    /// Verifies the proof of a receipt.
    pub(crate) async fn check_receipt(
        &self,
        client: &WsClient,
        id: Hex,
        proof: &Bytes,
    ) -> Result<FinalReceipt, ChainError> {
        let receipt: FinalReceipt = decode(&proof.0)?;
        if Hex::from(receipt.receipt.id) != id {
            return Err(ChainError::NotProven(
                "the proof is for a different transaction".into(),
            ));
        }

        let (light, _) = self
            .network
            .light_at(client, receipt.checkpoint.checkpoint.epoch.0)
            .await?;
        light.check_receipt(&receipt, &Zip215)?;
        self.network.accept(&receipt.checkpoint)?;
        Ok(receipt)
    }
}
