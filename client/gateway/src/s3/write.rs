//! The steps that all writes share: admission, conditions, receiving a body, and reading a source.

use std::sync::Arc;

use futures_util::StreamExt;
use http::HeaderMap;
use s3s::dto::{CopySource, StreamingBlob};
use s3s::{S3Result, TrailingHeaders, s3_error};
use wmall_client_store::{ObjectWriter, PutOptions, SealKeys};
use wmall_manifest::Manifest;
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::identity::Access;
use wmall_proto::ids::to_hex;
use wmall_proto::rpc::Condition;
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName, PoolId};

use crate::attributes::etag_of;
use crate::aws_chunked::{buffer_bytes, is_chunked};
use crate::conditions::{Outcome, Validators, header};
use crate::content::Budget;
use crate::context::{Call, place};
use crate::digests::{Digests, Sum};
use crate::error::{IntoS3, sha256_mismatch};
use crate::objects::Object;

pub(super) type Place = (BucketName, ObjectName);

/// A stored file that a write copies.
pub(super) struct SourceFile {
    pub(super) file: Arc<Manifest>,
    /// `None` for the destination's pool.
    pub(super) pool: Option<PoolId>,
    /// Set if the file is sealed.
    pub(super) keys: Option<SealKeys>,
}

/// Maximum size of one `PutObject` or part, in bytes.
pub(super) const MAX_PUT_BYTES: u64 = 5 << 30;
/// Memory of a writer: the chunks in flight, and the one being filled.
pub(super) const WRITER_BYTES: u64 = 24 << 20;

/// Checks the scope and the ACL before any data is stored. The metadata nodes check the scope again at commit.
pub(super) async fn admit(call: &Call, bucket: &BucketName, headers: &HeaderMap) -> S3Result {
    if !call
        .session
        .get()
        .is_some_and(|session| session.grant.scopes.iter().any(|s| s.allows(Some(bucket), Access::Write)))
    {
        return Err(s3_error!(AccessDenied, "this request requires the scope {bucket}:write"));
    }
    let Some(acl) = header(headers, "x-amz-acl").filter(|acl| *acl != "bucket-owner-full-control") else {
        return Ok(());
    };
    match (acl, call.client().is_public(bucket.clone()).await.s3()?) {
        ("public-read", true) | ("private", false) => Ok(()),
        ("private", true) => Err(s3_error!(
            AccessDenied,
            "the bucket is public, so an object in it cannot be private; send public-read or no ACL"
        )),
        ("public-read", false) => Err(s3_error!(
            AccessDenied,
            "public-read is accepted only in a public bucket; see `wmall bucket set --public`"
        )),
        _ => Err(s3_error!(NotImplemented, "the ACL {acl:?} is not supported")),
    }
}

/// Translates `If-Match` and `If-None-Match` into a condition that the commit checks atomically.
pub(super) async fn condition(
    call: &Call,
    (bucket, name): &Place,
    headers: &HeaderMap,
) -> S3Result<Condition> {
    match (header(headers, "if-match"), header(headers, "if-none-match")) {
        (None, None) => Ok(Condition::None),
        (None, Some("*")) => Ok(Condition::Absent),
        (must_match, must_not_match) => {
            let object = match call.client().describe(bucket, name).await {
                Err(error) if error.code() == ErrorCode::NotFound && must_match.is_none() => {
                    return Ok(Condition::Absent);
                }
                found => found.s3()?,
            };
            let etag = etag_of(object.attributes.as_ref(), object.record.file);
            let current = Validators { etag: &etag, modified_ms: 0 };
            let holds = must_match.is_none_or(|list| current.matches(list, false))
                && !must_not_match.is_some_and(|list| current.matches(list, true));
            holds
                .then_some(Condition::Match(object.record.file))
                .ok_or_else(|| s3_error!(PreconditionFailed, "the object's ETag is \"{etag}\""))
        }
    }
}

pub(super) fn options(place: &Place, condition: Condition) -> PutOptions {
    PutOptions { object: Some(place.clone()), condition, ..PutOptions::default() }
}

/// Writes a request body, and verifies its length and digests. Returns the writer, the ETag and the checksum.
pub(super) async fn receive(
    call: &Call,
    options: PutOptions,
    (headers, body, trailers): (&HeaderMap, Option<StreamingBlob>, Option<TrailingHeaders>),
    algorithm: Option<&'static str>,
) -> S3Result<(ObjectWriter, String, Option<Sum>)> {
    let name = if is_chunked(headers) { "x-amz-decoded-content-length" } else { "content-length" };
    let length = header(headers, name).and_then(|length| length.parse::<u64>().ok());
    let length = length.ok_or_else(|| s3_error!(MissingContentLength, "the header {name} is required"))?;
    if length > MAX_PUT_BYTES {
        return Err(s3_error!(EntityTooLarge, "one request can carry at most 5 GiB; use a multipart upload"));
    }
    let mut digests = Digests::new(headers, algorithm)?;

    call.reserve((2 * length + (64 << 10)).min(WRITER_BYTES) + buffer_bytes(headers).min(length)).await?;
    let (mut writer, mut received) = (call.client().writer(options).await.s3()?, 0);
    let mut body = body.unwrap_or_else(|| s3s::Body::empty().into());
    while received <= length
        && let Some(bytes) = body.next().await
    {
        // The error types of `s3s` are private.
        let bytes = bytes.map_err(|error| match error.to_string() {
            text if text.contains("Sha256Mismatch") => sha256_mismatch(),
            text if text.contains("SignatureMismatch") => {
                s3_error!(SignatureDoesNotMatch, "a chunk's signature is wrong")
            }
            _ => s3_error!(IncompleteBody, "the body is truncated or malformed"),
        })?;
        received += bytes.len() as u64;
        digests.update(&bytes);
        writer.write(&bytes).await.s3()?;
    }
    if received != length {
        return Err(s3_error!(IncompleteBody, "the body does not have the {length} bytes of {name}"));
    }
    let (md5, sum) = digests.finish(&trailers.and_then(|trailers| trailers.take()).unwrap_or_default())?;
    Ok((writer, to_hex(&md5), sum))
}

/// Looks up the source of a copy, and checks its conditions.
pub(super) async fn source(
    call: &Call,
    source: &CopySource,
    headers: &HeaderMap,
) -> S3Result<(Place, Object)> {
    let from = match source {
        CopySource::Bucket { bucket, key, version_id }
            if version_id.as_deref().is_none_or(|id| id == "null") =>
        {
            place(bucket, key)?
        }
        _ => {
            return Err(s3_error!(
                NotImplemented,
                "the source of a copy must be BUCKET/KEY, without a version"
            ));
        }
    };
    let object = call.object(&from).await?;
    let validators = Validators {
        etag: &etag_of(object.attributes.as_ref(), object.record.file),
        modified_ms: object.record.modified_ms,
    };
    match validators.evaluate(headers, "x-amz-copy-source-") {
        Outcome::Proceed => Ok((from, object)),
        _ => Err(s3_error!(PreconditionFailed, "a condition on the source does not hold")),
    }
}

/// Commits the concatenation of stored files, and moves only the bytes whose chunks cannot be shared.
pub(super) async fn concatenate(
    call: &Call,
    options: PutOptions,
    files: &[SourceFile],
    (purpose, stored): (Purpose, &Attributes),
) -> S3Result<FileId> {
    call.reserve(
        WRITER_BYTES + files.iter().map(|source| u64::from(source.file.chunk_size())).max().unwrap_or(0),
    )
    .await?;
    let mut may_share = files.iter().all(|source| source.keys.is_none());
    loop {
        let mut writer = call.client().writer(options.clone()).await.s3()?;
        for (number, SourceFile { file, pool, keys }) in files.iter().enumerate() {
            let (pool, is_last) = (pool.unwrap_or(writer.pool()), number + 1 == files.len());
            let shared = if may_share { writer.share(file, pool, is_last).await.s3()? } else { 0 };
            let mut parts = call.gateway.content.stream(
                call.client(),
                (file.clone(), keys.clone()),
                pool,
                shared..file.size(),
                Budget::Reserved,
            );
            while let Some(bytes) = parts.next().await {
                writer.write(&bytes?).await.s3()?;
            }
        }
        match writer.finish(purpose, stored.clone()).await {
            // A shared chunk has too few pieces left for a commit, but may still be readable.
            Err(error) if may_share && error.code() == ErrorCode::UploadFenced => may_share = false,
            result => return Ok(result.s3()?.id),
        }
    }
}
