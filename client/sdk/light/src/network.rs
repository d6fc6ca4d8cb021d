//! Chooses validators, and reads their status and their final blocks.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use jsonrpsee_ws_client::WsClient;
use wmall_archive::FinalBlock;
use wmall_chain_base::{ChainConfig, GenesisDirectory, PeerView, StatusView};
use wmall_ledger::{CertifiedCheckpoint, Genesis, LightClient};
use wmall_proto::Address;
use wmall_rbft::Zip215;

use crate::addresses::AddressBook;
use crate::dial::{Dialer, QUICK_CALL_TIMEOUT};
use crate::epochs::Epochs;
use crate::error::{ChainError, failed};
use crate::links::ChainLinks;
use crate::pool::Connection;
use crate::rpc::LightApiClient;
use crate::tls::NodeTls;

/// How long the first validator may take to respond before the others are dialled as well.
const FIRST_VALIDATOR_HEAD_START: Duration = Duration::from_millis(20);
/// How long an account's home validator may take to respond before the others are dialled as well.
/// It is long enough to connect over the highest-latency link that is supported.
const HOME_VALIDATOR_HEAD_START: Duration = Duration::from_millis(1500);
/// How long the choice of the nearest validator is cached.
const NEAREST_VALIDATOR_CACHE_TTL: Duration = Duration::from_secs(30);

/// Reports on all validators use addresses that are at most this old.
const REPORT_ADDRESSES_MAX_AGE: Duration = Duration::from_secs(10);

/// A light client that knows an epoch's validators, with the epoch-ending checkpoints that lead to that
/// epoch.
pub type Followed = (LightClient, Vec<CertifiedCheckpoint>);

/// The validators of one chain, and the epochs that have been verified.
pub struct Network {
    /// RPC addresses of the validators, as they were known when this was created.
    pub validators: Vec<Address>,
    /// The root of trust for all proofs.
    pub genesis: Genesis,
    /// Time limit for one call.
    pub timeout: Duration,
    /// Opens the connections.
    pub dialer: Arc<Dialer>,
    /// Caches the results of `first_to_respond`. The key is the index of the preferred validator,
    /// if any. The value is the index of the chosen validator, and when it was chosen.
    nearest: Mutex<BTreeMap<Option<usize>, (usize, Instant)>>,
    pub(crate) epochs: Arc<Mutex<Epochs>>,
    pub(crate) address_book: Mutex<AddressBook>,
    has_warned_of_staleness: AtomicBool,
}

impl Network {
    /// Loads the genesis and the credentials that `config` names, without contacting a validator.
    pub fn open(config: &ChainConfig, timeout: Duration) -> Result<Self, ChainError> {
        Self::new(
            config,
            GenesisDirectory::new(&config.genesis).load()?,
            timeout,
        )
    }

    /// Like [`Self::open`], with a genesis that is already loaded.
    pub fn new(
        config: &ChainConfig,
        genesis: Genesis,
        timeout: Duration,
    ) -> Result<Self, ChainError> {
        let epochs = Arc::<Mutex<Epochs>>::default();
        let dialer = Dialer::new(config, &genesis, epochs.clone(), timeout)?;
        let learns = dialer.tls().is_some_and(NodeTls::uses_only_keys);
        let address_book = AddressBook::new(config.validators.clone(), &genesis, learns);

        Ok(Self {
            validators: address_book.addresses(),
            address_book: Mutex::new(address_book),
            genesis,
            timeout,
            dialer: Arc::new(dialer),
            nearest: Mutex::default(),
            has_warned_of_staleness: AtomicBool::new(false),
            epochs,
        })
    }

    /// Returns the index of the validator that responds first. The other connections are kept for later calls.
    pub async fn nearest(&self) -> usize {
        self.first_to_respond(None).await
    }

    /// Like [`Self::nearest`], but returns `home` unless that validator is unreachable or cannot vote.
    pub async fn home_or_nearest(&self, home: usize) -> usize {
        self.first_to_respond(Some(home)).await
    }

    async fn first_to_respond(&self, home: Option<usize>) -> usize {
        let addresses = &self.current_addresses().await;
        let known = self
            .nearest
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(&home)
            .copied();
        if let Some((index, _)) = known.filter(|(_, at)| at.elapsed() < NEAREST_VALIDATOR_CACHE_TTL)
        {
            return index;
        }

        let (first, head_start) = home.map_or((0, FIRST_VALIDATOR_HEAD_START), |home| {
            (home, HOME_VALIDATOR_HEAD_START)
        });
        if addresses.len() < 2 || addresses.get(first).is_none_or(Address::is_loopback) {
            return first;
        }

        let dial = |index: usize| async move {
            tokio::time::sleep(if index == first {
                Duration::ZERO
            } else {
                head_start
            })
            .await;

            let dialer = self.dialer.clone();
            let validator = addresses[index].clone();
            let dialling = async move {
                dialer
                    .dial_with_recent_status(&validator, QUICK_CALL_TIMEOUT)
                    .await
                    .map(|(_, status)| status)
            };
            // Spawn the dial as a task, so that it finishes and adds its connection to the pool
            // even if another validator responds first.
            let status = tokio::spawn(dialling).await.ok()?.ok()?;
            (!status.is_behind() && !status.is_cut_off()).then_some(index)
        };

        let dials = FuturesUnordered::from_iter((0..addresses.len()).map(dial));
        let index = dials
            .filter_map(std::future::ready)
            .next()
            .await
            .unwrap_or(first);

        self.nearest
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(home, (index, Instant::now()));
        index
    }

    /// Asks each validator for the state of its network connections to the other validators.
    /// Validators on earlier releases cannot report this, and are left out.
    pub async fn links(&self) -> ChainLinks {
        let ask = |client: WsClient| async move {
            let (status, links) =
                tokio::try_join!(client.status(), client.links()).map_err(failed)?;
            Ok((self.dialer.ensure_same_chain(status)?, links))
        };

        ChainLinks::new(
            self.ask_each(ask)
                .await
                .into_iter()
                .filter_map(|(_, answer)| answer.ok()),
        )
    }

    /// Has each node ask its peers now, and returns the nodes' reports. Each starts with the reporting node. Nodes on
    /// earlier releases are left out. Internal and unstable.
    #[doc(hidden)]
    pub async fn peer_reports(&self) -> Vec<Vec<PeerView>> {
        let ask = |client: WsClient| async move {
            let (status, peers) =
                tokio::try_join!(client.status(), client.peers()).map_err(failed)?;
            self.dialer.ensure_same_chain(status).map(|_| peers)
        };

        let responses = self.ask_each(ask).await.into_iter();
        responses.filter_map(|(_, peers)| peers.ok()).collect()
    }

    /// Returns the health findings about scheduled actions, disputes, the EVM bridge and the
    /// backing of POINT, as reported by the validator with the newest block, and about
    /// the nodes themselves.
    pub async fn backlog_findings(&self) -> Vec<wmall_proto::health::Finding> {
        let ask = |client: WsClient| async move {
            let (status, backlog) =
                tokio::try_join!(client.status(), client.backlog()).map_err(failed)?;
            Ok((self.dialer.ensure_same_chain(status)?, backlog))
        };

        let answers = self.ask_each(ask).await.into_iter();
        let all = Vec::from_iter(answers.filter_map(|(_, answer)| answer.ok()));

        let mut findings = all
            .iter()
            .max_by_key(|(status, _)| status.height)
            .map(|(_, backlog)| crate::backlog::backlog_findings(backlog))
            .unwrap_or_default();
        findings.extend(crate::node_checks::node_findings(&all));
        findings
    }

    /// Connects to a validator at which block `height` is final, or else to the validator closest
    /// to that height.
    pub async fn final_up_to(&self, height: u64) -> Result<Connection, ChainError> {
        self.choose(self.nearest().await, |status| {
            height.saturating_sub(status.final_height)
        })
        .await
    }

    /// Connects to the first up-to-date validator for which `lacks` returns 0, starting at index
    /// `first`. `lacks` measures how far a status falls short of the caller's needs. Falls back to
    /// the best validator that responds.
    pub async fn choose(
        &self,
        first: usize,
        lacks: impl Fn(&StatusView) -> u64,
    ) -> Result<Connection, ChainError> {
        Ok(self.choose_validator(first, lacks).await?.1)
    }

    /// Like [`Self::choose`], but also returns the validator's address.
    pub(crate) async fn choose_validator(
        &self,
        first: usize,
        lacks: impl Fn(&StatusView) -> u64,
    ) -> Result<(Address, Connection), ChainError> {
        let addresses = self.addresses();
        let mut fallbacks = Vec::new();
        let mut last_error =
            ChainError::Unreachable("the configuration lists no validators".into());

        for i in 0..addresses.len() {
            let is_only_one_left = i + 1 == addresses.len() && fallbacks.is_empty();
            let limit = if is_only_one_left {
                self.timeout
            } else {
                QUICK_CALL_TIMEOUT
            };
            let validator = &addresses[(first + i) % addresses.len()];
            let mut dialled = self.dialer.dial_with_recent_status(validator, limit).await;

            // The status may be cached, and the validator may have caught up since.
            if dialled.as_ref().is_ok_and(|(_, status)| lacks(status) > 0)
                && !validator.is_loopback()
            {
                drop(dialled);
                dialled = self.dialer.dial_with_status(validator, limit).await;
            }

            match dialled {
                Ok((client, status)) => {
                    match (status.is_behind(), lacks(&status), status.is_cut_off()) {
                        (false, 0, false) => {
                            self.has_warned_of_staleness.store(false, Ordering::Relaxed);
                            return Ok((validator.clone(), client));
                        }
                        faults => fallbacks.push((faults, (validator.clone(), client))),
                    }
                }
                Err(error) => {
                    let mut nearest = self.nearest.lock().unwrap_or_else(PoisonError::into_inner);
                    nearest.retain(|_, (index, _)| addresses.get(*index) != Some(validator));
                    last_error = error;
                }
            }
        }

        let best = fallbacks.into_iter().min_by_key(|(faults, _)| *faults);
        let ((is_behind, ..), chosen) = best.ok_or(last_error)?;
        if is_behind && !self.has_warned_of_staleness.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                node = %chosen.0,
                "no node can confirm that it is up to date, so results may be old; see `wmall health`"
            );
        }
        Ok(chosen)
    }

    /// Returns a proven block, and the checkpoints that end the epochs before it.
    pub async fn export(
        &self,
        height: u64,
    ) -> Result<(FinalBlock, Vec<CertifiedCheckpoint>), ChainError> {
        let request = |client: Connection| async move {
            let mut followed = None;
            let block = self.proven_block(&client, height, &mut followed).await?;
            Ok((block, followed.map(|(_, ends)| ends).unwrap_or_default()))
        };

        self.inquire(self.final_up_to(height).await?, request).await
    }

    /// Returns the status of each validator.
    pub async fn statuses(&self) -> Vec<(Address, Result<StatusView, ChainError>)> {
        self.ask_each(|client| async move {
            self.dialer
                .ensure_same_chain(client.status().await.map_err(failed)?)
        })
        .await
    }

    /// Sends a request to all validators concurrently.
    pub async fn ask_each<T, F: Future<Output = Result<T, ChainError>>>(
        &self,
        ask: impl Fn(WsClient) -> F,
    ) -> Vec<(Address, Result<T, ChainError>)> {
        let answer = async |validator: &Address| ask(self.dialer.dial(validator).await?).await;
        let addresses = self.addresses_within(REPORT_ADDRESSES_MAX_AGE).await;
        join_all(addresses.iter().map(async |v| (v.clone(), answer(v).await))).await
    }

    /// Fetches a block and verifies its proof. Caches the light client in `known` for the next call.
    pub async fn proven_block(
        &self,
        client: &WsClient,
        height: u64,
        known: &mut Option<Followed>,
    ) -> Result<FinalBlock, ChainError> {
        self.verify_block(
            client,
            self.fetch_block(client, height).await?,
            height,
            known,
        )
        .await
    }

    /// Verifies that `found` is the final block at `height`. `known` is as in [`Self::proven_block`].
    pub async fn verify_block(
        &self,
        client: &WsClient,
        found: FinalBlock,
        height: u64,
        known: &mut Option<Followed>,
    ) -> Result<FinalBlock, ChainError> {
        if found.block.header.sequence.0 != height {
            return Err(ChainError::NotProven(
                "the proof is for a different block".into(),
            ));
        }

        let epoch = found.checkpoint.checkpoint.epoch;
        let followed = match known.take().filter(|(light, _)| light.newest() == epoch) {
            Some(followed) => followed,
            None => self.light_at(client, epoch.0).await?,
        };

        found.check(&followed.0, &Zip215)?;
        self.accept(&found.checkpoint)?;
        *known = Some(followed);
        Ok(found)
    }
}
