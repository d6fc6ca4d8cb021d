//! The RPC listener. It serves plaintext to local clients, or TLS with tokens if remote access is configured.
//!
//! Limits: [`MAX_CONNECTIONS`] connections, [`TLS_HANDSHAKE_TIMEOUT`] for TLS, 30 s for the first request (set by `jsonrpsee`),
//! [`HTTP_CONNECTION_LIFETIME`] for a connection that is not a WebSocket, and those in `dispatch.rs`, `pace.rs` and `unread.rs`.

use hyper::header::HeaderName;
use std::sync::Arc;
use std::time::{Duration, Instant};
use wmall_chain_api::SESSION_HEADER;

use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::{Method, StatusCode};
use jsonrpsee::Extensions;
use jsonrpsee::core::BoxError;
use jsonrpsee::core::http_helpers::{HttpError, read_body};
use jsonrpsee::server::http::{content_type_is_json, response};
use jsonrpsee::server::{
    HttpBody, HttpRequest, HttpResponse, Methods, serve_with_graceful_shutdown,
};
use soketto::handshake::http::{Server, is_upgrade_request};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

use wmall_chain_api::{ChainApiServer, TokenRole};
use wmall_runtime::Shutdown;
use wmall_runtime::metrics::Metrics;

use super::access::{OperatorMarker, RemoteAccess, TokenIssuers};
use super::counted::RpcCallMetrics;
use super::dispatch::{MAX_REQUEST_BYTES, RpcDispatcher};
use super::origin::RequestOrigin;
use super::pace::{CallLimiter, RequestBudget};
use super::restricted::RestrictedApi;
use super::unread::{MeteredStream, ResponseBudget, UnreadResponses};
use super::{Api, websocket};
use crate::config::RpcConfig;
use crate::error::RunError;
use crate::mempool::TransactionSource;

pub(crate) const MAX_CONNECTIONS: usize = 256;
const TLS_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Lifetime of a plain HTTP connection. Responses in the second half of the lifetime ask the client
/// to close the connection, so a busy client never sends on a closed one. A call in progress at the
/// end has one more lifetime to finish.
const HTTP_CONNECTION_LIFETIME: Duration = Duration::from_secs(120);
/// How long a rejected client has to read the error before its connection is closed.
const REJECTED_CONNECTION_CLOSE_DELAY: Duration = Duration::from_secs(1);
/// Delay after a failed accept. The process may have run out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The shared state that each connection needs.
#[derive(Clone)]
struct RpcServerState {
    access: Option<Arc<RemoteAccess>>,
    api: Api,
    budget: Arc<ResponseBudget>,
    shutdown: Shutdown,
    allowed_origins: Arc<[String]>,
    request_budget: RequestBudget,
    calls: Arc<RpcCallMetrics>,
}

/// Binds the RPC listener, and spawns a task that serves it until shutdown.
pub(crate) async fn serve(
    config: &RpcConfig,
    api: Api,
    metrics: &Metrics,
    shutdown: Shutdown,
) -> Result<(), RunError> {
    let address = config.listen;
    let access = config
        .access
        .as_ref()
        .map(RemoteAccess::load)
        .transpose()
        .map_err(RunError::Access)?;

    let bound = TcpListener::bind(address).await.and_then(|listener| {
        // Limit the TCP segment size so that packets fit the minimum MTU of 1280 bytes, even over
        // IPv6. Where ICMP is blocked, TCP cannot discover the smaller MTU of a tunnel by itself.
        if !address.ip().is_loopback() {
            socket2::SockRef::from(&listener).set_tcp_mss(1220)?;
        }
        Ok(listener)
    });
    let listener = bound.map_err(|source| RunError::Endpoint { address, source })?;

    let methods: Methods = api.clone().into_rpc().into();
    let calls = Arc::new(RpcCallMetrics::new(metrics, &methods)?);
    let budget = Arc::new(ResponseBudget::new());
    let access = access.map(|access| api.access.get_or_init(|| Arc::new(access)).clone());
    let allowed_origins = config.allowed_origins.clone().into();
    let endpoint = RpcServerState {
        access,
        api,
        budget,
        shutdown,
        allowed_origins,
        request_budget: RequestBudget::new(),
        calls,
    };

    wmall_tasks::spawn(async move {
        endpoint
            .shutdown
            .or(accept_connections(&listener, &endpoint))
            .await
    });
    Ok(())
}

async fn accept_connections(listener: &TcpListener, endpoint: &RpcServerState) {
    let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    loop {
        // At the limit, new connections wait in the kernel's accept queue.
        let Ok(slot) = slots.clone().acquire_owned().await else {
            return;
        };
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                tracing::warn!(name: "a_user_can_t_be_let_in", %error, "cannot accept an RPC connection");
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            }
        };

        let endpoint = endpoint.clone();
        wmall_tasks::spawn(async move {
            endpoint.handshake_and_serve(stream, slot).await;
        });
    }
}

impl RpcServerState {
    async fn handshake_and_serve(self, stream: TcpStream, slot: OwnedSemaphorePermit) {
        // Ignore a failure to set `TCP_NODELAY`, which only makes short responses slower.
        let _ = stream.set_nodelay(true);

        let Some(access) = self.access.clone() else {
            return self.serve_connection(stream, slot).await;
        };
        let session_keys = self.api.node.session_keys.clone();
        let handshake = access.accept(stream, &session_keys);
        match tokio::time::timeout(TLS_HANDSHAKE_TIMEOUT, handshake).await {
            Ok(Ok(stream)) => self.serve_connection(stream, slot).await,
            Ok(Err(why)) => tracing::debug!(
                name: "a_user_speaks_no_tls",
                %why,
                "TLS handshake with an RPC client failed"
            ),
            Err(_) => {}
        }
    }

    async fn serve_connection(
        self,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        slot: OwnedSemaphorePermit,
    ) {
        let unread = self.budget.register_connection();
        let stream = MeteredStream {
            stream,
            unread: unread.clone(),
        };

        let methods: Methods = Api {
            unread: Some(unread.clone()),
            ..self.api.clone()
        }
        .into_rpc()
        .into();
        let pace = CallLimiter::new(&self.request_budget, self.calls.clone(), unread.clone());
        let dispatcher = Arc::new(RpcDispatcher::new(methods, pace, unread.clone()));

        let shutdown = self.shutdown.clone();
        let connection = Arc::new(Connection {
            endpoint: self,
            dispatcher,
            unread,
            opened: Instant::now(),
            refusal: Notify::new(),
            _slot: slot,
        });

        let own = connection.clone();
        let service = tower::service_fn(move |request| own.clone().respond(request));
        let expired = async move {
            drop(tokio::time::timeout(HTTP_CONNECTION_LIFETIME, shutdown.requested()).await)
        };
        // Errors can be ignored: they close the connection, which the client notices.
        let mut serving =
            wmall_tasks::spawn(serve_with_graceful_shutdown(stream, service, expired));

        tokio::select! {
            _ = &mut serving => {}
            () = tokio::time::sleep(2 * HTTP_CONNECTION_LIFETIME) => {}
            () = async { connection.refusal.notified().await; tokio::time::sleep(REJECTED_CONNECTION_CLOSE_DELAY).await } => {}
        }
        serving.abort();
    }
}

/// One HTTP connection, which may be upgraded to a WebSocket.
struct Connection {
    endpoint: RpcServerState,
    dispatcher: Arc<RpcDispatcher>,
    unread: Arc<UnreadResponses>,
    opened: Instant,
    /// Notified when the client has been rejected.
    refusal: Notify,
    /// One of the [`MAX_CONNECTIONS`] slots.
    _slot: OwnedSemaphorePermit,
}

impl Connection {
    async fn respond(
        self: Arc<Self>,
        request: HttpRequest<Incoming>,
    ) -> Result<HttpResponse, BoxError> {
        if let Some(ends) = self.endpoint.api.requested_epoch_ends(&request).await {
            // The caller has shown no token, so it may not keep its connection.
            self.refusal.notify_one();
            return Ok(HttpResponse::new(HttpBody::from(ends)));
        }

        let text = |name| {
            request
                .headers()
                .get(name)
                .map(|value: &HeaderValue| value.to_str().unwrap_or_default())
        };
        let RpcServerState {
            allowed_origins,
            access,
            ..
        } = &self.endpoint;
        let origin = RequestOrigin::classify(
            text(header::ORIGIN),
            text(header::HOST).unwrap_or_default(),
            allowed_origins,
            access.is_some(),
        );
        let cors_origin = request
            .headers()
            .get(header::ORIGIN)
            .filter(|_| origin == RequestOrigin::Allowed)
            .cloned();

        let mut response = if cors_origin.is_some() && request.method() == Method::OPTIONS {
            no_content_response()
        } else {
            match self
                .authenticate(
                    origin,
                    text(header::AUTHORIZATION),
                    text(HeaderName::from_static(SESSION_HEADER)),
                )
                .await
            {
                Ok(caller) if is_upgrade_request(&request) => {
                    return Ok(self.upgrade_to_websocket(request, caller));
                }
                Ok(caller) => self.handle_post(request, &caller).await,
                Err((status, why)) => {
                    self.refusal.notify_one();
                    http_error_response(status, why)
                }
            }
        };

        let headers = response.headers_mut();
        if let Some(page) = cors_origin {
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, page);
            headers.insert(
                header::ACCESS_CONTROL_ALLOW_HEADERS,
                HeaderValue::from_static("authorization, content-type, wmall-session"),
            );
        }
        if self.opened.elapsed() > HTTP_CONNECTION_LIFETIME / 2 {
            headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }

        Ok(response)
    }

    /// Authenticates a request, and returns the extensions that carry the caller's identity and
    /// rights.
    async fn authenticate(
        &self,
        origin: RequestOrigin,
        authorization: Option<&str>,
        session: Option<&str>,
    ) -> Result<Extensions, (StatusCode, &'static str)> {
        if origin == RequestOrigin::Foreign {
            return Err((
                StatusCode::FORBIDDEN,
                "requests from web pages are allowed only for `rpc.allowed_origins`",
            ));
        }

        let admitted = match &self.endpoint.access {
            Some(access) => {
                let api = &self.endpoint.api;
                let sets = api.node.peers.message_rules().validator_sets();
                let issuers = TokenIssuers {
                    chain: &api.node.ledger.chain,
                    own: api.key,
                    revocations: &api.node.revocations,
                    validators: sets.iter().last().map_or(&[], |set| set.keys()),
                };
                access
                    .authenticate_token(authorization.map(str::as_bytes), issuers)
                    .await
            }
            // Without tokens the server accepts only local clients. A local program gets operator
            // rights, because it could obtain the same information by other means.
            None if origin == RequestOrigin::Program => {
                Some((TransactionSource::default(), TokenRole::Operator))
            }
            None => Some((TransactionSource::default(), TokenRole::Auditor)),
        };
        let why = "a valid token is required: send the header `authorization: Bearer TOKEN`";
        let (source, role) = admitted.ok_or((StatusCode::UNAUTHORIZED, why))?;

        let mut caller = Extensions::new();
        if let Some(token) = &source.0 {
            self.unread.set_token(token.clone());
        }
        caller.insert(source);

        let api = Api {
            unread: Some(self.unread.clone()),
            ..self.endpoint.api.clone()
        };
        if role == TokenRole::Operator {
            caller.insert(OperatorMarker);
        }
        match role {
            TokenRole::Operator | TokenRole::Auditor => drop(caller.insert(api)),
            role => {
                let unreadable = |_| {
                    (
                        StatusCode::SERVICE_UNAVAILABLE,
                        "this validator cannot read its state",
                    )
                };
                caller.insert(Methods::from(
                    RestrictedApi::new(api, role, session)
                        .await
                        .map_err(unreadable)?
                        .into_rpc(),
                ));
            }
        }

        Ok(caller)
    }

    async fn handle_post(
        &self,
        request: HttpRequest<Incoming>,
        caller: &Extensions,
    ) -> HttpResponse {
        if request.method() != Method::POST {
            return response::method_not_allowed();
        }
        if !content_type_is_json(&request) {
            return response::unsupported_content_type();
        }

        let (head, body) = request.into_parts();
        let text = match read_body(&head.headers, body, MAX_REQUEST_BYTES as u32).await {
            Ok((message, _)) => self.dispatcher.handle_message(&message, caller, None).await,
            Err(HttpError::TooLarge) => return response::too_large(MAX_REQUEST_BYTES as u32),
            Err(_) => return response::malformed(),
        };
        text.map_or_else(no_content_response, response::ok_response)
    }

    fn upgrade_to_websocket(
        self: Arc<Self>,
        request: HttpRequest<Incoming>,
        caller: Extensions,
    ) -> HttpResponse {
        let mut handshake = Server::new();
        let accepted = match handshake.receive_request(&request) {
            Ok(accepted) => accepted.map(|()| HttpBody::empty()),
            Err(why) => {
                return http_error_response(
                    StatusCode::BAD_REQUEST,
                    &format!("invalid WebSocket handshake: {why}"),
                );
            }
        };

        // The task holds `self`, so the WebSocket counts against `MAX_CONNECTIONS` until it closes.
        wmall_tasks::spawn(async move {
            if let Ok(upgraded) = hyper::upgrade::on(request).await {
                self.endpoint
                    .shutdown
                    .or(websocket::serve_websocket(
                        handshake,
                        upgraded,
                        self.dispatcher.clone(),
                        caller,
                    ))
                    .await;
            }
            drop(self);
        });
        accepted
    }
}

fn no_content_response() -> HttpResponse {
    let mut response = HttpResponse::new(HttpBody::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    response
}

fn http_error_response(status: StatusCode, why: &str) -> HttpResponse {
    let mut response = HttpResponse::new(HttpBody::from(format!("{why}\n")));
    *response.status_mut() = status;
    response
}
