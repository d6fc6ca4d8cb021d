//! Threads for work that takes long enough to be in the way of other tasks. Each kind of work has a few, and
//! a line before them, so a flood of one kind delays no other. A party that could fill a line has a
//! [`Share`].
//!
//! The bound is one on memory as well. The allocator keeps some mebibytes for each thread that has handled
//! batches, and the runtime ends no thread as long as it finds work for each now and then (docs/adr/0050).

use std::sync::{Arc, LazyLock};

use tokio::runtime::{Builder, Runtime};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinError;

/// Threads of one kind, however many processors there are: the fewest and the most.
const FEWEST: usize = 2;
const MOST: usize = 16;

/// Asked once, since the answer takes several reads of files.
static PROCESSORS: LazyLock<usize> =
    LazyLock::new(|| std::thread::available_parallelism().map_or(FEWEST, usize::from).clamp(FEWEST, MOST));

/// Waits for a place. The semaphores here are never closed.
async fn place(places: &Arc<Semaphore>) -> Option<OwnedSemaphorePermit> {
    places.clone().acquire_owned().await.ok()
}

tokio::task_local! {
    static SHARE: Share;
}

/// The places that one party may have in the lines. Its other work waits behind these, and so behind the work
/// of all others.
#[derive(Debug, Clone)]
pub(crate) struct Share(Arc<Semaphore>);

impl Share {
    /// That of a peer: one place.
    pub(crate) fn of_a_peer() -> Self {
        Self(Arc::new(Semaphore::new(1)))
    }

    /// That of a user's connection: half of the users' threads.
    pub(crate) fn of_a_user() -> Self {
        Self(Arc::new(Semaphore::new(*PROCESSORS)))
    }

    /// Counts all work against this share that a future asks for.
    pub(crate) async fn cover<T>(&self, future: impl Future<Output = T>) -> T {
        SHARE.scope(self.clone(), future).await
    }
}

/// The threads of one kind of work. First come, first served.
pub(crate) struct WorkerPool {
    /// The line is here and not in the runtime, so that a caller who gives up leaves it.
    turns: Arc<Semaphore>,
    /// Starts the threads when there is work, and ends idle ones. Without it those of the process serve.
    runtime: Option<Runtime>,
}

impl WorkerPool {
    fn new(name: &str, threads: usize) -> Self {
        let runtime = Builder::new_current_thread().max_blocking_threads(threads).thread_name(name).build();
        Self { turns: Arc::new(Semaphore::new(threads)), runtime: runtime.ok() }
    }

    /// Does work when it is its turn. Fails if the work has panicked.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        let own = match SHARE.try_with(Share::clone) {
            Ok(Share(places)) => place(&places).await,
            Err(_) => None,
        };
        let turn = place(&self.turns).await;
        let work = move || {
            // Work goes on when its caller gives up, and keeps its places so long.
            let _places = (own, turn);
            work()
        };
        match &self.runtime {
            Some(runtime) => runtime.spawn_blocking(work).await,
            None => tokio::task::spawn_blocking(work).await,
        }
    }
}

impl Drop for WorkerPool {
    fn drop(&mut self) {
        // The last owner may be a task, or one of these threads. Neither may wait for them.
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

/// The kinds of work. Each has as many threads as there are processors.
pub(crate) struct Workers {
    /// Checks proposals, certificates and other short messages of validators with a seat.
    pub(crate) votes: WorkerPool,
    /// Checks their longer ones: views and PQC.
    pub(crate) views: WorkerPool,
    /// Checks their batches.
    pub(crate) batches: WorkerPool,
    /// Reads batches, blocks and snapshots for peers, and blocks for the index.
    pub(crate) reads: WorkerPool,
    /// Checks messages and transactions of peers without a seat.
    pub(crate) followers: WorkerPool,
    /// Answers calls of users. It has twice the threads, since many of them wait for the disk.
    pub(crate) users: WorkerPool,
}

impl Default for Workers {
    fn default() -> Self {
        let threads = *PROCESSORS;
        let [votes, views, batches, reads, followers] =
            ["votes", "views", "batches", "reads", "followers"].map(|name| WorkerPool::new(name, threads));
        Self { votes, views, batches, reads, followers, users: WorkerPool::new("users", 2 * threads) }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::mpsc::channel;
    use std::time::Duration;

    use tokio::task::JoinSet;

    use super::*;

    #[tokio::test]
    async fn any_amount_of_work_is_done_by_the_same_few_threads() {
        let (pool, mut all) = (Arc::new(WorkerPool::new("test", 2)), JoinSet::new());
        for _ in 0..500 {
            let pool = pool.clone();
            all.spawn(async move { pool.run(|| std::thread::current().id()).await.unwrap() });
        }
        assert!(all.join_all().await.into_iter().collect::<HashSet<_>>().len() <= 2);
    }

    #[tokio::test]
    async fn a_party_with_endless_work_holds_up_no_other_though_it_gives_up_and_asks_again() {
        let (pool, greedy, mut ends) = (WorkerPool::new("test", 2), Share::of_a_peer(), Vec::new());
        for _ in 0..5 {
            let (end, ended) = channel::<()>();
            ends.push(end);
            tokio::select! {
                biased;
                _ = greedy.cover(pool.run(move || ended.recv())) => unreachable!("its work has no end"),
                () = std::future::ready(()) => {}
            }
        }
        assert_eq!(pool.turns.available_permits(), 1);
        let other = pool.run(|| 7);
        assert_eq!(tokio::time::timeout(Duration::from_secs(60), other).await.unwrap().unwrap(), 7);
    }
}
