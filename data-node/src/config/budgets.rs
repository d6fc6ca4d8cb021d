//! Derives a node's memory budgets from its machine and its settings.

use wmall_runtime::machine::{self, Budget};
use wmall_runtime::view::LsmLimits;

/// The receive buffer of a node with one disk.
pub(crate) const MIN_RECEIVE_BUFFER_BYTES: u64 = 48 << 20;
/// The automatic receive buffer takes at most `MIN_RECEIVE_BUFFER_BYTES` per this many bytes of the machine's memory.
const MACHINE_BYTES_PER_STEP: u64 = 2 << 30;
/// The limits on concurrent reads grow at most this much, because each read occupies a thread.
const MAX_CONCURRENCY_FACTOR: u64 = 4;
const MAX_AUTOMATIC_INDEX_CACHE_BYTES: u64 = 1 << 30;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Budgets {
    pub(crate) receive_bytes: u64,
    pub(crate) index: LsmLimits,
}

pub(super) fn check(receive_buffer: Budget, index_cache: Budget) -> Result<(), String> {
    receive_buffer.check("receive_buffer", MIN_RECEIVE_BUFFER_BYTES)?;
    index_cache.check("index_cache", LsmLimits::SMALLEST.cache_bytes)
}

impl Budgets {
    pub(crate) fn new(receive_buffer: Budget, index_cache: Budget, disks: usize) -> Self {
        let automatic = Self::automatic(machine::memory_bytes(), machine::cores(), disks as u64);
        Self {
            receive_bytes: receive_buffer.or(automatic.receive_bytes),
            index: LsmLimits {
                cache_bytes: index_cache.or(automatic.index.cache_bytes),
                ..automatic.index
            },
        }
    }

    fn automatic(memory_bytes: u64, cores: u64, disks: u64) -> Self {
        let steps = disks
            .min(2 * cores)
            .min(memory_bytes / MACHINE_BYTES_PER_STEP);
        let smallest = LsmLimits::SMALLEST;
        let cache_bytes = (memory_bytes / 16 / disks.max(1))
            .clamp(smallest.cache_bytes, MAX_AUTOMATIC_INDEX_CACHE_BYTES);

        Self {
            receive_bytes: steps.max(1) * MIN_RECEIVE_BUFFER_BYTES,
            index: LsmLimits {
                cache_bytes,
                ..smallest
            },
        }
    }

    /// Returns how many times as many reads and backfill fetches the node runs as a node with one disk.
    pub(crate) fn concurrency_factor(self) -> u64 {
        (self.receive_bytes / MIN_RECEIVE_BUFFER_BYTES).clamp(1, MAX_CONCURRENCY_FACTOR)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scarcest_resource_limits_the_budgets() {
        // GiB, cores, disks; then the receive buffer and each index cache in MiB.
        let machines = [
            ((1, 2, 12), (48, 24)),
            ((64, 16, 1), (48, 1024)),
            ((64, 2, 12), (192, 341)),
            ((8, 16, 12), (192, 42)),
            ((64, 16, 12), (576, 341)),
        ];
        for ((gib, cores, disks), expected) in machines {
            let budgets = Budgets::automatic(gib << 30, cores, disks);
            assert_eq!(
                (budgets.receive_bytes >> 20, budgets.index.cache_bytes >> 20),
                expected
            );
        }
    }
}
