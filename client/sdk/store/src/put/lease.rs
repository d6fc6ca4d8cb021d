//! Keeps the [lease](wmall_proto::lease) of a long upload alive, and ends it if the upload fails.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio_util::task::AbortOnDropHandle;
use wmall_proto::lease::{EXTEND_AFTER_MS, EXTEND_EVERY_MS, LeaseChange};
use wmall_proto::rpc::{MetadataRequest, Request, Response};
use wmall_proto::{BucketName, ErrorCode, RpcError, UploadId};

use super::PutOptions;
use crate::error::ClientError;
use crate::store::ClientInner;

const EXTEND_AFTER: Duration = Duration::from_millis(EXTEND_AFTER_MS);
const EXTEND_EVERY: Duration = Duration::from_millis(EXTEND_EVERY_MS);
const EXTEND_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a failed upload waits for its lease to end. Otherwise the lease runs out by itself.
const END_TIMEOUT: Duration = Duration::from_secs(2);
/// If the estimate of the cluster clock is further behind this machine's clock, it may be stale, as after a
/// suspend. An upload then takes no lease, which could have ended already.
const MAX_CLOCK_LAG_MS: u64 = 10_000;

/// What is needed to change one upload's lease.
#[derive(Clone)]
struct LeaseHolder {
    store: Arc<ClientInner>,
    upload: UploadId,
    bucket: Option<BucketName>,
}

impl LeaseHolder {
    async fn change(&self, change: LeaseChange, timeout: Duration) -> Result<Response, RpcError> {
        let request = MetadataRequest::ChangeLease(self.upload, self.bucket.clone(), change);
        let request = Request::from(request);
        let request = self.store.wrap_for_authorisation(&request);

        let calling = self
            .store
            .members
            .call_until(&request, Instant::now() + timeout);
        calling.await
    }

    /// Renews the lease until the task is aborted. Sends `RecordProgress` if `sent_bytes` has grown since the previous
    /// renewal, and `idle` otherwise.
    async fn keep_alive(self, idle: LeaseChange, sent_bytes: Arc<AtomicU64>) {
        let mut pause = EXTEND_AFTER;
        let mut reported_bytes = None;
        loop {
            tokio::time::sleep(pause).await;
            let sent = sent_bytes.load(Ordering::Relaxed);
            let change = match reported_bytes {
                Some(reported) if reported != sent => LeaseChange::RecordProgress,
                _ => idle,
            };

            pause = match Box::pin(self.change(change, EXTEND_TIMEOUT)).await {
                Ok(Response::LeaseChanged(interval_ms)) => {
                    reported_bytes = Some(sent);
                    Duration::from_millis(interval_ms)
                }
                Err(error) if error.code.is_transient() => EXTEND_AFTER,
                // A cluster without leases may be upgraded, and the commit reports any other error.
                Ok(_) | Err(_) => EXTEND_EVERY,
            };
        }
    }

    async fn end(self) {
        let _ = self.change(LeaseChange::End, END_TIMEOUT).await;
    }
}

/// The id and the lease of an upload. Dropping it aborts the upload, unless the upload is resumable.
pub(super) struct Lease {
    holder: LeaseHolder,
    begun: Instant,
    sent_bytes: Arc<AtomicU64>,
    /// Whether the uploaded data is still wanted: by a commit, or by a process that resumes the upload.
    is_wanted: bool,
    keeper: Option<AbortOnDropHandle<()>>,
}

impl Lease {
    /// Starts an upload. The pieces of a resumable upload stay until the upload fence if it is interrupted.
    pub(super) fn start(
        store: &Arc<ClientInner>,
        options: &PutOptions,
        is_resumable: bool,
    ) -> Result<Self, RpcError> {
        store.abandoned.check(|| {
            let topology = store.map.topology();
            let sizes = topology.disks.values().map(|disk| disk.max_bytes);
            sizes.fold(0, u64::saturating_add)
        })?;

        store.refresh_clock_in_background();
        let now_ms = store.map.now_ms();
        let upload = match wmall_base::clock::now_ms() <= now_ms.saturating_add(MAX_CLOCK_LAG_MS) {
            true => UploadId::leased(now_ms, wmall_base::random::bytes()),
            false => UploadId::new(now_ms, wmall_base::random::bytes()),
        };

        let holder = LeaseHolder {
            store: store.clone(),
            upload,
            bucket: options.object.as_ref().map(|(bucket, _)| bucket.clone()),
        };
        let change = match is_resumable {
            true => LeaseChange::KeepForResuming,
            false => LeaseChange::Extend,
        };
        let sent_bytes = Arc::<AtomicU64>::default();
        let keep_alive = || {
            let keeping = holder.clone().keep_alive(change, sent_bytes.clone());
            AbortOnDropHandle::new(wmall_tasks::spawn(keeping))
        };

        Ok(Self {
            keeper: upload.is_leased().then(keep_alive),
            holder,
            begun: Instant::now(),
            sent_bytes,
            is_wanted: is_resumable,
        })
    }

    pub(super) fn upload(&self) -> UploadId {
        self.holder.upload
    }

    /// Returns the counter to which the upload adds the bytes that it sends.
    pub(super) fn sent_bytes(&self) -> Arc<AtomicU64> {
        self.sent_bytes.clone()
    }

    /// Stops extending the lease. Returns the request that ends it, if it may have been extended.
    fn give_up(&mut self) -> Option<impl Future<Output = ()> + use<>> {
        let store = &self.holder.store;
        let sent = self.sent_bytes.swap(0, Ordering::Relaxed);
        if sent > 0 && store.acting_for.is_some() {
            store.abandoned.add(sent);
        }

        drop(self.keeper.take()?);
        (self.begun.elapsed() >= EXTEND_AFTER).then(|| self.holder.clone().end())
    }

    /// Passes on the upload's result. Waits for the lease to end if the data is no longer wanted, because the
    /// process may exit next.
    pub(super) async fn conclude<T>(
        mut self,
        result: Result<T, ClientError>,
    ) -> Result<T, ClientError> {
        self.is_wanted = match &result {
            Ok(_) => true,
            Err(error) => self.is_wanted && is_interruption(error),
        };

        if !self.is_wanted
            && let Some(ending) = self.give_up()
        {
            Box::pin(ending).await;
        }
        result
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if !self.is_wanted
            && let Some(ending) = self.give_up()
            && tokio::runtime::Handle::try_current().is_ok()
        {
            wmall_tasks::spawn(ending);
        }
    }
}

/// Returns whether the same upload may succeed later, as opposed to having been rejected.
fn is_interruption(error: &ClientError) -> bool {
    let code = error.code();
    matches!(error, ClientError::Local { .. })
        || code.is_transient()
        || code == ErrorCode::TooFewReceipts
}
