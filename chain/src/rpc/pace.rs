//! Limits and counts RPC calls, so that one client cannot exhaust the CPU or memory. Calls above a
//! connection's rate limit are delayed. Calls that exceed the memory budget are rejected.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use jsonrpsee::server::MethodResponse;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use wmall_transport::Reservation;

use super::counted::RpcCallMetrics;
use super::unread::{OVER_BUDGET_MESSAGE, ResponseBudgetOwner, UnreadResponses};
use crate::workers::WorkerQuota;

/// Rate limit of one connection: the sustained rate in calls per second, and the burst size in calls.
const MAX_CALLS_PER_SECOND: u32 = 2_000;
const MAX_BURST_CALLS: u32 = 2_000;
/// Memory budgets for requests in flight, in KiB: per connection, and for all connections. Each call counts
/// as at least 1 KiB.
const CONNECTION_BUDGET_KIB: usize = 32 << 10;
const GLOBAL_BUDGET_KIB: usize = 256 << 10;
/// Methods whose responses can be far larger than their requests. Few of them run concurrently.
const LARGE_RESPONSE_METHODS: [&str; 12] = [
    "chain_holders",
    "chain_activity",
    "chain_genesis",
    "chain_query",
    "chain_history",
    "chain_blocks",
    "chain_blockProof",
    "chain_orderProof",
    "chain_accountProof",
    "chain_accountPage",
    "chain_report",
    "chain_discover",
];
/// Name of the method that submits transactions. Once it has run, its response is sent even if the
/// response budget is exhausted, because the client must learn which transactions were accepted.
const SUBMIT_METHOD: &str = "chain_submit";
/// Maximum number of concurrent `chain_submit` calls on one connection.
const MAX_CONCURRENT_SUBMITS: usize = 16;
/// Responses up to this many bytes are sent even if the memory budget for unread responses is
/// exhausted.
const MAX_ALWAYS_SENT_RESPONSE_BYTES: usize = 1 << 10;

/// The memory budget for requests in flight, shared by all connections.
#[derive(Clone)]
pub(super) struct RequestBudget(Arc<Semaphore>);

impl RequestBudget {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(GLOBAL_BUDGET_KIB)))
    }
}

/// The rate limiter and the budgets of one connection.
pub(super) struct CallLimiter {
    /// State of the rate limiter. Each call moves this time forward by `1 / MAX_CALLS_PER_SECOND`
    /// seconds. Calls are delayed once it is more than `MAX_BURST_CALLS` such steps ahead of the
    /// present.
    busy_until: Mutex<Instant>,
    connection_budget: Arc<Semaphore>,
    global_budget: RequestBudget,
    share: WorkerQuota,
    calls: Arc<RpcCallMetrics>,
    unread: Arc<UnreadResponses>,
    submitting: Arc<Semaphore>,
}

impl CallLimiter {
    pub(super) fn new(
        all: &RequestBudget,
        calls: Arc<RpcCallMetrics>,
        unread: Arc<UnreadResponses>,
    ) -> Self {
        let busy_until = Mutex::new(Instant::now());
        let share = WorkerQuota::new_for_client();
        let [own, submitting] = [CONNECTION_BUDGET_KIB, MAX_CONCURRENT_SUBMITS]
            .map(|permits| Arc::new(Semaphore::new(permits)));
        Self {
            busy_until,
            connection_budget: own,
            global_budget: all.clone(),
            share,
            calls,
            unread,
            submitting,
        }
    }

    /// Charges a call that arrived at `now` to the rate limit, and returns the time at which it may start.
    fn schedule_call(&self, now: Instant) -> Instant {
        let mut busy_until = self
            .busy_until
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        *busy_until = (*busy_until).max(now) + Duration::from_secs(1) / MAX_CALLS_PER_SECOND;
        *busy_until - Duration::from_secs(1) * MAX_BURST_CALLS / MAX_CALLS_PER_SECOND
    }

    /// Reserves memory for a message of `bytes` bytes until the permits are dropped. Returns `None`
    /// if a budget is exhausted.
    pub(super) fn reserve_request_memory(&self, bytes: usize) -> Option<[OwnedSemaphorePermit; 2]> {
        let take = |budget: &Arc<Semaphore>| {
            budget
                .clone()
                .try_acquire_many_owned((bytes >> 10) as u32 + 1)
                .ok()
        };
        Some([take(&self.connection_budget)?, take(&self.global_budget.0)?])
    }

    /// Runs one call within the limits. Returns the response with its memory reservation, or the
    /// reason for rejecting the call.
    pub(super) async fn run_within_limits(
        &self,
        method: &str,
        call: impl Future<Output = MethodResponse>,
    ) -> Result<(MethodResponse, Option<Reservation<ResponseBudgetOwner>>), &'static str> {
        let Self {
            calls,
            share,
            unread,
            submitting,
            ..
        } = self;
        let arrived = std::time::Instant::now();

        let limited = async {
            let begin = self.schedule_call(Instant::now());
            if begin > Instant::now() {
                tokio::time::sleep_until(begin).await;
            }

            let is_large = LARGE_RESPONSE_METHODS.contains(&method);
            let is_submit = method == SUBMIT_METHOD;
            let _building = if is_large {
                Some(unread.acquire_large_response_permits().await)
            } else {
                None
            };
            let _submitting = if is_submit {
                submitting.acquire().await.ok()
            } else {
                None
            };
            if is_large || is_submit {
                // Reject the call before it does any work if the budget for unread responses has no
                // room even for a short response.
                unread
                    .reserve_bytes(MAX_ALWAYS_SENT_RESPONSE_BYTES)
                    .ok_or(OVER_BUDGET_MESSAGE)?;
            }

            let response = share.run_within_quota(call).await;
            let length = response.as_json().get().len();
            let may_reject = !is_submit && length > MAX_ALWAYS_SENT_RESPONSE_BYTES;
            Ok((
                response,
                may_reject
                    .then(|| unread.reserve_bytes(length).ok_or(OVER_BUDGET_MESSAGE))
                    .transpose()?,
            ))
        };

        let outcome = limited.await;
        calls.record(
            method,
            outcome
                .as_ref()
                .is_ok_and(|(response, _)| response.is_success()),
            arrived,
        );
        outcome
    }
}

#[cfg(test)]
mod tests {
    use jsonrpsee::server::Methods;
    use wmall_runtime::metrics::Metrics;

    use super::*;
    use crate::rpc::unread::ResponseBudget;

    #[tokio::test]
    async fn rate_limit_delays_calls_and_recovers_when_idle() {
        let calls = RpcCallMetrics::new(&Metrics::default(), &Methods::new()).unwrap();
        let pace = CallLimiter::new(
            &RequestBudget::new(),
            Arc::new(calls),
            ResponseBudget::new().register_connection(),
        );

        let now = Instant::now();
        assert!((0..MAX_BURST_CALLS).all(|_| pace.schedule_call(now) <= now));

        for _ in 1..MAX_CALLS_PER_SECOND / 10 {
            pace.schedule_call(now);
        }
        assert_eq!(pace.schedule_call(now) - now, Duration::from_millis(100));

        let later = now + Duration::from_secs(5);
        assert!(pace.schedule_call(later) <= later);
    }
}
