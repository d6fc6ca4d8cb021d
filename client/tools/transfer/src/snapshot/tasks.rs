//! Runs a bounded number of tasks at once, and returns their results in order.

use std::collections::VecDeque;
use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::task::AbortOnDropHandle;
use wmall_proto::ErrorCode;

use crate::error::TransferError;

/// The allocator keeps several MiB for each thread, so a thread for each file in flight would take most of the memory.
const MAX_BLOCKING_THREADS: usize = 16;

fn internal_error(why: impl ToString) -> TransferError {
    TransferError::new(ErrorCode::Internal, why.to_string())
}

pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, TransferError> + Send + 'static,
) -> Result<T, TransferError> {
    static THREADS: Semaphore = Semaphore::const_new(MAX_BLOCKING_THREADS);

    let _thread = THREADS.acquire().await.map_err(internal_error)?;
    wmall_tasks::blocking(work).await.map_err(internal_error)?
}

pub(super) async fn acquire(
    semaphore: &Arc<Semaphore>,
    permits: u64,
) -> Result<OwnedSemaphorePermit, TransferError> {
    let acquiring = semaphore.clone().acquire_many_owned(permits as u32);
    acquiring.await.map_err(internal_error)
}

/// Dropping the queue aborts its tasks.
pub(super) struct TaskQueue<T> {
    running: VecDeque<AbortOnDropHandle<Result<T, TransferError>>>,
    limit: usize,
}

impl<T: Send + 'static> TaskQueue<T> {
    pub(super) fn new(limit: usize) -> Self {
        let running = VecDeque::new();
        Self { running, limit }
    }

    /// Starts a task. If the queue is then full, waits for the oldest task and returns its result.
    pub(super) async fn push(
        &mut self,
        task: impl Future<Output = Result<T, TransferError>> + Send + 'static,
    ) -> Result<Option<T>, TransferError> {
        let handle = AbortOnDropHandle::new(wmall_tasks::spawn(task));
        self.running.push_back(handle);

        match self.running.len() >= self.limit {
            true => self.next().await,
            false => Ok(None),
        }
    }

    /// Waits for the oldest task. Returns `None` if the queue is empty.
    pub(super) async fn next(&mut self) -> Result<Option<T>, TransferError> {
        match self.running.pop_front() {
            Some(task) => task.await.map_err(internal_error)?.map(Some),
            None => Ok(None),
        }
    }

    pub(super) async fn finish(mut self) -> Result<(), TransferError> {
        while self.next().await?.is_some() {}
        Ok(())
    }
}
