//! The RPC listener. It serves plaintext to local clients, or TLS with tokens if remote access is configured.
//!
//! Limits: [`CONNECTIONS`] connections, [`BODY`] bytes per request, [`HANDSHAKE`] for TLS, 30 s for the first
//! request (set by `jsonrpsee`), [`HTTP`] for a connection that is not a WebSocket, and those in `pace.rs`
//! and `unread.rs`. Requests from web browsers are rejected, because any page open on this machine could
//! otherwise make calls.

use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use jsonrpsee::core::BoxError;
use jsonrpsee::core::middleware::RpcServiceBuilder;
use jsonrpsee::server::{
    BatchRequestConfig, HttpBody, HttpRequest, HttpResponse, Methods, PingConfig, ServerBuilder,
    ServerConfig, StopHandle, serve_with_graceful_shutdown, stop_channel,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tower::Service;
use wmall_chain_api::ChainApiServer;
use wmall_runtime::Shutdown;
use wmall_runtime::metrics::Metrics;

use super::Api;
use super::access::{Access, Operator};
use super::counted::CountedCalls;
use super::pace::{Pace, RequestBudget};
use super::unread::{Budget, Metered};
use crate::config::RpcConfig;
use crate::error::RunError;
use crate::mempool::Source;

pub(crate) const CONNECTIONS: usize = 256;
/// Maximum size of a request body in bytes: enough for 100 transactions of the maximum size, in base64.
const BODY: u32 = 10 << 20;
const MAX_RESPONSE_BODY: u32 = 64 << 20;
const SUBSCRIPTIONS: u32 = 16;
const HANDSHAKE: Duration = Duration::from_secs(5);
/// Maximum lifetime of a plain HTTP connection, which has no idle timeout. It is longer than any call.
const HTTP: Duration = Duration::from_secs(120);
/// How long a rejected client has to read the error before its connection is closed.
const REFUSED: Duration = Duration::from_secs(1);
/// Delay after a failed accept. The process may have run out of file descriptors.
const PAUSE: Duration = Duration::from_millis(100);

/// One of the [`CONNECTIONS`] slots, held until the connection and any WebSocket upgraded from it have
/// closed.
type ConnectionPermit = Arc<OwnedSemaphorePermit>;

/// The shared state that each connection needs.
#[derive(Clone)]
struct Endpoint {
    access: Option<Arc<Access>>,
    api: Api,
    budget: Arc<Budget>,
    stop: StopHandle,
    room: RequestBudget,
    calls: Arc<CountedCalls>,
}

/// Binds the RPC listener, and spawns a task that serves it until shutdown.
pub(crate) async fn serve(
    config: &RpcConfig,
    api: Api,
    metrics: &Metrics,
    shutdown: Shutdown,
) -> Result<(), RunError> {
    let address = config.listen;
    let access = config.access.as_ref().map(Access::load).transpose().map_err(RunError::Access)?;
    let bound = TcpListener::bind(address).await;
    let listener = bound.map_err(|source| RunError::Endpoint { address, source })?;
    let (stop, handle) = stop_channel();
    let methods: Methods = api.clone().into_rpc().into();
    let calls = Arc::new(CountedCalls::new(metrics, &methods)?);
    let budget = Arc::new(Budget::new());
    let endpoint =
        Endpoint { access: access.map(Arc::new), api, budget, stop, room: RequestBudget::new(), calls };
    tokio::spawn(async move {
        tokio::select! {
            () = accept(&listener, &endpoint) => {}
            () = shutdown.requested() => {}
        }
        // This fails only if the server has already stopped.
        let _ = handle.stop();
    });
    Ok(())
}

async fn accept(listener: &TcpListener, endpoint: &Endpoint) {
    let room = Arc::new(Semaphore::new(CONNECTIONS));
    loop {
        // At the limit, new connections wait in the kernel's accept queue.
        let Ok(place) = room.clone().acquire_owned().await else { return };
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                tracing::warn!(name: "a_user_can_t_be_let_in", %error, "cannot accept an RPC connection");
                tokio::time::sleep(PAUSE).await;
                continue;
            }
        };
        let endpoint = endpoint.clone();
        tokio::spawn(async move {
            endpoint.welcome(stream, Arc::new(place)).await;
        });
    }
}

impl Endpoint {
    async fn welcome(self, stream: TcpStream, place: ConnectionPermit) {
        // A failure only makes short responses slower.
        let _ = stream.set_nodelay(true);
        let Some(access) = self.access.clone() else { return self.answer(stream, place).await };
        match tokio::time::timeout(HANDSHAKE, access.tls().accept(stream)).await {
            Ok(Ok(stream)) => self.answer(stream, place).await,
            Ok(Err(why)) => tracing::debug!(
                name: "a_user_speaks_no_tls",
                %why,
                "TLS handshake with an RPC client failed"
            ),
            Err(_) => {}
        }
    }

    async fn answer(
        self,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        place: ConnectionPermit,
    ) {
        let config = ServerConfig::builder()
            .max_connections(CONNECTIONS as u32)
            .max_request_body_size(BODY)
            .max_response_body_size(MAX_RESPONSE_BODY)
            .max_subscriptions_per_connection(SUBSCRIPTIONS)
            // Batch requests are unnecessary, because one call can submit 100 transactions.
            .set_batch_request_config(BatchRequestConfig::Disabled)
            .enable_ws_ping(PingConfig::new())
            .build();
        let unread = self.budget.connection();
        let stream = Metered { stream, unread: unread.clone() };
        let methods: Methods = Api { unread: Some(unread.clone()), ..self.api }.into_rpc().into();
        let pace = Pace::new(&self.room, self.calls, unread.clone());
        let calls = RpcServiceBuilder::new().layer_fn(move |service| pace.of(service));
        let calls = ServerBuilder::with_config(config).set_rpc_middleware(calls).to_service_builder();
        let Self { access, stop, .. } = self;
        let refusal = Arc::new(Notify::new());
        let refuse = refusal.clone();
        let stopped = stop.clone().shutdown();
        let service = tower::service_fn(move |mut request: HttpRequest<hyper::body::Incoming>| {
            let mut service = calls.clone().build(methods.clone(), stop.clone());
            let (access, place, refuse, unread) =
                (access.clone(), place.clone(), refuse.clone(), unread.clone());
            async move {
                if request.headers().contains_key("origin") {
                    refuse.notify_one();
                    return Ok(refused(StatusCode::FORBIDDEN, "requests from web browsers are not allowed"));
                }
                let shown = request.headers().get("authorization").map(|value| value.as_bytes());
                let source = match &access {
                    Some(access) => access.admit(shown).await,
                    // Without tokens, all clients are local and can get the same information by other means.
                    None => Some((Source::default(), Some(Operator))),
                };
                let Some((source, operator)) = source else {
                    refuse.notify_one();
                    let why = "a valid token is required: send the header `authorization: Bearer TOKEN`";
                    return Ok::<_, BoxError>(refused(StatusCode::UNAUTHORIZED, why));
                };
                if let Some(token) = &source.0 {
                    unread.set_token(token.clone());
                }
                request.extensions_mut().insert(source);
                operator.map(|operator| request.extensions_mut().insert(operator));
                // A WebSocket outlives the HTTP connection that it was upgraded from, so it must keep the
                // permit.
                request.extensions_mut().insert(place);
                service.call(request).await
            }
        });
        // Errors can be ignored: they close the connection, which the client notices.
        let mut serving = tokio::spawn(serve_with_graceful_shutdown(stream, service, stopped));
        tokio::select! {
            _ = &mut serving => {}
            () = tokio::time::sleep(HTTP) => {}
            () = async { refusal.notified().await; tokio::time::sleep(REFUSED).await } => {}
        }
        serving.abort();
    }
}

fn refused(status: StatusCode, why: &str) -> HttpResponse {
    let mut response = HttpResponse::new(HttpBody::from(format!("{why}\n")));
    *response.status_mut() = status;
    response
}
