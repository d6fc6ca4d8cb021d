//! The HTTP operations endpoint of every role: `/metrics /healthz /livez /readyz /version`. On the metadata
//! leader, `/healthz?stop=NODE,NODE` returns 412 if those data nodes cannot safely be stopped now.
//!
//! The liveness probe succeeds whenever the process can respond, and never depends on a peer: a supervisor
//! that restarts nodes because *others* are down turns a hiccup into an outage.
//!
//! At most `MAX_CONNECTIONS` connections are open, each for at most `MAX_CONNECTION_AGE`. At the limit, a new connection evicts
//! the oldest.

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
use crate::program::Program;
use crate::shutdown::Shutdown;
use crate::tls::{Tls, TlsFiles};

/// Maximum number of concurrent connections.
const MAX_CONNECTIONS: usize = 64;
/// Maximum lifetime of a connection, idle or not.
const MAX_CONNECTION_AGE: Duration = Duration::from_secs(10);

/// The `[ops]` section.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OpsConfig {
    /// Address to listen on for HTTP. Without a token the endpoint is unauthenticated, so keep it on a
    /// private network.
    pub listen: SocketAddr,
    /// Certificate and key for HTTPS. If unset, the endpoint serves plain HTTP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsFiles>,
    /// File whose first line is the token that callers must send as `Authorization: Bearer`. `/livez` and
    /// `/readyz` need no token. The file is read again for each request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<PathBuf>,
}

impl OpsConfig {
    /// Returns a configuration for unauthenticated plain HTTP on `listen`.
    pub fn at(listen: SocketAddr) -> Self {
        Self {
            listen,
            tls: None,
            token: None,
        }
    }

    /// Checks that the TLS files load and that the token file exists. The error explains why the endpoint
    /// would not start.
    pub fn check_files(&self) -> Result<(), String> {
        self.tls
            .clone()
            .map(Tls::new)
            .transpose()
            .map_err(|why| format!("`ops.tls`: {why}"))?;

        let Some(token) = &self.token else {
            return Ok(());
        };
        std::fs::metadata(token)
            .map(drop)
            .map_err(|error| format!("`ops.token`: {}: {error}", token.display()))
    }

    /// Resolves relative paths against the directory of the configuration file `file`.
    pub fn beside(&mut self, file: &Path) {
        self.tls.iter_mut().for_each(|tls| tls.beside(file));
        self.token
            .iter_mut()
            .for_each(|token| crate::config::beside(file, token));
    }
}

/// The operations endpoint failed to start because of its address, certificate or token file.
#[derive(Debug, thiserror::Error)]
#[error("cannot start the operations endpoint on {address}: {source}")]
pub struct OpsError {
    address: SocketAddr,
    source: std::io::Error,
}

/// Whether a process is ready to serve requests, and if not, why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Readiness {
    /// The process is serving requests.
    Ready,
    /// The process is serving requests, but something needs attention.
    Degraded(String),
    /// The process is not serving requests yet, or has stopped serving them.
    NotReady(String),
}

/// Status that each role provides to the operations endpoint.
pub trait Ops: Send + Sync + 'static {
    /// Returns the name of the role, such as `metadata-node` or `data-node`.
    fn role(&self) -> &'static str;
    /// Returns the current readiness of the process.
    fn readiness(&self) -> Readiness;
    /// Checks whether the data nodes in a comma-separated list of names can safely be stopped. Returns `None`
    /// if this process cannot decide.
    fn may_stop(&self, _nodes: &str) -> Option<Result<(), String>> {
        None
    }
    /// Updates gauges before a scrape. Returns any additional metrics that the process exports only at
    /// certain times.
    fn refresh(&self) -> Option<&Metrics> {
        None
    }
}

/// Exposes a process's status and metrics to operators, over HTTP and in support bundles.
pub struct Telemetry {
    ops: Arc<dyn Ops>,
    metrics: Metrics,
    /// Serializes scrapes, because each refresh resets and recreates some series.
    gathering: Mutex<()>,
}

impl Telemetry {
    /// Creates the telemetry for a role and its metrics.
    pub fn new(ops: impl Ops, metrics: Metrics) -> Arc<Self> {
        Arc::new(Self {
            ops: Arc::new(ops),
            metrics,
            gathering: Mutex::default(),
        })
    }

    /// Refreshes all metrics and returns them in the Prometheus text format.
    pub fn metrics_text(&self) -> Result<String, prometheus::Error> {
        let _guard = self
            .gathering
            .lock()
            .unwrap_or_else(PoisonError::into_inner);

        let more = self.ops.refresh().map(Metrics::gather);
        let all: Vec<_> = self
            .metrics
            .gather()
            .into_iter()
            .chain(more.into_iter().flatten())
            .collect();
        TextEncoder::new().encode_to_string(&all)
    }

    /// Starts the operations endpoint in a background task that runs until shutdown. Does nothing if `config`
    /// is `None`.
    pub async fn serve(
        self: Arc<Self>,
        config: Option<OpsConfig>,
        shutdown: Shutdown,
    ) -> Result<(), OpsError> {
        let Some(config) = config else { return Ok(()) };
        let address = config.listen;
        serve(config, self, shutdown)
            .await
            .map_err(|source| OpsError { address, source })
    }
}

async fn serve(
    config: OpsConfig,
    telemetry: Arc<Telemetry>,
    shutdown: Shutdown,
) -> std::io::Result<()> {
    let listener = Bounded::bind(
        config.listen,
        config.tls.as_ref(),
        (MAX_CONNECTIONS, MAX_CONNECTION_AGE),
    )
    .await?;
    // Fail at startup if the token file is missing, since every later request would be rejected.
    config.token.as_ref().map(std::fs::metadata).transpose()?;

    spawn_server(listener, config.token, telemetry, shutdown);
    Ok(())
}

/// Spawns the HTTP server. This function is not `async`, so that the server is compiled once here,
/// instead of in each node's crate.
fn spawn_server(
    listener: Bounded,
    token: Option<PathBuf>,
    telemetry: Arc<Telemetry>,
    shutdown: Shutdown,
) {
    let app = axum::Router::new()
        .route("/healthz", get(healthz))
        .route("/metrics", get(metrics_text))
        .route("/version", get(version))
        .layer(middleware::from_fn_with_state(
            Arc::new(token),
            require_token,
        ))
        // These probes need no token: supervisors call them, and they reveal nothing sensitive.
        .route("/livez", get(|| async { "live\n" }))
        .route("/readyz", get(readyz))
        .with_state(telemetry);

    wmall_tasks::spawn(async move {
        let stop = async move { shutdown.requested().await };
        if let Err(error) = axum::serve(listener, app)
            .with_graceful_shutdown(stop)
            .await
        {
            tracing::warn!(%error, "the operations endpoint stopped");
        }
    });
}

/// Rejects requests that lack the configured token. All requests pass if no token is configured.
async fn require_token(
    State(token): State<Arc<Option<PathBuf>>>,
    request: Request,
    next: Next,
) -> Response {
    if let Some(path) = &*token {
        let presented = request
            .headers()
            .get(header::AUTHORIZATION)
            .and_then(|value| value.to_str().ok());
        let presented = presented
            .and_then(|value| value.strip_prefix("Bearer "))
            .map(str::trim);

        let expected = crate::text::decode(&tokio::fs::read(path).await.unwrap_or_default())
            .unwrap_or_default();
        let expected = expected.lines().next().unwrap_or_default().trim();

        // Compare hashes, so that timing does not reveal how much of a token is correct.
        let hash = |text: &str| xxhash_rust::xxh3::xxh3_128(text.as_bytes());
        if expected.is_empty() || presented.map(hash) != Some(hash(expected)) {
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
        Readiness::NotReady(why) => (
            StatusCode::SERVICE_UNAVAILABLE,
            format!("not ready: {why}\n"),
        )
            .into_response(),
    }
}

async fn healthz(State(telemetry): State<Arc<Telemetry>>, RawQuery(query): RawQuery) -> Response {
    if let Some(nodes) = query
        .as_deref()
        .and_then(|query| query.strip_prefix("stop="))
    {
        return match telemetry.ops.may_stop(nodes) {
            Some(Ok(())) => "ok to stop\n".into_response(),
            Some(Err(why)) => (StatusCode::PRECONDITION_FAILED, format!("{why}\n")).into_response(),
            None => (
                StatusCode::MISDIRECTED_REQUEST,
                "send this request to the metadata leader\n",
            )
                .into_response(),
        };
    }

    match telemetry.ops.readiness() {
        Readiness::Ready => "ok\n".into_response(),
        Readiness::Degraded(why) => format!("degraded: {why}\n").into_response(),
        Readiness::NotReady(why) => (
            StatusCode::SERVICE_UNAVAILABLE,
            format!("not ready: {why}\n"),
        )
            .into_response(),
    }
}

async fn metrics_text(State(telemetry): State<Arc<Telemetry>>) -> Response {
    match telemetry.metrics_text() {
        Ok(text) => ([(header::CONTENT_TYPE, prometheus::TEXT_FORMAT)], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}

async fn version(State(telemetry): State<Arc<Telemetry>>) -> Response {
    let program = Program::current();
    let fields = serde_json::json!({
        "role": telemetry.ops.role(),
        "version": env!("CARGO_PKG_VERSION"),
        "protocol": wmall_proto::PROTOCOL_VERSION,
        "commit": program.commit,
        "build": program.build,
    });

    let text = format!("{fields}\n");
    ([(header::CONTENT_TYPE, "application/json")], text).into_response()
}
