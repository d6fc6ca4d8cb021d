//! The bulk bytes that follow a header. Their length must match the announced length exactly.

use std::pin::pin;
use std::task::{Context, Waker};

use bytes::Bytes;
use wmall_proto::{ErrorCode, RpcError};

use crate::progress::Meter;
use crate::stream::RecvStream;

/// The body of a request or response, read in parts as the network delivers them.
pub struct Body {
    stream: RecvStream,
    meter: Meter,
}

impl Body {
    pub(crate) fn new(stream: RecvStream) -> Self {
        Self {
            stream,
            meter: Meter::default(),
        }
    }

    /// Returns the next part, or `None` at the end of the body.
    pub async fn next(&mut self) -> Result<Option<Bytes>, RpcError> {
        self.next_of(usize::MAX).await
    }

    /// Returns the next part of at most `max_bytes` bytes, or `None` at the end of the body. Cancel-safe: dropping
    /// the future loses no data.
    pub async fn next_of(&mut self, max_bytes: usize) -> Result<Option<Bytes>, RpcError> {
        match self.stream.read(max_bytes).await {
            Ok(part) => Ok(part.inspect(|part| self.meter.add(part.len()))),
            Err(error) => Err(RpcError::new(
                ErrorCode::Unreachable,
                format!("the peer stopped sending: {error}"),
            )),
        }
    }
}

impl Drop for Body {
    /// Consumes the end of the stream if it has arrived. If a stream is dropped before its end is read, quinn
    /// sends `STOP_SENDING`, which would cost every call one extra datagram and its acknowledgement.
    fn drop(&mut self) {
        let end = pin!(self.stream.read(1));
        // Ignore the result. If the stream still has bytes, nobody wants them, and it is right for
        // quinn to tell the peer to stop sending.
        let _ = end.poll(&mut Context::from_waker(Waker::noop()));
    }
}

/// Reads a body of exactly `length` bytes, calling `on_part` on every part as it arrives. Fails if the body is
/// longer or shorter.
pub async fn collect(
    body: &mut Body,
    length: usize,
    mut on_part: impl FnMut(&Bytes) + Send,
) -> Result<Vec<Bytes>, RpcError> {
    let mut parts = Vec::new();
    let mut received = 0;
    while let Some(part) = body.next().await? {
        received += part.len();
        if received > length {
            break;
        }
        on_part(&part);
        parts.push(part);
    }

    check_length(received, length)?;
    Ok(parts)
}

/// Rejects a body whose length differs from the announced length.
pub fn check_length(received: usize, length: usize) -> Result<(), RpcError> {
    if received == length {
        return Ok(());
    }

    let what = if received > length {
        "at least"
    } else {
        "only"
    };
    let reason = format!("received {what} {received} bytes, but the announced length is {length}");
    Err(RpcError::new(ErrorCode::BadRequest, reason))
}
