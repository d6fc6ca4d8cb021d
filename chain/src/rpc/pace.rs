//! Limits calls, so that one user leaves processor and memory to others, and counts them. Calls beyond the
//! rate of a connection wait. Calls beyond the memory that they may take are refused.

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

/// Calls a second, in the long run, and those that may come at once.
const RATE: u32 = 2_000;
const AT_ONCE: u32 = 2_000;
/// KiB of calls that are under way: of one connection, and of all. Each counts for one at least.
const OF_ONE: usize = 32 << 10;
const OF_ALL: usize = 256 << 10;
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
/// Its response reports an effect, so it cannot be replaced by an error afterwards.
const SUBMIT: &str = "chain_submit";
/// Concurrent `chain_submit` calls of one connection.
const SUBMITTING: usize = 16;
/// Responses up to this size are sent even if the budget is exhausted.
const SHORT: usize = 1 << 10;

/// The memory that calls of all connections may take.
#[derive(Clone)]
pub(super) struct Room(Arc<Semaphore>);

impl Room {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(OF_ALL)))
    }
}

/// The calls of one connection.
#[derive(Clone)]
pub(super) struct Pace {
    /// When all so far would have been over at that rate.
    busy_until: Arc<Mutex<Instant>>,
    own: Arc<Semaphore>,
    all: Room,
    share: Share,
    calls: Arc<CountedCalls>,
    unread: Arc<Unread>,
    submitting: Arc<Semaphore>,
}

/// A service that keeps a pace.
#[derive(Clone)]
pub(super) struct Paced<S> {
    service: S,
    pace: Pace,
}

impl Pace {
    pub(super) fn new(all: &Room, calls: Arc<CountedCalls>, unread: Arc<Unread>) -> Self {
        let (busy_until, share) = (Arc::new(Mutex::new(Instant::now())), Share::of_a_user());
        let [own, submitting] = [OF_ONE, SUBMITTING].map(|permits| Arc::new(Semaphore::new(permits)));
        Self { busy_until, own, all: all.clone(), share, calls, unread, submitting }
    }

    pub(super) fn of<S>(&self, service: S) -> Paced<S> {
        Paced { service, pace: self.clone() }
    }

    /// When a call may begin that has come now.
    fn book(&self, now: Instant) -> Instant {
        let mut busy_until = self.busy_until.lock().unwrap_or_else(PoisonError::into_inner);
        *busy_until = (*busy_until).max(now) + Duration::from_secs(1) / RATE;
        *busy_until - Duration::from_secs(1) * AT_ONCE / RATE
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
            (Pace::new(&Room::new(), Arc::new(calls), Budget::new().connection()), Instant::now());
        assert!((0..AT_ONCE).all(|_| pace.book(now) <= now));
        for _ in 1..RATE / 10 {
            pace.book(now);
        }
        assert_eq!(pace.book(now) - now, Duration::from_millis(100));
        let later = now + Duration::from_secs(5);
        assert!(pace.book(later) <= later);
    }
}
