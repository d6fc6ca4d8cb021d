//! The connection to a cluster.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::task::JoinHandle;
use wmall_proto::clock::LONGEST_RETRY_MS;
use wmall_proto::pool::Bucket;
use wmall_proto::rpc::{MetadataRequest, Query, QueryReply, Request, Response};
use wmall_proto::{BucketName, ErrorCode, Pool, PoolId, PoolName, RequestId, RpcError, Scheme, Topology};
use wmall_transport::{Endpoint, Identity, Members, Refused, RenewBy, Renewal};

use crate::config::{CHAIN_ONLY, ClientConfig};
use crate::error::ClientError;
use crate::map::TopologyCache;
use crate::running::Running;

/// Buckets whose pool is remembered.
const MAX_BUCKETS: usize = 4096;

/// Tries to have the map from the leader.
const MAP_TRIES: usize = 5;

/// How long a command may be held up by the renewal of its certificate.
const RENEWAL: Duration = Duration::from_secs(2);

/// The cluster's clock is heard anew for a command if that was longer ago.
const HEARD_TIME: Duration = Duration::from_secs(5);

/// A command is repeated for no longer, whatever its user's timeout is: its answer is kept for so long.
const LONGEST_RETRY: Duration = Duration::from_millis(LONGEST_RETRY_MS);

/// Called with the bytes that are done, as they are.
pub type Progress = Arc<dyn Fn(u64) + Send + Sync>;

/// A question that is asked so soon after the map has come is the one that it was read for.
const AT_ONCE: Duration = Duration::from_secs(1);

/// A cluster, from the outside. Clones share the connections.
#[derive(Clone)]
pub struct Client {
    pub(crate) inner: Arc<ClientInner>,
}

pub(crate) struct ClientInner {
    pub(crate) endpoint: Endpoint,
    pub(crate) members: Arc<Members>,
    pub(crate) map: TopologyCache,
    /// Keeps the certificate valid, for those who stay connected.
    renewal: JoinHandle<()>,
    pub(crate) running: Arc<Running>,
    /// Looks at that clock.
    looking: JoinHandle<()>,
    timeout: Duration,
    /// The present wait for the metadata nodes; none if there is none.
    wait: Mutex<Option<Wait>>,
    buckets: Mutex<HashMap<BucketName, PoolId>>,
}

/// A wait for the metadata nodes. Reading the map and the question that it was read for share one timeout, so
/// that a command ends when its user said.
#[derive(Clone, Copy)]
struct Wait {
    since: Instant,
    /// When the map came, if the question has not followed yet.
    map_at: Option<Instant>,
}

impl Wait {
    fn since(since: Instant) -> Self {
        Self { since, map_at: None }
    }

    /// The question follows the map at once. One that comes later waits for its own sake.
    fn is_over(&self) -> bool {
        self.map_at.is_some_and(|at| at.elapsed() >= AT_ONCE)
    }
}

impl Client {
    /// Loads the identity, binds a socket and reads the map. Needs a tokio runtime around it.
    pub async fn connect(config: &ClientConfig) -> Result<Self, ClientError> {
        let begun = Instant::now();
        let store = Self::open(config).await?;
        *store.inner.waiting() = Some(Wait::since(begun));
        store.inner.refresh().await?;
        Ok(store)
    }

    /// As [`Client::connect`], for a cluster that may be away: the map is read by the first call that needs
    /// it. Each call fails after the configuration's timeout, or sooner if it is dropped sooner, and the next
    /// one begins anew.
    pub async fn open(config: &ClientConfig) -> Result<Self, ClientError> {
        if config.metadata.is_empty() {
            return Err(RpcError::new(ErrorCode::BadRequest, CHAIN_ONLY).into());
        }
        let identity = Identity::load(&config.identity_dir)?;
        let endpoint = Endpoint::client(&identity)?;
        let members = Arc::new(Members::new(endpoint.clone(), &config.metadata));
        let renewal = Renewal { folder: config.identity_dir.clone(), by: RenewBy::Members(members.clone()) };
        if identity.peer().is_due(wmall_base::clock::now_ms()) {
            let trying = renew(&renewal, &endpoint);
            if tokio::time::timeout(RENEWAL, trying).await.is_err() {
                tracing::warn!("the certificate is due for renewal, and the renewal timed out");
            }
        }
        let renewal = tokio::spawn(renewal.run(endpoint.clone(), |_| {}));
        let running = Arc::new(Running::new());
        let looking = tokio::spawn({
            let running = running.clone();
            async move { running.keep_looking().await }
        });
        let inner = ClientInner {
            renewal,
            running,
            looking,
            endpoint,
            members,
            map: TopologyCache::new(),
            timeout: Duration::from_millis(config.timeout_ms),
            wait: Mutex::default(),
            buckets: Mutex::default(),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Closes the connections; what is under way fails.
    pub async fn close(&self) {
        self.inner.renewal.abort();
        self.inner.endpoint.close().await;
    }

    /// The map of the cluster, as of the last answer.
    pub fn topology(&self) -> Arc<Topology> {
        self.inner.map.topology()
    }

    /// The map with every change that was acknowledged before this call. It takes a leader.
    pub async fn current_topology(&self) -> Result<Arc<Topology>, ClientError> {
        self.inner.refresh_from_leader().await?;
        Ok(self.topology())
    }
}

impl Drop for ClientInner {
    fn drop(&mut self) {
        self.renewal.abort();
        self.looking.abort();
    }
}

impl ClientInner {
    fn waiting(&self) -> MutexGuard<'_, Option<Wait>> {
        self.wait.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn deadline(&self) -> Instant {
        let mut waiting = self.waiting();
        let wait = waiting.filter(|wait| !wait.is_over()).unwrap_or_else(|| Wait::since(Instant::now()));
        *waiting = Some(Wait::since(wait.since));
        wait.since + self.timeout
    }

    /// Asks the leader, again and again until the deadline.
    pub(crate) async fn ask(&self, request: MetadataRequest) -> Result<Response, RpcError> {
        let request = Request::from(request);
        let answer = loop {
            let begun = self.running.now();
            let answer = self.members.call_until(&request, self.deadline()).await;
            // A process that was stopped has seen no member fail. Every request may come twice.
            let failed = answer.as_ref().is_err_and(|e| e.code.is_transient());
            if !failed || self.running.stopped_since(begun).is_none() {
                break answer;
            }
            *self.waiting() = None;
        };
        // The map comes from any member and so tells nothing of the leader: what it cost counts. Any other
        // answer, and giving up, end the wait.
        let is_map = matches!(request, Request::Metadata(MetadataRequest::GetTopology { .. }));
        let map_at = (answer.is_ok() && is_map).then(Instant::now);
        let mut waiting = self.waiting();
        *waiting = waiting.filter(|_| map_at.is_some()).map(|wait| Wait { map_at, ..wait });
        drop(waiting);
        answer
    }

    /// Has the leader carry out a command, again and again until the deadline, all tries under one id: a
    /// command that took effect unseen answers the same again. The id is born by the cluster's clock, which
    /// is heard anew where that is a while ago.
    pub(crate) async fn command(
        &self,
        request: impl FnOnce(RequestId) -> MetadataRequest,
    ) -> Result<Response, RpcError> {
        let mut request = Request::from(request(self.new_request().await?));
        match self.command_once(&request).await {
            // The clock was heard of a member that is behind. The command was not tried before.
            Err(Refused { error, may_have_effect: false }) if error.code == ErrorCode::RequestExpired => {
                renumber(&mut request, self.new_request().await?);
                self.command_once(&request).await
            }
            answer => answer,
        }
        .map_err(|refused| refused.error)
    }

    async fn new_request(&self) -> Result<RequestId, RpcError> {
        if !self.map.has_heard_time_within(HEARD_TIME) {
            // Both share one timeout; without an answer to this one the command would have none either.
            self.refresh().await?;
        }
        Ok(RequestId::new(self.map.now_ms(), wmall_base::random::bytes()))
    }

    async fn command_once(&self, request: &Request) -> Result<Response, Refused> {
        let deadline = self.deadline().min(Instant::now() + LONGEST_RETRY);
        let answer = self.members.try_until(request, deadline).await;
        *self.waiting() = None;
        answer.inspect_err(|Refused { error, .. }| {
            // This machine may have slept, and its monotonic clock with it.
            if error.code == ErrorCode::RequestExpired {
                self.map.forget_time();
            }
        })
    }

    /// A read that includes every write acknowledged before it.
    pub(crate) async fn read(&self, query: Query) -> Result<QueryReply, RpcError> {
        match self.ask(MetadataRequest::Read { linearizable: true, query }).await? {
            Response::Read(reply) => Ok(reply),
            _ => Err(unexpected()),
        }
    }

    /// A read that any member may answer from what it has; for what proves itself.
    pub(crate) async fn read_stale(&self, query: Query) -> Result<QueryReply, RpcError> {
        let request = MetadataRequest::Read { linearizable: false, query }.into();
        let left = self.deadline().saturating_duration_since(Instant::now());
        let answer = self.members.call_any(&request, left).await;
        *self.waiting() = None;
        match answer? {
            Response::Read(reply) => Ok(reply),
            _ => Err(unexpected()),
        }
    }

    /// Reads the map if it was never read.
    pub(crate) async fn need_map(&self) -> Result<(), RpcError> {
        if self.map.topology().version == 0 { self.refresh().await } else { Ok(()) }
    }

    /// Reads a map that has every change acknowledged before. Only such a map proves that a pool is missing.
    pub(crate) async fn refresh_from_leader(&self) -> Result<(), RpcError> {
        // The leader alone tells the status, once it has applied all that is committed. The next call goes to
        // the member that answered last: that one, unless another call or an election comes between.
        for _ in 0..MAP_TRIES {
            self.ask(MetadataRequest::Status).await?;
            if self.read_map().await? {
                return Ok(());
            }
        }
        Err(RpcError::new(ErrorCode::Busy, "the metadata leader keeps changing").hint("try again"))
    }

    /// Has a pool in the map that a bucket or a file names: the map may be older than the pool.
    pub(crate) async fn need_pool(&self, pool: PoolId) -> Result<(), RpcError> {
        let is_missing = || !self.map.topology().pools.contains_key(&pool);
        if is_missing() {
            self.refresh().await?;
        }
        if is_missing() { self.refresh_from_leader().await } else { Ok(()) }
    }

    /// Reads the map again, if it has changed. Any member answers, also one that is behind. The leader also
    /// says which nodes are silent.
    pub(crate) async fn refresh(&self) -> Result<(), RpcError> {
        self.read_map().await.map(drop)
    }

    /// Returns true if the leader has answered.
    async fn read_map(&self) -> Result<bool, RpcError> {
        let known = self.map.topology().version;
        match self.ask(MetadataRequest::GetTopology { known }).await? {
            Response::Topology(reply) => {
                let is_of_leader = reply.suspects.is_some();
                self.map.update(reply)?;
                let topology = self.map.topology();
                self.endpoint.set_revoked(&topology.revoked);
                self.members.learn(&topology.members);
                self.members.compare_seeds(&topology.members);
                Ok(is_of_leader)
            }
            _ => Err(unexpected()),
        }
    }

    /// The pool that was asked for by name or scheme, or the one that was made first.
    pub(crate) async fn pool(
        &self,
        name: Option<&PoolName>,
        scheme: Option<Scheme>,
    ) -> Result<Pool, RpcError> {
        if let Ok(Some(pool)) = choose_pool(&self.map.topology(), name, scheme) {
            return Ok(pool);
        }
        self.refresh_from_leader().await?;
        choose_pool(&self.map.topology(), name, scheme)?.ok_or_else(|| match (name, scheme) {
            (Some(name), _) => {
                RpcError::not_found(format!("pool named {name}")).hint("list the pools with `wmall pool ls`")
            }
            (None, Some(scheme)) => {
                let name = scheme.to_string().replace([':', '+'], "-");
                RpcError::not_found(format!("pool with the scheme {scheme}"))
                    .hint(format!("create one with `wmall pool create {name} --scheme {scheme}`"))
            }
            (None, None) => {
                RpcError::not_found("pool yet").hint("create one with `wmall pool create 3x --scheme 3x`")
            }
        })
    }

    /// The pool of a bucket, which stays the same as long as the bucket does.
    pub(crate) async fn bucket_pool(&self, name: &BucketName) -> Result<PoolId, RpcError> {
        let known = self.buckets.lock().unwrap_or_else(PoisonError::into_inner).get(name).copied();
        if let Some(pool) = known {
            return Ok(pool);
        }
        let QueryReply::Bucket(Bucket { pool, .. }) = self.read(Query::Bucket(name.clone())).await? else {
            return Err(unexpected());
        };
        self.need_pool(pool).await?;
        let mut buckets = self.buckets.lock().unwrap_or_else(PoisonError::into_inner);
        if buckets.len() >= MAX_BUCKETS {
            buckets.clear();
        }
        buckets.insert(name.clone(), pool);
        Ok(pool)
    }

    pub(crate) fn forget_bucket(&self, name: &BucketName) {
        self.buckets.lock().unwrap_or_else(PoisonError::into_inner).remove(name);
    }
}

/// Tries once to renew a certificate that is due, and still good for a while: the caller should not wait for
/// long.
async fn renew(renewal: &Renewal, endpoint: &Endpoint) {
    match renewal.renew().await {
        Ok(identity) => {
            if let Err(error) = endpoint.renew(&identity) {
                tracing::warn!(%error, "cannot switch to the renewed certificate");
            }
        }
        Err(error) => tracing::warn!(%error, "the certificate is due for renewal and could not be renewed"),
    }
}

/// The pool that fits. Where nothing is asked of it, the one that was made first.
fn choose_pool(
    topology: &Topology,
    name: Option<&PoolName>,
    scheme: Option<Scheme>,
) -> Result<Option<Pool>, RpcError> {
    let fits = |pool: &&Pool| {
        name.is_none_or(|name| pool.name == *name) && scheme.is_none_or(|scheme| pool.scheme == scheme)
    };
    let mut pools = topology.pools.values().map(|t| &t.pool).filter(fits);
    match (pools.next(), pools.next()) {
        (None, _) => Ok(None),
        (Some(only), None) => Ok(Some(only.clone())),
        (Some(first), Some(_)) if name.is_none() && scheme.is_none() => Ok(Some(first.clone())),
        (Some(_), Some(_)) => {
            let which = scheme.map_or(String::new(), |scheme| format!(" with the scheme {scheme}"));
            Err(RpcError::new(ErrorCode::BadRequest, format!("there are several pools{which}"))
                .hint("choose one with --pool; list them with `wmall pool ls`"))
        }
    }
}

pub(crate) fn unexpected() -> RpcError {
    RpcError::internal("the response type does not match the request")
}

/// Gives a command another id.
fn renumber(request: &mut Request, id: RequestId) {
    if let Request::Metadata(
        MetadataRequest::Commit { request, .. }
        | MetadataRequest::Name { request, .. }
        | MetadataRequest::Administer { request, .. },
    ) = request
    {
        *request = id;
    }
}
