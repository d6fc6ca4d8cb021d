//! The client side of a call.

use std::pin::pin;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quinn::crypto::rustls::HandshakeData;
use quinn::{ReadError, ReadExactError, RecvStream, SendStream, WriteError};
use tracing::Span;
use wmall_proto::rpc::{Request, Response};
use wmall_proto::{ErrorCode, RpcError, TRACED_ALPN, codec};
use wmall_traces::{Carried, Frame};

use crate::body::Body;
use crate::endpoint::Endpoint;
use crate::pool::connection_error;
use crate::target::Target;

/// A call in flight whose header has been sent. The caller may write a body and then waits for the response.
pub struct Call {
    target: Target,
    send: SendStream,
    receive: RecvStream,
    deadline: Instant,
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
    /// Makes a call that has no body in either direction, and waits at most `timeout` for the response.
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

    /// Starts a call. `timeout` covers everything up to the response header.
    pub async fn open(
        &self,
        target: &Target,
        request: &Request,
        timeout: Duration,
    ) -> Result<Call, RpcError> {
        let deadline = Instant::now() + timeout;
        let span = wmall_traces::call(request.kind().as_str(), &target.node);
        let _frame = Frame::with_peer(request.kind().as_str(), target.node.as_str());
        let opening = pin!(async {
            let connection = self.pool.get(target).await?;
            let (mut send, receive) = connection.open_bi().await.map_err(|e| connection_error(target, &e))?;
            let mut frame = codec::encode_frame(request);
            if let Some(trace) = Carried::by(&span)
                && may_carry_traces(&connection)
            {
                frame = [&codec::TRACED[..], &trace.to_bytes(), &frame].concat();
            }
            send.write_chunk(frame.into()).await.map_err(|e| not_written(target, e))?;
            let round_trip = connection.rtt();
            Ok(Call { target: target.clone(), send, receive, deadline, round_trip, _span: span, _frame })
        });
        within(target, deadline, opening).await
    }
}

/// Returns whether the negotiated protocol supports trace context.
fn may_carry_traces(connection: &quinn::Connection) -> bool {
    let data = connection.handshake_data().and_then(|data| data.downcast::<HandshakeData>().ok());
    data.is_some_and(|data| data.protocol.as_deref() == Some(TRACED_ALPN))
}

impl Call {
    /// Returns the estimated round-trip time to the peer.
    pub fn round_trip(&self) -> Duration {
        self.round_trip
    }

    /// Sends part of the request body.
    pub async fn write(&mut self, part: Bytes) -> Result<(), RpcError> {
        let Self { target, send, deadline, .. } = self;
        let writing = async { send.write_chunk(part).await.map_err(|e| not_written(target, e)) };
        within(target, *deadline, writing).await
    }

    /// Ends the request body and waits for the response.
    pub async fn finish(mut self) -> Result<Reply, RpcError> {
        // The response is still readable if the peer has already stopped the stream.
        let _ = self.send.finish();
        let Self { target, mut receive, deadline, _span, _frame, .. } = self;
        let reading = async {
            let mut prefix = [0u8; 4];
            receive.read_exact(&mut prefix).await.map_err(|e| not_read(&target, e))?;
            let length = codec::check_frame_length(prefix).map_err(|e| malformed(&target, &e))?;
            let mut bytes = vec![0u8; length];
            receive.read_exact(&mut bytes).await.map_err(|e| not_read(&target, e))?;
            let answer: Result<Response, RpcError> =
                codec::decode(&bytes).map_err(|e| malformed(&target, &e))?;
            answer
        };
        let response = within(&target, deadline, reading).await?;
        Ok(Reply { response, body: Body::new(receive) })
    }
}

async fn within<T>(
    target: &Target,
    deadline: Instant,
    work: impl Future<Output = Result<T, RpcError>>,
) -> Result<T, RpcError> {
    match tokio::time::timeout_at(deadline.into(), work).await {
        Ok(outcome) => outcome,
        Err(_) => {
            let reason = format!("{} at {} did not respond in time", target.node, target.address);
            Err(RpcError::new(ErrorCode::Timeout, reason))
        }
    }
}

/// Converts a write error. If the connection was lost, reports the peer's close reason, which is more
/// informative.
fn not_written(target: &Target, error: WriteError) -> RpcError {
    match error {
        WriteError::ConnectionLost(lost) => connection_error(target, &lost),
        other => broken(target, &other),
    }
}

fn not_read(target: &Target, error: ReadExactError) -> RpcError {
    match error {
        ReadExactError::ReadError(ReadError::ConnectionLost(lost)) => connection_error(target, &lost),
        other => broken(target, &other),
    }
}

fn broken(target: &Target, error: &dyn std::fmt::Display) -> RpcError {
    let reason = format!("{} at {}: {error}", target.node, target.address);
    RpcError::new(ErrorCode::Unreachable, reason)
}

/// Reports an undecodable response as `Internal`: it is the fault of that peer, not of the request.
fn malformed(target: &Target, error: &dyn std::fmt::Display) -> RpcError {
    RpcError::internal(format!("{} at {} sent an invalid response: {error}", target.node, target.address))
        .hint(format!(
            "if the node runs the first release (format 1), {}",
            wmall_proto::release::MIGRATE_HINT
        ))
}
