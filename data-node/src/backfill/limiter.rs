//! Limits concurrent backfill fetches across all disks of a node, to bound memory use. Permits are granted in FIFO
//! order.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use wmall_transport::progress::Progress;

/// Number of permits that all backfill fetches of a small node share. With 4 MiB chunks, the fetches hold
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
}

/// Permission to run one fetch, released on drop.
pub(crate) struct FetchPermit {
    held: Option<OwnedSemaphorePermit>,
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
    /// Allows `factor` times the fetches of a node with one disk.
    pub(crate) fn new(factor: u64) -> Self {
        Self {
            permits: Arc::new(Semaphore::new(factor as usize * FETCH_PERMITS_PER_NODE)),
        }
    }

    /// Waits for the given number of permits. Returns `None` if the semaphore is closed.
    pub(crate) async fn acquire(&self, permit_count: usize) -> Option<FetchPermit> {
        let room = self
            .permits
            .clone()
            .acquire_many_owned(permit_count as u32)
            .await
            .ok()?;

        Some(FetchPermit {
            held: Some(room),
            stall_timeout: STALL_TIMEOUT * permit_count as u32,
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
    async fn large_chunks_take_several_permits() {
        let limiter = FetchLimiter::new(1);
        assert_eq!(
            [1, 4 << 20, 6 << 20, 16 << 20, u32::MAX].map(permits_for),
            [1, 1, 2, 4, 4]
        );

        let longest = permits_for(16 << 20);
        let held: Vec<_> = (0..2)
            .map(|_| poll_once(limiter.acquire(longest)).expect("a turn"))
            .collect();
        assert!(
            poll_once(limiter.acquire(1)).is_none(),
            "two of 16 MiB are as many as there may be"
        );

        drop(held);
        assert!(poll_once(limiter.acquire(longest)).is_some());
    }

    #[tokio::test]
    async fn hung_fetches_release_their_permits() {
        let limiter = FetchLimiter::new(1);

        let mut hang = Vec::new();
        for _ in 0..FETCH_PERMITS_PER_NODE {
            let turn = poll_once(limiter.acquire(1))
                .expect("a turn")
                .expect("there are turns");
            let turn = FetchPermit {
                stall_timeout: Duration::ZERO,
                ..turn
            };
            hang.push(tokio::spawn(turn.run(std::future::pending::<()>())));
        }

        let next = tokio::time::timeout(Duration::from_secs(60), limiter.acquire(1)).await;
        assert!(next.is_ok(), "the others wait for those that hang");
        hang.iter().for_each(tokio::task::JoinHandle::abort);
    }
}
