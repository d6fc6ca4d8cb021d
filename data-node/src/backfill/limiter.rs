//! Limits concurrent backfill fetches across all disks of a node, to bound memory use and the impact on
//! clients. Permits are granted in FIFO order.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::{Mutex, OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};
use wmall_transport::progress::Progress;

use crate::foreground::{ForegroundLoad, RECENT};

/// Number of fetch permits per node. With 4 MiB chunks, they allow 32 MiB of memory for replicas and twice
/// that for shards.
const NODE_PERMITS: usize = 8;
/// Chunk bytes that one permit covers. Larger chunks take several permits.
const BYTES_PER_PERMIT: u32 = 4 << 20;
/// How long a fetch may hold its permits without progress, per permit. A hung disk must not
/// block the other disks.
const LONGEST: Duration = Duration::from_secs(60);

/// Returns how many of the node's [`NODE_PERMITS`] permits it takes to fetch a chunk of `bytes`.
pub(crate) fn places(bytes: u32) -> usize {
    (bytes.div_ceil(BYTES_PER_PERMIT) as usize).clamp(1, NODE_PERMITS / 2)
}

/// FIFO limiter for backfill fetches, shared by all disks of a node.
#[derive(Clone)]
pub(crate) struct FetchLimiter {
    room: Arc<Semaphore>,
    /// Lock that restricts the node to one fetch at a time while clients are active.
    alone: Arc<Mutex<()>>,
}

/// Permission to run one fetch, released on drop.
pub(crate) struct FetchPermit {
    held: Option<(OwnedSemaphorePermit, Option<OwnedMutexGuard<()>>)>,
    /// Time without progress after which the permit is released, even if the fetch is still
    /// running.
    longest: Duration,
}

impl FetchPermit {
    /// Runs `work` under this permit. If it takes too long, releases the permit and lets `work` continue. The
    /// per-disk fetch limit still bounds the memory that a hung disk can hold.
    pub(crate) async fn spend<T>(mut self, work: impl Future<Output = T>) -> T {
        let progress = Progress::default();
        let mut work = std::pin::pin!(progress.track(work));
        match progress.timeout(self.longest, work.as_mut()).await {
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
            room: Arc::new(Semaphore::new(NODE_PERMITS)),
            alone: Arc::default(),
        }
    }

    /// Waits for the given number of permits. Returns `None` if the semaphore is closed.
    pub(crate) async fn next(&self, load: &ForegroundLoad, places: usize) -> Option<FetchPermit> {
        let room = self
            .room
            .clone()
            .acquire_many_owned(places as u32)
            .await
            .ok()?;
        let longest = LONGEST * places as u32;

        // While clients are active only one fetch runs. Check every [`RECENT`] whether they have gone idle,
        // in which case this fetch can start too. It keeps its position in the queue between checks.
        let mut alone = std::pin::pin!(self.alone.clone().lock_owned());
        while load.fetches(NODE_PERMITS, Instant::now()) == 1 {
            if let Ok(alone) = tokio::time::timeout(RECENT, alone.as_mut()).await {
                return Some(FetchPermit {
                    held: Some((room, Some(alone))),
                    longest,
                });
            }
        }

        Some(FetchPermit {
            held: Some((room, None)),
            longest,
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
        let turns = FetchLimiter::new();
        let load = ForegroundLoad::new();

        let mut held: Vec<_> = (0..NODE_PERMITS)
            .map(|_| poll_once(turns.next(&load, 1)).expect("a turn"))
            .collect();
        assert!(
            poll_once(turns.next(&load, 1)).is_none(),
            "there is no more room"
        );

        held.clear();
        load.record(Instant::now() + Duration::from_secs(3600));
        let first = poll_once(turns.next(&load, 1)).expect("one may");
        assert!(
            poll_once(turns.next(&load, 1)).is_none(),
            "the next one waits for it"
        );

        drop(first);
        assert!(poll_once(turns.next(&load, 1)).is_some());
    }

    #[tokio::test]
    async fn long_chunks_take_the_place_of_several() {
        let turns = FetchLimiter::new();
        let load = ForegroundLoad::new();
        assert_eq!(
            [1, 4 << 20, 6 << 20, 16 << 20, u32::MAX].map(places),
            [1, 1, 2, 4, 4]
        );

        let longest = places(16 << 20);
        let held: Vec<_> = (0..2)
            .map(|_| poll_once(turns.next(&load, longest)).expect("a turn"))
            .collect();
        assert!(
            poll_once(turns.next(&load, 1)).is_none(),
            "two of 16 MiB are as many as there may be"
        );

        drop(held);
        assert!(poll_once(turns.next(&load, longest)).is_some());
    }

    #[tokio::test]
    async fn slow_fetch_releases_the_exclusive_permit() {
        let turns = FetchLimiter::new();
        let load = ForegroundLoad::new();
        load.record(Instant::now() + Duration::from_secs(3600));
        let first = poll_once(turns.next(&load, 1))
            .expect("one may")
            .expect("there are turns");
        let first = FetchPermit {
            longest: Duration::ZERO,
            ..first
        };

        let hangs = tokio::spawn(first.spend(std::future::pending::<()>()));
        let second = tokio::time::timeout(Duration::from_secs(60), turns.next(&load, 1)).await;
        assert!(second.is_ok(), "the others wait for who hangs");
        hangs.abort();
    }

    #[tokio::test]
    async fn disks_that_hang_do_not_keep_all_turns() {
        let turns = FetchLimiter::new();
        let load = ForegroundLoad::new();

        let mut hang = Vec::new();
        for _ in 0..NODE_PERMITS {
            let turn = poll_once(turns.next(&load, 1))
                .expect("a turn")
                .expect("there are turns");
            let turn = FetchPermit {
                longest: Duration::ZERO,
                ..turn
            };
            hang.push(tokio::spawn(turn.spend(std::future::pending::<()>())));
        }

        let next = tokio::time::timeout(Duration::from_secs(60), turns.next(&load, 1)).await;
        assert!(next.is_ok(), "the others wait for those that hang");
        hang.iter().for_each(tokio::task::JoinHandle::abort);
    }
}
