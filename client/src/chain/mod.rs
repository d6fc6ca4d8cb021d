//! The chain as a wallet sees it: transactions go to a validator and come back proven.
//!
//! No validator is taken at its word. A transaction counts once its receipt is part of a block under a
//! checkpoint that a quorum has signed, and the quorum is known from the genesis on. Each account has a home
//! validator, so that its transactions arrive in order; if that one does not answer or is full, the next one
//! is asked.

mod accounts;
mod audit;
mod checkpoints;
mod config;
mod dial;
mod epochs;
mod error;
mod execute;
mod file_parts;
mod health;
mod ingest;
mod lookup;
mod safety;
mod send;
mod signing;
mod simulate;
mod statement;
#[cfg(test)]
mod tests;
mod witnesses;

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
use wmall_ledger::{CertifiedCheckpoint, FinalReceipt, Genesis, LightClient, decode};
use wmall_proto::Address;
use wmall_rbft::Zip215;

pub use self::audit::Audited;
pub use self::config::{ChainAccess, ChainConfig};
use self::dial::{Dialer, PROMPT};
use self::epochs::Epochs;
pub use self::error::ChainError;
use self::error::failed;
pub use self::execute::{Executed, SendError};
pub use self::health::{CHAIN_CHECKS, CHAIN_PROMISES, ChainPromise, chain_health, finding_codes, halt_of};
pub use self::ingest::IngestedFile;
pub use self::lookup::TransactionStatus;
pub use self::safety::{harm_of_deletion, harm_of_membership, harm_of_stop};
pub use self::send::Acknowledged;

/// A client that knows the validators of an epoch, with the ends of the epochs that lead there.
type Followed = (LightClient, Vec<CertifiedCheckpoint>);

/// Transactions as they become final.
pub struct Following {
    entries: Subscription<EntryView>,
    next: PlaceView,
    /// The subscription ends with its connection.
    _client: WsClient,
}

impl Following {
    /// The next one; none once the validator has closed the connection, or has cut a slow reader off.
    pub async fn next(&mut self) -> Option<Result<EntryView, ChainError>> {
        let entry = self.entries.next().await?.map_err(|e| ChainError::Unreachable(e.to_string()));
        if let Ok(EntryView { place, .. }) = &entry {
            self.next = PlaceView { index: place.index.saturating_add(1), ..*place };
        }
        Some(entry)
    }

    /// The place from which [`ChainClient::follow`] goes on, without a gap and without an entry twice.
    pub fn resume_at(&self) -> PlaceView {
        self.next
    }
}

/// A client of the chain.
pub struct ChainClient {
    validators: Vec<Address>,
    genesis: Genesis,
    timeout: Duration,
    dialer: Dialer,
    epochs: Mutex<Epochs>,
}

impl ChainClient {
    /// A client of the chain with this genesis. `timeout` is for a transaction to become final.
    pub fn new(config: &ChainConfig, timeout: Duration) -> Result<Self, ChainError> {
        let genesis = GenesisFiles::new(&config.genesis).load()?;
        let dialer = Dialer::new(config, genesis.id().0.into(), timeout)?;
        Ok(Self { validators: config.validators.clone(), genesis, timeout, dialer, epochs: Mutex::default() })
    }

    /// The genesis.
    pub fn genesis(&self) -> &Genesis {
        &self.genesis
    }

    /// Connects to the first validator that answers and has the chain's present state, beginning with this
    /// one. Where none has, one that is behind is better than none.
    async fn connect(&self, first: usize) -> Result<WsClient, ChainError> {
        self.choose(first, |_| 0).await
    }

    /// Connects to a validator whose index has all blocks from this one on; else to the one that lacks the
    /// fewest.
    async fn indexed(&self, from: PlaceView) -> Result<WsClient, ChainError> {
        let lacking = |first: u64| first.saturating_sub(from.height.max(1));
        self.choose(0, |status| status.first_indexed.map_or(u64::MAX, lacking)).await
    }

    /// Connects to a validator at which this block is final; else to the one that has come closest.
    async fn final_up_to(&self, height: u64) -> Result<WsClient, ChainError> {
        self.choose(0, |status| height.saturating_sub(status.final_height)).await
    }

    /// Connects to the first validator that is not behind and lacks nothing; else to the best that answers.
    async fn choose(&self, first: usize, lacks: impl Fn(&StatusView) -> u64) -> Result<WsClient, ChainError> {
        let (mut others, mut last) =
            (Vec::new(), ChainError::Unreachable("the configuration lists no validators".into()));
        for i in 0..self.validators.len() {
            let is_only_one_left = i + 1 == self.validators.len() && others.is_empty();
            let limit = if is_only_one_left { self.timeout } else { PROMPT };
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

    /// A connection to any validator, for questions whose answers are taken as they are.
    pub async fn any(&self) -> Result<WsClient, ChainError> {
        self.connect(0).await
    }

    /// A block, as a validator has it; the last one without a height.
    pub async fn block(&self, height: Option<u64>) -> Result<BlockView, ChainError> {
        self.inquire(self.any().await?, |client| async move { client.block(height).await.map_err(failed) })
            .await
    }

    /// A final block whole, proven, with the checkpoints that lead from the genesis to its validators.
    pub async fn export(&self, height: u64) -> Result<(FinalBlock, Vec<CertifiedCheckpoint>), ChainError> {
        let request = |client: WsClient| async move {
            let mut followed = None;
            let block = self.proven_block(&client, height, &mut followed).await?;
            Ok((block, followed.map(|(_, ends)| ends).unwrap_or_default()))
        };
        self.inquire(self.final_up_to(height).await?, request).await
    }

    /// Final transactions of an account or a topic from a place on, as a validator with an index has them.
    pub async fn history(&self, of: Subject, from: PlaceView, limit: u32) -> Result<HistoryView, ChainError> {
        self.indexed(from).await?.history(of, from, limit).await.map_err(failed)
    }

    /// Final transactions of an account or a topic from a place on, and later ones as they become final.
    pub async fn follow(&self, of: Subject, from: PlaceView) -> Result<Following, ChainError> {
        let client = self.indexed(from).await?;
        let entries = client.follow_history(of, from).await.map_err(failed)?;
        Ok(Following { entries, next: from, _client: client })
    }

    /// The validators of the present epoch, as one of them has them.
    pub async fn validators(&self) -> Result<ValidatorsView, ChainError> {
        self.any().await?.validators().await.map_err(failed)
    }

    /// Returns the parameters in force, as one validator reports them.
    pub async fn parameters(&self) -> Result<ParametersView, ChainError> {
        self.any().await?.parameters().await.map_err(failed)
    }

    /// The state of each validator, or why it does not answer.
    pub async fn statuses(&self) -> Vec<(Address, Result<StatusView, ChainError>)> {
        self.ask_each(|client| async move { self.dialer.same_chain(client.status().await.map_err(failed)?) })
            .await
    }

    /// Changes a setting of one validator, until its process ends or reads its file again. From another
    /// machine this takes an operator's token.
    pub async fn change_setting(
        &self,
        validator: &Address,
        key: &str,
        value: &str,
    ) -> Result<(), ChainError> {
        self.dialer.dial(validator).await?.change_setting(key.into(), value.into()).await.map_err(failed)
    }

    /// Settings, metrics and the end of the log of each validator, or the reason why they can't be had.
    pub async fn reports(&self) -> Vec<(Address, Result<ReportView, ChainError>)> {
        self.ask_each(|client| async move { client.report().await.map_err(failed) }).await
    }

    /// Has every validator answer a question, all at once.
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
