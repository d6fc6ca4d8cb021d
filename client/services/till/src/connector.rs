//! Receives sales by webhook, and sends them to the ledger.
//!
//! Request handlers append to the queue, and one task removes from it. A sale is acknowledged once it is on
//! disk, and deleted once its transaction is final, so the process may be killed at any time.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::serve::Listener;
use serde_json::{Value, json};
use tokio::sync::Notify;
use wmall_chain_runtime::points::MAX_ENTRIES;
use wmall_runtime::Bounded;
use wmall_runtime::tls::TlsFiles;

use crate::amount::Per;
use crate::notices::{BoxError, Notifier};
use crate::profile::Profile;
use crate::queue::{self, PushOutcome, Queue, QueuedSale};
use crate::till::{self, DAILY_LIMIT_CODE, Till};
use crate::webhook::Webhook;

const MAX_BODY_BYTES: usize = 1 << 20;
/// The maximum number of connections, and the maximum lifetime of each.
const CONNECTION_LIMITS: (usize, Duration) = (256, Duration::from_secs(120));
const RECORD_TASK_NAME: &str = "record the queued sales";
const INITIAL_BACKOFF: Duration = Duration::from_millis(250);
const MAX_BACKOFF: Duration = Duration::from_secs(15);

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

/// The merchant's system at the other end of a [`Connector`].
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Source {
    /// How the system's webhooks are signed and parsed.
    pub profile: Profile,
    /// The connector's URL as the system calls it. Needed if the webhook signatures cover the URL.
    pub public_url: Option<String>,
    /// The URL to which notices of redemptions and conversions are posted.
    pub notify_url: Option<String>,
    /// A file with one member number per line, which lets notices identify members by number.
    pub members: Option<PathBuf>,
}

struct ConnectorState {
    till: Till,
    webhook: Webhook,
    queue: Arc<Mutex<Queue<QueuedSale>>>,
    has_sales: Notify,
    notifier: Option<Notifier>,
    /// Why the last attempt at each task failed.
    errors: Mutex<BTreeMap<&'static str, String>>,
}

impl ConnectorState {
    fn record_task_result(&self, task: &'static str, error: Option<&dyn std::fmt::Display>) {
        let mut errors = self.errors.lock().unwrap_or_else(PoisonError::into_inner);
        match error {
            Some(error) => {
                tracing::warn!(%error, "cannot {task}");
                errors.insert(task, format!("cannot {task}: {error}"))
            }
            None => errors.remove(task),
        };
    }

    /// Sends the next batch of queued sales to the ledger. If the queue is then empty, waits for a
    /// new sale.
    ///
    /// A sale that the ledger rejects for exceeding the daily limit stays in the queue, as do later
    /// entries about the same sale. They do not block the other sales.
    async fn send_queued_sales(&self) -> Result<(), BoxError> {
        let mut postponed = BTreeSet::new();
        // The number of postponed entries at the front of the queue.
        let mut kept = 0;
        loop {
            let waiting = queue::with_lock(&self.queue, move |queue| {
                queue.peek_items(kept, MAX_ENTRIES)
            })
            .await?;
            let is_postponed = |sale: &&QueuedSale| postponed.contains(sale.sale_reference());
            if let count @ 1.. = waiting.iter().take_while(is_postponed).count() {
                kept += count;
                continue;
            }

            let count = (0..waiting.len())
                .take_while(|at| {
                    !is_postponed(&&waiting[*at])
                        && till::fits_in_batch(&waiting[..*at], &waiting[*at])
                })
                .count();
            let batch = self.till.record_sales(&waiting[..count]).await?;

            let rejected = BTreeMap::from_iter(batch.rejected);
            let kept_before = kept;
            for (index, sale) in waiting[..count].iter().enumerate() {
                match rejected.get(&index) {
                    Some(&DAILY_LIMIT_CODE) => {
                        postponed.insert(sale.sale_reference().to_string());
                        kept += 1;
                    }
                    Some(code) => {
                        let reason = till::rejection_reason(&sale.reference, *code);
                        queue::with_lock(&self.queue, move |queue| queue.reject(kept, &reason))
                            .await?;
                    }
                    None if batch.skipped.contains(&index) => {
                        queue::with_lock(&self.queue, move |queue| {
                            queue.reject(kept, till::REFUND_SKIPPED_MESSAGE)
                        })
                        .await?;
                    }
                    None => queue::with_lock(&self.queue, move |queue| queue.remove(kept)).await?,
                }
            }

            match kept {
                0 => break,
                // Fail, so that the task backs off, if only postponed sales remain or the daily
                // limit has rejected every sale of a full batch.
                _ if count == 0 || kept - kept_before == MAX_ENTRIES => {
                    return Err(wmall_chain_runtime::explain(DAILY_LIMIT_CODE).into());
                }
                _ => {}
            }
        }

        if queue::with_lock(&self.queue, |queue| Ok(queue.len())).await? == 0 {
            self.record_task_result(RECORD_TASK_NAME, None);
            self.has_sales.notified().await;
        }
        Ok(())
    }

    /// Runs `step` forever, with exponential backoff after failures.
    async fn repeat_with_backoff<F: Future<Output = Result<(), BoxError>>>(
        &self,
        task: &'static str,
        step: impl Fn() -> F,
    ) -> Infallible {
        let mut pause = INITIAL_BACKOFF;
        loop {
            let error = step().await.err();
            self.record_task_result(task, error.as_ref().map(|error| error as _));
            if error.is_none() {
                pause = INITIAL_BACKOFF;
                continue;
            }

            tokio::time::sleep(pause).await;
            pause = MAX_BACKOFF.min(pause * 2);
        }
    }

    async fn run_notifier(&self) -> Infallible {
        let Some(notifier) = &self.notifier else {
            std::future::pending::<Infallible>().await
        };
        tokio::select! {
            never = self.repeat_with_backoff("read redemptions", || notifier.queue_new_notices(&self.till)) => never,
            never = self.repeat_with_backoff("post notices", || notifier.post_queued_notices(&self.till)) => never,
        }
    }
}

fn json_response(status: StatusCode, body: &Value) -> Response {
    (
        status,
        [(header::CONTENT_TYPE, "application/json")],
        format!("{body}\n"),
    )
        .into_response()
}

fn error_response(status: StatusCode, code: &str, reason: &str) -> Response {
    json_response(
        status,
        &json!({ "error": { "code": code, "reason": reason } }),
    )
}

async fn receive_webhook(
    State(shared): State<Arc<ConnectorState>>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let skipped = || {
        json_response(
            StatusCode::OK,
            &json!({ "status": "skipped", "points": "0" }),
        )
    };

    if shared.webhook.is_ping(&body) {
        return skipped();
    }
    if let Err(reason) = shared.webhook.authenticate(&headers, &body) {
        return error_response(StatusCode::UNAUTHORIZED, "denied", &reason);
    }

    let sale = match shared.webhook.parse(&body) {
        Ok(Some(sale)) => shared.till.hash_member(sale),
        Ok(None) => return skipped(),
        Err(reason) => {
            // Log the reason, because a hosted till does not show the response to its merchant.
            tracing::warn!(reason, "a signed webhook is invalid");
            return error_response(StatusCode::BAD_REQUEST, "invalid", &reason);
        }
    };
    let points = sale.points.to_string();

    // Wake the sending task from inside the blocking closure. If the client disconnects, this
    // handler is cancelled but the sale is still queued, so a later wake-up would be lost.
    let sender = shared.clone();
    let pushed = queue::with_lock(&shared.queue, move |queue| {
        queue.push(&sale).inspect(|_| sender.has_sales.notify_one())
    })
    .await;
    shared.record_task_result(
        "store a sale",
        pushed.as_ref().err().map(|error| error as _),
    );

    match pushed {
        Ok(PushOutcome::Stored) => json_response(
            StatusCode::ACCEPTED,
            &json!({ "status": "queued", "points": points }),
        ),
        Ok(PushOutcome::Conflict) => error_response(
            StatusCode::CONFLICT,
            "reference_used",
            "a queued sale has this reference with other content",
        ),
        Ok(PushOutcome::Full) => error_response(
            StatusCode::SERVICE_UNAVAILABLE,
            "queue_full",
            "the queue is full; retry later",
        ),
        Err(error) => error_response(
            StatusCode::SERVICE_UNAVAILABLE,
            "not_stored",
            &format!("{error}; retry later"),
        ),
    }
}

async fn serve_health_check(State(shared): State<Arc<ConnectorState>>) -> Response {
    let sales = queue::with_lock(&shared.queue, |queue| {
        Ok((queue.len(), queue.rejected_count()?))
    })
    .await;
    let notices = match &shared.notifier {
        Some(notifier) => {
            queue::with_lock(&notifier.queue, |queue| {
                Ok((queue.len(), queue.rejected_count()?))
            })
            .await
        }
        None => Ok((0, 0)),
    };

    let error = shared
        .errors
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .values()
        .next()
        .cloned();
    let error = error.or(sales
        .as_ref()
        .and(notices.as_ref())
        .err()
        .map(ToString::to_string));

    let (queued, rejected_sales) = sales.unwrap_or_default();
    let (notices, rejected_notices) = notices.unwrap_or_default();
    let rejected = rejected_sales + rejected_notices;
    let status = if error.is_none() && rejected == 0 {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    json_response(
        status,
        &json!({ "queued": queued, "notices": notices, "rejected": rejected, "error": error }),
    )
}

/// A webhook server whose queue is open and whose socket is bound.
pub struct Connector {
    shared: Arc<ConnectorState>,
    listener: Bounded,
}

impl Connector {
    /// Opens and locks the queue, and binds the address.
    ///
    /// # Errors
    ///
    /// Fails if the directory is locked by another connector or belongs to another merchant, or if
    /// the address is in use.
    pub async fn bind(till: Till, options: ConnectorOptions) -> io::Result<Self> {
        Self::bind_to(till, options, Source::default()).await
    }

    /// Like [`Self::bind`], for another kind of till, or with notices.
    ///
    /// # Errors
    ///
    /// Fails like [`Self::bind`], if the profile lacks `[webhook]` or needs `public_url`, or if notices cannot start.
    pub async fn bind_to(
        till: Till,
        options: ConnectorOptions,
        source: Source,
    ) -> io::Result<Self> {
        let ConnectorOptions {
            directory,
            listen,
            tls,
            webhook_secret,
            per,
        } = options;
        let with_context = |place: &dyn std::fmt::Display, error: io::Error| {
            io::Error::other(format!("{place}: {error}"))
        };

        let queue = Queue::open(&directory, &till.program.merchant)
            .map_err(|error| with_context(&directory.display(), error))?;
        let listener = Bounded::bind(listen, tls.as_ref(), CONNECTION_LIMITS)
            .await
            .map_err(|error| with_context(&listen, error))?;
        let webhook = Webhook::new(source.profile, &webhook_secret, source.public_url, per)
            .map_err(io::Error::other)?;

        let mut notifier = None;
        if let Some(url) = source.notify_url {
            let opened = Notifier::open(
                &till,
                &directory.join("notices"),
                &url,
                &webhook_secret,
                source.members,
            )
            .await;
            notifier = Some(
                opened.map_err(|why| io::Error::other(format!("cannot send notices: {why}")))?,
            );
        }

        let queue = Arc::new(Mutex::new(queue));
        let shared = ConnectorState {
            till,
            webhook,
            queue,
            has_sales: Notify::new(),
            notifier,
            errors: Mutex::default(),
        };
        Ok(Self {
            shared: Arc::new(shared),
            listener,
        })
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
        let routes = axum::Router::new()
            .route("/sales", post(receive_webhook))
            .route("/healthz", get(serve_health_check));
        let routes = routes
            .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
            .with_state(self.shared.clone());

        tokio::select! {
            served = axum::serve(self.listener, routes) => served,
            never = self.shared.repeat_with_backoff(RECORD_TASK_NAME, || self.shared.send_queued_sales()) => match never {},
            never = self.shared.run_notifier() => match never {},
        }
    }
}
