//! Writes a request body to the store, and reserves memory as the bytes arrive.
//!
//! An upload grows its memory lease step by step while the gateway has spare memory. When there is
//! none, the upload waits once for all the memory that it needs to finish. If uploads kept waiting
//! for small amounts, they could deadlock, each holding a half-filled chunk.

use std::error::Error;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt;
use http::HeaderMap;
use s3s::dto::StreamingBlob;
use s3s::stream::aws_chunked_stream::AwsChunkedStreamError;
use s3s::stream::upload_stream::UploadStreamError;
use s3s::{S3Error, S3Result, TrailingHeaders, s3_error};
use wmall_client_store::{ClientError, ObjectWriter, PutOptions};
use wmall_manifest::guard::{GuardedBytes, extend_checksum};
use wmall_proto::attributes::Attributes;
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;
use wmall_proto::ids::to_hex;

use super::hashing::BodyHasher;
use crate::arrivals::Arrival;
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
/// Bytes that are appended at a time, which bounds the buffers of encryption.
const MAX_APPENDED_BYTES: usize = 128 << 10;

/// Where the bytes of a body come from.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum BodySource {
    Client,
    /// A stored file. The writer reserves the memory for reading it, and applies no rate limit.
    File {
        chunk_size: u32,
    },
}

/// The head of a part, which goes to the part's [`Arrival`] instead of the writer.
struct HeldBack {
    missing: usize,
    buffer: Vec<u8>,
    checksum: u32,
    arrival: Arc<Arrival>,
    complete: Option<GuardedBytes>,
}

impl HeldBack {
    /// Takes the bytes that belong to the head, and returns the others.
    fn take_from<'b>(&mut self, bytes: &'b [u8]) -> &'b [u8] {
        let (head, rest) = bytes.split_at(bytes.len().min(self.missing));
        self.checksum = extend_checksum(self.checksum, head);
        self.buffer.extend_from_slice(head);
        self.missing -= head.len();

        if self.missing == 0 && self.complete.is_none() {
            let buffer = std::mem::take(&mut self.buffer).into();
            self.complete = Some(GuardedBytes::with_checksum(buffer, self.checksum));
            self.arrival.publish_head(self.complete.clone());
        }
        rest
    }
}

pub(super) struct BodyWriter<'a> {
    pub(super) writer: ObjectWriter,
    pub(super) received: u64,
    caller: &'a Caller,
    hasher: BodyHasher,
    source: BodySource,
    held_back: Option<HeldBack>,
    pub(super) lease: MemoryLease,
    /// The memory that the upload needs besides that of its writer.
    extra_bytes: u64,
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
        source: BodySource,
    ) -> S3Result<Self> {
        let caller = call.caller()?;
        let writer = call.client().writer(options).await.s3()?;
        let enough = MEMORY_TO_FINISH_UPLOAD
            .min(writer.memory_after(length.min(MEMORY_TO_FINISH_UPLOAD) as usize) as u64);
        let lease = caller.memory.take(0, RUNNING_TRANSFER_TIMEOUT).await?;

        let extra_bytes = match source {
            BodySource::Client => 0,
            BodySource::File { chunk_size } => chunk_size.into(),
        };

        let mut body = Self {
            writer,
            received: 0,
            caller,
            hasher: BodyHasher::new(digests, call.gateway.md5_lanes.clone()),
            source,
            held_back: None,
            lease,
            extra_bytes,
            assured_bytes: enough + extra_bytes,
            is_assured: false,
        };
        if extra_bytes > 0 {
            body.make_room(0).await?;
        }
        Ok(body)
    }

    /// Reserves memory for the bytes of a part's seams that wait outside the writer. Call it before any write.
    pub(super) async fn reserve_for_seams(&mut self, bytes: u64) -> S3Result {
        self.extra_bytes += bytes;
        self.assured_bytes = MEMORY_TO_FINISH_UPLOAD + self.extra_bytes;
        self.make_room(0).await
    }

    /// Keeps the first `length` bytes from the writer, and publishes them as the head of `arrival`.
    pub(super) fn hold_back(&mut self, length: usize, arrival: Arc<Arrival>) {
        self.held_back = Some(HeldBack {
            missing: length,
            buffer: Vec::with_capacity(length),
            checksum: 0,
            arrival,
            complete: None,
        });
    }

    pub(super) fn take_held_back(&mut self) -> Option<GuardedBytes> {
        self.held_back.take()?.complete
    }

    pub(super) async fn write(&mut self, bytes: &Bytes) -> S3Result {
        // `s3s` has just hashed the bytes, and they must not wait unguarded.
        let input = self.writer.guard(match &mut self.held_back {
            Some(head) => head.take_from(bytes),
            None => bytes,
        });
        if self.source == BodySource::Client {
            self.caller.throttle_bandwidth(bytes.len()).await?;
        }
        self.make_room(bytes.len()).await?;

        self.received += bytes.len() as u64;
        self.hasher.update(bytes).await?;
        self.writer.write_guarded(input).await.s3()
    }

    /// Writes bytes that do not count towards the body's length or digests.
    pub(super) async fn append(&mut self, bytes: &GuardedBytes) -> S3Result {
        for slice in bytes.unconfirmed().chunks(MAX_APPENDED_BYTES) {
            self.make_room(slice.len()).await?;
            self.writer.write(slice).await.s3()?;
        }
        bytes.confirm().map(drop).map_err(ClientError::from).s3()
    }

    /// Grows the lease for `length` more bytes, or frees the writer's memory.
    async fn make_room(&mut self, length: usize) -> S3Result {
        let needed = self.writer.memory_after(length) as u64 + self.extra_bytes;
        if !self.lease.resize(if self.is_assured {
            needed.max(self.assured_bytes)
        } else {
            needed
        }) {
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
        Ok(())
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

    /// Writes a request body of `length` bytes and verifies it. The caller must then commit the writer.
    pub(super) async fn receive(
        &mut self,
        body: Option<StreamingBlob>,
        length: u64,
        trailers: Option<TrailingHeaders>,
        stored: &mut Attributes,
    ) -> S3Result {
        let mut body = body.unwrap_or_else(|| s3s::Body::empty().into());
        while self.received <= length
            && let Some(bytes) = body.next().await
        {
            let bytes = bytes.map_err(|error| body_error(&*error))?;
            self.write(&bytes).await?;
        }

        if self.received != length {
            return Err(s3_error!(
                IncompleteBody,
                "the body does not have the announced {length} bytes"
            ));
        }

        let trailers = trailers.and_then(|trailers| trailers.take());
        self.verify(&trailers.unwrap_or_default(), stored).await
    }
}

/// Translates an error of a request's body, which `s3s` may have wrapped in others.
fn body_error(error: &(dyn Error + 'static)) -> S3Error {
    for cause in std::iter::successors(Some(error), |&error| error.source()) {
        if let Some(UploadStreamError::Sha256Mismatch) = cause.downcast_ref() {
            return sha256_mismatch();
        }
        if let Some(AwsChunkedStreamError::SignatureMismatch) = cause.downcast_ref() {
            return s3_error!(SignatureDoesNotMatch, "a chunk's signature is wrong");
        }
    }
    s3_error!(IncompleteBody, "the body is truncated or malformed")
}

/// Returns the length of the content that a request announces.
pub(super) fn announced_length(headers: &HeaderMap) -> S3Result<u64> {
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
    Ok(length)
}
