//! Bounds the memory of responses that clients have not read.
//!
//! A response is charged to its client and to a global budget from when it is built until the socket accepts
//! its last byte. A client is an RPC token, or one connection if the validator has no tokens. A response that
//! does not fit is replaced by an error. A connection with a backlog is not read from, and it is closed if it
//! accepts nothing for [`STALL_TIMEOUT`].

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use wmall_proto::share::Bounds;
use wmall_transport::{Reservation, Room};

const MIB: u64 = 1 << 20;
/// Limits on the unread response bytes, in total and per client. The largest response is 64 MiB.
const UNREAD_BYTE_LIMITS: Bounds = Bounds {
    room: 256 * MIB,
    most: 80 * MIB,
    kept: 64 * MIB,
    first: MIB,
    reserve: 0,
};
/// A connection's requests are not read while it has this many unread response bytes, or unread responses.
const MAX_BACKLOG_BYTES: usize = 1 << 20;
const MAX_BACKLOG_RESPONSES: usize = 1024;
const STALL_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of large responses being built concurrently: in total, and per connection.
const MAX_CONCURRENT_LARGE_RESPONSES: usize = 8;
const MAX_LARGE_RESPONSES_PER_CONNECTION: usize = 2;
/// The error message that replaces a response which would exceed the memory budget for unread
/// responses.
pub(super) const OVER_BUDGET_MESSAGE: &str = "too many responses are unread; read them and retry";

/// The party that unread responses are charged to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ResponseBudgetOwner {
    Token(Arc<str>),
    Connection(u64),
}

/// The memory budget for responses that clients have not read yet, shared by all connections.
pub(super) struct ResponseBudget {
    bytes: Room<ResponseBudgetOwner>,
    building: Arc<Semaphore>,
    connections: AtomicU64,
}

impl ResponseBudget {
    pub(super) fn new() -> Self {
        Self {
            bytes: Room::new(UNREAD_BYTE_LIMITS),
            building: Arc::new(Semaphore::new(MAX_CONCURRENT_LARGE_RESPONSES)),
            connections: AtomicU64::new(0),
        }
    }

    /// Starts tracking the unread responses of a new connection. Needs a tokio runtime.
    pub(super) fn register_connection(&self) -> Arc<UnreadResponses> {
        let queue = ResponseQueue {
            client: ResponseBudgetOwner::Connection(
                self.connections.fetch_add(1, Ordering::Relaxed),
            ),
            responses: VecDeque::new(),
            bytes: 0,
            progress: Instant::now(),
            is_closed: false,
            wakers: [None, None],
        };
        let building = [
            Arc::new(Semaphore::new(MAX_LARGE_RESPONSES_PER_CONNECTION)),
            self.building.clone(),
        ];
        let unread = Arc::new(UnreadResponses {
            budget: self.bytes.clone(),
            building,
            queue: Mutex::new(queue),
        });

        wmall_tasks::spawn(close_when_stalled(Arc::downgrade(&unread)));
        unread
    }
}

/// The unread responses of one connection.
pub(super) struct UnreadResponses {
    budget: Room<ResponseBudgetOwner>,
    /// Permits for building large responses: this connection's, and the global ones.
    building: [Arc<Semaphore>; 2],
    queue: Mutex<ResponseQueue>,
}

struct ResponseQueue {
    client: ResponseBudgetOwner,
    /// The unwritten bytes of each response, oldest first.
    responses: VecDeque<(usize, Reservation<ResponseBudgetOwner>)>,
    bytes: usize,
    /// When the socket last accepted bytes, or the queue stopped being empty.
    progress: Instant,
    is_closed: bool,
    /// Wakers of the two tasks that wait to read from and to write to the socket.
    wakers: [Option<Waker>; 2],
}

const READ_WAKER_INDEX: usize = 0;
const WRITE_WAKER_INDEX: usize = 1;

impl ResponseQueue {
    fn has_backlog(&self) -> bool {
        self.bytes >= MAX_BACKLOG_BYTES || self.responses.len() >= MAX_BACKLOG_RESPONSES
    }

    fn close(&mut self) {
        self.is_closed = true;
        self.bytes = 0;
        self.responses.clear();
        self.wakers
            .iter_mut()
            .filter_map(Option::take)
            .for_each(Waker::wake);
    }
}

async fn close_when_stalled(unread: Weak<UnreadResponses>) {
    loop {
        tokio::time::sleep(STALL_TIMEOUT / 4).await;
        let Some(unread) = unread.upgrade() else {
            return;
        };

        let mut queue = unread.lock_queue();
        if queue.bytes > 0 && queue.progress.elapsed() >= STALL_TIMEOUT {
            tracing::info!(
                unread_bytes = queue.bytes,
                "closed the connection of a client that does not read"
            );
            return queue.close();
        }
    }
}

impl UnreadResponses {
    fn lock_queue(&self) -> MutexGuard<'_, ResponseQueue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes this connection's unread responses count against the memory budget of an access token.
    pub(super) fn set_token(&self, name: Arc<str>) {
        self.lock_queue().client = ResponseBudgetOwner::Token(name);
    }

    /// Reserves `bytes` until the result is dropped. Returns `None` if a budget is exhausted.
    pub(super) fn reserve_bytes(&self, bytes: usize) -> Option<Reservation<ResponseBudgetOwner>> {
        let queue = self.lock_queue();
        self.budget
            .try_take(queue.client.clone(), false, bytes as u64)
            .ok()
            .filter(|_| !queue.is_closed)
    }

    /// Waits for a turn to build a large response.
    pub(super) async fn acquire_large_response_permits(&self) -> [Option<OwnedSemaphorePermit>; 2] {
        let [own, all] = self.building.clone();
        [
            own.acquire_owned().await.ok(),
            all.acquire_owned().await.ok(),
        ]
    }

    /// Counts a message that is about to be sent against the memory budget. Returns false, and
    /// counts nothing, if the message would exceed the budget.
    pub(super) fn try_charge_to_budget(&self, length: usize) -> bool {
        self.reserve_bytes(length)
            .map(|reservation| self.push(length, reservation))
            .is_some()
    }

    /// Counts a message against the memory budget, even if the budget is exhausted. Use this for
    /// messages that must be sent.
    pub(super) fn force_charge_to_budget(&self, length: usize) {
        let reservation = self.budget.place(self.lock_queue().client.clone(), false);
        reservation.force(length as u64);
        self.push(length, reservation);
    }

    fn push(&self, length: usize, reservation: Reservation<ResponseBudgetOwner>) {
        // Count the WebSocket frame header too, because `record_written` subtracts all bytes
        // written to the socket. HTTP headers are longer, so an HTTP response is never overcounted.
        let framed = length
            + match length {
                0..126 => 2,
                126..65_536 => 4,
                _ => 10,
            };

        let mut queue = self.lock_queue();
        if queue.is_closed {
            return;
        }

        if queue.bytes == 0 {
            queue.progress = Instant::now();
        }
        queue.bytes += framed;
        queue.responses.push_back((framed, reservation));
    }

    fn record_written(&self, mut written: usize) {
        let mut queue = self.lock_queue();
        queue.progress = Instant::now();
        queue.bytes = queue.bytes.saturating_sub(written);

        while let Some((left, _)) = queue.responses.pop_front_if(|(left, _)| *left <= written) {
            written -= left;
        }
        if let Some((left, _)) = queue.responses.front_mut() {
            *left -= written;
        }

        if !queue.has_backlog() {
            queue.wakers[READ_WAKER_INDEX]
                .take()
                .into_iter()
                .for_each(Waker::wake);
        }
    }

    /// Polls `io`, or fails if the connection was closed. A pending task is woken when that happens.
    fn poll_unless_closed<T>(
        &self,
        task: usize,
        context: &mut Context<'_>,
        io: impl FnOnce(&mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let must_wait = {
            let mut queue = self.lock_queue();
            if queue.is_closed {
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            let must_wait = task == READ_WAKER_INDEX && queue.has_backlog();
            if must_wait || task == WRITE_WAKER_INDEX {
                queue.wakers[task] = Some(context.waker().clone());
            }
            must_wait
        };

        if must_wait {
            Poll::Pending
        } else {
            io(context)
        }
    }
}

/// A stream that reports each write to `unread`, which then frees the memory budget of the
/// responses that have been sent. Reading pauses while too many responses are unsent.
pub(super) struct MeteredStream<S> {
    pub(super) stream: S,
    pub(super) unread: Arc<UnreadResponses>,
}

impl<S> Drop for MeteredStream<S> {
    fn drop(&mut self) {
        self.unread.lock_queue().close();
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for MeteredStream<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { stream, unread } = self.get_mut();
        unread.poll_unless_closed(READ_WAKER_INDEX, context, |context| {
            Pin::new(stream).poll_read(context, buffer)
        })
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for MeteredStream<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let Self { stream, unread } = self.get_mut();
        let written = ready!(
            unread.poll_unless_closed(WRITE_WAKER_INDEX, context, |context| {
                Pin::new(stream).poll_write(context, bytes)
            })
        )?;
        unread.record_written(written);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { stream, unread } = self.get_mut();
        unread.poll_unless_closed(WRITE_WAKER_INDEX, context, |context| {
            Pin::new(stream).poll_flush(context)
        })
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { stream, unread } = self.get_mut();
        unread.poll_unless_closed(WRITE_WAKER_INDEX, context, |context| {
            Pin::new(stream).poll_shutdown(context)
        })
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    const LARGE_RESPONSE_BYTES: usize = 10 << 20;

    fn count_responses_until_budget_full(unread: &UnreadResponses) -> usize {
        (0..100)
            .take_while(|_| unread.try_charge_to_budget(LARGE_RESPONSE_BYTES))
            .count()
    }

    #[tokio::test]
    async fn token_and_global_budgets_spare_small_responses() {
        let budget = ResponseBudget::new();
        let connections: Vec<_> = (0..6).map(|_| budget.register_connection()).collect();
        connections[..2]
            .iter()
            .for_each(|unread| unread.set_token("shop".into()));

        assert_eq!(
            connections[..5]
                .iter()
                .map(|unread| count_responses_until_budget_full(unread))
                .collect::<Vec<_>>(),
            [8, 0, 8, 3, 0]
        );
        assert!(connections[5].try_charge_to_budget(100_000));

        connections[0].record_written(LARGE_RESPONSE_BYTES + 9);
        assert_eq!(
            count_responses_until_budget_full(&connections[1]),
            0,
            "one byte of the response is unwritten"
        );

        connections[0].record_written(1);
        assert_eq!(count_responses_until_budget_full(&connections[1]), 1);

        connections[0].lock_queue().close();
        assert_eq!(
            (
                count_responses_until_budget_full(&connections[0]),
                count_responses_until_budget_full(&connections[1])
            ),
            (0, 7)
        );
    }

    #[tokio::test]
    async fn response_backlog_pauses_reading() {
        let unread = ResponseBudget::new().register_connection();
        let (stream, mut client) = tokio::io::duplex(2 * LARGE_RESPONSE_BYTES);
        let mut server = MeteredStream {
            stream,
            unread: unread.clone(),
        };
        client.write_all(b"x").await.unwrap();

        assert!(unread.try_charge_to_budget(LARGE_RESPONSE_BYTES));
        assert!(server.read_u8().now_or_never().is_none());

        server
            .write_all(&vec![0; LARGE_RESPONSE_BYTES])
            .await
            .unwrap();
        assert_eq!(server.read_u8().await.unwrap(), b'x');
    }
}
