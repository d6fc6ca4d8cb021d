//! Thread pools for work that would block async tasks. Each kind of work has its own small pool and queue, so
//! a flood of one kind does not delay the others. A peer or client that could fill a queue is limited by a
//! [`WorkerQuota`].
//!
//! The fixed pool sizes also bound memory. The allocator retains several MiB for each thread that has handled
//! batches, and Tokio keeps a blocking thread alive as long as it gets occasional work (docs/design/chain.md).

use std::sync::{Arc, LazyLock};

use tokio::runtime::{Builder, Runtime};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinError;

/// Lower and upper bounds on the processor count that sizes the pools.
const MIN_THREADS: usize = 2;
const MAX_THREADS: usize = 16;

/// Number of processors, within those bounds. Cached, because querying it reads several files.
pub(crate) static PROCESSOR_COUNT: LazyLock<usize> = LazyLock::new(|| {
    std::thread::available_parallelism()
        .map_or(MIN_THREADS, usize::from)
        .clamp(MIN_THREADS, MAX_THREADS)
});

/// Acquires a permit. Never returns `None`, because these semaphores are never closed.
async fn acquire_permit(semaphore: &Arc<Semaphore>) -> Option<OwnedSemaphorePermit> {
    semaphore.clone().acquire_owned().await.ok()
}

tokio::task_local! {
    static SHARE: WorkerQuota;
}

/// Limits how many jobs one peer or client may have queued or running in the pools. Its further jobs wait
/// outside the queues, so they cannot delay anyone else's.
#[derive(Debug, Clone)]
pub(crate) struct WorkerQuota(Arc<Semaphore>);

impl WorkerQuota {
    /// Creates the job limit for one peer, which may have one job at a time in the worker pools.
    pub(crate) fn new_for_peer() -> Self {
        Self(Arc::new(Semaphore::new(1)))
    }

    /// Creates the job limit for one client connection, which may use half of the threads that
    /// serve clients.
    pub(crate) fn new_for_client() -> Self {
        Self(Arc::new(Semaphore::new(*PROCESSOR_COUNT)))
    }

    /// Runs `future`, and counts every job that it submits to a pool against this share.
    pub(crate) async fn run_within_quota<T>(&self, future: impl Future<Output = T>) -> T {
        SHARE.scope(self.clone(), future).await
    }
}

/// A thread pool for one kind of work. Jobs run in order of arrival.
pub(crate) struct WorkerPool {
    /// One permit per thread. Jobs queue here instead of in the runtime, so that a cancelled caller leaves
    /// the queue.
    thread_permits: Arc<Semaphore>,
    /// Starts threads on demand and stops idle ones. If it could not be created, the process's shared pool is
    /// used.
    runtime: Option<Runtime>,
}

impl WorkerPool {
    fn new(name: &str, threads: usize) -> Self {
        let runtime = Builder::new_current_thread()
            .max_blocking_threads(threads)
            .thread_name(name)
            .build();
        Self {
            thread_permits: Arc::new(Semaphore::new(threads)),
            runtime: runtime.ok(),
        }
    }

    /// Waits for a free thread and runs `work` on it. Fails if `work` panics.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        let share_permit = match SHARE.try_with(WorkerQuota::clone) {
            Ok(WorkerQuota(places)) => acquire_permit(&places).await,
            Err(_) => None,
        };
        let thread_permit = acquire_permit(&self.thread_permits).await;

        let work = move || {
            // The job keeps running if its caller is cancelled, so it holds the permits itself.
            let _permits = (share_permit, thread_permit);
            work()
        };
        match &self.runtime {
            Some(runtime) => wmall_tasks::blocking_on(runtime.handle().clone(), work).await,
            None => wmall_tasks::blocking(work).await,
        }
    }
}

impl Drop for WorkerPool {
    fn drop(&mut self) {
        // The pool may be dropped by an async task or by one of its own threads, and neither may block on
        // shutdown.
        self.runtime
            .take()
            .into_iter()
            .for_each(Runtime::shutdown_background);
    }
}

/// The validator's thread pools. Unless noted, each has one thread per processor.
pub(crate) struct WorkerPools {
    /// Verifies proposals, certificates and other small messages from validators.
    pub(crate) votes: WorkerPool,
    /// Verifies large messages from validators: view changes and recovery (`Pqc`) messages.
    pub(crate) views: WorkerPool,
    /// Verifies batches from validators.
    pub(crate) batches: WorkerPool,
    /// Reads batches, blocks and snapshots for peers, and blocks for the index.
    pub(crate) reads: WorkerPool,
    /// Verifies messages and transactions from followers.
    pub(crate) followers: WorkerPool,
    /// Serves clients' RPC calls. It has twice as many threads, because many calls wait for the disk.
    pub(crate) users: WorkerPool,
    /// Runs the queries and simulations that execute a contract or search whole tables, on half of the processors at most.
    pub(crate) slow_queries: WorkerPool,
}

impl Default for WorkerPools {
    fn default() -> Self {
        let threads = *PROCESSOR_COUNT;
        let [votes, views, batches, reads, followers] =
            ["votes", "views", "batches", "reads", "followers"]
                .map(|name| WorkerPool::new(name, threads));
        Self {
            votes,
            views,
            batches,
            reads,
            followers,
            users: WorkerPool::new("users", 2 * threads),
            slow_queries: WorkerPool::new("queries", threads / 2),
        }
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
    async fn pool_reuses_a_fixed_number_of_threads() {
        let pool = Arc::new(WorkerPool::new("test", 2));
        let mut all = JoinSet::new();
        for _ in 0..500 {
            let pool = pool.clone();
            all.spawn(async move { pool.run(|| std::thread::current().id()).await.unwrap() });
        }

        assert!(
            all.join_all()
                .await
                .into_iter()
                .collect::<HashSet<_>>()
                .len()
                <= 2
        );
    }

    #[tokio::test]
    async fn cancelled_jobs_still_count_against_their_share() {
        let pool = WorkerPool::new("test", 2);
        let greedy = WorkerQuota::new_for_peer();
        let mut ends = Vec::new();

        for _ in 0..5 {
            let (end, ended) = channel::<()>();
            ends.push(end);
            tokio::select! {
                biased;
                _ = greedy.run_within_quota(pool.run(move || ended.recv())) => unreachable!("its work has no end"),
                () = std::future::ready(()) => {}
            }
        }

        assert_eq!(pool.thread_permits.available_permits(), 1);
        let other = pool.run(|| 7);
        assert_eq!(
            tokio::time::timeout(Duration::from_secs(60), other)
                .await
                .unwrap()
                .unwrap(),
            7
        );
    }
}
