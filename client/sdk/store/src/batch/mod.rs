//! Combines concurrent operations on small files into batches (`wmall_proto::rpc::batch`).
//!
//! A batch is only a first attempt. An item without a conclusive result continues as a single call, so retries,
//! failover and hedging exist in one place. Against a cluster without batches, every call is single.

mod metadata;
mod puts;
mod reads;

use std::sync::Arc;
use std::time::Duration;

use wmall_proto::rpc::MetadataRequest;

use crate::combiner::{Combiner, JoinOutcome, WaitingCaller};
use crate::store::ClientInner;

/// Timeout for asking whether the cluster accepts batches.
const BATCH_SUPPORT_PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to cache whether the cluster accepts batches. That can change with an upgrade, or with
/// a restore of older metadata.
const BATCH_SUPPORT_CACHE_TTL: Duration = Duration::from_secs(60);
/// How long batching stays off after an inconclusive probe.
const BATCH_SUPPORT_PROBE_RETRY_DELAY: Duration = Duration::from_secs(2);

impl ClientInner {
    /// Adds a call of `bytes` bytes to `queue`, unless the call should run alone. `send` sends the
    /// resulting batch.
    async fn join_batch<
        I: Send + 'static,
        O: Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    >(
        self: &Arc<Self>,
        queue: &Arc<Combiner<I, O>>,
        item: I,
        bytes: usize,
        send: impl FnOnce(Arc<Self>, Vec<(I, WaitingCaller<O>)>) -> F + Send + 'static,
    ) -> JoinOutcome<O> {
        if self.queues.cached_batch_support() == Some(false) {
            return JoinOutcome::Single { _in_flight: None };
        }

        let joined = queue.join(item, bytes, || {
            let store = self.clone();
            Box::new(move |calls| {
                Box::pin(async move {
                    if store.accepts_batches().await {
                        store
                            .queues
                            .progress
                            .clone()
                            .track(send(store, calls))
                            .await;
                    }
                })
            })
        });
        self.queues.progress.share(joined).await
    }

    /// Returns whether the cluster's feature level allows batches. Asks the leader if the last answer has expired.
    async fn accepts_batches(&self) -> bool {
        let _one_at_a_time = self.queues.probing.lock().await;
        if let Some(accepted) = self.queues.cached_batch_support() {
            return accepted;
        }

        let probe = MetadataRequest::Resolve(Vec::new()).into();
        let answer = self
            .members
            .open(
                &self.wrap_for_authorisation(&probe),
                BATCH_SUPPORT_PROBE_TIMEOUT,
            )
            .await;

        // An older release cannot decode the request, and answers `BadRequest`.
        let inconclusive = answer
            .as_ref()
            .is_err_and(|error| error.code.is_transient());
        self.queues.cache_batch_support(
            answer.is_ok(),
            if inconclusive {
                BATCH_SUPPORT_PROBE_RETRY_DELAY
            } else {
                BATCH_SUPPORT_CACHE_TTL
            },
        );
        answer.is_ok()
    }
}
