//! Serves GET and HEAD of objects, files by id, manifests and proofs.

use std::sync::Arc;

use futures_util::{StreamExt, stream};
use http::{Extensions, HeaderMap, Method, StatusCode, Uri};
use s3s::route::S3Route;
use s3s::{Body, S3ErrorCode, S3Request, S3Response, S3Result, s3_error};
use wmall_proto::file::ObjectRecord;

use crate::attributes::{CONTENT_HEADERS, append_header, etag_of, system_time_from_ms};
use crate::conditions::{ConditionOutcome, HttpValidators, header};
use crate::content::MemorySource;
use crate::context::{RequestContext, bucket_name, version_ref};
use crate::error::{IntoS3, with_headers};
use crate::hosts::CID_PSEUDO_BUCKET_NAME;
use crate::objects::Object;
use crate::query::Query;
use crate::snapshots::SnapshotRequest;
use crate::{content, digests, index, parts, properties, snapshots};

/// Returns whether a request for an object is about something other than its content.
pub(crate) fn is_about_metadata(query: &Query) -> bool {
    [
        "acl",
        "attributes",
        "legal-hold",
        "retention",
        "tagging",
        "torrent",
    ]
    .iter()
    .any(|name| query.get(name).is_some())
}

/// Marks a request that this module serves.
#[derive(Clone)]
pub(crate) struct ReadRequest {
    bucket: String,
    key: String,
    query: Query,
    is_index: bool,
}

impl ReadRequest {
    pub(crate) fn match_object_or_index_request(
        bucket: String,
        key: String,
        query: Query,
        is_signed: bool,
    ) -> Option<Self> {
        let is_index = !is_signed && query.0.is_empty() && (key.is_empty() || key.ends_with('/'));
        let is_object =
            !key.is_empty() && !is_about_metadata(&query) && query.get("uploadId").is_none();
        (is_index || is_object).then_some(Self {
            bucket,
            key,
            query,
            is_index,
        })
    }
}

/// The `s3s` route for requests that are marked with `ReadRequest`.
pub(crate) struct ReadRoute;

#[async_trait::async_trait]
impl S3Route for ReadRoute {
    fn is_match(&self, _: &Method, _: &Uri, _: &HeaderMap, extensions: &mut Extensions) -> bool {
        extensions.get::<ReadRequest>().is_some()
    }

    async fn check_access(&self, request: &mut S3Request<Body>) -> S3Result {
        let call = RequestContext::from_extensions(&request.extensions)?;
        call.operation.get_or_init(|| match request.method {
            Method::HEAD => "HeadObject".into(),
            _ => "GetObject".into(),
        });
        call.identify_and_admit_caller(request.credentials.as_ref())
            .await?;

        // Do not reject an anonymous request for unknown parameters or headers, because browsers
        // and proxies add their own.
        if call.session.get().is_none() {
            return Ok(());
        }
        call.check_unambiguous("GetObject", &request.uri, &request.headers)
            .await
    }

    async fn call(&self, request: S3Request<Body>) -> S3Result<S3Response<Body>> {
        let S3Request {
            mut extensions,
            headers,
            method,
            ..
        } = request;
        let call = RequestContext::from_extensions(&extensions)?;
        let read = extensions
            .remove::<ReadRequest>()
            .ok_or_else(|| s3_error!(InternalError))?;

        match serve_object_or_index(&call, &read, &method, &headers).await {
            // A stored object wins over a snapshot's resource. Signed requests see only objects, as S3 clients expect.
            Err(error)
                if *error.code() == S3ErrorCode::NoSuchKey && call.session.get().is_none() =>
            {
                let request = SnapshotRequest {
                    call: &call,
                    method: &method,
                    headers: &headers,
                    bucket: &read.bucket,
                };
                Box::pin(request.serve(&read.key)).await?.ok_or(error)
            }
            response => response,
        }
    }
}

async fn serve_object_or_index(
    call: &Arc<RequestContext>,
    read: &ReadRequest,
    method: &Method,
    headers: &HeaderMap,
) -> S3Result<S3Response<Body>> {
    if read.is_index {
        let bucket = bucket_name(&read.bucket)?;
        return Box::pin(index::serve_html_index(
            call.clone(),
            bucket,
            read.key.clone(),
        ))
        .await;
    }

    let object = look_up_requested_object(call, read).await?;
    let mut response = match (read.query.get("manifest"), read.query.get("proof")) {
        (None, None) => download(call, &read.query, method, headers, &object).await?,
        (_, chunk) => manifest_or_proof(call, &object, chunk).await?,
    };

    let cid = object.record.file;
    let is_immutable = read.bucket == CID_PSEUDO_BUCKET_NAME || snapshots::is_block(&read.key, cid);
    if is_immutable && call.session.get().is_none() {
        append_header(&mut response.headers, "cache-control", snapshots::IMMUTABLE);
    }
    append_header(&mut response.headers, "x-wmall-cid", cid.to_string());
    Ok(response)
}

async fn look_up_requested_object(call: &RequestContext, read: &ReadRequest) -> S3Result<Object> {
    if read.bucket != CID_PSEUDO_BUCKET_NAME {
        return call
            .look_up_object(
                &version_ref(&read.bucket, &read.key, read.query.get("versionId"))?,
                read.query.get("partNumber").is_some(),
            )
            .await;
    }

    let file = read
        .key
        .parse()
        .map_err(|error| s3_error!(InvalidArgument, "{error}"))?;
    let (page, pool) = call.client().first_page_of_file(file).await.s3()?;

    Ok(Object {
        record: ObjectRecord {
            file,
            size: page.record.size,
            modified_ms: 0,
        },
        attributes: None,
        first_page: page,
        pool,
        keys: None,
        info: Default::default(),
    })
}

/// Returns the manifest, or the proof of one chunk, as JSON.
async fn manifest_or_proof(
    call: &RequestContext,
    object: &Object,
    chunk: Option<&str>,
) -> S3Result<S3Response<Body>> {
    let whole = call.source_of(object, 0..object.record.size).await?.file;
    let manifest = whole.manifest().ok_or_else(|| s3_error!(InternalError))?;
    let count = manifest.chunks().len();
    call.reserve_memory((256 * count as u64).min(64 << 20))
        .await?;

    let json = match chunk.map(|number| {
        number
            .parse()
            .ok()
            .and_then(|number| manifest.prove(number))
    }) {
        None => {
            serde_json::json!({ "cid": manifest.id(), "size": manifest.size(), "chunk_size": manifest.chunk_size(), "chunks": manifest.chunks() })
        }
        Some(Some(proof)) => serde_json::json!(proof),
        Some(None) => {
            return Err(s3_error!(
                InvalidArgument,
                "`proof` must be a chunk number below {count}"
            ));
        }
    };

    let mut response = S3Response::new(Body::from(json.to_string()));
    append_header(&mut response.headers, "content-type", "application/json");
    Ok(response)
}

/// Returns the HTTP headers that are stored with an object. A signed request can override them with
/// `response-*` query parameters.
fn content_headers(
    call: &RequestContext,
    query: &Query,
    object: &Object,
    with_checksum: bool,
) -> S3Result<HeaderMap> {
    let mut headers = HeaderMap::new();
    let stored = object
        .attributes
        .iter()
        .flat_map(|attributes| &attributes.headers);
    stored
        .filter(|(name, _)| with_checksum || !name.starts_with(digests::CHECKSUM_PREFIX))
        .for_each(|(name, value)| append_header(&mut headers, name, value));

    for name in CONTENT_HEADERS {
        let Some(value) = query.get(&format!("response-{name}")) else {
            continue;
        };
        if call.session.get().is_none() {
            return Err(s3_error!(
                InvalidRequest,
                "only a signed request can override response headers"
            ));
        }
        headers.remove(name);
        append_header(&mut headers, name, value);
    }

    if let Some(sha256) = object
        .attributes
        .as_ref()
        .and_then(digests::recorded_sha256)
    {
        append_header(
            &mut headers,
            "repr-digest",
            digests::representation_digest(&sha256),
        );
    }
    if !headers.contains_key("content-type") {
        append_header(&mut headers, "content-type", "application/octet-stream");
    }
    Ok(headers)
}

/// Returns the byte range of a part, and updates the headers to describe that part. An object
/// without a stored layout has a single part.
fn select_part(
    object: &Object,
    number: &str,
    headers: &mut HeaderMap,
) -> S3Result<std::ops::Range<u64>> {
    let parts = parts::decode(&object.info.properties.parts, object.record.size);
    let at = number
        .parse::<usize>()
        .ok()
        .and_then(|number| number.checked_sub(1))
        .filter(|at| *at < parts.len().max(1));
    let at = at.ok_or_else(|| {
        s3_error!(
            InvalidPart,
            "the object has the parts 1 to {}",
            parts.len().max(1)
        )
    })?;
    let Some(part) = parts.get(at) else {
        return Ok(0..object.record.size);
    };

    append_header(headers, "x-amz-mp-parts-count", parts.len().to_string());
    for name in digests::CHECKSUM_ALGORITHMS
        .map(|algorithm| format!("{}{algorithm}", digests::CHECKSUM_PREFIX))
    {
        if let (Some(_), Some(checksum)) = (headers.remove(&name), &part.checksum) {
            append_header(headers, &name, checksum);
        }
    }
    Ok(part.range.clone())
}

async fn download(
    call: &Arc<RequestContext>,
    query: &Query,
    method: &Method,
    request_headers: &HeaderMap,
    object: &Object,
) -> S3Result<S3Response<Body>> {
    let etag = etag_of(object.attributes.as_ref(), object.record.file);
    let ObjectRecord {
        mut size,
        modified_ms,
        ..
    } = object.record;
    let validators = HttpValidators {
        etag: &etag,
        modified_ms,
    };
    let outcome = validators.evaluate(request_headers, "");
    let mut range = validators.range(request_headers, size);

    // Send the checksum only with the whole object, because a client would compare it with a
    // partial or empty body.
    let with_checksum = outcome == ConditionOutcome::Proceed
        && range.is_none()
        && header(request_headers, "x-amz-checksum-mode") == Some("ENABLED");
    let mut response = S3Response::with_headers(
        Body::empty(),
        content_headers(call, query, object, with_checksum)?,
    );
    let headers = &mut response.headers;

    match query.get("partNumber") {
        Some(_) if range.is_some() => {
            return Err(s3_error!(
                InvalidRequest,
                "a request cannot have both a range and a part number"
            ));
        }
        // `Content-Range` cannot describe an empty part, so it is served like an empty object.
        Some(number) => match select_part(object, number, headers)? {
            part if part.is_empty() => size = 0,
            part => range = Some(part),
        },
        None => {}
    }

    properties::add_download_headers(headers, &object.info);
    append_header(headers, "etag", format!("\"{etag}\""));
    append_header(
        headers,
        "last-modified",
        httpdate::fmt_http_date(system_time_from_ms(modified_ms)),
    );
    append_header(headers, "accept-ranges", "bytes");

    match (outcome, &range) {
        (ConditionOutcome::Failed, _) => {
            return Err(s3_error!(
                PreconditionFailed,
                "the object's ETag is \"{etag}\""
            ));
        }
        (ConditionOutcome::NotModified, _) => {
            return Ok(S3Response {
                status: Some(StatusCode::NOT_MODIFIED),
                ..response
            });
        }
        (ConditionOutcome::Proceed, Some(range)) if range.is_empty() => {
            return Err(with_headers(
                s3_error!(InvalidRange, "the object has {size} bytes"),
                &[("content-range", &format!("bytes */{size}"))],
            ));
        }
        (ConditionOutcome::Proceed, Some(range)) => {
            append_header(
                headers,
                "content-range",
                format!("bytes {}-{}/{size}", range.start, range.end - 1),
            );
            response.status = Some(StatusCode::PARTIAL_CONTENT);
        }
        (ConditionOutcome::Proceed, None) => {}
    }

    let range = range.unwrap_or(0..size);
    append_header(
        &mut response.headers,
        "content-length",
        (range.end - range.start).to_string(),
    );

    if method == Method::GET {
        let source = call.source_of(object, range.clone()).await?;
        let mut parts = call.stream(source, range, MemorySource::Shared)?;
        // Read the first part before responding, so that unreadable data gets a status code.
        let first = parts.next().await.transpose()?;
        response.output = content::body_from_stream(stream::iter(first.map(Ok)).chain(parts));
    }
    Ok(response)
}
