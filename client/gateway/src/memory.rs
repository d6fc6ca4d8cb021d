//! The memory budget that all transfers share.

use std::sync::Arc;
use std::time::Duration;

use s3s::{S3Result, s3_error};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// How long a request waits for memory before it gets `SlowDown`.
pub(crate) const WAIT: Duration = Duration::from_secs(10);

/// A part of the budget, which is returned on drop.
pub(crate) type Lease = OwnedSemaphorePermit;

#[derive(Clone)]
pub(crate) struct Memory {
    free: Arc<Semaphore>,
    total: u64,
}

impl Memory {
    pub(crate) fn new(total: u64) -> Self {
        Self { free: Arc::new(Semaphore::new((total as usize).min(Semaphore::MAX_PERMITS))), total }
    }

    pub(crate) fn free(&self) -> u64 {
        self.free.available_permits() as u64
    }

    /// Waits for `bytes`. Callers are served in order.
    pub(crate) async fn take(&self, bytes: u64, wait: Duration) -> S3Result<Lease> {
        let taking = self.free.clone().acquire_many_owned(u32::try_from(bytes).unwrap_or(u32::MAX));
        let taken = tokio::time::timeout(wait, taking).await.ok().and_then(Result::ok);
        taken.ok_or_else(|| {
            s3_error!(SlowDown, "the gateway has too many transfers in progress; try again later")
        })
    }

    /// Takes `bytes` for reading ahead, but only while most of the budget is free. A slow client then holds little
    /// of what other requests need.
    pub(crate) fn spare(&self, bytes: u32) -> Option<Lease> {
        (self.free() > self.total / 4 * 3).then(|| self.free.clone().try_acquire_many_owned(bytes).ok())?
    }
}
