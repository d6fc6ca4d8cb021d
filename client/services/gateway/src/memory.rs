//! The memory budget that all transfers share.
//!
//! A caller may hold at most a multiple of the memory that remains free. One busy caller therefore
//! gets most of the budget, several get equal shares, and some memory always remains for a new
//! caller. Anonymous callers are also limited as a group.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use s3s::{S3Result, s3_error};
use tokio::sync::Notify;

/// How long a request waits for memory before it gets `SlowDown`.
pub(crate) const NEW_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a transfer that has already begun waits for memory.
pub(crate) const RUNNING_TRANSFER_TIMEOUT: Duration = Duration::from_secs(50);
/// A request for at most this many bytes of memory need not queue behind the same caller's other
/// waiting transfers.
const MAX_SMALL_LEASE_BYTES: u64 = 2 << 20;

#[derive(Default)]
struct MemoryUsage {
    all: u64,
    anonymous: u64,
}

pub(crate) struct MemoryBudget {
    total: u64,
    used: Mutex<MemoryUsage>,
    freed: Notify,
}

impl MemoryBudget {
    pub(crate) fn new(total: u64) -> Arc<Self> {
        Arc::new(Self {
            total,
            used: Mutex::default(),
            freed: Notify::new(),
        })
    }

    fn used(&self) -> MutexGuard<'_, MemoryUsage> {
        self.used.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn free_bytes(&self) -> u64 {
        self.total - self.used().all
    }

    pub(crate) fn new_caller_share(self: &Arc<Self>, is_anonymous: bool) -> Arc<MemoryShare> {
        Arc::new(MemoryShare {
            memory: self.clone(),
            is_anonymous,
            held: 0.into(),
            queue: Default::default(),
        })
    }
}

/// One caller's use of the budget.
pub(crate) struct MemoryShare {
    memory: Arc<MemoryBudget>,
    is_anonymous: bool,
    /// Bytes that the caller holds. Changed only under the lock of `memory`.
    held: AtomicU64,
    /// Queues the caller's requests that wait for memory. The request at the front of the queue
    /// holds this lock.
    queue: tokio::sync::Mutex<()>,
}

#[derive(Clone, Copy, PartialEq)]
enum LeasePriority {
    /// Optional memory, such as for reading ahead. It is granted only while the caller uses little
    /// memory, so that most of the caller's share remains for `Required` leases.
    Spare,
    Required,
}

impl MemoryShare {
    fn try_add(&self, bytes: u64, need: LeasePriority) -> bool {
        let mut used = self.memory.used();
        let Some(left) = (self.memory.total - used.all).checked_sub(bytes) else {
            return false;
        };

        let max_held = left.saturating_mul(if bytes <= MAX_SMALL_LEASE_BYTES { 7 } else { 3 });
        let held = self.held.load(Relaxed) + bytes;
        let held_by_group = if self.is_anonymous {
            used.anonymous + bytes
        } else {
            held
        };
        let fits = match need {
            LeasePriority::Spare => held_by_group <= left / 2 && left >= self.memory.total / 8,
            // All anonymous callers share one memory limit. This caller's own memory is counted
            // several times against that limit, so that one IP address gets at most half of what
            // the other anonymous callers leave unused.
            LeasePriority::Required if self.is_anonymous => held_by_group + 4 * held <= max_held,
            LeasePriority::Required => held <= max_held,
        };

        if fits {
            self.held.store(held, Relaxed);
            used.all += bytes;
            used.anonymous += if self.is_anonymous { bytes } else { 0 };
        }
        fits
    }

    /// Waits for `bytes`. A caller's large leases are served in order.
    pub(crate) async fn take(
        self: &Arc<Self>,
        bytes: u64,
        wait: Duration,
    ) -> S3Result<MemoryLease> {
        let taking = async {
            let _first = self.queue.lock().await;
            loop {
                // Subscribe before the check, so that a release in between is not missed.
                let freed = self.memory.freed.notified();
                if self.try_add(bytes, LeasePriority::Required) {
                    break;
                }
                freed.await;
            }
        };

        let is_taken = bytes == 0
            || bytes <= MAX_SMALL_LEASE_BYTES && self.try_add(bytes, LeasePriority::Required);
        if !is_taken && tokio::time::timeout(wait, taking).await.is_err() {
            return Err(s3_error!(
                SlowDown,
                "the caller's transfers use its whole share of the gateway's memory; try again later"
            ));
        }

        Ok(MemoryLease {
            share: self.clone(),
            bytes,
        })
    }

    /// Reserves `bytes` for optional work, such as reading ahead, without waiting. Returns `None`
    /// unless the caller uses only a small part of the memory that it is allowed.
    pub(crate) fn try_take_spare(self: &Arc<Self>, bytes: u64) -> Option<MemoryLease> {
        self.try_add(bytes, LeasePriority::Spare)
            .then(|| MemoryLease {
                share: self.clone(),
                bytes,
            })
    }
}

/// A part of the budget, which is returned on drop.
pub(crate) struct MemoryLease {
    share: Arc<MemoryShare>,
    bytes: u64,
}

impl MemoryLease {
    /// Resizes the lease, and returns whether that succeeded. Growing has the priority
    /// `LeasePriority::Spare`, so it fails unless the caller uses little of its share.
    pub(crate) fn resize(&mut self, bytes: u64) -> bool {
        let MemoryShare {
            memory,
            is_anonymous,
            held,
            ..
        } = &*self.share;
        if bytes > self.bytes && !self.share.try_add(bytes - self.bytes, LeasePriority::Spare) {
            return false;
        }

        let freed = self.bytes.saturating_sub(bytes);
        if freed > 0 {
            let mut used = memory.used();
            held.fetch_sub(freed, Relaxed);
            used.all -= freed;
            used.anonymous -= if *is_anonymous { freed } else { 0 };
            drop(used);
            memory.freed.notify_waiters();
        }

        self.bytes = bytes;
        true
    }
}

impl Drop for MemoryLease {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEST_LEASE_BYTES: u64 = 4 << 20;

    async fn lease_all_available_memory(share: &Arc<MemoryShare>) -> Vec<MemoryLease> {
        let mut leases = Vec::new();
        while let Ok(lease) = share.take(TEST_LEASE_BYTES, Duration::from_millis(5)).await {
            leases.push(lease);
        }
        leases
    }

    #[tokio::test]
    async fn busy_key_leaves_memory_for_other_requests() {
        let memory = MemoryBudget::new(1 << 30);
        let busy = memory.new_caller_share(false);
        let mut leases = lease_all_available_memory(&busy).await;
        assert_eq!(leases.len(), 192);
        assert!(busy.try_take_spare(1).is_none());
        busy.take(MAX_SMALL_LEASE_BYTES, Duration::ZERO)
            .await
            .unwrap();

        assert_eq!(
            lease_all_available_memory(&memory.new_caller_share(false))
                .await
                .len(),
            48
        );

        let (waited, ()) = tokio::join!(busy.take(TEST_LEASE_BYTES, NEW_REQUEST_TIMEOUT), async {
            leases.clear()
        });
        drop(waited.unwrap());
        assert_eq!(memory.free_bytes(), 1 << 30);
    }

    #[tokio::test]
    async fn anonymous_callers_leave_a_quarter_free() {
        let memory = MemoryBudget::new(1 << 30);
        let mut leases = Vec::new();
        for _ in 0..20 {
            leases.push(lease_all_available_memory(&memory.new_caller_share(true)).await);
        }

        assert_eq!([0, 1, 2].map(|at| leases[at].len()), [96, 48, 24]);
        assert!(memory.free_bytes() >= 1 << 28);
    }
}
