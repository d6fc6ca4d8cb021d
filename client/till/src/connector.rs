//! Receives sales by webhook, and sends them to the ledger.
//!
//! Request handlers append to the queue, and one task removes from its front. A sale is acknowledged once it is on
//! disk, and deleted once its transaction is final, so the process may be killed at any time.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use aws_lc_rs::hmac;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::serve::Listener;
use data_encoding::HEXLOWER_PERMISSIVE;
use serde_json::{Value, json};
use tokio::sync::Notify;
use wmall_chain_runtime::Code;
use wmall_chain_runtime::points::MAX_ENTRIES;
use wmall_client::RecordError;
use wmall_runtime::Bounded;
use wmall_runtime::tls::TlsFiles;

use crate::amount::{Per, plain};
use crate::queue::{Pushed, Queue, Queued};
use crate::sale::{Till, member_number, reference};

const MAX_BODY: usize = 16 << 10;
/// The number of connections, and the lifetime of each.
const CONNECTIONS: (usize, Duration) = (256, Duration::from_secs(120));
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const MAX_PAUSE: Duration = Duration::from_secs(15);

/// The settings of a [`Connector`].
pub struct ConnectorOptions {
    /// The directory of the queue. It is created if necessary.
    pub directory: PathBuf,
    /// The address to listen on.
    pub listen: SocketAddr,
    /// The certificate for HTTPS, if any.
    pub tls: Option<TlsFiles>,
    /// The key of the requests' HMAC-SHA256 signatures.
    pub webhook_secret: Vec<u8>,
    /// The amount that earns one point.
    pub per: Per,
}

struct Shared {
    till: Till,
    per: Per,
    signing_key: hmac::Key,
    queue: Mutex<Queue>,
    has_sales: Notify,
    /// Why the last attempt to store a sale failed, and why the last attempt to send did.
    errors: Mutex<[Option<String>; 2]>,
}

impl Shared {
    /// Runs `work` on a thread that may block.
    async fn with_queue<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&mut Queue) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let shared = self.clone();
        tokio::task::spawn_blocking(move || {
            work(&mut shared.queue.lock().unwrap_or_else(PoisonError::into_inner))
        })
        .await?
    }

    fn errors(&self) -> std::sync::MutexGuard<'_, [Option<String>; 2]> {
        self.errors.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_signed(&self, headers: &HeaderMap, body: &[u8]) -> bool {
        let hex =
            headers.get("x-wmall-signature").and_then(|value| value.as_bytes().strip_prefix(b"sha256="));
        let tag = hex.and_then(|hex| HEXLOWER_PERMISSIVE.decode(hex).ok());
        tag.is_some_and(|tag| hmac::verify(&self.signing_key, body, &tag).is_ok())
    }

    /// Returns the sale in a request, or `None` if it has no member or no points.
    fn parse(&self, body: &[u8]) -> Result<Option<Queued>, String> {
        let body: Value =
            serde_json::from_slice(body).map_err(|error| format!("the body is not JSON: {error}"))?;
        let field = |name: &str| match body.get(name) {
            Some(Value::String(text)) => Ok(text.clone()),
            Some(Value::Number(number)) => Ok(number.to_string()),
            Some(Value::Null) => Ok(String::new()),
            _ => Err(format!("the body must be an object whose {name:?} is a string or a number")),
        };
        let (text, member, amount) = (field("reference")?, field("member")?, field("amount")?);
        let amount =
            plain(amount.trim()).ok_or("the amount must be a number with a decimal point, such as 12.50")?;
        let (reference, points) = (reference(&text)?.into(), self.per.points(amount)?);
        let member = member_number(&member)?.filter(|_| points != 0);
        Ok(member.map(|member| Queued { reference, member: self.till.secret.member(member), points }))
    }

    /// Sends up to `size` of the oldest sales, and returns the size of the next batch. Waits if there are none.
    async fn send(self: &Arc<Self>, size: usize) -> Result<usize, Box<dyn std::error::Error + Send + Sync>> {
        let sales = self.with_queue(move |queue| queue.front(size)).await?;
        let entries = Vec::from_iter(
            sales.into_iter().map(|sale| self.till.entry(sale.reference, sale.member, sale.points)),
        );
        let count = entries.len();
        if count == 0 {
            self.errors()[1] = None;
            self.has_sales.notified().await;
            return Ok(MAX_ENTRIES);
        }
        let (index, error) = match self.till.record(&entries).await {
            Ok(_) => {
                return Ok(self
                    .with_queue(move |queue| queue.pop(count))
                    .await
                    .map(|()| MAX_ENTRIES.min(2 * size))?);
            }
            Err(error @ RecordError::Conflict(index)) => (index, error),
            // A smaller batch isolates a bad sale, or fits the rest of a daily limit.
            Err(RecordError::Rejected { .. }) if count > 1 => return Ok(count / 2),
            Err(error @ RecordError::Rejected { code, .. })
                if [Code::OutOfBounds as u16, Code::Overflow as u16].contains(&code) =>
            {
                (0, error)
            }
            Err(error) => return Err(error.into()),
        };
        self.with_queue(move |queue| queue.reject(index, &error.to_string())).await?;
        Ok(size)
    }

    async fn send_forever(self: Arc<Self>) -> std::convert::Infallible {
        let (mut size, mut pause) = (MAX_ENTRIES, FIRST_PAUSE);
        loop {
            match self.send(size).await {
                Ok(next) => (size, pause, self.errors()[1]) = (next, FIRST_PAUSE, None),
                Err(error) => {
                    tracing::warn!(%error, "cannot record the queued sales; retrying");
                    self.errors()[1] = Some(error.to_string());
                    tokio::time::sleep(pause).await;
                    pause = MAX_PAUSE.min(pause * 2);
                }
            }
        }
    }
}

fn respond(status: StatusCode, body: &Value) -> Response {
    (status, [(header::CONTENT_TYPE, "application/json")], format!("{body}\n")).into_response()
}

fn fail(status: StatusCode, code: &str, reason: &str) -> Response {
    respond(status, &json!({ "error": { "code": code, "reason": reason } }))
}

async fn receive(State(shared): State<Arc<Shared>>, headers: HeaderMap, body: Bytes) -> Response {
    if !shared.is_signed(&headers, &body) {
        let reason = "send `X-Wmall-Signature: sha256=HEX` with the HMAC-SHA256 of the body";
        return fail(StatusCode::UNAUTHORIZED, "denied", reason);
    }
    let sale = match shared.parse(&body) {
        Ok(Some(sale)) => sale,
        Ok(None) => return respond(StatusCode::OK, &json!({ "status": "skipped", "points": "0" })),
        Err(reason) => return fail(StatusCode::BAD_REQUEST, "invalid", &reason),
    };
    // The notification is sent from the blocking thread, because a closed connection cancels this handler.
    let (points, sender) = (sale.points.to_string(), shared.clone());
    let pushed =
        shared.with_queue(move |queue| queue.push(&sale).inspect(|_| sender.has_sales.notify_one())).await;
    shared.errors()[0] = pushed.as_ref().err().map(|error| format!("cannot store a sale: {error}"));
    match pushed {
        Ok(Pushed::Stored) => respond(StatusCode::ACCEPTED, &json!({ "status": "queued", "points": points })),
        Ok(Pushed::Conflict) => fail(
            StatusCode::CONFLICT,
            "reference_used",
            "a queued sale has this reference with other content",
        ),
        Ok(Pushed::Full) => {
            fail(StatusCode::SERVICE_UNAVAILABLE, "queue_full", "the queue is full; retry later")
        }
        Err(error) => fail(StatusCode::SERVICE_UNAVAILABLE, "not_stored", &format!("{error}; retry later")),
    }
}

async fn health(State(shared): State<Arc<Shared>>) -> Response {
    let counts = shared.with_queue(|queue| Ok((queue.len(), queue.rejected()?))).await;
    let error =
        shared.errors().iter().flatten().next().cloned().or(counts.as_ref().err().map(ToString::to_string));
    let (queued, rejected) = counts.unwrap_or_default();
    let status =
        if error.is_none() && rejected == 0 { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    respond(status, &json!({ "queued": queued, "rejected": rejected, "error": error }))
}

/// A webhook server that has its queue and its socket.
pub struct Connector {
    shared: Arc<Shared>,
    listener: Bounded,
}

impl Connector {
    /// Opens and locks the queue, and binds the address.
    ///
    /// # Errors
    ///
    /// Fails if another connector has the directory, or it belongs to another merchant, or the address is in use.
    pub async fn bind(till: Till, options: ConnectorOptions) -> io::Result<Self> {
        let ConnectorOptions { directory, listen, tls, webhook_secret, per } = options;
        let at =
            |place: &dyn std::fmt::Display, error: io::Error| io::Error::other(format!("{place}: {error}"));
        let queue = Queue::open(&directory, &till.program.merchant)
            .map_err(|error| at(&directory.display(), error))?;
        let listener =
            Bounded::bind(listen, tls.as_ref(), CONNECTIONS).await.map_err(|error| at(&listen, error))?;
        let signing_key = hmac::Key::new(hmac::HMAC_SHA256, &webhook_secret);
        let shared = Shared {
            till,
            per,
            signing_key,
            queue: Mutex::new(queue),
            has_sales: Notify::new(),
            errors: Mutex::default(),
        };
        Ok(Self { shared: Arc::new(shared), listener })
    }

    /// Returns the address that the connector listens on.
    ///
    /// # Errors
    ///
    /// Fails if the operating system cannot report it.
    pub fn address(&self) -> io::Result<SocketAddr> {
        Ok(self.listener.local_addr()?.address)
    }

    /// Serves requests and sends the queue until the future is dropped.
    ///
    /// # Errors
    ///
    /// Fails if the server stops.
    pub async fn run(self) -> io::Result<()> {
        let routes = axum::Router::new().route("/sales", post(receive)).route("/healthz", get(health));
        let routes = routes.layer(DefaultBodyLimit::max(MAX_BODY)).with_state(self.shared.clone());
        tokio::select! {
            served = axum::serve(self.listener, routes) => served,
            never = self.shared.send_forever() => match never {},
        }
    }
}
