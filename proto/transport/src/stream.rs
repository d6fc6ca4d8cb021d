//! The two directions of a call, over QUIC or TCP.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use quinn::{ConnectionError, ReadError, WriteError};

use crate::tcp_framing::{FrameReceiver, FrameSender, TcpClosed};

static QUIC_BYTES: AtomicU64 = AtomicU64::new(0);
static TCP_BYTES: AtomicU64 = AtomicU64::new(0);

/// Returns the bytes of calls that this process has sent and received over each transport. Internal and unstable.
pub fn transferred_bytes() -> [(&'static str, u64); 2] {
    [("quic", &QUIC_BYTES), ("tcp", &TCP_BYTES)]
        .map(|(name, bytes)| (name, bytes.load(Ordering::Relaxed)))
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum StreamError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Write(#[from] WriteError),
    #[error(transparent)]
    Tcp(#[from] TcpClosed),
    #[error("the message is truncated")]
    Truncated,
}

impl StreamError {
    /// Returns why the QUIC connection was lost, if it was.
    pub(crate) fn close_reason(&self) -> Option<&ConnectionError> {
        match self {
            Self::Read(ReadError::ConnectionLost(why))
            | Self::Write(WriteError::ConnectionLost(why)) => Some(why),
            _ => None,
        }
    }
}

pub(crate) enum SendStream {
    Quic(quinn::SendStream),
    Tcp(FrameSender),
}

impl SendStream {
    /// Sends a prefix of `bytes`, advances `bytes` past it, and returns the number of bytes sent.
    /// Cancel-safe.
    pub(crate) async fn write_some(&mut self, bytes: &mut Bytes) -> Result<usize, StreamError> {
        let (sent, counter) = match self {
            Self::Quic(stream) => (
                stream
                    .write_chunks(std::slice::from_mut(bytes))
                    .await?
                    .bytes,
                &QUIC_BYTES,
            ),
            Self::Tcp(stream) => (stream.write_some(bytes).await?, &TCP_BYTES),
        };
        counter.fetch_add(sent as u64, Ordering::Relaxed);
        Ok(sent)
    }

    pub(crate) async fn write_all(&mut self, mut bytes: Bytes) -> Result<(), StreamError> {
        while !bytes.is_empty() {
            self.write_some(&mut bytes).await?;
        }
        Ok(())
    }

    /// Ends the stream, unless it is already closed.
    pub(crate) fn finish(&mut self) {
        match self {
            Self::Quic(stream) => drop(stream.finish()),
            Self::Tcp(stream) => stream.finish(),
        }
    }

    /// Tells the peer that the stream is incomplete. Only QUIC carries the code.
    pub(crate) fn reset(&mut self, code: u32) {
        match self {
            Self::Quic(stream) => drop(stream.reset(code.into())),
            Self::Tcp(stream) => stream.reset(),
        }
    }

    /// Waits until the bytes of a finished stream are no longer in this process's memory.
    pub(crate) async fn wait_until_buffers_released(&mut self) {
        match self {
            Self::Quic(stream) => drop(stream.stopped().await),
            Self::Tcp(stream) => stream.wait_until_buffers_released().await,
        }
    }
}

pub(crate) enum RecvStream {
    Quic(quinn::RecvStream),
    Tcp(FrameReceiver),
}

impl RecvStream {
    /// Returns up to `max_bytes` bytes, or `None` at the end. Cancel-safe.
    pub(crate) async fn read(&mut self, max_bytes: usize) -> Result<Option<Bytes>, StreamError> {
        let (part, counter) = match self {
            Self::Quic(stream) => (
                stream
                    .read_chunk(max_bytes, true)
                    .await?
                    .map(|chunk| chunk.bytes),
                &QUIC_BYTES,
            ),
            Self::Tcp(stream) => (stream.read(max_bytes).await?, &TCP_BYTES),
        };
        counter.fetch_add(
            part.as_ref().map_or(0, Bytes::len) as u64,
            Ordering::Relaxed,
        );
        Ok(part)
    }

    /// Like [`Self::read`], but the end of the stream is an error.
    pub(crate) async fn read_or_fail_at_end(
        &mut self,
        max_bytes: usize,
    ) -> Result<Bytes, StreamError> {
        self.read(max_bytes).await?.ok_or(StreamError::Truncated)
    }

    pub(crate) async fn read_exact(&mut self, mut buffer: &mut [u8]) -> Result<(), StreamError> {
        while !buffer.is_empty() {
            let part = self.read_or_fail_at_end(buffer.len()).await?;
            let (filled, rest) = buffer.split_at_mut(part.len());
            filled.copy_from_slice(&part);
            buffer = rest;
        }
        Ok(())
    }

    /// Discards the rest of the stream. Over QUIC, the peer is told to stop sending.
    pub(crate) fn stop(self, code: u32) {
        if let Self::Quic(mut stream) = self {
            let _ = stream.stop(code.into());
        }
    }
}
