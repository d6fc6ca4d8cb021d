//! The chain as a wallet sees it: transactions go to a validator and come back proven.
//!
//! No validator is taken at its word. A transaction counts once its receipt is part of a block under a
//! checkpoint that a quorum has signed, and the quorum is known from the genesis on. Each account has a home
//! validator, so that its transactions arrive in order; if that one does not answer or is full, the next one
//! is asked.

mod audit;
mod config;
mod dial;
mod error;
mod health;
mod ingest;
mod send;
mod statement;

use std::time::Duration;

use futures_util::future::join_all;
use jsonrpsee::core::client::Subscription;
use jsonrpsee_ws_client::WsClient;
use wmall_archive::FinalBlock;
use wmall_chain_api::{
    BlockView, Bytes, ChainApiClient, EntryView, GenesisFiles, Hex, HistoryView, PlaceView, ProofView,
    ReportView, StatusView, Subject, ValidatorsView,
};
use wmall_ledger::{
    Account, AccountId, AccountProof, AssetId, Body, CertifiedCheckpoint, Checkpoint, FinalReceipt, Genesis,
    Holding, Key, KeyProof, LightClient, MAX_VALID_MS, Malformed, Transaction, Unsigned, account_key,
    council, decode, holding_key, prove, prove_key, state_root,
};
use wmall_proto::Address;
use wmall_rbft::{Digest, Time, Zip215};

pub use self::audit::Audited;
pub use self::config::{ChainAccess, ChainConfig};
use self::dial::{Dialer, PROMPT};
pub use self::error::ChainError;
use self::error::failed;
pub use self::health::{CHAIN_PROMISES, ChainPromise, chain_health, finding_codes, harm_of_stop};
pub use self::ingest::IngestedFile;
pub use self::send::Acknowledged;

/// How long a transaction stays valid.
const VALID: Duration = Duration::from_secs(120);

/// A client that knows the validators of an epoch, with the ends of the epochs that lead there.
type Followed = (LightClient, Vec<CertifiedCheckpoint>);

/// A state that a checkpoint proves.
struct ProvenState {
    root: Digest,
    height: u64,
    time: Time,
}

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
}

impl ChainClient {
    /// A client of the chain with this genesis. `timeout` is for a transaction to become final.
    pub fn new(config: &ChainConfig, timeout: Duration) -> Result<Self, ChainError> {
        let genesis = GenesisFiles::new(&config.genesis).load()?;
        let dialer = Dialer::new(config.access.as_ref(), timeout)?;
        Ok(Self { validators: config.validators.clone(), genesis, timeout, dialer })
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
            (Vec::new(), ChainError::Unreachable("the configuration names none".into()));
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
        self.any().await?.block(height).await.map_err(failed)
    }

    /// A final block whole, proven, with the checkpoints that lead from the genesis to its validators.
    pub async fn export(&self, height: u64) -> Result<(FinalBlock, Vec<CertifiedCheckpoint>), ChainError> {
        let (client, mut followed) = (self.final_up_to(height).await?, None);
        let block = self.proven_block(&client, height, &mut followed).await?;
        Ok((block, followed.map(|(_, ends)| ends).unwrap_or_default()))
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

    /// The state of each validator, or why it does not answer.
    pub async fn statuses(&self) -> Vec<(Address, Result<StatusView, ChainError>)> {
        self.ask_each(|client| async move { client.status().await.map_err(failed) }).await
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

    /// A final transaction with its proof, checked.
    pub async fn receipt(&self, id: Hex) -> Result<Option<FinalReceipt>, ChainError> {
        let client = self.any().await?;
        let view = client.transaction(id).await.map_err(failed)?;
        match view.proof {
            Some(proof) => Ok(Some(self.check(&client, id, &proof).await?)),
            None => Ok(None),
        }
    }

    async fn check(&self, client: &WsClient, id: Hex, proof: &Bytes) -> Result<FinalReceipt, ChainError> {
        let receipt: FinalReceipt = decode(&proof.0)?;
        if Hex::from(receipt.receipt.id) != id {
            return Err(ChainError::NotProven("a proof of another transaction".into()));
        }
        let (light, _) = self.light_at(client, receipt.checkpoint.checkpoint.epoch.0).await?;
        light.check_receipt(&receipt, &Zip215)?;
        Ok(receipt)
    }

    /// Follows the ends of epochs from the genesis on, up to this one. Returns them as well.
    async fn light_at(&self, client: &WsClient, epoch: u64) -> Result<Followed, ChainError> {
        let (mut light, mut ends) = (LightClient::new(&self.genesis)?, Vec::new());
        for ended in 0..epoch {
            let end = client.checkpoint(Some(ended)).await.map_err(failed)?;
            let end = decode(&end.0)?;
            light.follow(&end, &Zip215)?;
            ends.push(end);
        }
        Ok((light, ends))
    }

    /// All that an account holds, proven, with the height at which it did.
    pub async fn holdings(&self, id: &AccountId) -> Result<(Vec<Holding>, u64), ChainError> {
        let client = self.any().await?;
        let (proof, state) = match client.account_proof((*id).into()).await.map_err(failed) {
            Err(ChainError::NotFound(_)) => self.at_genesis(|state| prove(state, id))?,
            answer => self.checked(&client, answer?, decode::<AccountProof>).await?,
        };
        let (_, holdings) =
            proof.verify(&state.root, id).map_err(|e| ChainError::NotProven(e.to_string()))?;
        Ok((holdings, state.height))
    }

    /// An act of the council, without signatures yet: it says how many it needs. It stays valid for a day.
    pub async fn draft(&self, body: Body) -> Result<Transaction, ChainError> {
        let client = self.any().await?;
        let (account, _) = self.entry(&client, &council(), None).await?;
        let account = account.ok_or_else(|| ChainError::NotFound("the chain has no council".into()))?;
        let account: Account = decode(&account)?;
        let view = client.account(council().into(), None).await.map_err(failed)?;
        let nonce = view.nonces.first().copied().unwrap_or(0);
        let until = wmall_runtime::clock::now_ms() + MAX_VALID_MS - VALID.as_millis() as u64;
        let unsigned = Unsigned::new(&self.genesis.id(), council(), nonce, until, body);
        let (_, signatures) = account.keys();
        Ok(Transaction { unsigned: Unsigned { signatures, ..unsigned }, signatures: Vec::new() })
    }

    /// Reads an account's holding of an asset, or without one its own entry, with the state that has it. None
    /// if there is nothing.
    async fn entry(
        &self,
        client: &WsClient,
        id: &AccountId,
        asset: Option<AssetId>,
    ) -> Result<(Option<Vec<u8>>, ProvenState), ChainError> {
        let key = asset.map_or_else(|| account_key(id), |asset| holding_key(id, asset));
        let answer = client.entry_proof((*id).into(), asset.map(|asset| asset.0)).await.map_err(failed);
        let (proof, state) = match answer {
            Err(ChainError::NotFound(_)) => self.at_genesis(|state| prove_key(state, &key))?,
            answer => self.checked(client, answer?, decode::<KeyProof>).await?,
        };
        let found = proof.verify(&state.root, &key).map_err(|e| ChainError::NotProven(e.to_string()))?;
        Ok((found.map(<[u8]>::to_vec), state))
    }

    /// Checks the checkpoint of a proof. The proof itself is checked by the root of its state.
    async fn checked<P>(
        &self,
        client: &WsClient,
        view: ProofView,
        read: impl FnOnce(&[u8]) -> Result<P, Malformed>,
    ) -> Result<(P, ProvenState), ChainError> {
        let certified: CertifiedCheckpoint = decode(&view.checkpoint.0)?;
        let (light, _) = self.light_at(client, certified.checkpoint.epoch.0).await?;
        light.check(&certified, &Zip215)?;
        let Checkpoint { sequence, time, state: root, .. } = certified.checkpoint;
        Ok((read(&view.proof.0)?, ProvenState { root, height: sequence.0, time }))
    }

    /// Before the first checkpoint is stable, the genesis is all that is proven. The accounts of a chain that
    /// goes on from another one began there.
    fn at_genesis<P>(
        &self,
        prove: impl FnOnce(&[(Key, Vec<u8>)]) -> P,
    ) -> Result<(P, ProvenState), ChainError> {
        if self.genesis.predecessor.is_some() {
            let why =
                "accounts of this chain go on from another one; its first checkpoint proves what they have";
            return Err(ChainError::NotFound(why.into()));
        }
        let state = self.genesis.state().map_err(|e| ChainError::Genesis(e.into()))?;
        let root = state_root(&state);
        let state: Vec<_> = state.into_iter().collect();
        Ok((prove(&state), ProvenState { root, height: 0, time: self.genesis.time }))
    }
}
