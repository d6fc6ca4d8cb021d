//! Writes a request body to the store, and reserves memory as the bytes arrive.
//!
//! An upload grows its memory lease step by step while the gateway has spare memory. When there is
//! none, the upload waits once for all the memory that it needs to finish. If uploads kept waiting
//! for small amounts, they could deadlock, each holding a half-filled chunk.

use bytes::Bytes;
use futures_util::StreamExt;
use http::HeaderMap;
use s3s::dto::StreamingBlob;
use s3s::{S3Result, TrailingHeaders, s3_error};
use wmall_client_store::{ObjectWriter, PutOptions};
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;
use wmall_proto::ids::to_hex;

use super::hashing::BodyHasher;
use crate::aws_chunked::is_chunked;
use crate::callers::Caller;
use crate::conditions::header;
use crate::context::RequestContext;
use crate::digests::Digests;
use crate::error::{IntoS3, sha256_mismatch};
use crate::memory::{MemoryLease, RUNNING_TRANSFER_TIMEOUT};

/// Maximum size of one `PutObject` or part, in bytes.
pub(super) const MAX_PUT_BYTES: u64 = 5 << 30;
/// Memory with which any upload can finish: a chunk in flight, the next one, and the buffers of encryption.
const MEMORY_TO_FINISH_UPLOAD: u64 = 2 * DEFAULT_CHUNK_SIZE as u64 + (512 << 10);

pub(super) struct BodyWriter<'a> {
    pub(super) writer: ObjectWriter,
    pub(super) received: u64,
    caller: &'a Caller,
    hasher: BodyHasher,
    lease: MemoryLease,
    /// The memory with which this upload can finish.
    assured_bytes: u64,
    /// Whether the upload has already waited for `assured_bytes`. From then on, its lease never
    /// shrinks below that amount.
    is_assured: bool,
}

impl<'a> BodyWriter<'a> {
    /// Starts an upload of at most `length` bytes.
    pub(super) async fn new(
        call: &'a RequestContext,
        options: PutOptions,
        digests: Digests,
        length: u64,
    ) -> S3Result<Self> {
        let caller = call.caller()?;
        let writer = call.client().writer(options).await.s3()?;
        let enough = MEMORY_TO_FINISH_UPLOAD
            .min(writer.memory_after(length.min(MEMORY_TO_FINISH_UPLOAD) as usize) as u64);
        let lease = caller.memory.take(0, RUNNING_TRANSFER_TIMEOUT).await?;

        Ok(Self {
            writer,
            received: 0,
            caller,
            hasher: BodyHasher::new(digests),
            lease,
            assured_bytes: enough,
            is_assured: false,
        })
    }

    pub(super) async fn write(&mut self, bytes: &Bytes) -> S3Result {
        // `s3s` has just hashed the bytes, and they must not wait unguarded.
        let input = self.writer.guard(bytes);
        self.caller.throttle_bandwidth(bytes.len()).await?;

        let needed = self.writer.memory_after(bytes.len()) as u64;
        if !self.lease.resize(if self.is_assured {
            needed.max(self.assured_bytes)
        } else {
            needed
        }) {
            self.hasher.release_memory().await?;
            self.writer.flush().await.s3()?;
            if !self.is_assured {
                self.lease = self
                    .caller
                    .memory
                    .take(self.assured_bytes, RUNNING_TRANSFER_TIMEOUT)
                    .await?;
                self.is_assured = true;
            }
        }

        self.received += bytes.len() as u64;
        self.hasher.update(bytes, &self.caller.memory).await?;
        self.writer.write_guarded(input).await.s3()
    }

    /// Verifies the body, and adds its ETag and checksum to `stored`.
    pub(super) async fn verify(
        &mut self,
        trailers: &HeaderMap,
        stored: &mut Attributes,
    ) -> S3Result {
        let (md5, sum) = self.hasher.finish().await?.finish(trailers)?;
        stored.etag = to_hex(&md5);
        crate::attributes::add_checksum(stored, sum);
        Ok(())
    }
}

/// Where a request body is stored, and as what.
pub(super) struct UploadTarget {
    pub(super) options: PutOptions,
    pub(super) purpose: Purpose,
}

/// Writes a request body to the store and verifies its digests. The caller must then commit the
/// returned writer.
pub(super) async fn receive_body<'a>(
    call: &'a RequestContext,
    target: UploadTarget,
    headers: &HeaderMap,
    body: Option<StreamingBlob>,
    trailers: Option<TrailingHeaders>,
    algorithm: Option<&'static str>,
    stored: &mut Attributes,
) -> S3Result<BodyWriter<'a>> {
    let name = if is_chunked(headers) {
        "x-amz-decoded-content-length"
    } else {
        "content-length"
    };
    let length = header(headers, name).and_then(|length| length.parse::<u64>().ok());
    let length =
        length.ok_or_else(|| s3_error!(MissingContentLength, "the header {name} is required"))?;
    if length > MAX_PUT_BYTES {
        return Err(s3_error!(
            EntityTooLarge,
            "one request can carry at most 5 GiB; use a multipart upload"
        ));
    }

    let mut intake = BodyWriter::new(
        call,
        target.options,
        Digests::new(headers, algorithm)?,
        length,
    )
    .await?;
    intake
        .writer
        .expect_length(length, target.purpose)
        .await
        .s3()?;

    let mut body = body.unwrap_or_else(|| s3s::Body::empty().into());
    while intake.received <= length
        && let Some(bytes) = body.next().await
    {
        // The error types of `s3s` are private, so match on their messages.
        let bytes = bytes.map_err(|error| match error.to_string() {
            text if text.contains("Sha256Mismatch") => sha256_mismatch(),
            text if text.contains("SignatureMismatch") => {
                s3_error!(SignatureDoesNotMatch, "a chunk's signature is wrong")
            }
            _ => s3_error!(IncompleteBody, "the body is truncated or malformed"),
        })?;
        intake.write(&bytes).await?;
    }

    if intake.received != length {
        return Err(s3_error!(
            IncompleteBody,
            "the body does not have the {length} bytes of {name}"
        ));
    }

    let trailers = trailers.and_then(|trailers| trailers.take());
    intake.verify(&trailers.unwrap_or_default(), stored).await?;
    Ok(intake)
}
