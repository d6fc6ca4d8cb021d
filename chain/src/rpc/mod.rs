//! The JSON-RPC server for the API that `wmall_chain_api` defines. `serve.rs` accepts connections,
//! `dispatch.rs` handles their JSON-RPC messages, and `calls.rs` implements the methods.
//!
//! Only the stages `ordered` and `final` acknowledge a transaction, and each comes with a proof.

mod access;
mod audit_copy;
mod books;
mod calls;
mod counted;
mod dispatch;
mod epochs;
mod origin;
mod pace;
mod proving;
mod restricted;
mod serve;
mod simulation;
mod status;
mod submissions;
mod subscriptions;
mod unread;
mod websocket;

use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Instant;

use jsonrpsee::core::RpcResult;
use jsonrpsee::types::ErrorObjectOwned;
use wmall_chain_api::{AccountView, ApiCode, BlockView, Bytes, DecodedView, HoldingView};
use wmall_chain_runtime::council::Support;
use wmall_keys::SigningKey;
use wmall_ledger::{
    ASSET_TERMS, AccountId, AssetId, MAX_LANES, NEWEST_PROTOCOL, Reader, StateError, encode,
};
use wmall_proto::address::{Address, Host};
use wmall_rbft::{PublicKey, Sequence, Signer};
use wmall_runtime::ops::Telemetry;

use crate::archive::ArchiveStatus;
use crate::clock::Clock;
use crate::config::RawConfig;
use crate::execution::RecentBlocks;
use crate::index::{ProductIndex, ReceiptPosition, TransactionIndex, executed_transactions};
use crate::mempool::Mempool;
use crate::network::Peers;
use crate::revocations::Revocations;
use crate::session_key::SessionKeys;
use crate::status::ConsensusStatus;
use crate::storage::ledger::Ledger;
use crate::storage::reader::BlockReader;
use crate::storage::snapshots::SuccessorOpeningState;
use crate::sync::SyncStatus;
use crate::workers::{WorkerPools, WorkerQuota};

pub(crate) use access::RemoteAccess;
#[cfg(test)]
pub(crate) use serve::MAX_CONNECTIONS;
pub(crate) use serve::serve;

/// Maximum number of transactions, blocks or history entries in one call.
const MAX_ITEMS_PER_CALL: usize = 100;
/// Maximum number of holdings in one response.
const MAX_HOLDINGS_PER_PAGE: usize = 1000;
/// Maximum number of holdings in a proof of a whole account.
const MAX_HOLDINGS_PER_ACCOUNT_PROOF: usize = 10_000;
/// Maximum number of account entries in one page of a paged proof.
const MAX_ENTRIES_PER_PROOF_PAGE: usize = 4096;

/// The parts of the validator that the RPC server uses. It modifies only the mempool.
pub(crate) struct RpcHandles {
    pub(crate) mempool: Arc<Mempool>,
    pub(crate) index: Option<Arc<TransactionIndex>>,
    pub(crate) session_keys: Arc<SessionKeys>,
    pub(crate) revocations: Arc<Revocations>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) reader: BlockReader,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) recent: Arc<RecentBlocks>,
    pub(crate) consensus: Arc<ConsensusStatus>,
    pub(crate) archive: Arc<ArchiveStatus>,
    pub(crate) sync: Arc<SyncStatus>,
    pub(crate) clock: Arc<Clock>,
    pub(crate) workers: Arc<WorkerPools>,
    pub(crate) inherited: Option<Arc<SuccessorOpeningState>>,
}

/// The implementation of the RPC API. Each connection has its own clone.
#[derive(Clone)]
pub(crate) struct Api {
    name: String,
    key: PublicKey,
    signing_key: SigningKey,
    /// This validator's announcement of its newest protocol version, once its key has signed it.
    support: Arc<OnceLock<Support>>,
    /// The host names and IP addresses from the configuration, for this node's TLS certificate.
    /// `None` if the node has neither remote RPC nor a hardware token, and so needs no session key.
    hosts: Option<Arc<[String]>>,
    /// Set once the server listens for other machines.
    access: Arc<OnceLock<Arc<RemoteAccess>>>,
    started: Instant,
    node: Arc<RpcHandles>,
    submissions: Arc<submissions::SubmissionCombiner>,
    /// Since when transactions have been waiting without a new block.
    stalled_since: Arc<Mutex<Option<Instant>>>,
    /// Limits how many worker threads all subscriptions use together. Subscriptions run in their
    /// own tasks, so the per-connection limit on calls does not apply to them.
    subscribers: WorkerQuota,
    /// Set after construction, because the telemetry itself reads from this API.
    telemetry: Arc<OnceLock<Weak<Telemetry>>>,
    /// The unread responses of the connection that this clone serves.
    unread: Option<Arc<unread::UnreadResponses>>,
    products: Arc<tokio::sync::Mutex<ProductIndex>>,
}

fn rpc_error(code: ApiCode, why: impl Into<String>) -> ErrorObjectOwned {
    ErrorObjectOwned::owned(code as i32, why, None::<()>)
}

fn out_of_bounds_error(why: impl ToString) -> ErrorObjectOwned {
    rpc_error(ApiCode::OutOfBounds, why.to_string())
}

fn state_unavailable_error(why: StateError) -> ErrorObjectOwned {
    rpc_error(ApiCode::Unavailable, why.to_string())
}

fn host_of(address: &Address) -> String {
    match address.host() {
        Host::Ip(ip) => ip.to_string(),
        Host::Name(name) => name.to_string(),
    }
}

/// Returns the names under which other TLS libraries may reach this node. Wmall's client ignores them.
fn configured_hosts(config: &RawConfig) -> Vec<String> {
    let listens = config.rpc.iter().map(|rpc| rpc.listen.ip());
    let listens = listens
        .filter(|ip| !ip.is_unspecified())
        .map(|ip| ip.to_string());
    let local = ["localhost", "127.0.0.1", "::1"].map(String::from);
    listens
        .chain(config.advertise.iter().map(host_of))
        .chain(local)
        .collect()
}

impl Api {
    pub(crate) fn new(config: &RawConfig, key: &SigningKey, handles: RpcHandles) -> Self {
        audit_copy::AuditCopy::remove_stale_copy(&handles.ledger.directory);

        let name = config.name.to_string();
        let subscribers = WorkerQuota::new_for_client();
        let products = Arc::new(ProductIndex::new(&handles.ledger.directory).into());
        let submissions =
            submissions::SubmissionCombiner::new(handles.mempool.clone(), handles.workers.clone());
        let node = Arc::new(handles);
        let stalled_since = Arc::default();
        let has_remote_access = config.rpc.as_ref().is_some_and(|rpc| rpc.access.is_some());

        let api = Self {
            name,
            key: key.public(),
            signing_key: key.clone(),
            support: Arc::default(),
            hosts: (has_remote_access || key.token().is_some())
                .then(|| configured_hosts(config).into()),
            access: Arc::default(),
            started: Instant::now(),
            node,
            submissions,
            stalled_since,
            subscribers,
            telemetry: Arc::default(),
            unread: None,
            products,
        };

        // A token can be absent, and must not keep the validator from reporting that.
        if key.file().is_some() {
            api.renew_signatures();
        }
        api
    }

    /// Signs what the node shows to its clients, if that is missing or old. Can block on a token.
    pub(crate) fn renew_signatures(&self) {
        self.sign_protocol_support();

        let Some(configured) = &self.hosts else {
            return;
        };
        let published = Reader(&self.node.ledger.view()).address(&self.key);
        let published = published
            .ok()
            .flatten()
            .and_then(|address| address.parse().ok());
        let mut hosts = configured.to_vec();
        hosts.extend(published.as_ref().map(host_of));

        if let Err(why) = self.node.session_keys.renew(&self.signing_key, hosts) {
            tracing::debug!(why, "cannot renew the session key");
        }
    }

    fn sign_protocol_support(&self) {
        let chain = &self.node.ledger.chain;
        let sign = |signer: &dyn Signer| Support::sign(chain, NEWEST_PROTOCOL, (self.key, signer));
        if self.support.get().is_none()
            && let Ok(support) = self.signing_key.with_signer(sign)
        {
            self.support.get_or_init(|| support);
        }
    }

    /// Describes why this node's key cannot sign promptly, if that is so.
    pub(crate) fn key_problem(&self) -> Option<String> {
        self.signing_key.problem()
    }

    pub(crate) fn upstream_problems(&self) -> Vec<String> {
        self.node.peers.upstreams.problems()
    }

    /// Attaches the process's telemetry, which enables `chain_report` for operators.
    pub(crate) fn attach_telemetry(&self, telemetry: &Arc<Telemetry>) {
        // A process has only one telemetry instance, so a second call can be ignored.
        let _ = self.telemetry.set(Arc::downgrade(telemetry));
    }

    pub(crate) fn clock_off_by_ms(&self) -> u64 {
        self.node.clock.wall_clock_offset_ms()
    }

    /// Whether executable transactions are waiting for a block. Transactions that wait for a missing nonce do
    /// not count.
    pub(crate) fn has_transactions_awaiting_block(&self) -> bool {
        self.node.consensus.latest_report().open_batches > 0
            || self.node.mempool.has_ready_transactions()
    }

    /// Returns the size of the peer socket's smaller buffer, in bytes, as granted by the operating system.
    pub(crate) fn socket_buffer_bytes(&self) -> u64 {
        self.node.peers.socket_buffer_bytes()
    }

    /// Returns the name, current length and capacity of each of the validator's queues.
    pub(crate) fn queue_usage(&self) -> impl Iterator<Item = (&'static str, u64, u64)> {
        let pool = self.node.mempool.count_and_capacity();
        self.node
            .peers
            .engine_queue_usage()
            .into_iter()
            .chain([("transactions", pool.0, pool.1)])
    }

    fn require_transaction_index(&self) -> RpcResult<Arc<TransactionIndex>> {
        let none = || {
            rpc_error(
                ApiCode::Unavailable,
                "this validator has no transaction index, because `rpc.index_blocks` is 0",
            )
        };
        self.node.index.clone().ok_or_else(none)
    }

    /// Returns the encoded transaction of the receipt at `place`, if it has one, and a JSON view of
    /// the transaction and the receipt.
    async fn decode_transaction_at(
        &self,
        place: ReceiptPosition,
    ) -> RpcResult<(Option<Bytes>, DecodedView)> {
        let missing = move || {
            StateError(format!(
                "block {} is not available on this validator",
                place.height
            ))
        };
        let block = self
            .node
            .reader
            .read_block(Sequence(place.height))
            .await
            .and_then(|block| block.ok_or_else(missing));

        let decode = move || {
            let block = block?;
            let at = place.index as usize;
            let transaction = executed_transactions(&block)?.into_iter().nth(at);
            let decoded = DecodedView::new(
                transaction.as_ref(),
                block.receipts.get(at).ok_or_else(missing)?,
            );
            Ok((
                transaction.map(|transaction| Bytes(encode(&transaction))),
                decoded,
            ))
        };
        self.run_blocking(move |_| decode().map_err(state_unavailable_error))
            .await
    }

    /// Fails if the chain has forked or this validator has diverged from the quorum, since its responses
    /// would then be wrong.
    fn check_not_forked_or_diverged(&self) -> Result<(), StateError> {
        if let Some(fork) = self.node.ledger.fork_description() {
            return Err(StateError(format!("the chain has forked: {fork}")));
        }

        let why =
            "this validator's state has diverged from the other validators; use another validator";
        if self.node.consensus.is_diverged(&self.node.ledger) {
            Err(StateError(why.into()))
        } else {
            Ok(())
        }
    }

    async fn block_at(&self, height: u64) -> Result<Option<BlockView>, StateError> {
        self.check_not_forked_or_diverged()?;
        let stable = self.node.ledger.heights().stable;
        let Some(block) = self.node.reader.read_block(Sequence(height)).await? else {
            return Ok(None);
        };

        Ok(Some(BlockView {
            height,
            hash: block.header.hash().into(),
            header: Bytes(encode(&block.header)),
            parent: block.header.parent.into(),
            epoch: block.header.epoch.0,
            time_ms: block.header.time.0,
            is_final: height <= stable,
            transactions: block
                .receipts
                .iter()
                .map(|receipt| receipt.id.into())
                .collect(),
        }))
    }

    /// Runs slow or blocking work on the worker threads for clients.
    async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(Self) -> RpcResult<T> + Send + 'static,
    ) -> RpcResult<T> {
        self.run_query(false, work).await
    }

    /// Like [`Self::run_blocking`], but if `is_slow` is set, uses a separate thread pool so that
    /// the work does not delay ordinary calls.
    async fn run_query<T: Send + 'static>(
        &self,
        is_slow: bool,
        work: impl FnOnce(Self) -> RpcResult<T> + Send + 'static,
    ) -> RpcResult<T> {
        let workers = &self.node.workers;
        let pool = if is_slow {
            &workers.slow_queries
        } else {
            &workers.users
        };

        let this = self.clone();
        let done = pool.run(move || work(this)).await;
        done.map_err(|e| rpc_error(ApiCode::Unavailable, e.to_string()))?
    }

    fn account_view(
        &self,
        id: &AccountId,
        after: Option<AssetId>,
    ) -> Result<AccountView, StateError> {
        self.check_not_forked_or_diverged()?;
        let state = self.node.ledger.state();
        let account = Reader(&*state).account(id)?;
        let nonce = |lane| {
            account
                .as_ref()
                .and_then(|account| account.nonce(lane))
                .unwrap_or(0)
        };

        let mut views = Vec::new();
        let mut found = state.holdings(id, after, MAX_HOLDINGS_PER_PAGE + 1)?;
        let next = found
            .get(MAX_HOLDINGS_PER_PAGE)
            .and(found.get(MAX_HOLDINGS_PER_PAGE - 1))
            .map(|last| last.asset.0);
        found.truncate(MAX_HOLDINGS_PER_PAGE);

        for holding in found {
            let asset = Reader(&*state).asset(holding.asset)?;
            let (name, decimals) = asset
                .map(|asset| (asset.name, asset.decimals))
                .unwrap_or_default();
            let balance = holding.balance;
            let entries = holding.entries;
            let symbol = Reader(&*state)
                .get(&ASSET_TERMS, &holding.asset)?
                .map(|terms| terms.symbol);
            views.push(HoldingView {
                asset: holding.asset.0,
                name,
                symbol,
                balance,
                balance_text: Some(balance.to_string()),
                decimals,
                entries,
            });
        }
        views.sort_by_key(|holding| holding.asset);

        Ok(AccountView {
            id: (*id).into(),
            nonces: (0..MAX_LANES as u8).map(nonce).collect(),
            holdings: views,
            next,
            height: state
                .stable_checkpoint()
                .map_or(0, |stable| stable.checkpoint.sequence.0),
        })
    }
}
