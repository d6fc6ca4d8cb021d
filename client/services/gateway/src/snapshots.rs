//! Serves published snapshots to callers without a key, as resources that are derived from their blocks.
//!
//! A URL with a snapshot's CID never changes. The name, and `latest` in place of the CID, redirect to such a URL.

mod archive;
mod listings;
mod reader;

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::BoxStream;

use http::{HeaderMap, Method, StatusCode};
use s3s::{Body, S3Response, S3Result, s3_error};
use wmall_proto::FileId;
use wmall_proto::file::ListEntry;
use wmall_snapshot::{Catalog, layout};

use self::listings::Listing;
use self::reader::{SnapshotReader, malformed, read_small_object};
use crate::attributes::append_header;
use crate::conditions::{ConditionOutcome, HttpValidators, header};
use crate::content::body_from_stream;
use crate::context::{RequestContext, bucket_name};
use crate::digests::representation_digest;
use crate::error::{IntoS3, with_headers};
use crate::presign::encode_path;

pub(crate) const IMMUTABLE: &str = "public, max-age=31536000, immutable";
const LATEST: &str = "latest/";
const TAR: &str = "snapshot.tar";

/// Returns whether an object is a block, whose name is derived from its content.
pub(crate) fn is_block(key: &str, file: FileId) -> bool {
    key.split_once(layout::SEPARATOR)
        .is_some_and(|(name, _)| key == layout::block_name(name, file))
}

/// A request about the snapshots of one name.
pub(crate) struct SnapshotRequest<'a> {
    pub(crate) call: &'a Arc<RequestContext>,
    pub(crate) method: &'a Method,
    pub(crate) headers: &'a HeaderMap,
    pub(crate) bucket: &'a str,
}

impl SnapshotRequest<'_> {
    /// Serves `key` if it is the name of snapshots, or one of their resources. Returns `None` for any other key.
    pub(crate) async fn serve(&self, key: &str) -> S3Result<Option<S3Response<Body>>> {
        let Some((name, resource)) = key.split_once(layout::SEPARATOR) else {
            return self.redirect_name(key).await.transpose();
        };

        if resource == layout::CATALOG {
            let mut response = S3Response::new(Body::from(self.catalog_json(name).await?));
            append_header(&mut response.headers, "content-type", "application/json");
            append_header(&mut response.headers, "cache-control", "no-cache");
            return Ok(Some(response));
        }

        if let Some(rest) = resource.strip_prefix(LATEST) {
            let cid = self.newest_cid(name).await?;
            let parent = "../".repeat(resource.matches('/').count());
            return self.redirect(&format!("{parent}{cid}/{rest}")).map(Some);
        }

        let snapshot = resource.split_once('/');
        match snapshot.and_then(|(cid, rest)| Some((cid.parse().ok()?, rest))) {
            Some((cid, rest)) => self.serve_immutable(name, cid, rest).await.map(Some),
            None => Ok(None),
        }
    }

    /// Redirects to the newest snapshot of `name`. Returns `None` if it has none that the caller may find.
    async fn redirect_name(&self, name: &str) -> Option<S3Result<S3Response<Body>>> {
        let cid = self.newest_cid(name).await.ok()?;
        let last = name.rsplit('/').next()?;
        Some(self.redirect(&format!("./{last}{}{cid}/", layout::SEPARATOR)))
    }

    async fn catalog_json(&self, name: &str) -> S3Result<Vec<u8>> {
        let absent = || s3_error!(NoSuchKey, "no snapshot has this name");
        let bucket = bucket_name(self.bucket)?;
        let prefix = layout::log_prefix(name);
        let listing = self
            .call
            .client()
            .list_tagged(bucket, (&prefix, ""), None, 1);
        let (entries, _) = listing.await.s3()?;
        let Some((ListEntry::Object(newest), _)) = entries.first() else {
            return Err(absent());
        };

        match read_small_object(self.call, self.bucket, newest.name.as_str()).await {
            // A publication has just replaced the entry.
            Err(error) if *error.code() == s3s::S3ErrorCode::NoSuchKey => {
                Err(s3_error!(SlowDown, "the catalog is changing; try again"))
            }
            json => json,
        }
    }

    async fn newest_cid(&self, name: &str) -> S3Result<FileId> {
        let catalog = Catalog::decode(&self.catalog_json(name).await?).map_err(malformed)?;
        let newest = catalog.snapshots.last().map(|snapshot| snapshot.cid);
        newest.ok_or_else(|| s3_error!(NoSuchKey, "no snapshot has this name"))
    }

    fn redirect(&self, relative_path: &str) -> S3Result<S3Response<Body>> {
        // `curl -C -` sends no validator, and would append the newest snapshot's bytes to an earlier one's.
        let is_resumed =
            header(self.headers, "range").is_some_and(|range| !range.starts_with("bytes=0-"));
        if is_resumed && !self.headers.contains_key("if-range") {
            return Err(s3_error!(
                PreconditionFailed,
                "this URL changes with each snapshot; resume with the URL to which it redirected at the start"
            ));
        }

        let mut response = S3Response::new(Body::empty());
        response.status = Some(StatusCode::FOUND);
        append_header(
            &mut response.headers,
            "location",
            encode_path(relative_path),
        );
        append_header(&mut response.headers, "cache-control", "no-cache");
        Ok(response)
    }

    async fn serve_immutable(
        &self,
        name: &str,
        cid: FileId,
        resource: &str,
    ) -> S3Result<S3Response<Body>> {
        let reader = SnapshotReader::open(self.call.clone(), self.bucket, name, cid).await?;
        let mut response = if let Some(path) = resource.strip_prefix(listings::FILES) {
            let content = reader.find_file(path).await?;
            let sha256 = content.sha256;
            let size = content.size;

            let mut response =
                self.serve_range(cid, size, |range| reader.stream_file(content, range))?;
            append_header(
                &mut response.headers,
                "repr-digest",
                representation_digest(&sha256),
            );
            response
        } else if resource == TAR {
            self.serve_range(cid, archive::length(&reader), |range| {
                archive::stream(reader, range)
            })?
        } else {
            let key = format!("{name}{}{cid}/", layout::SEPARATOR);
            let url = self.call.object_url(self.headers, self.bucket, &key);
            let listing = Listing::named(resource, url)
                .ok_or_else(|| s3_error!(NoSuchKey, "a snapshot has no such resource"))?;
            listing.respond(reader)
        };

        append_header(&mut response.headers, "cache-control", IMMUTABLE);
        append_header(&mut response.headers, "x-wmall-snapshot", cid.to_string());
        Ok(response)
    }

    /// Responds with the requested range of `size` immutable bytes.
    fn serve_range(
        &self,
        cid: FileId,
        size: u64,
        read: impl FnOnce(Range<u64>) -> BoxStream<'static, S3Result<Bytes>>,
    ) -> S3Result<S3Response<Body>> {
        let etag = cid.to_string();
        let validators = HttpValidators {
            etag: &etag,
            modified_ms: u64::MAX,
        };
        let mut response = S3Response::new(Body::empty());
        append_header(&mut response.headers, "etag", format!("\"{etag}\""));
        append_header(&mut response.headers, "accept-ranges", "bytes");
        append_header(
            &mut response.headers,
            "content-type",
            "application/octet-stream",
        );

        match validators.evaluate(self.headers, "") {
            ConditionOutcome::Proceed => {}
            ConditionOutcome::Failed => return Err(s3_error!(PreconditionFailed)),
            ConditionOutcome::NotModified => {
                response.status = Some(StatusCode::NOT_MODIFIED);
                return Ok(response);
            }
        }

        let range = validators.range(self.headers, size);
        if let Some(range) = &range {
            if range.is_empty() {
                let error = s3_error!(InvalidRange, "the resource has {size} bytes");
                return Err(with_headers(
                    error,
                    &[("content-range", &format!("bytes */{size}"))],
                ));
            }
            let value = format!("bytes {}-{}/{size}", range.start, range.end - 1);
            append_header(&mut response.headers, "content-range", value);
            response.status = Some(StatusCode::PARTIAL_CONTENT);
        }

        let range = range.unwrap_or(0..size);
        let length = range.end - range.start;
        append_header(&mut response.headers, "content-length", length.to_string());
        if self.method == Method::GET {
            response.output = body_from_stream(read(range));
        }
        Ok(response)
    }
}
