//! Combines concurrent calls that each submit a few transactions, so that their signatures are verified together.
//!
//! A call on an idle validator runs at once. Calls that arrive meanwhile form the next group, so groups grow with the load.
//! The limit on a connection's concurrent submissions (`pace.rs`) bounds the queue.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use wmall_chain_api::Submitted;

use crate::mempool::{Mempool, TransactionSource};
use crate::workers::{PROCESSOR_COUNT, WorkerPools};

/// The largest submit call that is combined with other calls for signature verification, in
/// transactions and in bytes. A larger call would delay the others, so it runs alone, within its
/// connection's share of the worker threads.
const MAX_TRANSACTIONS_PER_COMBINABLE_CALL: usize = 8;
const MAX_BYTES_PER_COMBINABLE_CALL: usize = 4 << 10;
/// Maximum number of submit calls whose signatures are verified together as one group.
const MAX_CALLS_PER_GROUP: usize = 64;
/// Queueing time after which another worker is started, because the running workers may be blocked
/// on the disk.
const MAX_WAIT_BEFORE_EXTRA_WORKER: Duration = Duration::from_millis(20);

struct QueuedCall {
    arrived: Instant,
    transactions: Vec<Vec<u8>>,
    source: TransactionSource,
    results: oneshot::Sender<Vec<Submitted>>,
}

#[derive(Default)]
struct SubmissionQueue {
    calls: VecDeque<QueuedCall>,
    /// Number of running `drain` tasks.
    workers: usize,
}

impl SubmissionQueue {
    fn has_backlog(&self) -> bool {
        self.calls.len() >= MAX_CALLS_PER_GROUP
            || self
                .calls
                .front()
                .is_some_and(|call| call.arrived.elapsed() > MAX_WAIT_BEFORE_EXTRA_WORKER)
    }
}

pub(super) struct SubmissionCombiner {
    mempool: Arc<Mempool>,
    workers: Arc<WorkerPools>,
    queue: Mutex<SubmissionQueue>,
}

impl SubmissionCombiner {
    pub(super) fn new(mempool: Arc<Mempool>, workers: Arc<WorkerPools>) -> Arc<Self> {
        Arc::new(Self {
            mempool,
            workers,
            queue: Mutex::default(),
        })
    }

    fn lock_queue(&self) -> MutexGuard<'_, SubmissionQueue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a result for each transaction, or `None` if the worker has failed.
    pub(super) async fn submit(
        self: &Arc<Self>,
        transactions: Vec<Vec<u8>>,
        source: TransactionSource,
    ) -> Option<Vec<Submitted>> {
        let bytes: usize = transactions.iter().map(Vec::len).sum();
        if transactions.len() > MAX_TRANSACTIONS_PER_COMBINABLE_CALL
            || bytes > MAX_BYTES_PER_COMBINABLE_CALL
        {
            let mempool = self.mempool.clone();
            return self
                .workers
                .users
                .run(move || mempool.submit(&transactions, &source))
                .await
                .ok();
        }

        let (results, awaited) = oneshot::channel();
        self.enqueue(QueuedCall {
            arrived: Instant::now(),
            transactions,
            source,
            results,
        });
        awaited.await.ok()
    }

    fn enqueue(self: &Arc<Self>, call: QueuedCall) {
        let mut queue = self.lock_queue();
        queue.calls.push_back(call);

        if queue.calls.len().is_multiple_of(MAX_CALLS_PER_GROUP) {
            // Periodically drop the calls whose connections have closed. The per-connection limit
            // no longer counts them, so they could otherwise grow the queue without bound.
            queue.calls.retain(|call| !call.results.is_closed());
        }
        if queue.workers == 0 || queue.has_backlog() && queue.workers < *PROCESSOR_COUNT {
            queue.workers += 1;
            wmall_tasks::spawn(self.clone().drain_queue());
        }
    }

    /// Passes queued calls to the mempool, one group at a time. Stops when the queue is empty, or
    /// when other workers are running and the queue has no backlog.
    async fn drain_queue(self: Arc<Self>) {
        loop {
            let this = self.clone();
            // A panic drops the group, whose callers then get an error.
            let _ = self
                .workers
                .users
                .run(move || this.submit_group_to_mempool())
                .await;

            let mut queue = self.lock_queue();
            if queue.calls.is_empty() || queue.workers > 1 && !queue.has_backlog() {
                queue.workers -= 1;
                return;
            }
        }
    }

    fn submit_group_to_mempool(&self) {
        let mut queue = self.lock_queue();
        let count = queue.calls.len().min(MAX_CALLS_PER_GROUP);
        let group = Vec::from_iter(queue.calls.drain(..count));
        drop(queue);
        if group.is_empty() {
            return;
        }

        let (transactions, sources): (Vec<_>, Vec<_>) = group
            .iter()
            .flat_map(|call| call.transactions.iter().map(|bytes| (bytes, &call.source)))
            .unzip();
        let mut results = self
            .mempool
            .submit_with_sources(&transactions, sources)
            .into_iter();

        for call in group {
            let own = results.by_ref().take(call.transactions.len());
            let _ = call.results.send(own.collect());
        }
    }
}
