//! The server's response to a call.

use std::time::Duration;

use bytes::Bytes;
use wmall_proto::rpc::Response;
use wmall_proto::{ErrorCode, RpcError, codec};

use crate::holders::{Answers, READER_STALL_TIMEOUT, UNCHARGED_RESPONSE_BYTES};
use crate::progress::{self, Meter, Progress};
use crate::stream::SendStream;

/// Minimum rate in bytes per second at which a caller must read a large response header. The
/// timeout is derived from this rate, because quinn does not report how much of a finished stream
/// is acknowledged.
const MIN_READ_BYTES_PER_SECOND: u64 = 64 << 10;
/// Stream error code for a response that the caller did not read, or a request that the server will not read.
pub(crate) const NOT_READ_ERROR_CODE: u32 = 2;

/// Sends the response to one call.
pub struct Replier {
    send: SendStream,
    answers: Answers,
    is_header_sent: bool,
    /// Whether the caller understands [`codec::PROGRESS`].
    reports_progress: bool,
    pub(crate) may_forward: bool,
}

impl Replier {
    pub(crate) fn new(send: SendStream, answers: Answers, reports_progress: bool) -> Self {
        Self {
            send,
            answers,
            is_header_sent: false,
            reports_progress,
            may_forward: false,
        }
    }

    /// Returns whether the caller asks a metadata follower to forward the call to its leader.
    pub fn may_forward(&self) -> bool {
        self.may_forward
    }

    /// Runs `work`, and meanwhile sends [progress] reports to the remote caller, so that the call
    /// does not time out. Use it only before the response header is sent.
    pub fn reporting<F: Future>(&mut self, work: F) -> impl Future<Output = F::Output> {
        let progress = Progress::default();
        let work = progress.track(work);
        async move {
            let mut work = std::pin::pin!(work);
            let mut reported = None;
            loop {
                if let Ok(output) = tokio::time::timeout(progress::REPORT_INTERVAL, &mut work).await
                {
                    return output;
                }

                if self.reports_progress && progress.last_progress_at() > reported {
                    reported = progress.last_progress_at();
                    // Keep polling `work` while the progress report is written, because the write
                    // blocks if the remote caller stops reading.
                    let mut writing =
                        std::pin::pin!(self.write(Bytes::from_static(&codec::PROGRESS)));
                    tokio::select! {
                        _ = &mut writing => {}
                        output = &mut work => {
                            let _ = writing.await;
                            return output;
                        }
                    }
                }
            }
        }
    }

    /// Sends a response without a body. Ignores a caller that has disconnected.
    pub async fn send(mut self, answer: Result<Response, RpcError>) {
        match &answer {
            Err(error) if error.code == ErrorCode::Internal => {
                tracing::error!(
                    name: "a_call_failed_by_a_fault_of_this_node",
                    %error,
                    "call failed with an internal error"
                );
            }
            Err(error) => tracing::debug!(name: "a_call_was_refused", %error, "call rejected"),
            Ok(_) => {}
        }

        let mut frame = Bytes::from(codec::encode_frame(&answer));
        drop(answer);

        let mut reservation = None;
        if frame.len() > UNCHARGED_RESPONSE_BYTES {
            match self.answers.try_reserve_bytes(frame.len()) {
                Ok(reserved) => reservation = Some(reserved),
                // There is no memory budget for the response, so discard it and send `Busy` instead.
                Err(busy) => frame = Bytes::from(codec::encode_frame(&Err::<Response, _>(busy))),
            }
        }

        let limit = READER_STALL_TIMEOUT
            + Duration::from_secs(frame.len() as u64 / MIN_READ_BYTES_PER_SECOND);
        if self.write(frame).await.is_err() {
            return;
        }
        self.send.finish();

        // Keep the reservation until the peer acknowledges the data, which stays in memory until then.
        if reservation.is_some()
            && tokio::time::timeout(limit, self.send.wait_until_buffers_released())
                .await
                .is_err()
        {
            self.send.reset(NOT_READ_ERROR_CODE);
        }
    }

    /// Returns the caller's memory budget for responses. Reserve from it before producing the bytes.
    pub fn answers(&self) -> Answers {
        self.answers.clone()
    }

    /// Sends the response header. Send the body with [`Replier::write`], then call [`Replier::finish`].
    pub async fn start(&mut self, response: Response) -> Result<(), RpcError> {
        self.is_header_sent = true;
        self.write(Bytes::from(codec::encode_frame(&Ok::<_, RpcError>(
            response,
        ))))
        .await
    }

    /// Sends part of the response body. Resets the stream if the caller reads nothing for `READER_STALL_TIMEOUT`.
    pub async fn write(&mut self, mut part: Bytes) -> Result<(), RpcError> {
        let mut meter = Meter::default();
        while !part.is_empty() {
            let writing = self.send.write_some(&mut part);
            match tokio::time::timeout(READER_STALL_TIMEOUT, writing).await {
                Ok(Ok(written)) => meter.add(written),
                Ok(Err(error)) => {
                    let reason = format!("the caller disconnected: {error}");
                    return Err(RpcError::new(ErrorCode::Unreachable, reason));
                }
                Err(_) => {
                    self.send.reset(NOT_READ_ERROR_CODE);
                    let reason = format!(
                        "the caller read nothing of the response for {READER_STALL_TIMEOUT:?}"
                    );
                    return Err(RpcError::new(ErrorCode::Timeout, reason));
                }
            }
        }
        Ok(())
    }

    /// Ends the response body.
    pub fn finish(mut self) {
        self.send.finish();
    }

    /// Sends `error` if no header has been sent yet. Otherwise resets the stream, so that the caller knows
    /// the response is incomplete.
    pub async fn refuse(mut self, error: RpcError) {
        if self.is_header_sent {
            self.send.reset(1);
        } else {
            self.send(Err(error)).await;
        }
    }

    /// Finishes the response if `outcome` is `Ok`, and fails it otherwise. Returns whether `outcome` was
    /// `Ok`.
    pub async fn conclude(self, outcome: Result<(), RpcError>) -> bool {
        let ok = outcome.is_ok();
        match outcome {
            Ok(()) => self.finish(),
            Err(error) => self.refuse(error).await,
        }
        ok
    }
}
