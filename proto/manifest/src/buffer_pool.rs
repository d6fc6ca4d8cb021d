//! Buffer pool for parity shards. Without it, the kernel would allocate and zero new buffers for
//! every chunk, which adds about 20% to the cost of Reed-Solomon encoding.
//!
//! The pool holds at most [`MAX_IDLE_BYTES`] per process. A reused buffer still contains its old data, so the
//! caller must overwrite all of it.

use std::sync::{Mutex, PoisonError};

use bytes::Bytes;

/// Maximum total size of idle buffers, in bytes. The oldest are freed first.
const MAX_IDLE_BYTES: usize = 16 << 20;
/// Minimum size in bytes of a pooled buffer. Smaller ones are cheap to allocate and would be numerous.
const MIN_POOLED_BYTES: usize = 64 << 10;

static IDLE_BUFFERS: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());

/// Returns a buffer of `length` bytes with arbitrary contents.
pub(crate) fn take_or_allocate(length: usize) -> Vec<u8> {
    let mut idle = IDLE_BUFFERS.lock().unwrap_or_else(PoisonError::into_inner);
    // Reuse a buffer only if it is at most twice as large as needed, so that larger buffers stay
    // available for larger requests.
    let fits = |b: &Vec<u8>| b.capacity() >= length && b.capacity() / 2 <= length;
    let mut buffer = match idle.iter().rposition(fits) {
        Some(i) => idle.swap_remove(i),
        None => return vec![0; length],
    };
    drop(idle);

    buffer.resize(length, 0);
    buffer
}

/// Converts the buffer to `Bytes`. It returns to the pool when the last clone is dropped.
pub(crate) fn into_pooled_bytes(buffer: Vec<u8>) -> Bytes {
    Bytes::from_owner(PooledBuffer(buffer))
}

struct PooledBuffer(Vec<u8>);

impl AsRef<[u8]> for PooledBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for PooledBuffer {
    fn drop(&mut self) {
        if !(MIN_POOLED_BYTES..=MAX_IDLE_BYTES).contains(&self.0.capacity()) {
            return;
        }

        let mut idle = IDLE_BUFFERS.lock().unwrap_or_else(PoisonError::into_inner);
        idle.push(std::mem::take(&mut self.0));
        while idle.iter().map(Vec::capacity).sum::<usize>() > MAX_IDLE_BYTES {
            idle.remove(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_buffers_are_pooled_up_to_the_limit() {
        let lent: Vec<Bytes> = (0..40)
            .map(|_| into_pooled_bytes(vec![7; 1 << 20]))
            .collect();
        let copy = lent[0].clone();
        drop(lent);

        let bytes = || {
            IDLE_BUFFERS
                .lock()
                .unwrap()
                .iter()
                .map(Vec::capacity)
                .sum::<usize>()
        };
        assert!(
            bytes() <= MAX_IDLE_BYTES && bytes() > MAX_IDLE_BYTES / 2,
            "{}",
            bytes()
        );
        assert_eq!(copy[..3], [7, 7, 7], "somebody has this one still");
        assert_eq!(
            (take_or_allocate(900_000).len(), take_or_allocate(3).len()),
            (900_000, 3)
        );
    }
}
