//! Buffer pool for reads from the page cache. A buffer returns to the pool once the peer has acknowledged its
//! bytes, so a large download avoids zeroing and mapping new memory.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

/// Bytes per read from the page cache. Copying this much takes about as long as waking a thread.
pub(crate) const BYTES_PER_PAGE_CACHE_READ: usize = 256 << 10;
/// Maximum number of idle buffers in the pool.
const MAX_IDLE_BUFFERS: usize = 48;

/// Pool of idle buffers, each of [`BYTES_PER_PAGE_CACHE_READ`] bytes.
#[derive(Clone, Default)]
pub(crate) struct ReadBuffers(Arc<Mutex<Vec<Vec<u8>>>>);

/// A buffer in use, which returns to its pool on drop.
struct PooledBuffer {
    bytes: Vec<u8>,
    pool: ReadBuffers,
}

impl ReadBuffers {
    fn idle_buffers(&self) -> MutexGuard<'_, Vec<Vec<u8>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `length` bytes filled in by `read`, or `None` if `read` returns false. `read` must overwrite
    /// the whole buffer, which may hold another caller's data.
    pub(crate) fn fill(
        &self,
        length: usize,
        read: impl FnOnce(&mut [u8]) -> bool,
    ) -> Option<Bytes> {
        // Allocate short reads exactly: a pooled buffer would exceed the response's memory reservation.
        if length != BYTES_PER_PAGE_CACHE_READ {
            let mut bytes = vec![0; length];
            return read(&mut bytes).then(|| bytes.into());
        }

        let idle = self.idle_buffers().pop();
        let mut buffer = PooledBuffer {
            bytes: idle.unwrap_or_else(|| vec![0; length]),
            pool: self.clone(),
        };
        read(&mut buffer.bytes).then(|| Bytes::from_owner(buffer))
    }
}

impl AsRef<[u8]> for PooledBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for PooledBuffer {
    fn drop(&mut self) {
        let mut free = self.pool.idle_buffers();
        if free.len() < MAX_IDLE_BUFFERS {
            free.push(std::mem::take(&mut self.bytes));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_buffers_are_reused_and_pool_is_bounded() {
        let buffers = ReadBuffers::default();
        let filled = |byte| {
            buffers.fill(BYTES_PER_PAGE_CACHE_READ, |buffer| {
                buffer.fill(byte);
                true
            })
        };

        let unacknowledged = filled(1).unwrap().slice(..2);
        drop(filled(2));
        assert_eq!(unacknowledged, [1, 1][..]);
        assert_eq!(
            buffers.fill(BYTES_PER_PAGE_CACHE_READ, |buffer| buffer[0] != 2),
            None,
            "it is the second one again"
        );

        drop((0..100).map(filled).collect::<Vec<_>>());
        assert_eq!(buffers.idle_buffers().len(), MAX_IDLE_BUFFERS);
    }
}
