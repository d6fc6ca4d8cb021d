//! The operations' HTTP endpoint of every role: `/metrics /healthz /livez /readyz /version`. On the metadata
//! node that leads, `/healthz?stop=NODE,NODE` answers with 412 if these data nodes must not be stopped now.
//!
//! Liveness answers as long as the process can answer at all and never looks at a peer: a supervisor
//! that restarts nodes because *others* are down makes an outage out of a hiccup.
//!
//! Bounds: `CONNECTIONS` at once, the oldest of which make room for new ones, and none for longer than
//! `LIFE`.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::extract::{RawQuery, Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use prometheus::TextEncoder;
use serde::{Deserialize, Serialize};

use crate::bounded::Bounded;
use crate::metrics::Metrics;
use crate::shutdown::Shutdown;
use crate::tls::{Tls, TlsFiles};

/// Connections at once.
const CONNECTIONS: usize = 64;
/// The longest life of a connection, idle or not.
const LIFE: Duration = Duration::from_secs(10);

/// The `[ops]` section.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OpsConfig {
    /// Where to listen for HTTP. Without a token, keep it inside: it tells all who ask.
    pub listen: SocketAddr,
    /// The certificate for HTTPS; none for HTTP in the clear.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsFiles>,
    /// A file whose first line is asked of all who call, as `Authorization: Bearer`, but not for `/livez` and
    /// `/readyz`. It is read for each call.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<PathBuf>,
}

impl OpsConfig {
    /// HTTP in the clear, for all who reach this address.
    pub fn at(listen: SocketAddr) -> Self {
        Self { listen, tls: None, token: None }
    }

    /// Reads the certificate and the token, and describes what would keep the endpoint from starting.
    pub fn check_files(&self) -> Result<(), String> {
        self.tls.clone().map(Tls::new).transpose().map_err(|why| format!("`ops.tls`: {why}"))?;
        let Some(token) = &self.token else { return Ok(()) };
        std::fs::metadata(token)
            .map(drop)
            .map_err(|error| format!("`ops.token`: {}: {error}", token.display()))
    }

    /// Takes paths as relative to the folder of the configuration that names them.
    pub fn beside(&mut self, file: &Path) {
        self.tls.iter_mut().for_each(|tls| tls.beside(file));
        self.token.iter_mut().for_each(|token| crate::config::beside(file, token));
    }
}

/// The endpoint can't be served: its address, its certificate or its token's file.
#[derive(Debug, thiserror::Error)]
#[error("cannot start the operations endpoint on {address}: {source}")]
pub struct OpsError {
    address: SocketAddr,
    source: std::io::Error,
}

/// Whether a process is ready to serve, and why not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Readiness {
    /// It serves.
    Ready,
    /// It serves, and something needs attention.
    Degraded(String),
    /// It does not serve yet, or not any more.
    NotReady(String),
}

/// The endpoint's questions to the role.
pub trait Ops: Send + Sync + 'static {
    /// `metadata-node`, `data-node`.
    fn role(&self) -> &'static str;
    /// How it is, now.
    fn readiness(&self) -> Readiness;
    /// Whether data nodes may be stopped, by their names, with commas between them. None if this process
    /// can't tell.
    fn may_stop(&self, _nodes: &str) -> Option<Result<(), String>> {
        None
    }
    /// Brings gauges up to date before they are read. Returns the metrics that this process has only at
    /// times, if it has them now.
    fn refresh(&self) -> Option<&Metrics> {
        None
    }
}

/// Describes a process to its operators, over HTTP and in support bundles.
pub struct Telemetry {
    ops: Arc<dyn Ops>,
    metrics: Metrics,
    /// Held while metrics are brought up to date and read: some series are made anew each time.
    gathering: Mutex<()>,
}

impl Telemetry {
    /// Of a role with these metrics.
    pub fn new(ops: impl Ops, metrics: Metrics) -> Arc<Self> {
        Arc::new(Self { ops: Arc::new(ops), metrics, gathering: Mutex::default() })
    }

    /// All metrics as they are now, as Prometheus reads them.
    pub fn metrics_text(&self) -> Result<String, prometheus::Error> {
        let _one = self.gathering.lock().unwrap_or_else(PoisonError::into_inner);
        let more = self.ops.refresh().map(Metrics::gather);
        let all: Vec<_> = self.metrics.gather().into_iter().chain(more.into_iter().flatten()).collect();
        TextEncoder::new().encode_to_string(&all)
    }

    /// Serves it until shutdown, if the configuration has a place for it.
    pub async fn serve(
        self: Arc<Self>,
        config: Option<OpsConfig>,
        shutdown: Shutdown,
    ) -> Result<(), OpsError> {
        let Some(config) = config else { return Ok(()) };
        let address = config.listen;
        serve(config, self, shutdown).await.map_err(|source| OpsError { address, source })
    }
}

async fn serve(config: OpsConfig, telemetry: Arc<Telemetry>, shutdown: Shutdown) -> std::io::Result<()> {
    let listener = Bounded::bind(config.listen, config.tls.as_ref(), (CONNECTIONS, LIFE)).await?;
    // Fails at the start if the token's file is missing: every later call would be refused.
    config.token.as_ref().map(std::fs::metadata).transpose()?;
    let token = Arc::new(config.token);
    let app = axum::Router::new()
        .route("/healthz", get(healthz))
        .route("/metrics", get(metrics_text))
        .route("/version", get(version))
        .layer(middleware::from_fn_with_state(token, admit))
        // Supervisors ask these, and learn nothing by them.
        .route("/livez", get(|| async { "live\n" }))
        .route("/readyz", get(readyz))
        .with_state(telemetry);
    tokio::spawn(async move {
        let stop = async move { shutdown.requested().await };
        if let Err(error) = axum::serve(listener, app).with_graceful_shutdown(stop).await {
            tracing::warn!(%error, "the operations endpoint stopped");
        }
    });
    Ok(())
}

/// Refuses requests without the configured token. All requests pass if none is configured.
async fn admit(State(token): State<Arc<Option<PathBuf>>>, request: Request, next: Next) -> Response {
    if let Some(path) = &*token {
        let shown = request.headers().get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        let shown = shown.and_then(|value| value.strip_prefix("Bearer ")).map(str::trim);
        let known = crate::text::decode(&tokio::fs::read(path).await.unwrap_or_default()).unwrap_or_default();
        let known = known.lines().next().unwrap_or_default().trim();
        // Compares hashes, so that the time taken does not show how much of a token is right.
        let hash = |text: &str| xxhash_rust::xxh3::xxh3_128(text.as_bytes());
        if known.is_empty() || shown.map(hash) != Some(hash(known)) {
            return (
                StatusCode::UNAUTHORIZED,
                "a token is required: send the header `authorization: Bearer TOKEN`\n",
            )
                .into_response();
        }
    }
    next.run(request).await
}

async fn readyz(State(telemetry): State<Arc<Telemetry>>) -> Response {
    match telemetry.ops.readiness() {
        Readiness::Ready | Readiness::Degraded(_) => "ready\n".into_response(),
        Readiness::NotReady(why) => {
            (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {why}\n")).into_response()
        }
    }
}

async fn healthz(State(telemetry): State<Arc<Telemetry>>, RawQuery(query): RawQuery) -> Response {
    if let Some(nodes) = query.as_deref().and_then(|query| query.strip_prefix("stop=")) {
        return match telemetry.ops.may_stop(nodes) {
            Some(Ok(())) => "ok to stop\n".into_response(),
            Some(Err(why)) => (StatusCode::PRECONDITION_FAILED, format!("{why}\n")).into_response(),
            None => (StatusCode::MISDIRECTED_REQUEST, "send this request to the metadata leader\n")
                .into_response(),
        };
    }
    match telemetry.ops.readiness() {
        Readiness::Ready => "ok\n".into_response(),
        Readiness::Degraded(why) => format!("degraded: {why}\n").into_response(),
        Readiness::NotReady(why) => {
            (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {why}\n")).into_response()
        }
    }
}

async fn metrics_text(State(telemetry): State<Arc<Telemetry>>) -> Response {
    match telemetry.metrics_text() {
        Ok(text) => ([(header::CONTENT_TYPE, prometheus::TEXT_FORMAT)], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}

async fn version(State(telemetry): State<Arc<Telemetry>>) -> Response {
    let text = format!(
        "{{\"role\":\"{}\",\"version\":\"{}\",\"protocol\":{}}}\n",
        telemetry.ops.role(),
        env!("CARGO_PKG_VERSION"),
        wmall_proto::PROTOCOL_VERSION
    );
    ([(header::CONTENT_TYPE, "application/json")], text).into_response()
}
