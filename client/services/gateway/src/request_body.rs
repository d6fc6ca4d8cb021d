//! Reads a request body. Enforces a minimum transfer rate, bounds `aws-chunked` chunks, and
//! verifies the digests of XML.

use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use aws_lc_rs::digest;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use http::HeaderMap;
use hyper::body::Incoming;
use s3s::dto::StreamingBlob;
use s3s::stream::ByteStream;
use s3s::{Body, S3Result, s3_error};
use wmall_proto::ids::parse_hex;

use crate::aws_chunked::{ChunkFramer, is_chunked};
use crate::conditions::header;
use crate::context::RequestContext;
use crate::digests::Digests;
use crate::error::sha256_mismatch;

/// A sender must deliver this many bytes for each [`RATE_WINDOW`] that the gateway waits for it.
const MIN_BYTES_PER_RATE_WINDOW: usize = 16 << 10;
const RATE_WINDOW: Duration = Duration::from_secs(20);
/// How long the rest of a rejected body is read and discarded. Closing at once would reset the connection before the
/// client has read the error.
const REJECTED_BODY_DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// What a request body holds.
#[derive(PartialEq, Eq)]
pub(crate) enum BodyKind {
    /// An object or a part, which the operation's handler verifies.
    Object,
    /// XML, whose checksum headers describe the body.
    Xml,
    /// The XML of `CompleteMultipartUpload`, whose checksum headers describe the object.
    Completion,
    /// A bucket policy, which is JSON. Its digests are checked like those of `Xml`.
    Policy,
}

/// The checks of an XML body. `s3s` ignores the digests, and reports a wrong SHA-256 as an internal error.
struct XmlChecks {
    digests: Digests,
    sha256: digest::Context,
    expected_sha256: Option<[u8; 32]>,
    /// The XML so far. `s3s` stops reading at its size limit.
    text: Option<Vec<u8>>,
}

impl XmlChecks {
    fn new(headers: &HeaderMap, content: &BodyKind) -> S3Result<Self> {
        let md5_only = || {
            headers
                .get("content-md5")
                .map(|md5| (http::HeaderName::from_static("content-md5"), md5.clone()))
        };
        let digests = match content {
            BodyKind::Completion => Digests::new(&md5_only().into_iter().collect(), None)?,
            _ => Digests::new(headers, None)?,
        };

        let expected_sha256 = header(headers, "x-amz-content-sha256").and_then(parse_hex);
        Ok(Self {
            text: (*content != BodyKind::Policy).then(Vec::new),
            digests,
            sha256: digest::Context::new(&digest::SHA256),
            expected_sha256,
        })
    }

    fn finish(self) -> S3Result {
        if self
            .expected_sha256
            .is_some_and(|expected| expected != self.sha256.finish().as_ref())
        {
            return Err(sha256_mismatch());
        }

        self.digests.finish(&HeaderMap::new())?;
        self.text
            .map_or(Ok(()), |text| crate::xml::check_fully_parsed(&text))
    }
}

struct BodyReader {
    /// `None` after the end or an error.
    body: Option<Body>,
    framing: Option<ChunkFramer>,
    xml: Option<XmlChecks>,
    /// Bytes that were received and checked.
    ready: VecDeque<Bytes>,
    /// Bytes received and time waited since the sender last delivered `MIN_BYTES_PER_RATE_WINDOW`.
    pace: (usize, Duration),
    /// Whether the client is sending. With `Expect: 100-continue` it waits until the body is first read.
    is_sending: bool,
    call: Arc<RequestContext>,
    /// Memory that is reserved for a signed chunk.
    reserved: u64,
}

impl BodyReader {
    async fn next(&mut self) -> S3Result<Option<Bytes>> {
        while self.ready.is_empty() && self.body.is_some() {
            self.receive().await?;
        }
        Ok(self.ready.pop_front())
    }

    async fn receive(&mut self) -> S3Result {
        let Some(body) = &mut self.body else {
            return Ok(());
        };

        self.is_sending = true;
        let started = Instant::now();
        let next = tokio::time::timeout(RATE_WINDOW.saturating_sub(self.pace.1), body.next()).await;
        let next = next
            .map_err(|_| s3_error!(RequestTimeout, "the body arrives too slowly"))?
            .transpose();
        let next =
            next.map_err(|_| s3_error!(IncompleteBody, "the body is truncated or malformed"))?;
        if next.is_none() || body.remaining_length().exact() == Some(0) {
            self.body = None;
        }

        let bytes = next.unwrap_or_default();
        self.call
            .gateway
            .observer
            .received
            .fetch_add(bytes.len() as u64, Relaxed);

        let received = self.pace.0 + bytes.len();
        self.pace = if received >= MIN_BYTES_PER_RATE_WINDOW {
            (0, Duration::ZERO)
        } else {
            (received, self.pace.1 + started.elapsed())
        };

        if let Some(xml) = &mut self.xml {
            xml.digests.update(&bytes);
            xml.sha256.update(&bytes);
            xml.text
                .iter_mut()
                .for_each(|text| text.extend_from_slice(&bytes));
        }
        self.xml
            .take_if(|_| self.body.is_none())
            .map(XmlChecks::finish)
            .transpose()?;

        match &mut self.framing {
            Some(framing) => framing.feed(bytes, &mut self.ready)?,
            None => self.ready.extend((!bytes.is_empty()).then_some(bytes)),
        }

        let needed = self
            .framing
            .as_ref()
            .map_or(0, ChunkFramer::buffer_bytes)
            .next_multiple_of(64 << 10);
        if needed > self.reserved {
            self.call.reserve_memory(needed - self.reserved).await?;
            self.reserved = needed;
        }
        Ok(())
    }
}

impl Drop for BodyReader {
    fn drop(&mut self) {
        if let Some(mut body) = self.body.take().filter(|_| self.is_sending) {
            wmall_tasks::spawn(tokio::time::timeout(
                REJECTED_BODY_DRAIN_TIMEOUT,
                async move { while let Some(Ok(_)) = body.next().await {} },
            ));
        }
    }
}

/// Wraps a request body in this module's checks. If the body is rejected, the reason is stored in
/// `call.body_error`.
pub(crate) fn wrap_with_checks(
    body: Incoming,
    headers: &HeaderMap,
    content: &BodyKind,
    call: Arc<RequestContext>,
) -> S3Result<Body> {
    let body = Body::from(body);
    if body.remaining_length().exact() == Some(0) {
        return Ok(Body::empty());
    }

    let is_xml = *content != BodyKind::Object && !is_chunked(headers);
    let mut reader = BodyReader {
        body: Some(body),
        framing: ChunkFramer::from_headers(headers),
        xml: None,
        call,
        reserved: 0,
        ready: VecDeque::new(),
        pace: (0, Duration::ZERO),
        is_sending: !headers.contains_key("expect"),
    };
    reader.xml = is_xml
        .then(|| XmlChecks::new(headers, content))
        .transpose()?;

    let parts = stream::try_unfold(reader, |mut reader| async move {
        match reader.next().await {
            Ok(bytes) => Ok(bytes.map(|bytes| (bytes, reader))),
            Err(error) => {
                *reader
                    .call
                    .body_error
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner) = Some(error);
                Err(std::io::Error::other("the body was rejected"))
            }
        }
    });
    Ok(StreamingBlob::wrap(parts.fuse()).into())
}
