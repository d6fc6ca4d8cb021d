//! Generates the content of large files.

use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, ReadBuf};

/// A reader that generates content on demand. Different seeds produce different chunks.
pub(crate) struct GeneratedReader {
    remaining_bytes: u64,
    state: u64,
    block: Vec<u8>,
    offset: usize,
}

impl GeneratedReader {
    pub(crate) fn new(seed: u64, size: u64) -> Self {
        let block = (0..1 << 20)
            .map(|i: u32| (i.wrapping_mul(2_654_435_761) >> 13) as u8)
            .collect();
        Self {
            remaining_bytes: size,
            state: seed,
            block,
            offset: 0,
        }
    }
}

impl AsyncRead for GeneratedReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        if self.offset == self.block.len() {
            self.offset = 0;
        }
        if self.offset == 0 {
            // Changing one word is enough to make every block, and so every chunk, unique.
            self.state = self
                .state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            let word = self.state.to_le_bytes();
            self.block[..8].copy_from_slice(&word);
        }

        let n = (self.block.len() - self.offset)
            .min(out.remaining())
            .min(self.remaining_bytes as usize);
        out.put_slice(&self.block[self.offset..self.offset + n]);
        self.offset += n;
        self.remaining_bytes -= n as u64;
        Poll::Ready(Ok(()))
    }
}
