//! Streams bytes from an async task to a blocking reader.

use std::io::{Read, Result};

use bytes::{Buf, Bytes};
use tokio::sync::mpsc::{Receiver, Sender, channel};

/// Capacity of the pipe, in buffers of at most one chunk each.
const MAX_BUFFERS_IN_PIPE: usize = 4;

/// The reading end of the pipe. It reaches end of file when the sender is dropped.
pub(crate) struct BlockingPipeReader {
    parts: Receiver<Bytes>,
    part: Bytes,
}

impl BlockingPipeReader {
    pub(crate) fn new() -> (Sender<Bytes>, Self) {
        let (sender, parts) = channel(MAX_BUFFERS_IN_PIPE);
        (
            sender,
            Self {
                parts,
                part: Bytes::new(),
            },
        )
    }
}

impl Read for BlockingPipeReader {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        while self.part.is_empty() {
            let Some(next) = self.parts.blocking_recv() else {
                return Ok(0);
            };
            self.part = next;
        }
        (&mut self.part).reader().read(into)
    }
}
