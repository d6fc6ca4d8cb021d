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
use crate::workers::Share;

/// Calls a second, in the long run, and those that may come at once.
const RATE: u32 = 2_000;
const AT_ONCE: u32 = 2_000;
/// KiB of calls that are under way: of one connection, and of all. Each counts for one at least.
const OF_ONE: usize = 32 << 10;
const OF_ALL: usize = 256 << 10;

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
}

/// A service that keeps a pace.
#[derive(Clone)]
pub(super) struct Paced<S> {
    service: S,
    pace: Pace,
}

impl Pace {
    pub(super) fn new(all: &Room, calls: Arc<CountedCalls>) -> Self {
        let (busy_until, share) = (Arc::new(Mutex::new(Instant::now())), Share::of_a_user());
        Self { busy_until, own: Arc::new(Semaphore::new(OF_ONE)), all: all.clone(), share, calls }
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
        let (calls, method, came) =
            (self.pace.calls.clone(), request.method_name().to_string(), std::time::Instant::now());
        let share = self.pace.share.clone();
        async move {
            let (Ok(_own), Ok(_all)) = (own, all) else {
                calls.record(&method, false, came);
                let why = "too many calls are under way; try again when some have ended";
                return MethodResponse::error(request.id, super::error(ApiCode::Unavailable, why));
            };
            tokio::time::sleep_until(begin).await;
            let answer = share.cover(service.call(request)).await;
            calls.record(&method, answer.is_success(), came);
            answer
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

    #[test]
    fn calls_beyond_the_rate_wait_and_those_after_a_pause_do_not() {
        let calls = CountedCalls::new(&Metrics::default(), &Methods::new()).unwrap();
        let (pace, now) = (Pace::new(&Room::new(), Arc::new(calls)), Instant::now());
        assert!((0..AT_ONCE).all(|_| pace.book(now) <= now));
        for _ in 1..RATE / 10 {
            pace.book(now);
        }
        assert_eq!(pace.book(now) - now, Duration::from_millis(100));
        let later = now + Duration::from_secs(5);
        assert!(pace.book(later) <= later);
    }
}
