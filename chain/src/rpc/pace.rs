//! Limits and counts RPC calls, so that one client cannot exhaust the CPU or memory. Calls above a
//! connection's rate limit are delayed. Calls that exceed the memory budget are rejected.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use jsonrpsee::core::middleware::{Batch, Notification, RpcServiceT};
use jsonrpsee::server::MethodResponse;
use jsonrpsee::types::Request;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use wmall_chain_api::ApiCode;

use super::counted::CountedCalls;
use super::unread::{OVER_BUDGET, Unread};
use crate::workers::Share;

/// Rate limit of one connection: the sustained rate in calls per second, and the burst size in calls.
const RATE: u32 = 2_000;
const BURST: u32 = 2_000;
/// Memory budgets for requests in flight, in KiB: per connection, and for all connections. Each call counts
/// as at least 1 KiB.
const CONNECTION_BUDGET_KIB: usize = 32 << 10;
const GLOBAL_BUDGET_KIB: usize = 256 << 10;
/// Methods whose responses can be far larger than their requests. Few of them run concurrently.
const LARGE: [&str; 8] = [
    "chain_history",
    "chain_blocks",
    "chain_blockProof",
    "chain_orderProof",
    "chain_accountProof",
    "chain_accountPage",
    "chain_report",
    "chain_discover",
];
/// The submit method. Its response reports a side effect, so it must not be replaced by an error afterwards.
const SUBMIT: &str = "chain_submit";
/// Maximum number of concurrent `chain_submit` calls on one connection.
const SUBMITTING: usize = 16;
/// Responses up to this many bytes are sent even if the budget is exhausted.
const SHORT: usize = 1 << 10;

/// The memory budget for requests in flight, shared by all connections.
#[derive(Clone)]
pub(super) struct RequestBudget(Arc<Semaphore>);

impl RequestBudget {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(GLOBAL_BUDGET_KIB)))
    }
}

/// The rate limiter and the budgets of one connection.
#[derive(Clone)]
pub(super) struct Pace {
    /// When all calls so far would have been admitted at the sustained rate.
    busy_until: Arc<Mutex<Instant>>,
    own: Arc<Semaphore>,
    all: RequestBudget,
    share: Share,
    calls: Arc<CountedCalls>,
    unread: Arc<Unread>,
    submitting: Arc<Semaphore>,
}

/// RPC middleware that applies a connection's limits to a service.
#[derive(Clone)]
pub(super) struct Paced<S> {
    service: S,
    pace: Pace,
}

impl Pace {
    pub(super) fn new(all: &RequestBudget, calls: Arc<CountedCalls>, unread: Arc<Unread>) -> Self {
        let (busy_until, share) = (Arc::new(Mutex::new(Instant::now())), Share::new_for_client());
        let [own, submitting] =
            [CONNECTION_BUDGET_KIB, SUBMITTING].map(|permits| Arc::new(Semaphore::new(permits)));
        Self { busy_until, own, all: all.clone(), share, calls, unread, submitting }
    }

    pub(super) fn of<S>(&self, service: S) -> Paced<S> {
        Paced { service, pace: self.clone() }
    }

    /// Charges a call that arrived at `now` to the rate limit, and returns the time at which it may start.
    fn book(&self, now: Instant) -> Instant {
        let mut busy_until = self.busy_until.lock().unwrap_or_else(PoisonError::into_inner);
        *busy_until = (*busy_until).max(now) + Duration::from_secs(1) / RATE;
        *busy_until - Duration::from_secs(1) * BURST / RATE
    }
}

impl<S> RpcServiceT for Paced<S>
where
    S: RpcServiceT<MethodResponse = MethodResponse> + Clone + Send + Sync + 'static,
{
    type MethodResponse = MethodResponse;
    type NotificationResponse = S::NotificationResponse;
    type BatchResponse = S::BatchResponse;

    fn call<'a>(&self, request: Request<'a>) -> impl Future<Output = MethodResponse> + Send + 'a {
        let (begin, service) = (self.pace.book(Instant::now()), self.service.clone());
        let kib = request.params.as_ref().map_or(0, |params| params.get().len() >> 10) as u32 + 1;
        let own = self.pace.own.clone().try_acquire_many_owned(kib);
        let all = self.pace.all.0.clone().try_acquire_many_owned(kib);
        let (pace, method, came) =
            (self.pace.clone(), request.method_name().to_string(), std::time::Instant::now());
        async move {
            let (Pace { calls, share, unread, submitting, .. }, id) = (&pace, request.id.clone());
            let reject = |why: &str| {
                calls.record(&method, false, came);
                let response = MethodResponse::error(id.clone(), super::error(ApiCode::Unavailable, why));
                unread.charge(response.as_json().get().len());
                response
            };
            let (Ok(_own), Ok(_all)) = (own, all) else {
                return reject("too many calls are in progress; retry when some have completed");
            };
            tokio::time::sleep_until(begin).await;
            let (is_large, is_submit) = (LARGE.contains(&method.as_str()), method == SUBMIT);
            let _building = if is_large { Some(unread.turn_to_build().await) } else { None };
            let _submitting = if is_submit { submitting.acquire().await.ok() } else { None };
            if (is_large || is_submit) && unread.reserve(SHORT).is_none() {
                return reject(OVER_BUDGET);
            }
            let response = share.cover(service.call(request)).await;
            let length = response.as_json().get().len();
            if response.is_subscription() {
                // The subscription has already sent this response.
            } else if is_submit || length <= SHORT {
                unread.charge(length);
            } else if !unread.try_charge(length) {
                return reject(OVER_BUDGET);
            }
            calls.record(&method, response.is_success(), came);
            response
        }
    }

    fn batch<'a>(&self, batch: Batch<'a>) -> impl Future<Output = Self::BatchResponse> + Send + 'a {
        self.service.batch(batch)
    }

    fn notification<'a>(
        &self,
        notification: Notification<'a>,
    ) -> impl Future<Output = Self::NotificationResponse> + Send + 'a {
        self.service.notification(notification)
    }
}

#[cfg(test)]
mod tests {
    use jsonrpsee::server::Methods;
    use wmall_runtime::metrics::Metrics;

    use super::*;
    use crate::rpc::unread::Budget;

    #[tokio::test]
    async fn calls_beyond_the_rate_wait_and_those_after_a_pause_do_not() {
        let calls = CountedCalls::new(&Metrics::default(), &Methods::new()).unwrap();
        let (pace, now) =
            (Pace::new(&RequestBudget::new(), Arc::new(calls), Budget::new().connection()), Instant::now());
        assert!((0..BURST).all(|_| pace.book(now) <= now));
        for _ in 1..RATE / 10 {
            pace.book(now);
        }
        assert_eq!(pace.book(now) - now, Duration::from_millis(100));
        let later = now + Duration::from_secs(5);
        assert!(pace.book(later) <= later);
    }
}
