//! Threads for work that takes long enough to be in the way of other tasks. Each kind of work has a few, and
//! a line before them, so a flood of one kind delays no other.
//!
//! The bound is one on memory as well. The allocator keeps some mebibytes for each thread that has handled
//! batches, and the runtime ends no thread as long as it finds work for each now and then (docs/adr/0050).

use std::sync::Arc;

use tokio::sync::Semaphore;
use tokio::task::JoinError;

/// Threads of one kind, however many processors there are: the fewest and the most.
const FEWEST: usize = 2;
const MOST: usize = 16;

/// The threads of one kind of work. First come, first served.
pub(crate) struct WorkerPool(Arc<Semaphore>);

impl WorkerPool {
    fn new(threads: usize) -> Self {
        Self(Arc::new(Semaphore::new(threads)))
    }

    /// Does work when it is its turn. Fails if the work has panicked.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        // The semaphore is never closed.
        let turn = self.0.clone().acquire_owned().await.ok();
        tokio::task::spawn_blocking(move || {
            // Work goes on when its caller gives up, and keeps its turn so long.
            let _turn = turn;
            work()
        })
        .await
    }
}

/// The kinds of work. Each has as many threads as there are processors.
pub(crate) struct Workers {
    /// Checks messages of the usual length on streams of votes.
    pub(crate) votes: WorkerPool,
    /// Checks batches.
    pub(crate) batches: WorkerPool,
    /// Checks messages that are longer than either: views, and the rubbish of faulty peers.
    pub(crate) long_messages: WorkerPool,
    /// Reads batches for peers, and answers questions of those with a seat.
    pub(crate) reads: WorkerPool,
    /// Checks messages and answers questions of peers without a seat.
    pub(crate) followers: WorkerPool,
    /// Answers calls of users. It has twice the threads, since many of them wait for the disk.
    pub(crate) users: WorkerPool,
}

impl Default for Workers {
    fn default() -> Self {
        let threads = std::thread::available_parallelism().map_or(FEWEST, usize::from).clamp(FEWEST, MOST);
        let [votes, batches, long_messages, reads, followers] = [threads; 5].map(WorkerPool::new);
        Self { votes, batches, long_messages, reads, followers, users: WorkerPool::new(2 * threads) }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[tokio::test]
    async fn work_keeps_its_turn_when_its_caller_gives_up() {
        let pool = WorkerPool::new(1);
        let ((begun, has_begun), (end, ended)) = (tokio::sync::oneshot::channel(), channel::<()>());
        tokio::select! {
            _ = pool.run(move || (begun.send(()), ended.recv())) => unreachable!("it waits for its end"),
            _ = has_begun => {}
        }
        assert_eq!(pool.0.available_permits(), 0);
        drop(end);
        assert_eq!(pool.run(|| 7).await.unwrap(), 7);
    }
}
