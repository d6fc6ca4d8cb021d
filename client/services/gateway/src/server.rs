//! Accepts and limits HTTP connections, and drains them at shutdown.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite, BufReader};
use tokio::net::TcpListener;
use tokio_util::task::TaskTracker;
use wmall_runtime::Shutdown;
use wmall_runtime::tls::Tls;

use crate::front::{ConnectionActivity, Frontend};
use crate::write_timeout::WriteTimeout;

pub(crate) const MAX_CONNECTIONS: usize = 4096;
/// Timeout for a TLS handshake, for an idle connection, and for the headers of a request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// A connection is closed if its client accepts no part of a response for this long.
const RESPONSE_WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum size of each of a connection's buffers, in bytes.
const BUFFER_BYTES: usize = 64 << 10;
/// Size of the buffer below TLS. Without it, rustls reads 4 KiB per system call.
const TLS_READ_BYTES: usize = 32 << 10;
/// Delay after a failed `accept`.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Serves at most `limit` connections until shutdown, and then waits up to `drain` for their requests.
pub(crate) async fn serve(
    listener: TcpListener,
    mut tls: Option<Tls>,
    front: Frontend,
    (limit, drain): (usize, Duration),
    shutdown: Shutdown,
) {
    let front = Arc::new(front);
    let tasks = TaskTracker::new();
    let mut open = VecDeque::new();

    while let Some(accepted) = shutdown.or(listener.accept()).await {
        let Ok((stream, from)) = accepted else {
            tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            continue;
        };
        if !make_room_for_connection(&mut open, limit) {
            continue;
        }

        let _ = stream.set_nodelay(true);
        let stream = WriteTimeout::new(stream, RESPONSE_WRITE_TIMEOUT);
        let connection = Connection {
            front: front.clone(),
            activity: Arc::default(),
            from: from.ip(),
            shutdown: shutdown.clone(),
        };
        open.push_back(Arc::downgrade(&connection.activity));

        let evicted = connection.activity.evicted.clone();
        let acceptor = tls.as_mut().map(|tls| tls.acceptor().clone());
        tasks.spawn(evicted.run_until_cancelled_owned(async move {
            let Some(acceptor) = acceptor else {
                return connection.serve(stream).await;
            };

            let stream = BufReader::with_capacity(TLS_READ_BYTES, stream);
            if let Ok(Ok(stream)) =
                tokio::time::timeout(IDLE_TIMEOUT, acceptor.accept(stream)).await
            {
                connection.serve(stream).await;
            }
        }));
    }

    drop(listener);
    tasks.close();
    let _ = tokio::time::timeout(drain, tasks.wait()).await;
}

/// Returns whether another connection fits, after closing the oldest idle one if necessary.
fn make_room_for_connection(open: &mut VecDeque<Weak<ConnectionActivity>>, limit: usize) -> bool {
    if open.len() >= limit {
        open.retain(|activity| activity.strong_count() > 0);
    }
    if open.len() >= limit {
        let idle = open.iter().position(|activity| {
            activity
                .upgrade()
                .is_none_or(|activity| !activity.busy.load(Relaxed))
        });
        idle.and_then(|at| open.remove(at)?.upgrade())
            .inspect(|activity| activity.evicted.cancel());
    }
    open.len() < limit
}

struct Connection {
    front: Arc<Frontend>,
    activity: Arc<ConnectionActivity>,
    from: IpAddr,
    shutdown: Shutdown,
}

impl Connection {
    async fn serve(self, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
        let Self {
            front,
            activity,
            from,
            shutdown,
        } = self;

        let service =
            service_fn(move |request| front.clone().respond(request, from, activity.clone()));
        let mut builder = http1::Builder::new();
        builder
            .timer(TokioTimer::new())
            .header_read_timeout(IDLE_TIMEOUT)
            .max_buf_size(BUFFER_BYTES)
            .max_headers(256);

        let mut connection = Box::pin(builder.serve_connection(TokioIo::new(stream), service));
        if shutdown.or(&mut connection).await.is_none() {
            connection.as_mut().graceful_shutdown();
            let _ = connection.await;
        }
    }
}
