//! The client side of a call.

use std::pin::pin;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tracing::Span;
use wmall_proto::rpc::{Request, Response};
use wmall_proto::{ErrorCode, Role, RpcError, codec};
use wmall_traces::{Carried, Frame};

use crate::body::Body;
use crate::endpoint::Endpoint;
use crate::measure::retransmission_allowance;
use crate::pool::connection_error;
use crate::progress::{self, Meter};
use crate::stream::{RecvStream, SendStream, StreamError};
use crate::target::Target;
use crate::tls::negotiated_version;

/// Minimum time allowed for connecting to another machine, even if the call's timeout is shorter.
const MIN_DIAL_TIMEOUT: Duration = Duration::from_secs(1);
/// Slowest transfer rate that is tolerated for a request. A peer's progress reports can extend a
/// call by at most the time that the request's bytes take at this rate.
const MIN_BYTES_PER_SECOND: f64 = 4096.0;
/// Maximum time for which a metadata node's progress reports can keep a call open while it waits
/// for replication, for example while it sends a snapshot to a new member.
const MAX_REPLICATION_WAIT: Duration = Duration::from_secs(6 * 3600);

/// Which node serves a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    /// The called node.
    Direct,
    /// The called node's leader.
    ToLeader,
}

/// A call in flight whose header has been sent. The caller may write a body and then waits for the response.
pub struct Call {
    target: Target,
    send: SendStream,
    awaited: PendingResponse,
    round_trip: Duration,
    /// The call's trace span, which ends with the call.
    _span: Span,
    _frame: Frame,
}

/// The response to a call, with its body.
pub struct Reply {
    /// The response header.
    pub response: Response,
    /// The bulk bytes that follow the header, if it announces any.
    pub body: Body,
}

impl Endpoint {
    /// Makes a call that has no body in either direction, with a timeout as for [`Self::open`].
    pub async fn call(
        &self,
        target: &Target,
        request: &Request,
        timeout: Duration,
    ) -> Result<Response, RpcError> {
        Ok(self.ask(target, request, timeout).await?.response)
    }

    /// Makes a call without a request body, and returns the response with its body.
    pub async fn ask(
        &self,
        target: &Target,
        request: &Request,
        timeout: Duration,
    ) -> Result<Reply, RpcError> {
        self.open(target, request, timeout).await?.finish().await
    }

    /// Returns the raw connection to a peer, so that tests can act as a misbehaving client.
    #[cfg(feature = "testing")]
    pub async fn connection(&self, target: &Target) -> Result<quinn::Connection, RpcError> {
        self.pool.get(target).await
    }

    /// Starts a call, which fails if it makes no [progress] for `timeout` before the response
    /// header arrives. For a distant peer, the timeout is extended by a few round trips.
    pub async fn open(
        &self,
        target: &Target,
        request: &Request,
        timeout: Duration,
    ) -> Result<Call, RpcError> {
        self.open_with_route(Route::Direct, target, request, timeout)
            .await
    }

    /// Like `open`, but `route` can ask a follower to forward the call to its leader.
    pub(crate) async fn open_with_route(
        &self,
        route: Route,
        target: &Target,
        request: &Request,
        timeout: Duration,
    ) -> Result<Call, RpcError> {
        let started = Instant::now();
        let span = wmall_traces::call(request.kind().as_str(), &target.node);
        let _frame = Frame::with_peer(request.kind().as_str(), target.node.as_str());

        let opening = pin!(async {
            let connection = self.pool.get(target).await?;
            let on_tcp = self.tcp.start_call(target, &connection, request, timeout);
            if let Some(streams) = on_tcp.await {
                return Ok((connection, streams));
            }

            let (send, receive) = connection
                .open_bi()
                .await
                .map_err(|e| connection_error(target, &e))?;
            let streams = (SendStream::Quic(send), RecvStream::Quic(receive));
            Ok::<_, RpcError>((connection, streams))
        });

        let limit = if target.address.is_loopback() {
            timeout
        } else {
            timeout.max(MIN_DIAL_TIMEOUT)
        };
        let (connection, (send, receive)) = tokio::time::timeout(limit, opening)
            .await
            .map_err(|_| timeout_error(target))??;

        let mut frame = codec::encode_frame(request);
        if let Some(trace) = Carried::by(&span)
            && negotiated_version(&connection) >= 2
        {
            frame = [&codec::TRACED[..], &trace.to_bytes(), &frame].concat();
        }
        if route == Route::ToLeader && negotiated_version(&connection) >= 3 {
            frame = [&codec::FORWARD[..], &frame].concat();
        }

        let timeout = timeout + retransmission_allowance(&connection);
        let replication_wait = if target.role == Role::Metadata {
            MAX_REPLICATION_WAIT
        } else {
            Duration::ZERO
        };
        let awaited = PendingResponse {
            receive,
            prefix: Vec::new(),
            timeout,
            deadline: started + timeout,
            trusted_until: started + timeout + replication_wait,
        };

        let mut call = Call {
            target: target.clone(),
            send,
            awaited,
            round_trip: connection.rtt(),
            _span: span,
            _frame,
        };
        call.write(frame.into()).await?;
        Ok(call)
    }
}

/// The receiving side of a call, until the response header starts to arrive.
struct PendingResponse {
    receive: RecvStream,
    /// The bytes of a length prefix that have arrived.
    prefix: Vec<u8>,
    timeout: Duration,
    deadline: Instant,
    /// The time until which the peer's progress reports can extend the call's deadline. A later
    /// report fails the call, so that a faulty peer cannot keep the call open forever.
    trusted_until: Instant,
}

impl PendingResponse {
    /// Waits for the length prefix of the response, and returns it. Each progress report that the
    /// peer sends first extends the deadline. Cancel-safe.
    async fn read_length_prefix(&mut self, target: &Target) -> Result<[u8; 4], RpcError> {
        loop {
            match self.prefix.first_chunk() {
                Some(&codec::PROGRESS) if Instant::now() >= self.trusted_until => {
                    return Err(timeout_error(target));
                }
                Some(&codec::PROGRESS) => {
                    self.prefix.clear();
                    self.deadline = Instant::now() + self.timeout;
                    progress::report();
                }
                Some(prefix) => return Ok(*prefix),
                None => {}
            }

            let reading = read_part(&mut self.receive, 4 - self.prefix.len(), target);
            let part = tokio::time::timeout_at(self.deadline.into(), reading)
                .await
                .map_err(|_| timeout_error(target))??;
            self.prefix.extend_from_slice(&part);
        }
    }
}

impl Call {
    #[cfg(test)]
    pub(crate) fn is_on_tcp(&self) -> bool {
        matches!(self.send, SendStream::Tcp(_))
    }

    /// Returns the estimated round-trip time to the peer.
    pub fn round_trip(&self) -> Duration {
        self.round_trip
    }

    /// Sends part of the request body.
    pub async fn write(&mut self, part: Bytes) -> Result<(), RpcError> {
        let Self {
            target,
            send,
            awaited,
            ..
        } = self;
        awaited.trusted_until += Duration::from_secs_f64(part.len() as f64 / MIN_BYTES_PER_SECOND);

        // Read the peer's progress reports while writing, because they extend the deadline.
        let mut writing = pin!(send.write_all(part));
        let written = tokio::select! {
            biased;
            written = &mut writing => written,
            prefix = awaited.read_length_prefix(target) => {
                prefix?;
                tokio::time::timeout(awaited.timeout, writing).await.map_err(|_| timeout_error(target))?
            }
        };
        written.map_err(|e| stream_error(target, &e))
    }

    /// Ends the request body and waits for the response.
    pub async fn finish(mut self) -> Result<Reply, RpcError> {
        // The response is still readable if the peer has already stopped the stream.
        self.send.finish();
        let Self {
            target,
            mut awaited,
            _span,
            _frame,
            ..
        } = self;

        let length = codec::check_frame_length(awaited.read_length_prefix(&target).await?)
            .map_err(|e| malformed_response_error(&target, &e))?;
        let reading = async {
            let mut bytes = Vec::with_capacity(length);
            let mut meter = Meter::default();
            while bytes.len() < length {
                let part = read_part(&mut awaited.receive, length - bytes.len(), &target).await?;
                meter.add(part.len());
                bytes.extend_from_slice(&part);
            }
            codec::decode::<Result<Response, RpcError>>(&bytes)
                .map_err(|e| malformed_response_error(&target, &e))?
        };

        let response = progress::timeout(awaited.timeout, reading)
            .await
            .map_err(|_| timeout_error(&target))??;
        Ok(Reply {
            response,
            body: Body::new(awaited.receive),
        })
    }
}

async fn read_part(
    receive: &mut RecvStream,
    max_bytes: usize,
    target: &Target,
) -> Result<Bytes, RpcError> {
    receive
        .read_or_fail_at_end(max_bytes)
        .await
        .map_err(|e| stream_error(target, &e))
}

fn timeout_error(target: &Target) -> RpcError {
    RpcError::new(
        ErrorCode::Timeout,
        format!(
            "{} at {} did not respond in time",
            target.node, target.address
        ),
    )
}

/// Converts a stream's error. If the connection was lost, reports the peer's close reason, which is more
/// informative.
fn stream_error(target: &Target, error: &StreamError) -> RpcError {
    if let Some(lost) = error.close_reason() {
        return connection_error(target, lost);
    }

    let reason = format!("{} at {}: {error}", target.node, target.address);
    RpcError::new(ErrorCode::Unreachable, reason)
}

/// Reports an undecodable response as `Internal`: it is the fault of that peer, not of the request.
fn malformed_response_error(target: &Target, error: &dyn std::fmt::Display) -> RpcError {
    RpcError::internal(format!(
        "{} at {} sent an invalid response: {error}",
        target.node, target.address
    ))
    .hint(format!(
        "if the node runs the first release (format 1), {}",
        wmall_proto::release::MIGRATE_HINT
    ))
}
