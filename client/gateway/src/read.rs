//! Serves GET and HEAD of objects, files by id, manifests and proofs.

use std::sync::Arc;

use futures_util::{StreamExt, stream};
use http::{Extensions, HeaderMap, Method, StatusCode, Uri};
use s3s::route::S3Route;
use s3s::{Body, S3Request, S3Response, S3Result, s3_error};
use wmall_client_store::Source;
use wmall_proto::file::ObjectRecord;

use crate::attributes::{CONTENT_HEADERS, etag_of, set, time};
use crate::conditions::{Outcome, Validators, header};
use crate::content::Budget;
use crate::context::{Call, bucket_name, place};
use crate::error::IntoS3;
use crate::guard::Query;
use crate::hosts::CID_BUCKET;
use crate::objects::Object;
use crate::{content, digests, index};

/// Parameters that select another S3 operation on an object.
const OTHER_OPERATIONS: [&str; 7] =
    ["acl", "attributes", "legal-hold", "retention", "tagging", "torrent", "uploadId"];

/// Marks a request that this module serves.
#[derive(Clone)]
pub(crate) struct Read {
    bucket: String,
    key: String,
    query: Query,
    is_index: bool,
}

impl Read {
    pub(crate) fn of(bucket: String, key: String, query: Query, is_signed: bool) -> Option<Self> {
        let is_index = !is_signed && query.0.is_empty() && (key.is_empty() || key.ends_with('/'));
        let is_object = !key.is_empty() && OTHER_OPERATIONS.iter().all(|name| query.get(name).is_none());
        (is_index || is_object).then_some(Self { bucket, key, query, is_index })
    }
}

pub(crate) struct Reads;

#[async_trait::async_trait]
impl S3Route for Reads {
    fn is_match(&self, _: &Method, _: &Uri, _: &HeaderMap, extensions: &mut Extensions) -> bool {
        extensions.get::<Read>().is_some()
    }

    async fn check_access(&self, request: &mut S3Request<Body>) -> S3Result {
        let call = Call::of(&request.extensions)?;
        call.sign_in(request.credentials.as_ref()).await?;
        // Browsers and proxies add parameters and headers of their own to plain HTTP.
        if request.credentials.is_none() {
            return Ok(());
        }
        call.check_understood("GetObject", &request.uri, &request.headers).await
    }

    async fn call(&self, request: S3Request<Body>) -> S3Result<S3Response<Body>> {
        let S3Request { mut extensions, headers, method, .. } = request;
        let (call, read) =
            (Call::of(&extensions)?, extensions.remove::<Read>().ok_or_else(|| s3_error!(InternalError))?);
        if read.is_index {
            return index::index(call, bucket_name(&read.bucket)?, read.key).await;
        }
        let object = look_up(&call, &read).await?;
        let mut response = match (read.query.get("manifest"), read.query.get("proof")) {
            (None, None) => download(&call, &read.query, (&method, &headers), object.clone()).await?,
            (_, chunk) => evidence(&call, &object, chunk).await?,
        };
        set(&mut response.headers, "x-wmall-cid", object.record.file.to_string());
        Ok(response)
    }
}

async fn look_up(call: &Call, read: &Read) -> S3Result<Object> {
    if read.bucket != CID_BUCKET {
        return call.object(&place(&read.bucket, &read.key)?).await;
    }
    if call.session.get().is_none() {
        return Err(s3_error!(AccessDenied, "reading by CID needs an access key"));
    }
    let file = read.key.parse().map_err(|error| s3_error!(InvalidArgument, "{error}"))?;
    let (manifest, pool) = call.client().manifest(&Source::File(file)).await.s3()?;
    Ok(Object {
        record: ObjectRecord { file, size: manifest.size(), modified_ms: 0 },
        attributes: None,
        manifest: Arc::new(manifest),
        pool,
        keys: None,
    })
}

/// Returns the manifest, or the proof of one chunk, as JSON.
async fn evidence(
    call: &Call,
    Object { manifest, .. }: &Object,
    chunk: Option<&str>,
) -> S3Result<S3Response<Body>> {
    let count = manifest.chunks().len();
    call.reserve((256 * count as u64).min(64 << 20)).await?;
    let json = match chunk.map(|number| number.parse().ok().and_then(|number| manifest.prove(number))) {
        None => {
            serde_json::json!({ "cid": manifest.id(), "size": manifest.size(), "chunk_size": manifest.chunk_size(), "chunks": manifest.chunks() })
        }
        Some(Some(proof)) => serde_json::json!(proof),
        Some(None) => return Err(s3_error!(InvalidArgument, "`proof` must be a chunk number below {count}")),
    };
    let mut response = S3Response::new(Body::from(json.to_string()));
    set(&mut response.headers, "content-type", "application/json");
    Ok(response)
}

/// Returns the stored headers, with the overrides of a signed request.
fn content_headers(call: &Call, query: &Query, object: &Object, with_checksum: bool) -> S3Result<HeaderMap> {
    let mut headers = HeaderMap::new();
    let stored = object.attributes.iter().flat_map(|attributes| &attributes.headers);
    stored
        .filter(|(name, _)| with_checksum || !name.starts_with(digests::PREFIX))
        .for_each(|(name, value)| set(&mut headers, name, value));
    for name in CONTENT_HEADERS {
        let Some(value) = query.get(&format!("response-{name}")) else { continue };
        if call.session.get().is_none() {
            return Err(s3_error!(InvalidRequest, "only a signed request can override response headers"));
        }
        headers.remove(name);
        set(&mut headers, name, value);
    }
    if !headers.contains_key("content-type") {
        set(&mut headers, "content-type", "application/octet-stream");
    }
    Ok(headers)
}

async fn download(
    call: &Arc<Call>,
    query: &Query,
    (method, asked): (&Method, &HeaderMap),
    object: Object,
) -> S3Result<S3Response<Body>> {
    if query.get("partNumber").is_some() {
        return Err(s3_error!(NotImplemented, "reading by part number is not supported; use a range"));
    }
    let (etag, ObjectRecord { size, modified_ms, .. }) =
        (etag_of(object.attributes.as_ref(), object.record.file), object.record.clone());
    let validators = Validators { etag: &etag, modified_ms };
    let (outcome, range) = (validators.evaluate(asked, ""), validators.range(asked, size));
    // A client would compare the checksum with the partial or empty body.
    let with_checksum = outcome == Outcome::Proceed
        && range.is_none()
        && header(asked, "x-amz-checksum-mode") == Some("ENABLED");
    let mut response =
        S3Response::with_headers(Body::empty(), content_headers(call, query, &object, with_checksum)?);
    let headers = &mut response.headers;
    set(headers, "etag", format!("\"{etag}\""));
    set(headers, "last-modified", httpdate::fmt_http_date(time(modified_ms)));
    set(headers, "accept-ranges", "bytes");
    match (outcome, &range) {
        (Outcome::Failed, _) => return Err(s3_error!(PreconditionFailed, "the object's ETag is \"{etag}\"")),
        (Outcome::NotModified, _) => {
            return Ok(S3Response { status: Some(StatusCode::NOT_MODIFIED), ..response });
        }
        (Outcome::Proceed, Some(range)) if range.is_empty() => {
            let (mut error, mut headers) =
                (s3_error!(InvalidRange, "the object has {size} bytes"), HeaderMap::new());
            set(&mut headers, "content-range", format!("bytes */{size}"));
            set(&mut headers, "content-type", "application/xml");
            error.set_headers(headers);
            return Err(error);
        }
        (Outcome::Proceed, Some(range)) => {
            set(headers, "content-range", format!("bytes {}-{}/{size}", range.start, range.end - 1));
            response.status = Some(StatusCode::PARTIAL_CONTENT);
        }
        (Outcome::Proceed, None) => {}
    }
    let range = range.unwrap_or(0..size);
    set(&mut response.headers, "content-length", (range.end - range.start).to_string());
    if method == Method::GET {
        let mut parts = call.gateway.content.stream(
            call.client(),
            (object.manifest, object.keys),
            object.pool,
            range,
            Budget::Shared,
        );
        // Read the first part before responding, so that unreadable data gets a status code.
        let first = parts.next().await.transpose()?;
        response.output = content::body(stream::iter(first.map(Ok)).chain(parts));
    }
    Ok(response)
}
