//! Splits a stream into fixed-size chunks without copying the data.

use bytes::{BufMut, Bytes, BytesMut, buf::Limit};

/// Initial buffer size in bytes. It is smaller than a chunk, so that a small file needs little memory. The
/// buffer grows to a whole chunk only when it fills up.
const INITIAL_BUFFER_BYTES: usize = 64 << 10;

/// Buffers bytes until a chunk is full. The caller reads directly into [`Chunker::room`].
#[derive(Debug)]
pub struct Chunker {
    chunk_size: usize,
    buffer: BytesMut,
    total: u64,
    /// The factor by which the buffer of the first chunk grows.
    growth_factor: usize,
}

impl Chunker {
    /// Creates a chunker for chunks of `chunk_size` bytes. See [`crate::check_chunk_size`] for the valid
    /// range.
    pub fn new(chunk_size: u32) -> Self {
        Self {
            chunk_size: chunk_size as usize,
            buffer: BytesMut::new(),
            total: 0,
            growth_factor: usize::MAX,
        }
    }

    /// Like [`Chunker::new`], for input that may arrive slowly. The first chunk's buffer grows in steps.
    pub fn gradual(chunk_size: u32) -> Self {
        Self {
            growth_factor: 4,
            ..Self::new(chunk_size)
        }
    }

    /// Returns the buffer memory in bytes that is needed to hold the current chunk and `bytes`
    /// more.
    pub fn memory_after(&self, bytes: usize) -> usize {
        let length = self.buffer.len() + bytes;
        if length > self.chunk_size {
            length.next_multiple_of(self.chunk_size)
        } else {
            self.capacity_for(length)
        }
    }

    fn capacity_for(&self, length: usize) -> usize {
        let mut capacity = if self.total == 0 {
            INITIAL_BUFFER_BYTES
        } else {
            self.chunk_size
        };
        while capacity < length {
            capacity = capacity.saturating_mul(self.growth_factor);
        }
        capacity.min(self.chunk_size)
    }

    /// Returns buffer space for the rest of the current chunk, or for part of it.
    pub fn room(&mut self) -> Limit<&mut BytesMut> {
        let missing = self.capacity_for(self.buffer.len() + 1) - self.buffer.len();
        self.buffer.reserve(missing);
        (&mut self.buffer).limit(missing)
    }

    /// Returns the bytes of the current chunk. Internal and unstable.
    #[doc(hidden)]
    pub fn buffered(&self) -> &[u8] {
        &self.buffer
    }

    /// Takes the current chunk if it is full.
    pub fn take_full(&mut self) -> Option<Bytes> {
        (self.buffer.len() == self.chunk_size).then(|| self.take_buffered_chunk())
    }

    /// Returns the final partial chunk, if any, and the size of the whole file in bytes.
    pub fn finish(mut self) -> (Option<Bytes>, u64) {
        let last = (!self.buffer.is_empty()).then(|| self.take_buffered_chunk());
        (last, self.total)
    }

    fn take_buffered_chunk(&mut self) -> Bytes {
        self.total += self.buffer.len() as u64;
        std::mem::take(&mut self.buffer).freeze()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn chunks_concatenate_to_the_input(
            input in proptest::collection::vec(any::<u8>(), 0..2000),
            size in 1u32..300,
            step in 1usize..500,
        ) {
            let mut chunker = Chunker::new(size);
            let mut chunks = Vec::new();
            let mut rest = &input[..];
            while !rest.is_empty() {
                let mut room = chunker.room();
                let n = room.remaining_mut().min(step).min(rest.len());
                room.put_slice(&rest[..n]);
                rest = &rest[n..];
                chunks.extend(chunker.take_full());
            }

            let (last, total) = chunker.finish();
            prop_assert!(chunks.iter().all(|c| c.len() == size as usize));
            chunks.extend(last);
            prop_assert_eq!(total, input.len() as u64);
            prop_assert_eq!(chunks.concat(), input);
        }
    }
}
