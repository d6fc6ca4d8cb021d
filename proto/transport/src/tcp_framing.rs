//! Carries calls over a TLS connection on TCP, one at a time.
//!
//! Each direction of a call has the bytes that a QUIC stream would have, cut into frames. An empty frame ends the
//! direction, and closing the connection resets the call.
//!
//! If both greetings ask for it, the server also sends pings during a call, except while it waits in vain for the
//! request's bytes. Silence therefore means that the path has stalled, and not that the server is slow.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_rustls::TlsStream;

const MAX_FRAME_BYTES: usize = 256 << 10;
/// Size of the socket's read buffer. rustls reads at most one record at a time, so without a buffer
/// each record would cost a system call.
const READ_BUFFER_BYTES: usize = 128 << 10;
/// Size in bytes of the test message that the client sends after the TLS handshake. The server
/// replies with as many bytes once it has admitted the connection. If the network drops full-sized
/// packets, this makes the setup fail instead of a later call.
const GREETING_BYTES: usize = 12 << 10;
/// Timeout for the handshake and the greeting together.
pub(crate) const SETUP_TIMEOUT: Duration = Duration::from_secs(3);
/// The first byte of a greeting that asks for pings or promises them. Release 0.4.0 sends zeros.
const GREETING_WITH_PINGS: u8 = 1;
/// The length prefix of a ping, which has no bytes.
const PING_PREFIX: u32 = u32::MAX;
pub(crate) const PING_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) type TcpConnection = TlsStream<BufReader<TcpStream>>;

pub(crate) fn prepare_socket(socket: TcpStream) -> io::Result<BufReader<TcpStream>> {
    socket.set_nodelay(true)?;
    Ok(BufReader::with_capacity(READ_BUFFER_BYTES, socket))
}

pub(crate) async fn send_greeting(connection: &mut TcpConnection) -> io::Result<()> {
    connection
        .write_all(&[GREETING_WITH_PINGS; GREETING_BYTES])
        .await?;
    connection.flush().await
}

/// Returns whether the peer knows pings.
pub(crate) async fn receive_greeting(connection: &mut TcpConnection) -> io::Result<bool> {
    let mut greeting = vec![0; GREETING_BYTES];
    connection.read_exact(&mut greeting).await?;
    Ok(greeting[0] == GREETING_WITH_PINGS)
}

/// What the two directions of a call are doing.
#[derive(Default)]
pub(crate) struct CallActivity {
    /// Whether the reader waits for the peer, and has received nothing since the last look.
    has_heard_nothing: AtomicBool,
    is_reading: AtomicBool,
    /// Whether the writer waits for its own process to supply bytes.
    lacks_bytes: AtomicBool,
}

impl CallActivity {
    /// Returns whether the reader has waited in vain for the peer since the last call.
    fn is_starved(&self) -> bool {
        self.has_heard_nothing.swap(true, Ordering::Relaxed)
            && self.is_reading.load(Ordering::Relaxed)
    }

    /// Returns whether the peer has been silent since the last call, although it has no reason to wait for this side.
    pub(crate) fn is_peer_silent(&self) -> bool {
        self.is_starved() && !self.lacks_bytes.load(Ordering::Relaxed)
    }

    async fn track_read<T>(&self, read: impl Future<Output = T>) -> T {
        self.is_reading.store(true, Ordering::Relaxed);
        let outcome = read.await;
        self.is_reading.store(false, Ordering::Relaxed);
        self.has_heard_nothing.store(false, Ordering::Relaxed);
        outcome
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the TCP connection was closed")]
pub(crate) struct TcpClosed;

/// The outgoing direction of a call. Dropping it ends the direction.
pub(crate) struct FrameSender {
    frames: Option<mpsc::Sender<Bytes>>,
    reset: mpsc::Sender<()>,
}

impl FrameSender {
    /// Takes one frame from the start of `bytes`, and returns its length. Cancel-safe.
    pub(crate) async fn write_some(&mut self, bytes: &mut Bytes) -> Result<usize, TcpClosed> {
        let length = bytes.len().min(MAX_FRAME_BYTES);
        if length > 0 {
            let frames = self.frames.as_ref().ok_or(TcpClosed)?;
            let permit = frames.reserve().await.map_err(|_| TcpClosed)?;
            permit.send(bytes.split_to(length));
        }
        Ok(length)
    }

    pub(crate) fn finish(&mut self) {
        self.frames = None;
    }

    pub(crate) fn reset(&mut self) {
        let _ = self.reset.try_send(());
    }

    /// Waits until the connection holds no more bytes of the call.
    pub(crate) async fn wait_until_buffers_released(&self) {
        self.reset.closed().await;
    }
}

/// The incoming direction of a call.
pub(crate) struct FrameReceiver {
    /// The incoming bytes, as read from the socket. An empty `Bytes` marks the end of the stream.
    parts: mpsc::Receiver<Bytes>,
    unread: Bytes,
    has_ended: bool,
    /// Keeps the `reset` channel of the `TcpCallDriver` open, which tells the driver that this
    /// receiver still exists.
    _in_use: mpsc::Sender<()>,
}

impl FrameReceiver {
    /// Returns up to `max_bytes` bytes, or `None` at the end. Cancel-safe.
    pub(crate) async fn read(&mut self, max_bytes: usize) -> Result<Option<Bytes>, TcpClosed> {
        if self.unread.is_empty() && !self.has_ended {
            self.unread = self.parts.recv().await.ok_or(TcpClosed)?;
            self.has_ended = self.unread.is_empty();
        }

        let length = max_bytes.min(self.unread.len());
        Ok((!self.has_ended).then(|| self.unread.split_to(length)))
    }
}

/// Limits on reading and discarding the rest of a call that this process has abandoned. If either
/// limit is exceeded, the connection is closed instead of being reused.
#[derive(Clone, Copy)]
pub(crate) struct DrainLimits {
    pub(crate) time: Duration,
    pub(crate) discarded_bytes: usize,
}

/// The connection's side of one call. It moves frames between the socket and the call's
/// `FrameSender` and `FrameReceiver`.
pub(crate) struct TcpCallDriver {
    outgoing: mpsc::Receiver<Bytes>,
    incoming: mpsc::Sender<Bytes>,
    /// Receives a message if the call is reset, and closes once the call's sender and receiver are
    /// both dropped.
    reset: mpsc::Receiver<()>,
}

impl TcpCallDriver {
    pub(crate) fn new() -> (Self, FrameSender, FrameReceiver) {
        let (frames, outgoing) = mpsc::channel(1);
        let (incoming, parts) = mpsc::channel(1);
        let (handle, reset) = mpsc::channel(1);

        let sender = FrameSender {
            frames: Some(frames),
            reset: handle.clone(),
        };
        let receiver = FrameReceiver {
            parts,
            unread: Bytes::new(),
            has_ended: false,
            _in_use: handle,
        };

        (
            Self {
                outgoing,
                incoming,
                reset,
            },
            sender,
            receiver,
        )
    }

    /// Moves the call's bytes in both directions. After an error, the connection must be closed.
    pub(crate) async fn run(
        self,
        connection: &mut TcpConnection,
        linger: DrainLimits,
        activity: &CallActivity,
        sends_pings: bool,
    ) -> io::Result<()> {
        let Self {
            outgoing,
            incoming,
            mut reset,
        } = self;
        widen_send_buffer(connection);
        let (reader, writer) = tokio::io::split(connection);

        let transfer = async {
            // The response may still be readable after a write has failed.
            let writing = async { Ok(write_frames(writer, outgoing, activity, sends_pings).await) };
            let reading = read_frames(reader, incoming, linger.discarded_bytes, activity);
            tokio::try_join!(writing, reading)?.0
        };
        let abandoned = async {
            if reset.recv().await.is_none() {
                tokio::time::sleep(linger.time).await;
            }
        };

        tokio::select! {
            // Check for a reset first. Otherwise the writer could still send the empty final frame,
            // and the peer would take an aborted body for a complete one.
            biased;
            () = abandoned => Err(io::ErrorKind::ConnectionAborted.into()),
            moved = transfer => moved,
        }
    }
}

/// Lets rustls send a frame with one system call. By default it buffers 64 KiB.
fn widen_send_buffer(connection: &mut TcpConnection) {
    let limit = Some(MAX_FRAME_BYTES + size_of::<u32>());
    match connection {
        TlsStream::Client(stream) => stream.get_mut().1.set_buffer_limit(limit),
        TlsStream::Server(stream) => stream.get_mut().1.set_buffer_limit(limit),
    }
}

async fn write_frames(
    mut writer: impl AsyncWrite + Unpin,
    mut frames: mpsc::Receiver<Bytes>,
    activity: &CallActivity,
    sends_pings: bool,
) -> io::Result<()> {
    loop {
        activity.lacks_bytes.store(true, Ordering::Relaxed);
        let next = match sends_pings {
            true => tokio::time::timeout(PING_INTERVAL, frames.recv()).await,
            false => Ok(frames.recv().await),
        };
        activity.lacks_bytes.store(false, Ordering::Relaxed);

        let Ok(frame) = next.map(Option::unwrap_or_default) else {
            if !activity.is_starved() {
                writer.write_u32_le(PING_PREFIX).await?;
                writer.flush().await?;
            }
            continue;
        };

        let prefix = (frame.len() as u32).to_le_bytes();
        writer
            .write_all_buf(&mut Buf::chain(&prefix[..], &frame[..]))
            .await?;
        writer.flush().await?;

        if frame.is_empty() {
            return Ok(());
        }
    }
}

/// Forwards incoming frames to `parts` until the empty frame that ends the direction. If the
/// receiver has been dropped, discards up to `discard_budget` bytes and then fails.
async fn read_frames(
    mut reader: impl AsyncRead + Unpin,
    parts: mpsc::Sender<Bytes>,
    mut discard_budget: usize,
    activity: &CallActivity,
) -> io::Result<()> {
    loop {
        let mut left = match activity.track_read(reader.read_u32_le()).await? {
            PING_PREFIX => continue,
            length => length as usize,
        };
        if left > MAX_FRAME_BYTES {
            return Err(io::ErrorKind::InvalidData.into());
        }
        if left == 0 {
            let _ = parts.send(Bytes::new()).await;
            return Ok(());
        }

        let mut buffer = BytesMut::with_capacity(left);
        while left > 0 {
            let permit = parts.reserve().await;
            let part = activity
                .track_read(read_available(&mut reader, &mut buffer, left))
                .await?;
            left -= part.len();

            match permit {
                Ok(permit) => permit.send(part),
                Err(_) if part.len() <= discard_budget => discard_budget -= part.len(),
                Err(_) => return Err(io::ErrorKind::ConnectionAborted.into()),
            }
        }
    }
}

/// Reads up to `max_bytes` bytes, but waits only for the first byte, so that timeouts see the progress
/// of a slow link.
async fn read_available(
    reader: &mut (impl AsyncRead + Unpin),
    buffer: &mut BytesMut,
    max_bytes: usize,
) -> io::Result<Bytes> {
    let mut space = (&mut *buffer).limit(max_bytes);
    while space.has_remaining_mut() {
        let has_bytes = space.remaining_mut() < max_bytes;
        let count = tokio::select! {
            biased;
            count = reader.read_buf(&mut space) => count?,
            () = std::future::ready(()), if has_bytes => break,
        };
        if count == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }

    Ok(buffer.split().freeze())
}
