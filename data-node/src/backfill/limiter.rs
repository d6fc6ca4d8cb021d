//! Limits concurrent backfill fetches across all disks of a node, to bound memory use and the impact on
//! clients. Permits are granted in FIFO order.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::{Mutex, OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};
use wmall_transport::progress::Progress;

use crate::foreground::{CLIENT_ACTIVE_WINDOW, ForegroundLoad};

/// Number of permits that all backfill fetches of a node share. With 4 MiB chunks, the fetches hold
/// at most 32 MiB of memory when they copy replicas, and twice that when they rebuild shards.
const FETCH_PERMITS_PER_NODE: usize = 8;
/// Chunk bytes that one permit covers. Larger chunks take several permits.
const BYTES_PER_PERMIT: u32 = 4 << 20;
/// How long a fetch may make no progress before it loses its permits, so that a hung disk does not
/// block the other disks. The timeout is multiplied by the number of permits that the fetch holds.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns how many of the node's [`FETCH_PERMITS_PER_NODE`] permits it takes to fetch a chunk of `bytes`.
pub(crate) fn permits_for(bytes: u32) -> usize {
    (bytes.div_ceil(BYTES_PER_PERMIT) as usize).clamp(1, FETCH_PERMITS_PER_NODE / 2)
}

/// FIFO limiter for backfill fetches, shared by all disks of a node.
#[derive(Clone)]
pub(crate) struct FetchLimiter {
    permits: Arc<Semaphore>,
    /// Lock that restricts the node to one fetch at a time while clients are active.
    exclusive: Arc<Mutex<()>>,
}

/// Permission to run one fetch, released on drop.
pub(crate) struct FetchPermit {
    held: Option<(OwnedSemaphorePermit, Option<OwnedMutexGuard<()>>)>,
    /// Time without progress after which the permit is released, even if the fetch is still
    /// running.
    stall_timeout: Duration,
}

impl FetchPermit {
    /// Runs `work` under this permit. If it takes too long, releases the permit and lets `work` continue. The
    /// per-disk fetch limit still bounds the memory that a hung disk can hold.
    pub(crate) async fn run<T>(mut self, work: impl Future<Output = T>) -> T {
        let progress = Progress::default();
        let mut work = std::pin::pin!(progress.track(work));
        match progress.timeout(self.stall_timeout, work.as_mut()).await {
            Ok(done) => done,
            Err(_) => {
                self.held = None;
                work.await
            }
        }
    }
}

impl FetchLimiter {
    pub(crate) fn new() -> Self {
        Self {
            permits: Arc::new(Semaphore::new(FETCH_PERMITS_PER_NODE)),
            exclusive: Arc::default(),
        }
    }

    /// Waits for the given number of permits. Returns `None` if the semaphore is closed.
    pub(crate) async fn acquire(
        &self,
        load: &ForegroundLoad,
        permit_count: usize,
    ) -> Option<FetchPermit> {
        let room = self
            .permits
            .clone()
            .acquire_many_owned(permit_count as u32)
            .await
            .ok()?;
        let longest = STALL_TIMEOUT * permit_count as u32;

        // While clients are active only one fetch runs. Check every [`CLIENT_ACTIVE_WINDOW`] whether they have gone idle,
        // in which case this fetch can start too. It keeps its position in the queue between checks.
        let mut alone = std::pin::pin!(self.exclusive.clone().lock_owned());
        while load.max_concurrent_fetches(FETCH_PERMITS_PER_NODE, Instant::now()) == 1 {
            if let Ok(alone) = tokio::time::timeout(CLIENT_ACTIVE_WINDOW, alone.as_mut()).await {
                return Some(FetchPermit {
                    held: Some((room, Some(alone))),
                    stall_timeout: longest,
                });
            }
        }

        Some(FetchPermit {
            held: Some((room, None)),
            stall_timeout: longest,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};

    use super::*;

    /// Polls `future` once and returns its output if it is ready.
    fn poll_once<T>(future: impl Future<Output = T>) -> Option<T> {
        match std::pin::pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(value) => Some(value),
            Poll::Pending => None,
        }
    }

    #[tokio::test]
    async fn fetches_are_serialized_only_while_clients_are_active() {
        let limiter = FetchLimiter::new();
        let load = ForegroundLoad::new();

        let mut held: Vec<_> = (0..FETCH_PERMITS_PER_NODE)
            .map(|_| poll_once(limiter.acquire(&load, 1)).expect("a turn"))
            .collect();
        assert!(
            poll_once(limiter.acquire(&load, 1)).is_none(),
            "there is no more room"
        );

        held.clear();
        load.record_client_request(Instant::now() + Duration::from_secs(3600));
        let first = poll_once(limiter.acquire(&load, 1)).expect("one may");
        assert!(
            poll_once(limiter.acquire(&load, 1)).is_none(),
            "the next one waits for it"
        );

        drop(first);
        assert!(poll_once(limiter.acquire(&load, 1)).is_some());
    }

    #[tokio::test]
    async fn large_chunks_take_several_permits() {
        let limiter = FetchLimiter::new();
        let load = ForegroundLoad::new();
        assert_eq!(
            [1, 4 << 20, 6 << 20, 16 << 20, u32::MAX].map(permits_for),
            [1, 1, 2, 4, 4]
        );

        let longest = permits_for(16 << 20);
        let held: Vec<_> = (0..2)
            .map(|_| poll_once(limiter.acquire(&load, longest)).expect("a turn"))
            .collect();
        assert!(
            poll_once(limiter.acquire(&load, 1)).is_none(),
            "two of 16 MiB are as many as there may be"
        );

        drop(held);
        assert!(poll_once(limiter.acquire(&load, longest)).is_some());
    }

    #[tokio::test]
    async fn slow_fetch_releases_the_exclusive_permit() {
        let limiter = FetchLimiter::new();
        let load = ForegroundLoad::new();
        load.record_client_request(Instant::now() + Duration::from_secs(3600));
        let first = poll_once(limiter.acquire(&load, 1))
            .expect("one may")
            .expect("there are turns");
        let first = FetchPermit {
            stall_timeout: Duration::ZERO,
            ..first
        };

        let hangs = tokio::spawn(first.run(std::future::pending::<()>()));
        let second = tokio::time::timeout(Duration::from_secs(60), limiter.acquire(&load, 1)).await;
        assert!(second.is_ok(), "the others wait for who hangs");
        hangs.abort();
    }

    #[tokio::test]
    async fn hung_fetches_release_their_permits() {
        let limiter = FetchLimiter::new();
        let load = ForegroundLoad::new();

        let mut hang = Vec::new();
        for _ in 0..FETCH_PERMITS_PER_NODE {
            let turn = poll_once(limiter.acquire(&load, 1))
                .expect("a turn")
                .expect("there are turns");
            let turn = FetchPermit {
                stall_timeout: Duration::ZERO,
                ..turn
            };
            hang.push(tokio::spawn(turn.run(std::future::pending::<()>())));
        }

        let next = tokio::time::timeout(Duration::from_secs(60), limiter.acquire(&load, 1)).await;
        assert!(next.is_ok(), "the others wait for those that hang");
        hang.iter().for_each(tokio::task::JoinHandle::abort);
    }
}
