//! Fails a connection whose client stops reading. Otherwise its queued response would hold memory for ever.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::Sleep;

/// How many times a blocked write is tried before the timeout.
const ATTEMPTS_PER_TIMEOUT: u32 = 16;

pub(crate) struct WriteTimeout {
    stream: TcpStream,
    limit: Duration,
    blocked: Option<BlockedWrite>,
}

struct BlockedWrite {
    next_attempt: Pin<Box<Sleep>>,
    failed_attempts: u32,
}

impl WriteTimeout {
    pub(crate) fn new(stream: TcpStream, limit: Duration) -> Self {
        Self {
            stream,
            limit,
            blocked: None,
        }
    }
}

impl AsyncRead for WriteTimeout {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

impl AsyncWrite for WriteTimeout {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Self {
            stream,
            limit,
            blocked,
        } = self.get_mut();
        let written = Pin::new(&mut *stream).poll_write_vectored(context, slices);
        if written.is_ready() {
            *blocked = None;
            return written;
        }

        // Linux reports a socket as writable only once a third of its buffer is free. A slow reader can take
        // minutes to free that much, but a write succeeds as soon as there is any room.
        let interval = *limit / ATTEMPTS_PER_TIMEOUT;
        let write = blocked.get_or_insert_with(|| BlockedWrite {
            next_attempt: Box::pin(tokio::time::sleep(interval)),
            failed_attempts: 0,
        });
        while write.failed_attempts < ATTEMPTS_PER_TIMEOUT {
            ready!(write.next_attempt.as_mut().poll(context));
            match SockRef::from(&*stream).send_vectored(slices) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    write.failed_attempts += 1;
                    write.next_attempt.set(tokio::time::sleep(interval));
                }
                written => {
                    *blocked = None;
                    return Poll::Ready(written);
                }
            }
        }
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn write_fails_when_peer_stops_reading() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let mut stream = WriteTimeout::new(stream, Duration::from_millis(50));

        assert_eq!(
            stream
                .write_all(&vec![0; 64 << 20])
                .await
                .unwrap_err()
                .kind(),
            io::ErrorKind::TimedOut
        );
    }

    #[tokio::test]
    async fn slow_reader_keeps_its_connection() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        // With a small window, each read of the client is acknowledged soon.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(64 << 10).unwrap();
        let mut client = socket
            .connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let stream = listener.accept().await.unwrap().0;
        let mut stream = WriteTimeout::new(stream, Duration::from_secs(2));

        // The client frees 640 KiB per timeout, which is less than a third of the default send buffer of 4 MiB.
        let reading = async {
            for _ in 0..40 {
                client.read_exact(&mut [0; 32 << 10]).await.unwrap();
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        let response = vec![0; 64 << 20];
        tokio::select! {
            () = reading => {}
            written = stream.write_all(&response) => panic!("the write ended with {written:?}"),
        }
    }
}
