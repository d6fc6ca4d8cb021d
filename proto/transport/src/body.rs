//! Bulk bytes behind a header: as many as were announced, no more and no fewer.

use std::pin::pin;
use std::task::{Context, Waker};

use bytes::Bytes;
use quinn::RecvStream;
use wmall_proto::{ErrorCode, RpcError};

/// The bytes of a call or an answer, in the parts that the network delivers.
pub struct Body {
    stream: RecvStream,
}

impl Body {
    pub(crate) fn new(stream: RecvStream) -> Self {
        Self { stream }
    }

    /// The next part; none at the end.
    pub async fn next(&mut self) -> Result<Option<Bytes>, RpcError> {
        self.next_of(usize::MAX).await
    }

    /// The next part, of so many bytes at most; none at the end. Dropped before it is ready, it loses
    /// nothing.
    pub async fn next_of(&mut self, most: usize) -> Result<Option<Bytes>, RpcError> {
        match self.stream.read_chunk(most, true).await {
            Ok(chunk) => Ok(chunk.map(|c| c.bytes)),
            Err(error) => {
                Err(RpcError::new(ErrorCode::Unreachable, format!("the peer stopped sending: {error}")))
            }
        }
    }
}

impl Drop for Body {
    /// Reads the end, if it has come. Of a stream that is let go before its end was read, quinn tells the
    /// peer to send no more: that would be a datagram for each call, and another one that acknowledges it.
    fn drop(&mut self) {
        let end = pin!(self.stream.read_chunk(1, true));
        // Bytes that are still there were not wanted: the peer is told to stop.
        let _ = end.poll(&mut Context::from_waker(Waker::noop()));
    }
}

/// Reads exactly `length` bytes and hands each part to `each` as it comes. More or fewer are an error.
pub async fn collect(
    body: &mut Body,
    length: usize,
    mut each: impl FnMut(&Bytes) + Send,
) -> Result<Vec<Bytes>, RpcError> {
    let (mut parts, mut received) = (Vec::new(), 0);
    while let Some(part) = body.next().await? {
        received += part.len();
        if received > length {
            break;
        }
        each(&part);
        parts.push(part);
    }
    check_length(received, length)?;
    Ok(parts)
}

/// Refuses more or fewer bytes than were announced.
pub fn check_length(received: usize, length: usize) -> Result<(), RpcError> {
    if received == length {
        return Ok(());
    }
    let what = if received > length { "at least" } else { "only" };
    let reason = format!("received {what} {received} bytes, but the announced length is {length}");
    Err(RpcError::new(ErrorCode::BadRequest, reason))
}
