//! The server side of calls.
//!
//! There is one task per handshake, per connection and per call. `holders.rs` limits each principal's share
//! of these tasks and of the memory for headers and responses. A handler is cancelled after
//! [`HANDLER_TIMEOUT`] without progress, and a response is aborted if the caller reads nothing for `READER_STALL_TIMEOUT`. A
//! connection's flow control windows are sized once its principal is known, and resized as other connections
//! open and close (`tuning.rs`).

mod tcp;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quinn::{ConnectionError, TransportErrorCode, VarInt};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};
use tracing::Instrument;
use wmall_proto::identity::Revocation;
use wmall_proto::ids::ClusterId;
use wmall_proto::rpc::{CallKind, Request};
use wmall_proto::{ErrorCode, RpcError, codec};
use wmall_tasks::SpawnBoxed;
use wmall_traces::{Carried, Frame};

use crate::body::Body;
use crate::clock::now_ms;
use crate::endpoint::{Endpoint, server_config};
use crate::holders::{Holder, PrincipalBudget, ServerBudgets, UNCHARGED_HEADER_BYTES, source};
use crate::identity::Peer;
use crate::pool::{
    CLOSE_CODE_CAS_CHANGED, CLOSE_CODE_EXPIRED, CLOSE_CODE_OTHER_CLUSTER, CLOSE_CODE_REVOKED,
    CLOSE_CODE_TOO_MANY_CONNECTIONS, authenticated_peer, peer_chain,
};
use crate::progress::{self, Meter};
use crate::replier::{NOT_READ_ERROR_CODE, Replier};
use crate::room::{Reservation, Room};
use crate::stream::{RecvStream, SendStream};
use crate::trust::{Trust, TrustedCas};
use crate::tuning::{MIN_WINDOW_BYTES, fair_share_window_bytes, initial_window_bytes};

/// Memory for a request header is reserved in steps of this many bytes. Each step is reserved
/// before its bytes are read.
const HEADER_BYTES_PER_RESERVATION: usize = 256 << 10;
/// Timeout for a handshake. Limits how long an unauthenticated peer can occupy a handshake slot.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a connection waits for a handshake slot, since many clients behind one address may connect
/// together. quinn limits the number of waiting connections.
const HANDSHAKE_QUEUE_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for receiving a request header.
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for sending `Busy` to a call that exceeds a limit.
const REJECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Time that a peer gets to read its last responses after its certificate has expired.
const EXPIRED_CERTIFICATE_GRACE: Duration = Duration::from_secs(5);
/// Interval at which a connection's windows are recomputed from the number of connections.
const WINDOW_RESIZE_INTERVAL: Duration = Duration::from_secs(2);
/// Longest single sleep while waiting for a peer's certificate to expire. A longer wait is split
/// into several sleeps.
const MAX_EXPIRY_TIMER_DURATION: Duration = Duration::from_secs(86_400);
/// Number of concurrent handshakes with unvalidated addresses. Further peers first get a QUIC Retry, which costs them a
/// round trip.
const MAX_UNVALIDATED_HANDSHAKES: u64 = 16;
/// Maximum time that a call may make no progress.
const HANDLER_TIMEOUT: Duration = Duration::from_secs(120);

/// Handles incoming calls.
pub trait Handler: Send + Sync + 'static {
    /// Handles one call. The caller's role has already been checked.
    fn handle(&self, call: Incoming) -> impl Future<Output = ()> + Send;

    /// Called when the caller's role does not permit a call. Returns the error to send.
    fn refuse(&self, peer: &Peer, kind: CallKind, error: RpcError) -> RpcError {
        tracing::warn!(
            name: "a_call_is_refused_for_its_caller_s_role",
            by = %peer.actor(), call = kind.as_str(),
            "call denied: the caller's role does not permit it"
        );
        error
    }
}

/// An incoming call.
pub struct Incoming {
    /// Identity of the caller.
    pub peer: Peer,
    /// The decoded request header.
    pub request: Request,
    /// The bulk bytes that follow the request header.
    pub body: Body,
    /// Handle for sending the response.
    pub replier: Replier,
}

impl Endpoint {
    fn connection_server<H>(&self, handler: &Arc<H>) -> ConnectionServer<H> {
        ConnectionServer {
            cluster: self.cluster(),
            revoked: self.revoked.subscribe(),
            trust: self.credentials.trust.clone(),
            cas: self.credentials.trust.cas.subscribe(),
            budgets: self.budgets.clone(),
            handler: handler.clone(),
        }
    }

    /// Serves calls until the endpoint is closed.
    pub async fn serve<H: Handler>(&self, handler: Arc<H>) {
        while let Some(incoming) = self.sockets.main.accept().await {
            // An unvalidated source address may be forged. Count its handshake against a shared
            // placeholder address, so that an attacker cannot use up the handshake limit of the
            // host that really has that address.
            let anonymous = IpAddr::from([0; 4]);
            let handshakes = self.budgets.handshake_budget();
            let may_skip_validation =
                handshakes.standing(&anonymous).own < MAX_UNVALIDATED_HANDSHAKES;
            let unvalidated = may_skip_validation
                .then(|| handshakes.try_take(anonymous, false, 1).ok())
                .flatten();
            let Some(incoming) = (if unvalidated.is_some() {
                Some(incoming)
            } else {
                retry_unless_validated(incoming)
            }) else {
                continue;
            };

            let Some(tls) = &self.server_tls else { return };
            let config = server_config(
                &tls.quic,
                incoming.remote_address().ip(),
                self.sockets.has_undersized_buffers(),
                MIN_WINDOW_BYTES,
            );

            let server = self.connection_server(&handler);
            wmall_tasks::spawn(async move {
                let from = source(incoming.remote_address().ip());
                let reservation = match unvalidated {
                    Some(reserved) => Ok(reserved),
                    None => {
                        server
                            .budgets
                            .handshake_budget()
                            .take(from, false, 1, HANDSHAKE_QUEUE_TIMEOUT)
                            .await
                    }
                };
                let Ok(handshake_slot) = reservation else {
                    return incoming.refuse();
                };

                match incoming.accept_with(Arc::new(config)) {
                    Ok(connecting) => {
                        match tokio::time::timeout(HANDSHAKE_TIMEOUT, connecting).await {
                            Ok(Ok(connection)) => {
                                drop(handshake_slot);
                                server.serve_quic_connection(connection).await;
                            }
                            // The client abandoned the handshake, which is not an error. It dials
                            // several nodes at once, and a nearer node has already served it.
                            Ok(Err(ConnectionError::ConnectionClosed(close)))
                                if close.error_code == TransportErrorCode::APPLICATION_ERROR => {}
                            Ok(Err(error)) => tracing::info!(
                                name: "a_handshake_failed",
                                %error,
                                "handshake failed"
                            ),
                            Err(_) => {
                                tracing::info!(name: "a_handshake_took_too_long", "handshake timed out")
                            }
                        }
                    }
                    Err(error) => tracing::info!(
                        name: "a_connection_was_refused",
                        %error,
                        "cannot accept a connection"
                    ),
                }
            });
        }
    }
}

/// Admits a connection to the handshake if its source address is validated and has a free slot in
/// `handshakes`. Returns the connection with the reservation for that slot.
pub fn admit(
    incoming: quinn::Incoming,
    handshakes: &Room<IpAddr>,
) -> Option<(quinn::Incoming, Reservation<IpAddr>)> {
    let incoming = retry_unless_validated(incoming)?;
    match handshakes.try_take(source(incoming.remote_address().ip()), false, 1) {
        Ok(reservation) => Some((incoming, reservation)),
        Err(_) => {
            incoming.refuse();
            None
        }
    }
}

/// Sends a QUIC Retry to an unvalidated source address and returns `None`, so that spoofed packets
/// create no state on the server. Returns any other connection attempt unchanged.
fn retry_unless_validated(incoming: quinn::Incoming) -> Option<quinn::Incoming> {
    if !incoming.remote_address_validated() && incoming.may_retry() {
        let _ = incoming.retry();
        return None;
    }
    Some(incoming)
}

/// The state needed to serve one connection.
struct ConnectionServer<H> {
    cluster: ClusterId,
    revoked: watch::Receiver<Arc<[Revocation]>>,
    trust: Arc<Trust>,
    /// Subscribed before the handshake, so that no change is missed.
    cas: watch::Receiver<Arc<TrustedCas>>,
    budgets: ServerBudgets,
    handler: Arc<H>,
}

impl<H: Handler> ConnectionServer<H> {
    /// Immediately counts a call against the caller's limits. Returns a future that serves the
    /// call, or that responds with `Busy` if a limit is exceeded.
    fn admit_call(
        &self,
        peer: &Peer,
        budget: &PrincipalBudget,
        replier: Replier,
        receive: RecvStream,
    ) -> impl Future<Output = ()> + use<H> {
        let caller = budget.reserve_call().map(|reservation| Caller {
            peer: peer.clone(),
            budget: budget.clone(),
            _reservation: reservation,
        });
        let handler = self.handler.clone();

        async move {
            match caller {
                Ok(caller) => serve_call_with_timeout(replier, receive, caller, handler).await,
                Err(busy) => refuse_call(replier, receive, busy).await,
            }
        }
    }

    /// Serves calls until the peer disconnects or its certificate expires, is revoked or loses its CA.
    async fn serve_quic_connection(mut self, connection: quinn::Connection) {
        let Some(peer) = authenticated_peer(&connection).filter(|p| p.cluster == self.cluster)
        else {
            return connection.close(CLOSE_CODE_OTHER_CLUSTER.into(), b"another cluster");
        };

        let budget = self.budgets.for_peer(&peer);
        let Ok((_reservation, own, all)) = budget.reserve_connection() else {
            tracing::debug!(peer = %budget.holder, "too many connections");
            return connection.close(
                CLOSE_CODE_TOO_MANY_CONNECTIONS.into(),
                b"too many connections",
            );
        };

        let mut window = initial_window_bytes(own, all);
        set_flow_control_windows(&connection, window);
        let mut resize_timer = tokio::time::interval_at(
            Instant::now() + WINDOW_RESIZE_INTERVAL,
            WINDOW_RESIZE_INTERVAL,
        );
        resize_timer.set_missed_tick_behavior(MissedTickBehavior::Delay);

        let expiry_timer =
            tokio::time::sleep(peer.remaining(now_ms()).min(MAX_EXPIRY_TIMER_DURATION));
        tokio::pin!(expiry_timer);
        let reports_progress = crate::tls::negotiated_version(&connection) >= 3;
        let mut calls = JoinSet::new();

        let stage = self.trust.observe(&peer, &peer_chain(&connection));
        self.trust.record_call(&peer, stage);
        let mut has_unrecorded_calls = false;

        loop {
            if peer.is_revoked(&self.revoked.borrow_and_update()) {
                tracing::info!(
                    name: "closing_the_connection_of_a_revoked_certificate",
                    peer = %peer.actor(),
                    "closing a connection because its certificate was revoked"
                );
                calls.abort_all();
                return connection.close(CLOSE_CODE_REVOKED.into(), b"revoked");
            }

            tokio::select! {
                stream = connection.accept_bi() => {
                    let Ok((send, receive)) = stream else { break };
                    has_unrecorded_calls = true;
                    let replier = Replier::new(SendStream::Quic(send), budget.response_budget(), reports_progress);
                    calls.spawn_boxed(self.admit_call(&peer, &budget, replier, RecvStream::Quic(receive)));
                }
                Some(_) = calls.join_next() => {}
                _ = self.revoked.changed() => {}
                Ok(()) = self.cas.changed() => {
                    let is_trusted = self.trust.current().accepts(&peer_chain(&connection));
                    if !is_trusted {
                        calls.abort_all();
                    }
                    // The peer of a metadata node learns the new stage from its next handshake.
                    if !is_trusted || self.trust.is_metadata_node {
                        connection.close(CLOSE_CODE_CAS_CHANGED.into(), b"the trusted CAs have changed");
                        break;
                    }
                }
                _ = resize_timer.tick() => {
                    if std::mem::take(&mut has_unrecorded_calls) {
                        self.trust.record_call(&peer, stage);
                    }

                    let (own, all) = budget.own_and_total_connections();
                    let before = std::mem::replace(&mut window, fair_share_window_bytes(own, all));
                    if before != window {
                        set_flow_control_windows(&connection, window);
                    }
                }
                () = &mut expiry_timer => {
                    if !peer.remaining(now_ms()).is_zero() {
                        expiry_timer.as_mut().reset(Instant::now() + peer.remaining(now_ms()).min(MAX_EXPIRY_TIMER_DURATION));
                        continue;
                    }
                    // The peer's certificate has expired, so accept no more calls, but let those in
                    // flight finish. A peer that renewed its certificate in time already uses a new
                    // connection.
                    while calls.join_next().await.is_some() {}
                    // Give the peer time to read the last responses and disconnect, then close the
                    // connection.
                    let _ = tokio::time::timeout(EXPIRED_CERTIFICATE_GRACE, connection.closed()).await;
                    return connection.close(CLOSE_CODE_EXPIRED.into(), b"expired");
                }
            }
        }

        // The peer has disconnected, but its calls still run to completion.
        calls.detach_all();
    }
}

/// Sets the connection's send and receive windows to `window` bytes.
fn set_flow_control_windows(connection: &quinn::Connection, window: u64) {
    connection.set_send_window(window);
    connection.set_receive_window(VarInt::from_u32(u32::try_from(window).unwrap_or(u32::MAX)));
}

/// The peer that makes a call, with the call's reservation.
struct Caller {
    peer: Peer,
    budget: PrincipalBudget,
    _reservation: Reservation<Holder>,
}

/// Rejects a call that exceeds a limit, without reading its request.
async fn refuse_call(replier: Replier, receive: RecvStream, busy: RpcError) {
    receive.stop(NOT_READ_ERROR_CODE);
    let _ = tokio::time::timeout(REJECT_TIMEOUT, replier.send(Err(busy))).await;
}

async fn serve_call_with_timeout<H: Handler>(
    replier: Replier,
    receive: RecvStream,
    caller: Caller,
    handler: Arc<H>,
) {
    let answering = serve_call(replier, receive, caller, handler);
    if progress::timeout(HANDLER_TIMEOUT, answering).await.is_err() {
        tracing::warn!(
            name: "a_call_took_longer_than_120s_and_was_cut_off",
            "call cancelled because it made no progress for {HANDLER_TIMEOUT:?}"
        );
    }
}

async fn serve_call<H: Handler>(
    mut replier: Replier,
    mut receive: RecvStream,
    caller: Caller,
    handler: Arc<H>,
) {
    let Caller {
        peer,
        budget: client,
        _reservation: _place,
    } = caller;

    let reading = replier.reporting(progress::timeout(
        HEADER_TIMEOUT,
        read_request(&mut receive, &client),
    ));
    let RequestHeader {
        request,
        memory: _memory,
        trace,
        may_forward,
    } = match reading.await {
        Ok(Ok(request)) => request,
        Ok(Err(error)) => return replier.send(Err(error)).await,
        Err(_) => return,
    };
    replier.may_forward = may_forward;

    let kind = request.kind();
    if !peer.role.may_call(kind) {
        let reason = format!("the {} role may not call {}", peer.role, kind.as_str());
        let error = handler.refuse(&peer, kind, RpcError::new(ErrorCode::Denied, reason));
        return replier.send(Err(error)).await;
    }
    if let Err(busy) = client.charge_items(request.items()) {
        return replier.send(Err(busy)).await;
    }

    let _frame = Frame::with_peer(kind.as_str(), peer.node.as_str());
    let (request_span, span) = wmall_traces::answer(kind.as_str(), &peer.actor(), trace);
    // A handler's future is kilobytes large. Boxing it avoids a copy for each future that wraps it.
    let handling = Box::pin(handler.handle(Incoming {
        peer,
        request,
        body: Body::new(receive),
        replier,
    }));
    handling.instrument(span).instrument(request_span).await;
}

/// A decoded request, with the trace context and the forwarding flag that preceded it on the
/// stream.
struct RequestHeader {
    request: Request,
    /// The memory reservation for the header. Held until the call ends.
    memory: Reservation<Holder>,
    trace: Option<Carried>,
    may_forward: bool,
}

/// Reads a request header.
///
/// Memory is reserved in steps of `HEADER_BYTES_PER_RESERVATION` bytes as the header arrives. A caller therefore
/// cannot tie up memory just by declaring a large length.
async fn read_request(
    receive: &mut RecvStream,
    budget: &PrincipalBudget,
) -> Result<RequestHeader, RpcError> {
    let bad = |why: String| RpcError::new(ErrorCode::BadRequest, why);
    let mut prefix = [0u8; 4];
    receive
        .read_exact(&mut prefix)
        .await
        .map_err(|e| bad(e.to_string()))?;

    let may_forward = prefix == codec::FORWARD;
    if may_forward {
        receive
            .read_exact(&mut prefix)
            .await
            .map_err(|e| bad(e.to_string()))?;
    }

    let mut trace = None;
    if prefix == codec::TRACED {
        let mut carried = [0u8; Carried::BYTES];
        receive
            .read_exact(&mut carried)
            .await
            .map_err(|e| bad(e.to_string()))?;
        trace = Some(Carried::from_bytes(carried));
        receive
            .read_exact(&mut prefix)
            .await
            .map_err(|e| bad(e.to_string()))?;
    }

    let length = codec::check_frame_length(prefix).map_err(|e| bad(e.to_string()))?;
    let memory = budget.header_reservation();
    let mut allowed_bytes = UNCHARGED_HEADER_BYTES;
    let mut meter = Meter::default();
    let mut bytes = Vec::with_capacity(length.min(allowed_bytes));

    while bytes.len() < length {
        if bytes.len() == allowed_bytes {
            let step = HEADER_BYTES_PER_RESERVATION.min(length - allowed_bytes);
            memory
                .grow(step as u64)
                .map_err(|refusal| budget.header_limit_error(refusal))?;
            bytes.reserve_exact(step);
            allowed_bytes += step;
        }

        let part = receive
            .read_or_fail_at_end(length.min(allowed_bytes) - bytes.len())
            .await
            .map_err(|e| bad(e.to_string()))?;
        meter.add(part.len());
        bytes.extend_from_slice(&part);
    }

    let request = codec::decode(&bytes).map_err(|e| bad(e.to_string()))?;
    Ok(RequestHeader {
        request,
        memory,
        trace,
        may_forward,
    })
}

#[cfg(test)]
mod tests;
