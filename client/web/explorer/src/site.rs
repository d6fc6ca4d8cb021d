//! `Site` holds the validator connection that all requests share. `Visit` is one request's view of
//! the chain and of its caller.

use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use jsonrpsee_ws_client::WsClient;
use serde::de::DeserializeOwned;
use serde_json::json;
use wmall_chain_api::{ChainApiClient, KeyFile, StatusView};
use wmall_chain_runtime::mall::{Product, Query};
use wmall_chain_runtime::members::Offices;
use wmall_chain_runtime::queries::{self, TypedQuery};
use wmall_chain_runtime::{Audience, Viewer};
use wmall_client::{ChainClient, Client};
use wmall_ledger::AccountId;
use wmall_ledger::AssetId;
use wmall_mail::{Mailbox, ServiceUrl};
use wmall_pages::Block;
use wmall_pages::{Cell, Frame};
use wmall_runtime::clock::now_ms;

use crate::cells::account_path;
use crate::error::{Result, denied, unavailable};
use crate::language::{tr, translate_text};
use crate::names::{self, NameDirectory, shorten_id};
use crate::together::{MAX_WAIT_FOR_FIRST_TRAINING, RecommendationCache};

/// The time between two polls of all validators.
const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// How long the connected validator may take to report its status before the connection is
/// replaced.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);
/// Pages show a warning if the validator that serves them is more than this many blocks behind the
/// chain.
const LAG_WARNING_THRESHOLD_BLOCKS: u64 = 50;

/// Each validator's address and its status, if it responded.
pub(crate) type ValidatorStatuses = Vec<(String, Option<StatusView>)>;

/// The connections and caches that all requests share.
pub(crate) struct Site {
    pub(crate) chain: Arc<ChainClient>,
    /// The cluster that has the chain's archive and the mall's files, if the configuration has an identity for it.
    pub(crate) store: Option<Client>,
    /// In a wallet, the URL of the explorer that hosts the wallet's mailbox.
    pub(crate) service: OnceLock<ServiceUrl>,
    models: RecommendationCache,
    rpc: Mutex<Option<Arc<WsClient>>>,
    /// The cached names of members and assets, the block height at which they were read, and the
    /// earliest time to read them again.
    names: tokio::sync::Mutex<Option<(Arc<NameDirectory>, u64, Instant)>>,
    statuses: Mutex<ValidatorStatuses>,
    /// The height of the last transaction that this process sent. Pages must show the chain at this
    /// height or later.
    sent_height: AtomicU64,
}

fn lock_ignoring_poison<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Site {
    pub(crate) fn new(chain: ChainClient, store: Option<Client>) -> Self {
        Self {
            chain: chain.into(),
            store,
            service: OnceLock::new(),
            models: RecommendationCache::default(),
            rpc: Mutex::default(),
            names: Default::default(),
            statuses: Mutex::default(),
            sent_height: AtomicU64::new(0),
        }
    }

    pub(crate) fn mailbox<'a>(&'a self, key: &'a KeyFile) -> Option<Mailbox<'a>> {
        self.service
            .get()
            .map(|service| Mailbox::new(service, &self.chain, key))
    }

    /// Returns the ids of products that are often bought with `product`. A wallet asks its
    /// explorer, because a buyer's RPC token cannot read a shop's orders.
    pub(crate) async fn bought_together(&self, product: &Product) -> Vec<u32> {
        let Some(service) = self.service.get() else {
            return self.models.suggestions_for(&self.chain, product).await;
        };
        let found = tokio::time::timeout(
            2 * MAX_WAIT_FOR_FIRST_TRAINING,
            service.bought_together(product.id),
        )
        .await;
        found.into_iter().flatten().flatten().take(12).collect()
    }

    pub(crate) fn required_store(&self) -> Result<&Client> {
        let hint =
            "Open the wallet with a client configuration that has a certificate for the store.";
        self.store
            .as_ref()
            .ok_or_else(|| unavailable("bad_config", "this needs the store").with_hint(hint))
    }

    /// Polls the validators until the future is dropped.
    pub(crate) async fn poll_validators(&self) -> Infallible {
        loop {
            let all = self.chain.statuses().await.into_iter();
            *lock_ignoring_poison(&self.statuses) = all
                .map(|(address, status)| (address.to_string(), status.ok()))
                .collect();
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    pub(crate) fn validator_statuses(&self) -> ValidatorStatuses {
        lock_ignoring_poison(&self.statuses).clone()
    }

    /// Returns the median of the validators' final heights, which a single lying validator cannot
    /// raise.
    fn median_final_height(&self) -> u64 {
        let mut heights = Vec::from_iter(
            self.validator_statuses()
                .into_iter()
                .filter_map(|(_, status)| Some(status?.final_height)),
        );
        heights.sort_unstable();
        heights
            .get(heights.len().saturating_sub(1) / 2)
            .copied()
            .unwrap_or(0)
    }

    pub(crate) fn record_sent_height(&self, height: u64) {
        self.sent_height.fetch_max(height, Ordering::Relaxed);
    }

    /// Returns the shared connection, after replacing it if its validator is unresponsive or lags.
    pub(crate) async fn connection(&self) -> Result<(Arc<WsClient>, StatusView)> {
        let min_height = self
            .median_final_height()
            .max(self.sent_height.load(Ordering::Relaxed));
        let known = lock_ignoring_poison(&self.rpc).clone();
        if let Some(rpc) = known
            && let Ok(Ok(status)) = tokio::time::timeout(STATUS_TIMEOUT, rpc.status()).await
            && !status.is_behind()
            && status.final_height >= min_height
        {
            return Ok((rpc, status));
        }

        let rpc = Arc::new(self.chain.any_indexed(min_height).await?);
        *lock_ignoring_poison(&self.rpc) = Some(rpc.clone());
        let status = rpc.status().await?;
        Ok((rpc, status))
    }

    /// Returns the cached names of members and assets, reloading them if `height` has changed.
    ///
    /// Two reloads start at least ten times the duration of the earlier one apart, which limits
    /// their cost. This delay is skipped if the cache predates a transaction that this process
    /// sent.
    async fn cached_names(&self, rpc: &WsClient, height: u64) -> Result<Arc<NameDirectory>> {
        let mut cached = self.names.lock().await;
        let started = Instant::now();
        if let Some((names, read_at, next)) = &*cached
            && (*read_at == height
                || started < *next && *read_at >= self.sent_height.load(Ordering::Relaxed))
        {
            return Ok(names.clone());
        }

        let names = Arc::new(NameDirectory::load(rpc, now_ms()).await?);
        *cached = Some((names.clone(), height, started + started.elapsed() * 10));
        Ok(names)
    }

    /// Creates the context for one page request, made by the holder of `account` or, without an
    /// account, by an anonymous visitor.
    pub(crate) async fn start_visit(
        &self,
        account: Option<AccountId>,
        is_auditor: bool,
    ) -> Result<Visit<'_>> {
        let (rpc, status) = self.connection().await?;
        let Offices { merchants, governs } = match account {
            Some(account) => names::query(&rpc, queries::Offices { account }).await?,
            None => Offices::default(),
        };
        let viewer = Viewer {
            accounts: account.into_iter().chain(merchants).collect(),
            governs,
            is_auditor,
        };

        let names = self.cached_names(&rpc, status.height).await?;
        if let Some(currency) = &names.currencies.point {
            crate::money::show_point_as(currency);
        }

        let lag = self
            .median_final_height()
            .saturating_sub(status.final_height);
        Ok(Visit {
            site: self,
            rpc,
            status,
            lag,
            names,
            viewer,
            can_sign: false,
        })
    }
}

/// The context of one page request: who is asking, and which validator supplies the data.
pub(crate) struct Visit<'a> {
    pub(crate) site: &'a Site,
    pub(crate) rpc: Arc<WsClient>,
    /// The status of the validator that serves the request.
    pub(crate) status: StatusView,
    /// The number of blocks by which the serving validator's final height is below the median of
    /// all validators.
    pub(crate) lag: u64,
    pub(crate) names: Arc<NameDirectory>,
    pub(crate) viewer: Viewer,
    /// Whether this is a wallet, whose pages link to its forms.
    pub(crate) can_sign: bool,
}

impl Visit<'_> {
    pub(crate) async fn query<Q: TypedQuery>(&self, query: Q) -> Result<Q::Response> {
        names::query(&self.rpc, query).await
    }

    pub(crate) async fn query_mall<T: DeserializeOwned>(&self, query: Query) -> Result<T> {
        names::query_as(&self.rpc, "mall", json!(query)).await
    }

    pub(crate) fn check_viewer_may_see(&self, audience: Audience) -> Result<()> {
        let hint = match self.viewer.accounts.is_empty() {
            true => "Sign in with a key that may see it.",
            false => {
                "A holder sees its own account, staff see their merchant, and auditors see everything."
            }
        };
        self.viewer
            .may_see(audience)
            .then_some(())
            .ok_or_else(|| denied("this page is not public", hint))
    }

    /// Returns an account's cell. It links to the account's page if the caller may see that page,
    /// or else, for a merchant, to the page of its points.
    pub(crate) fn account_link(&self, account: &AccountId) -> Cell {
        let cell = self.names.account_cell(account);
        match self.names.programs.get(account) {
            _ if self.viewer.may_see(Audience::Account(*account)) => {
                cell.link(account_path(account))
            }
            Some(program) => cell.link(format!(
                "/assets/{}",
                self.names.symbol_or_id(program.asset)
            )),
            None => cell,
        }
    }

    /// Returns links to the wallet's forms. When the page is served by the explorer, which cannot
    /// sign, there are no links.
    pub(crate) fn form_links(&self, all: &[&'static str], query: &str) -> Block {
        Block::Links(
            all.iter()
                .filter(|_| self.can_sign)
                .map(|name| (*name, format!("/do/{name}{query}")))
                .collect(),
        )
    }

    fn has_protocol_3(&self) -> bool {
        self.status
            .protocol
            .as_ref()
            .is_some_and(|protocol| protocol.current >= 3)
    }

    pub(crate) fn has_protocol_4(&self) -> bool {
        self.status
            .protocol
            .as_ref()
            .is_some_and(|protocol| protocol.current >= 4)
    }

    /// Whether the chain supports the phone wallet.
    pub(crate) fn supports_phone_wallet(&self) -> bool {
        self.has_mall() && self.has_protocol_4()
    }

    pub(crate) fn has_mall(&self) -> bool {
        self.has_protocol_3() && self.names.point_asset_id().is_some()
    }

    /// Whether the chain has a market for this asset.
    pub(crate) fn has_market_for(&self, asset: AssetId) -> bool {
        self.has_protocol_3()
            && (self.names.wmall_asset_id() == Some(asset)
                || self.names.points_program_of(asset).is_some())
    }

    /// Returns the merchant accounts that the visitor owns or works for as staff.
    pub(crate) fn viewer_merchants(&self) -> impl Iterator<Item = &AccountId> {
        self.viewer
            .accounts
            .iter()
            .filter(|account| self.names.programs.contains_key(account))
    }

    /// Builds the parts that surround every page's content, such as navigation links and site-wide
    /// warnings.
    pub(crate) fn page_frame(&self) -> Frame<'static> {
        let home = if self.can_sign {
            vec![("Wallet", "/"), ("Chain", "/chain")]
        } else {
            vec![("Chain", "/")]
        };
        let public = [
            ("Blocks", "/blocks"),
            ("Assets", "/assets"),
            ("Members", "/members"),
        ];
        let mut pages = Vec::from_iter(
            home.into_iter()
                .chain(public)
                .map(|(label, path)| (label, path.to_string())),
        );
        pages.extend(self.has_mall().then(|| ("Mall", "/mall".into())));
        pages.extend(
            self.names
                .wmall_asset_id()
                .map(|_| ("WMALL", "/equity".into())),
        );
        pages.extend(
            self.has_protocol_4()
                .then(|| ("Contracts", "/contracts".into())),
        );
        pages.extend(
            self.viewer_merchants()
                .next()
                .map(|merchant| ("Merchant", format!("/merchants/{}", merchant.address()))),
        );
        pages.extend(
            self.viewer
                .may_see(Audience::Governance)
                .then(|| ("Council", "/council".into())),
        );

        let role = if self.viewer.is_auditor {
            translate_text(" (auditor)")
        } else {
            ""
        };
        let banner = match () {
            () if self.status.is_stalled() => {
                Some("The chain has stalled: transactions are waiting for a block.".into())
            }
            () if self.lag > LAG_WARNING_THRESHOLD_BLOCKS || self.status.is_behind() => Some(tr!(
                "These pages are out of date: the validator that serves them is {} blocks behind.",
                self.lag
            )),
            () => None,
        };

        Frame {
            pages,
            has_search: true,
            user: self.viewer.accounts.first().map(|own| {
                (
                    format!("{}{role}", self.names.name_or_address(own)),
                    account_path(own),
                )
            }),
            banner,
            footer: tr!(
                "Chain {} as {} reports it. Filters and charts use UTC days. To check a proof file offline, run: wmall chain verify --proof FILE.",
                shorten_id(&self.status.chain.to_string()),
                self.status.name
            ),
            ..Frame::default()
        }
    }
}
