//! The store client: its connection to the cluster, and retries of calls to the metadata nodes.

use std::borrow::Cow;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio_util::task::AbortOnDropHandle;
use wmall_proto::access_key::KeyId;
use wmall_proto::clock::LONGEST_RETRY_MS;
use wmall_proto::release::VERSIONS;
use wmall_proto::rpc::{MetadataRequest, Query, QueryReply, Request, Response, TopologyReply};
use wmall_proto::{ErrorCode, Pool, PoolId, PoolName, RequestId, Role, RpcError, Scheme, Topology};
use wmall_transport::{Endpoint, Identity, Members, Refused, RenewBy, Renewal};

use crate::bucket_cache::BucketCache;
use crate::config::{CHAIN_ONLY_CONFIG_MESSAGE, ClientConfig};
use crate::direct_shards::DirectShardPolicy;
use crate::error::ClientError;
use crate::grants::ReadGrants;
use crate::map::{SlotTarget, TopologyCache};
use crate::member_cache::MemberCache;
use crate::queues::BatchQueues;
use crate::running::RunningClock;
use crate::upload_limits::{AbandonedBytes, QuotaCache};
use crate::window::TransferWindows;

/// Maximum attempts to fetch the cluster map from the leader.
const MAX_MAP_FETCH_ATTEMPTS: usize = 5;

/// Maximum time that opening a client waits for certificate renewal.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum age of the cluster clock reading that a request id is based on. An older one is refreshed first.
const MAX_CLOCK_READING_AGE: Duration = Duration::from_secs(5);

/// Upper limit on retrying a command, whatever the configured timeout. The metadata nodes remember a
/// command's response for this long.
const MAX_COMMAND_RETRY_TIME: Duration = Duration::from_millis(LONGEST_RETRY_MS);

/// A progress callback. It receives a running total: bytes, unless the call documents another unit.
pub type Progress = Arc<dyn Fn(u64) + Send + Sync>;

/// A request made this soon after a cluster map refresh shares its timeout with that refresh.
const SHARED_TIMEOUT_WINDOW: Duration = Duration::from_secs(1);

/// A client of the storage cluster. Clones are cheap and share their connections.
///
/// # Errors
///
/// Calls fail with a [`ClientError`]. Names such as `NotFound` in this documentation are the [`ErrorCode`]
/// variants that [`ClientError::code`] returns. Any call that contacts the cluster can fail with the codes
/// below; each call documents only its additional cases.
///
/// - `Unreachable`, `Timeout`: the nodes did not respond in time. Most calls retry until
///   [`ClientConfig::timeout_ms`] has passed.
/// - `NoQuorum`, `NotLeader`: the metadata nodes have no leader.
/// - `Busy`, `ShuttingDown`: a node is overloaded or stopping. Try again later.
/// - `Denied`: the client's certificate was rejected, or lacks the permission for the call.
/// - `RequestExpired`: a write was delayed for so long that it can no longer be retried safely.
/// - `Internal`: a bug, or a local failure on a node.
///
/// A write may have taken effect even though the call failed with `Unreachable`, `Timeout`, `NoQuorum`,
/// `ShuttingDown` or `RequestExpired`.
///
/// # Permissions
///
/// An operator's certificate allows every call. A viewer's allows only reading the cluster's state, such as
/// status, jobs, layout, events and redundancy grades, and opening dashboards. Any other user can read the
/// cluster's status, pools and map, and otherwise needs scopes:
///
/// - `read` on a bucket to list and download its objects, also by id. While the cluster does not enforce read grants,
///   `read` on any bucket allows downloading any file by id;
/// - `write` on a bucket to upload, remove and restore its objects;
/// - `admin` on a bucket to purge its objects, change its rules or remove it;
/// - a scope on all buckets to list buckets (`read`), to upload, unpin or repin unnamed files (`write`), and
///   to purge those or create buckets (`admin`).
#[derive(Clone)]
pub struct Client {
    pub(crate) inner: Arc<ClientInner>,
}

pub(crate) struct ClientInner {
    pub(crate) endpoint: Endpoint,
    pub(crate) members: Arc<Members>,
    /// `None` for a metadata node, whose configuration is the current member list.
    member_cache: Option<Arc<MemberCache>>,
    pub(crate) map: Arc<TopologyCache>,
    pub(crate) running_clock: Arc<RunningClock>,
    pub(crate) direct_shards: Arc<DirectShardPolicy>,
    pub(crate) upload_windows: Arc<TransferWindows>,
    pub(crate) download_windows: Arc<TransferWindows>,
    /// Background tasks that renew the certificate and tick the clock of running time.
    tasks: Arc<[AbortOnDropHandle<()>; 2]>,
    /// Set if a gateway acts for an access key, or with `Some(None)` for an anonymous caller.
    pub(crate) acting_for: Option<Option<KeyId>>,
    pub(crate) timeout: Duration,
    pub(crate) queues: BatchQueues,
    pub(crate) grants: ReadGrants,
    /// The running timeout of the current call to the metadata nodes, if there is one.
    wait: Mutex<Option<MetadataWait>>,
    pub(crate) buckets: BucketCache,
    pub(crate) quotas: QuotaCache,
    pub(crate) abandoned: AbandonedBytes,
    /// Directory with the client's certificates, its reader key, and copies of the keyrings that it
    /// has opened.
    pub(crate) identity_dir: PathBuf,
}

/// Tracks the timeout of a call to the metadata nodes. A cluster map refresh and the request that
/// follows it share one timeout, so that the whole call ends within the configured time.
#[derive(Clone, Copy)]
struct MetadataWait {
    since: Instant,
    /// When the refreshed cluster map arrived. Set only between that refresh and the next request,
    /// which may share the refresh's timeout.
    map_at: Option<Instant>,
}

impl MetadataWait {
    fn starting_at(since: Instant) -> Self {
        Self {
            since,
            map_at: None,
        }
    }

    /// Returns whether the cluster map arrived too long ago for the next request to share its timeout.
    fn is_too_old_to_share(&self) -> bool {
        self.map_at
            .is_some_and(|at| at.elapsed() >= SHARED_TIMEOUT_WINDOW)
    }
}

/// Resets the client's timeout for metadata calls when it is dropped. A cancelled call would
/// otherwise leave its deadline to the next call.
pub(crate) struct MetadataWaitGuard<'a>(pub(crate) &'a ClientInner);

impl Drop for MetadataWaitGuard<'_> {
    fn drop(&mut self) {
        *self.0.lock_wait() = None;
    }
}

impl Client {
    /// Loads the client's certificate and key, binds a socket and fetches the cluster map. Must be called
    /// within a Tokio runtime.
    ///
    /// # Errors
    ///
    /// As [`Client::open`]. Also `Unreachable` if no metadata node responds within the configured timeout,
    /// and `Denied` if the cluster rejects the certificate.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use wmall_client_store as wmall_client;
    /// use std::path::Path;
    /// use wmall_client::{Client, ClientConfig};
    ///
    /// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// let config = ClientConfig::load(Path::new("client.toml"))?;
    /// let client = Client::connect(&config).await?;
    /// println!("{} pools", client.pools().await?.len());
    /// client.close().await;
    /// # Ok(()) }
    /// ```
    pub async fn connect(config: &ClientConfig) -> Result<Self, ClientError> {
        let begun = Instant::now();
        let store = Self::open(config).await?;
        *store.inner.lock_wait() = Some(MetadataWait::starting_at(begun));
        store.inner.refresh_map().await?;

        // If the handshake has shown a new CA, move to it now, because a command may end before the renewal task has.
        // Another call then tells the metadata nodes that this client has moved.
        let endpoint = &store.inner.endpoint;
        let moving = || tokio::time::timeout(RENEWAL_TIMEOUT, endpoint.wait_for_latest_trust());
        if endpoint.peer().role != Role::Metadata && moving().await == Ok(true) {
            store.inner.refresh_map().await?;
        }
        Ok(store)
    }

    /// Like [`Client::connect`], but succeeds while the cluster is down. The first call that needs the
    /// cluster map fetches it. While the cluster is down, each call fails after the configured timeout, and
    /// the next call tries again.
    ///
    /// # Errors
    ///
    /// [`ClientError::Identity`] if the certificates or key cannot be loaded, [`ClientError::Bind`] if the
    /// network endpoint cannot be created, `BadRequest` if `config` lists no metadata nodes.
    pub async fn open(config: &ClientConfig) -> Result<Self, ClientError> {
        if config.metadata.is_empty() {
            return Err(RpcError::new(ErrorCode::BadRequest, CHAIN_ONLY_CONFIG_MESSAGE).into());
        }

        let identity = Identity::load(&config.identity_dir)?;
        let endpoint = Endpoint::client(&identity)?;
        let members = Arc::new(Members::new(endpoint.clone(), &config.metadata));
        let is_metadata_node = identity.peer().role == Role::Metadata;
        let member_cache = (!is_metadata_node).then(|| Arc::new(MemberCache::load(config)));
        if let Some(cache) = &member_cache {
            members.learn(&cache.members());
        }

        let renewal = Renewal {
            folder: config.identity_dir.clone(),
            by: RenewBy::Members(members.clone()),
        };
        // A metadata node renews its certificate itself.
        let renews = !is_metadata_node;
        if renews && identity.peer().is_due(wmall_base::clock::now_ms()) {
            let trying = try_renew_certificate(&renewal, &endpoint);
            if tokio::time::timeout(RENEWAL_TIMEOUT, trying).await.is_err() {
                tracing::warn!(
                    name: "the_certificate_is_due_for_renewal_and_was_not_renewed_in_time",
                    "the certificate is due for renewal, and the renewal timed out"
                );
            }
        }

        let renewal = renews.then(|| renewal.run(endpoint.clone(), |_| {}));
        let renewal = wmall_tasks::spawn(async {
            if let Some(renewal) = renewal {
                renewal.await
            }
        });

        let running = Arc::new(RunningClock::new());
        let ticker = wmall_tasks::spawn({
            let running = running.clone();
            async move { running.keep_ticking().await }
        });

        let inner = Arc::new(ClientInner {
            queues: BatchQueues::new(),
            tasks: Arc::new([renewal, ticker].map(AbortOnDropHandle::new)),
            acting_for: None,
            grants: ReadGrants::new(identity.peer().role),
            running_clock: running,
            direct_shards: DirectShardPolicy::new(identity.peer().role).into(),
            upload_windows: Arc::default(),
            download_windows: Arc::default(),
            endpoint,
            members,
            member_cache,
            map: Arc::new(TopologyCache::new()),
            timeout: Duration::from_millis(config.timeout_ms),
            wait: Mutex::default(),
            buckets: BucketCache::default(),
            quotas: Default::default(),
            abandoned: Default::default(),
            identity_dir: config.identity_dir.clone(),
        });
        Ok(Self { inner })
    }

    /// Returns a client with the rights of an access key, or of an anonymous caller. It shares this client's
    /// connections, and works only with a gateway's certificate.
    pub fn acting_for(&self, key: Option<KeyId>) -> Self {
        let ClientInner {
            endpoint,
            members,
            map,
            running_clock: running,
            tasks,
            timeout,
            ..
        } = &*self.inner;
        let inner = ClientInner {
            endpoint: endpoint.clone(),
            members: members.clone(),
            member_cache: self.inner.member_cache.clone(),
            map: map.clone(),
            running_clock: running.clone(),
            direct_shards: self.inner.direct_shards.clone(),
            upload_windows: self.inner.upload_windows.clone(),
            download_windows: self.inner.download_windows.clone(),
            tasks: tasks.clone(),
            acting_for: Some(key),
            grants: self.inner.grants.clone_with_empty_cache(),
            timeout: *timeout,
            queues: BatchQueues::new(),
            wait: Mutex::default(),
            buckets: BucketCache::default(),
            quotas: Default::default(),
            abandoned: Default::default(),
            identity_dir: self.inner.identity_dir.clone(),
        };
        Self {
            inner: Arc::new(inner),
        }
    }

    /// Closes the connections of this client and all its clones. Calls in progress fail.
    pub async fn close(&self) {
        self.inner.tasks[0].abort();
        self.inner.endpoint.close().await;
    }

    /// Returns the cached cluster map, which may be stale. After [`Client::open`] it is empty until first
    /// fetched.
    pub fn topology(&self) -> Arc<Topology> {
        self.inner.map.topology()
    }

    /// Fetches a cluster map that includes every change acknowledged before this call.
    ///
    /// # Errors
    ///
    /// `NoQuorum` if the metadata nodes have no leader, `Busy` if the leader keeps changing.
    pub async fn current_topology(&self) -> Result<Arc<Topology>, ClientError> {
        self.inner.refresh_from_leader().await?;
        Ok(self.topology())
    }
}

impl ClientInner {
    /// Adds the authorisation wrappers that a request needs. If this client is a gateway acting for
    /// a caller, a request that depends on the caller's scopes is wrapped in `ActFor`. If the
    /// cluster enforces read grants, a file lookup is wrapped in `Granting`, so that its response
    /// includes them.
    pub(crate) fn wrap_for_authorisation<'a>(&self, request: &'a Request) -> Cow<'a, Request> {
        let wants_grants = self.grants.should_request_grants_with(request);
        let inner = match (self.acting_for, request) {
            (Some(key), _) if !Role::Gateway.may_call(request.kind()) => MetadataRequest::ActFor {
                key,
                request: wmall_proto::codec::encode(request),
            },
            (_, Request::Metadata(request)) if wants_grants => request.clone(),
            _ => return Cow::Borrowed(request),
        };

        Cow::Owned(if wants_grants {
            Request::Granting(inner)
        } else {
            inner.into()
        })
    }

    /// Sorts the healthy slots at the front of `slots` by distance. The remaining slots keep their
    /// order.
    pub(crate) async fn nearest_first(&self, mut slots: Vec<SlotTarget>) -> Vec<SlotTarget> {
        let is_usable =
            |slot: &&SlotTarget| !(slot.is_unresponsive || slot.slow || slot.is_move_destination);
        let rest = slots.split_off(slots.iter().take_while(is_usable).count());
        let mut slots = self
            .endpoint
            .nearest_first(slots, |slot| &slot.target)
            .await;
        slots.extend(rest);
        slots
    }

    fn lock_wait(&self) -> MutexGuard<'_, Option<MetadataWait>> {
        self.wait.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns when the current wait for the metadata nodes times out. Starts a wait if there is none.
    pub(crate) fn deadline(&self) -> Instant {
        let mut waiting = self.lock_wait();
        let wait = waiting
            .filter(|wait| !wait.is_too_old_to_share())
            .unwrap_or_else(|| MetadataWait::starting_at(Instant::now()));
        *waiting = Some(MetadataWait::starting_at(wait.since));
        wait.since + self.timeout
    }

    /// Sends a request to the leader, retrying until the deadline.
    pub(crate) async fn call_leader(&self, request: MetadataRequest) -> Result<Response, RpcError> {
        let request = Request::from(request);
        let ends_wait = MetadataWaitGuard(self);
        let answer = loop {
            let begun = self.running_clock.now();
            let answer = self
                .members
                .call_until(&self.wrap_for_authorisation(&request), self.deadline())
                .await;

            // If this process was suspended, the failure says nothing about the nodes, so retry. Every
            // request is safe to repeat.
            let failed = answer.as_ref().is_err_and(|e| e.code.is_transient());
            if !failed || self.running_clock.suspended_since(begun).is_none() {
                break answer;
            }
            *self.lock_wait() = None;
        };

        // After fetching the cluster map, keep the timeout running for the request that follows.
        // Any metadata node can serve the map, so the response does not show that there is a
        // leader. Any other response, or an error, resets the timeout.
        let is_map = matches!(
            request,
            Request::Metadata(MetadataRequest::GetTopology { .. })
        );
        let map_at = (answer.is_ok() && is_map).then(Instant::now);
        let continued = self
            .lock_wait()
            .filter(|_| map_at.is_some())
            .map(|wait| MetadataWait { map_at, ..wait });
        drop(ends_wait);
        *self.lock_wait() = continued;

        if let Ok(Response::Status(status)) = &answer {
            self.map.set_feature_level(status.feature_level);
        }
        self.grants.extract_and_cache_grants(answer?)
    }

    /// Sends a command to the leader, retrying until the deadline. All attempts share one request id, so a
    /// command whose response was lost returns the same response again. The id carries the cluster's time,
    /// which is refreshed first if the last reading is old.
    pub(crate) async fn send_command(
        self: &Arc<Self>,
        request: impl FnOnce(RequestId) -> MetadataRequest,
    ) -> Result<Response, RpcError> {
        let mut request = Request::from(request(self.new_request_id().await?));
        match self.send_command_with_fixed_id(&request).await {
            // The timestamp in the request id was too old, because the cluster's time was read from
            // a lagging metadata node. No attempt can have taken effect, so retrying with a new id
            // is safe.
            Err(Refused {
                error,
                may_have_effect: false,
            }) if error.code == ErrorCode::RequestExpired => {
                set_request_id(&mut request, self.new_request_id().await?);
                self.send_command_with_fixed_id(&request).await
            }
            answer => answer,
        }
        .map_err(|refused| refused.error)
    }

    /// Refreshes the reading of the cluster's clock in the background before it gets too old, so
    /// that the next command does not have to wait for a refresh.
    pub(crate) fn refresh_clock_in_background(self: &Arc<Self>) {
        if self.map.claim_clock_refresh(MAX_CLOCK_READING_AGE / 2) {
            let this = self.clone();
            wmall_tasks::spawn(async move {
                let request = MetadataRequest::GetTopology {
                    known: this.map.topology().version,
                }
                .into();
                if let Ok(Response::Topology(reply)) =
                    this.members.call_once(&request, this.timeout).await
                {
                    let _ = this.apply_map(reply);
                }
            });
        }
    }

    async fn new_request_id(&self) -> Result<RequestId, RpcError> {
        if !self.map.has_clock_reading_within(MAX_CLOCK_READING_AGE) {
            // The refresh and the command share one timeout. If the refresh fails, the command would fail
            // too.
            self.refresh_map().await?;
        }
        Ok(RequestId::new(
            self.map.now_ms(),
            wmall_base::random::bytes(),
        ))
    }

    async fn send_command_with_fixed_id(
        self: &Arc<Self>,
        request: &Request,
    ) -> Result<Response, Refused> {
        let deadline = self.deadline().min(Instant::now() + MAX_COMMAND_RETRY_TIME);
        let _ends_wait = MetadataWaitGuard(self);
        self.write_with_deadline(request, deadline)
            .await
            .inspect_err(|Refused { error, .. }| {
                // Discard the estimate of the cluster's time. It falls behind if this machine
                // sleeps, because that stops the monotonic clock.
                if error.code == ErrorCode::RequestExpired {
                    self.map.discard_clock_reading();
                }
            })
    }

    /// Performs a linearizable read, which sees every write acknowledged before it.
    pub(crate) async fn read(&self, query: Query) -> Result<QueryReply, RpcError> {
        match self
            .call_leader(MetadataRequest::Read {
                linearizable: true,
                query,
            })
            .await?
        {
            Response::Read(reply) => Ok(reply),
            _ => Err(unexpected_response()),
        }
    }

    /// Reads possibly stale state from any member. Use only for data that is verified afterwards.
    pub(crate) async fn read_stale(&self, query: Query) -> Result<QueryReply, RpcError> {
        let request = MetadataRequest::Read {
            linearizable: false,
            query,
        }
        .into();

        let left = self.deadline().saturating_duration_since(Instant::now());
        let _ends_wait = MetadataWaitGuard(self);
        match self.grants.extract_and_cache_grants(
            self.members
                .call_any(&self.wrap_for_authorisation(&request), left)
                .await?,
        )? {
            Response::Read(reply) => Ok(reply),
            _ => Err(unexpected_response()),
        }
    }

    pub(crate) async fn supports_versions(&self) -> Result<bool, RpcError> {
        // A newly started cluster will get the newest level, which supports versions.
        Ok(self.has_feature_level(VERSIONS).await?.unwrap_or(true))
    }

    /// Returns whether the cluster has reached a feature level, or `None` if it is too new to have a level.
    pub(crate) async fn has_feature_level(&self, level: u32) -> Result<Option<bool>, RpcError> {
        if self.map.has_feature_level(level).is_none() {
            Box::pin(self.call_leader(MetadataRequest::Status)).await?;
        }
        Ok(self.map.has_feature_level(level))
    }

    /// Fetches the cluster map if none is cached.
    pub(crate) async fn ensure_map(&self) -> Result<(), RpcError> {
        if self.map.topology().version == 0 {
            self.refresh_map().await
        } else {
            Ok(())
        }
    }

    /// Fetches the cluster map and the cluster's time, unless both are cached. No member reports the time during an election,
    /// and the local clock is no substitute: after an outage, the cluster's clock may be hours behind.
    pub(crate) async fn ensure_map_and_time(&self) -> Result<(), RpcError> {
        self.ensure_map().await?;
        if self.map.has_clock_reading_within(Duration::MAX) {
            Ok(())
        } else {
            Box::pin(self.refresh_from_leader()).await
        }
    }

    /// Fetches a cluster map that includes every acknowledged change. Only such a map proves that a pool does
    /// not exist.
    pub(crate) async fn refresh_from_leader(&self) -> Result<(), RpcError> {
        // Any metadata node can serve the map, so first request `Status`, which only the leader
        // serves, and only after applying all committed entries. The map request then goes to the
        // node that responded last. That is the leader, unless a concurrent call or an election
        // intervenes, in which case the loop retries.
        for _ in 0..MAX_MAP_FETCH_ATTEMPTS {
            self.call_leader(MetadataRequest::Status).await?;
            if self.read_map().await? {
                return Ok(());
            }
        }
        Err(RpcError::new(ErrorCode::Busy, "the metadata leader keeps changing").hint("try again"))
    }

    /// Refreshes the cluster map if it lacks `pool`. The cached map may predate a pool that a bucket or file
    /// refers to.
    pub(crate) async fn ensure_pool(&self, pool: PoolId) -> Result<(), RpcError> {
        let is_missing = || !self.map.topology().pools.contains_key(&pool);
        if is_missing() {
            self.refresh_map().await?;
        }
        if is_missing() {
            self.refresh_from_leader().await
        } else {
            Ok(())
        }
    }

    /// Fetches the cluster map if it has changed. Any member may respond, even a lagging one. The leader also
    /// reports which nodes are unresponsive.
    pub(crate) async fn refresh_map(&self) -> Result<(), RpcError> {
        self.read_map().await.map(drop)
    }

    /// Refreshes the cluster map before a chunk is retried. Asks the leader if the cluster spans
    /// sites, because the nearest member may be partitioned from the others.
    pub(crate) async fn refresh_for_retry(&self) {
        let _ = if self.is_wide_area() {
            self.refresh_from_leader().await
        } else {
            self.refresh_map().await
        };
    }

    pub(crate) fn is_wide_area(&self) -> bool {
        !self.endpoint.allowance(&self.members.targets()).is_zero()
    }

    /// Fetches the cluster map, and returns whether the response came from the leader.
    async fn read_map(&self) -> Result<bool, RpcError> {
        let known = self.map.topology().version;
        match self
            .call_leader(MetadataRequest::GetTopology { known })
            .await?
        {
            Response::Topology(reply) => self.apply_map(reply),
            _ => Err(unexpected_response()),
        }
    }

    fn apply_map(&self, reply: TopologyReply) -> Result<bool, RpcError> {
        let is_from_leader = reply.suspects.is_some();
        self.map.update(reply)?;

        let topology = self.map.topology();
        self.endpoint.set_revoked(&topology.revoked);
        self.members.learn(&topology.members);
        let cache = self.member_cache.as_ref();
        if !cache.is_some_and(|cache| cache.update(&topology.members)) {
            self.members.compare_seeds(&topology.members);
        }
        Ok(is_from_leader)
    }

    /// Finds a pool by name or scheme. If neither is given, returns the oldest pool.
    pub(crate) async fn find_pool(
        &self,
        name: Option<&PoolName>,
        scheme: Option<Scheme>,
    ) -> Result<Pool, RpcError> {
        if let Ok(Some(pool)) = choose_pool(&self.map.topology(), name, scheme) {
            return Ok(pool);
        }

        self.refresh_from_leader().await?;
        choose_pool(&self.map.topology(), name, scheme)?.ok_or_else(|| match (name, scheme) {
            (Some(name), _) => RpcError::not_found(format!("pool named {name}"))
                .hint("list the pools with `wmall pool ls`"),
            (None, Some(scheme)) => {
                let name = scheme.to_string().replace([':', '+'], "-");
                RpcError::not_found(format!("pool with the scheme {scheme}")).hint(format!(
                    "create one with `wmall pool create {name} --scheme {scheme}`"
                ))
            }
            (None, None) => RpcError::not_found("pool yet")
                .hint("create one with `wmall pool create 3x --scheme 3x`"),
        })
    }
}

/// Makes one attempt to renew a certificate that is due. Failure is only logged, because the certificate is
/// still valid for a while.
async fn try_renew_certificate(renewal: &Renewal, endpoint: &Endpoint) {
    match renewal.renew().await {
        Ok(identity) => {
            if let Err(error) = endpoint.renew(&identity) {
                tracing::warn!(
                    name: "the_new_certificate_can_t_be_shown",
                    %error,
                    "cannot switch to the renewed certificate"
                );
            }
        }
        Err(error) => {
            tracing::warn!(%error, "the certificate is due for renewal and could not be renewed")
        }
    }
}

/// Returns the pool that matches `name` and `scheme`, or the oldest pool if neither is given.
fn choose_pool(
    topology: &Topology,
    name: Option<&PoolName>,
    scheme: Option<Scheme>,
) -> Result<Option<Pool>, RpcError> {
    let fits = |pool: &&Pool| {
        name.is_none_or(|name| pool.name == *name)
            && scheme.is_none_or(|scheme| pool.scheme == scheme)
    };
    let mut pools = topology.pools.values().map(|t| &t.pool).filter(fits);

    match (pools.next(), pools.next()) {
        (None, _) => Ok(None),
        (Some(only), None) => Ok(Some(only.clone())),
        (Some(first), Some(_)) if name.is_none() && scheme.is_none() => Ok(Some(first.clone())),
        (Some(_), Some(_)) => {
            let which = scheme.map_or(String::new(), |scheme| format!(" with the scheme {scheme}"));
            Err(RpcError::new(
                ErrorCode::BadRequest,
                format!("there are several pools{which}"),
            )
            .hint("choose one with --pool; list them with `wmall pool ls`"))
        }
    }
}

pub(crate) fn versions_unsupported() -> RpcError {
    RpcError::new(
        ErrorCode::Unsupported,
        format!("this needs feature level {VERSIONS}"),
    )
    .hint("upgrade every process to the new release, then run `wmall upgrade finalize`")
}

pub(crate) fn unexpected_response() -> RpcError {
    RpcError::internal("the response type does not match the request")
}

/// Replaces a command's request id.
fn set_request_id(request: &mut Request, id: RequestId) {
    if let Request::Metadata(
        MetadataRequest::Commit { request, .. }
        | MetadataRequest::Store { request, .. }
        | MetadataRequest::StoreVersion { request, .. }
        | MetadataRequest::Name { request, .. }
        | MetadataRequest::Administer { request, .. },
    ) = request
    {
        *request = id;
    }
}
