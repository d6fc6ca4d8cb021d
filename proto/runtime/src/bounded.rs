//! An HTTP listener that limits the number and the lifetime of its connections. At the limit it closes the
//! oldest connection, so that clients cannot exhaust the process's file descriptors.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::extract::connect_info::Connected;
use axum::serve::IncomingStream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use crate::tls::{MaybeTlsStream, Tls, TlsFiles};

/// Delay before retrying after a failed `accept`.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(200);

/// A TCP listener, with optional TLS, that limits the number and the lifetime of its connections.
pub struct Bounded {
    listener: TcpListener,
    tls: Option<Tls>,
    max_connections: usize,
    max_age: Duration,
    /// Open connections, oldest first.
    open: VecDeque<Weak<CancellationToken>>,
}

/// The remote peer of a connection.
#[derive(Debug, Clone)]
pub struct Caller {
    /// The peer's socket address.
    pub address: SocketAddr,
    certificate: Arc<OnceLock<Vec<u8>>>,
}

impl Caller {
    /// Returns the peer's client certificate in DER, if TLS requested one and the peer presented it. Its
    /// issuer and validity period have been verified.
    ///
    /// Returns `None` until the handshake completes, which is always before the first request.
    pub fn certificate(&self) -> Option<&[u8]> {
        self.certificate.get().map(Vec::as_slice)
    }
}

impl Connected<IncomingStream<'_, Bounded>> for Caller {
    fn connect_info(stream: IncomingStream<'_, Bounded>) -> Self {
        stream.remote_addr().clone()
    }
}

/// An accepted connection. Reads and writes fail with `TimedOut` once it expires or is evicted.
pub struct Connection {
    stream: MaybeTlsStream,
    evicted: Pin<Box<WaitForCancellationFutureOwned>>,
    expired: Pin<Box<tokio::time::Sleep>>,
    /// Keeps the listener's weak reference alive for as long as the connection exists.
    _open: Arc<CancellationToken>,
}

impl Bounded {
    /// Binds `address`, allowing at most `max_connections` concurrent connections, each open for at most `max_age`.
    pub async fn bind(
        address: SocketAddr,
        tls: Option<&TlsFiles>,
        (max_connections, max_age): (usize, Duration),
    ) -> io::Result<Self> {
        let tls = tls
            .cloned()
            .map(Tls::new)
            .transpose()
            .map_err(io::Error::other)?;
        Ok(Self {
            listener: TcpListener::bind(address).await?,
            tls,
            max_connections,
            max_age,
            open: VecDeque::new(),
        })
    }

    fn admit_connection(&mut self, stream: TcpStream, caller: &Caller) -> Connection {
        self.open.retain(|open| open.strong_count() > 0);
        while self.open.len() >= self.max_connections {
            if let Some(oldest) = self.open.pop_front().and_then(|open| open.upgrade()) {
                oldest.cancel();
            }
        }

        let stream = match &mut self.tls {
            Some(tls) => tls.accept(stream, caller.certificate.clone()),
            None => MaybeTlsStream::Plain(stream),
        };

        let open = Arc::new(CancellationToken::new());
        self.open.push_back(Arc::downgrade(&open));
        let evicted = Box::pin((*open).clone().cancelled_owned());
        Connection {
            stream,
            evicted,
            expired: Box::pin(tokio::time::sleep(self.max_age)),
            _open: open,
        }
    }
}

impl axum::serve::Listener for Bounded {
    type Io = Connection;
    type Addr = Caller;

    async fn accept(&mut self) -> (Connection, Caller) {
        loop {
            match self.listener.accept().await {
                Ok((stream, address)) => {
                    let caller = Caller {
                        address,
                        certificate: Arc::default(),
                    };
                    return (self.admit_connection(stream, &caller), caller);
                }
                // The peer disconnected, or file descriptors ran out. A later `accept` may succeed.
                Err(error) => {
                    tracing::debug!(
                        name: "a_connection_was_not_taken_in",
                        %error,
                        "failed to accept a connection"
                    );
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }
    }

    fn local_addr(&self) -> io::Result<Caller> {
        Ok(Caller {
            address: self.listener.local_addr()?,
            certificate: Arc::default(),
        })
    }
}

impl Connection {
    /// Fails if the connection has expired or been evicted. Otherwise registers the task to be
    /// woken by either event.
    fn check_open(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        let is_closed = self.evicted.as_mut().poll(context).is_ready()
            || self.expired.as_mut().poll(context).is_ready();
        if is_closed {
            Err(io::ErrorKind::TimedOut.into())
        } else {
            Ok(())
        }
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check_open(cx)?;
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check_open(cx)?;
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::serve::Listener;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn connections_are_evicted_and_expire() {
        let any = ([127, 0, 0, 1], 0).into();
        let mut bounded = Bounded::bind(any, None, (2, Duration::from_secs(60)))
            .await
            .unwrap();
        let address = bounded.local_addr().unwrap().address;

        let mut clients = Vec::new();
        let mut served = Vec::new();
        for _ in 0..3 {
            clients.push(TcpStream::connect(address).await.unwrap());
            served.push(bounded.accept().await.0);
        }

        assert_eq!(
            served[0].read_u8().await.unwrap_err().kind(),
            io::ErrorKind::TimedOut
        );
        for i in [1, 2] {
            clients[i].write_u8(7).await.unwrap();
            assert_eq!(served[i].read_u8().await.unwrap(), 7);
        }

        // A closed connection frees its slot, so nothing is evicted.
        served.remove(1);
        clients.push(TcpStream::connect(address).await.unwrap());
        let (mut last, _) = bounded.accept().await;
        clients[2].write_u8(8).await.unwrap();
        assert_eq!(served[1].read_u8().await.unwrap(), 8);

        bounded.max_age = Duration::ZERO;
        clients[3].write_u8(9).await.unwrap();
        assert_eq!(last.read_u8().await.unwrap(), 9);
        let _client = TcpStream::connect(address).await.unwrap();
        let (mut short, _) = bounded.accept().await;
        assert_eq!(
            short.read_u8().await.unwrap_err().kind(),
            io::ErrorKind::TimedOut
        );
    }
}
