//! Lists objects and multipart uploads.

use percent_encoding::percent_decode_str;
use s3s::dto::ETag;
use s3s::{S3Request, S3Response, S3Result, dto, s3_error};
use wmall_proto::attributes::Multipart;
use wmall_proto::file::{ListEntry, common_prefix};
use wmall_proto::{ObjectName, UploadId};

use crate::attributes::{etag, time};
use crate::context::{Call, bucket_name};
use crate::error::IntoS3;
use crate::presign::encode_path;

const MAX_KEYS: i32 = 1000;

/// The parameters that all listings have.
struct Listing {
    prefix: String,
    delimiter: String,
    limit: i32,
    url_encoded: bool,
}

#[derive(Default)]
struct Page {
    objects: Vec<dto::Object>,
    prefixes: Vec<dto::CommonPrefix>,
    /// The last name, not encoded, if more follow.
    next: Option<String>,
}

/// Returns the longest start of a marker that is a valid name. Clients send any text.
fn cursor(marker: &str) -> Option<ObjectName> {
    ObjectName::new(marker[..marker.floor_char_boundary(1024)].split(char::is_control).next()?).ok()
}

impl Listing {
    fn new(
        prefix: Option<String>,
        delimiter: Option<String>,
        limit: Option<i32>,
        encoding: Option<&dto::EncodingType>,
    ) -> S3Result<Self> {
        let limit = limit.unwrap_or(MAX_KEYS);
        if limit < 0 || encoding.is_some_and(|encoding| encoding.as_str() != "url") {
            return Err(s3_error!(
                InvalidArgument,
                "the maximum must not be negative, and the only encoding type is url"
            ));
        }
        Ok(Self {
            prefix: prefix.unwrap_or_default(),
            delimiter: delimiter.unwrap_or_default(),
            limit,
            url_encoded: encoding.is_some(),
        })
    }

    fn show(&self, name: &str) -> String {
        if self.url_encoded { encode_path(name) } else { name.into() }
    }

    fn shown_delimiter(&self) -> Option<String> {
        (!self.delimiter.is_empty()).then(|| self.show(&self.delimiter))
    }

    async fn page(&self, call: &Call, bucket: &str, marker: &str) -> S3Result<Page> {
        let listing = call.client().list_tagged(
            bucket_name(bucket)?,
            (&self.prefix, &self.delimiter),
            cursor(marker),
            self.limit as u32,
        );
        let (entries, more) = listing.await.s3()?;
        if self.limit == 0 {
            return Ok(Page::default());
        }
        let mut page = Page {
            next: entries.last().filter(|_| more).map(|(entry, _)| entry.name().to_string()),
            ..Page::default()
        };
        for (entry, stored) in entries.into_iter().filter(|(entry, _)| entry.name().as_str() > marker) {
            let name = Some(self.show(entry.name().as_str()));
            match entry {
                ListEntry::Prefix { .. } => page.prefixes.push(dto::CommonPrefix { prefix: name }),
                ListEntry::Object(object) => page.objects.push(dto::Object {
                    key: name,
                    e_tag: Some(ETag::Strong(etag(stored, object.record.file))),
                    last_modified: Some(time(object.record.modified_ms).into()),
                    size: Some(object.record.size as i64),
                    storage_class: Some(dto::ObjectStorageClass::from_static("STANDARD")),
                    ..Default::default()
                }),
            }
        }
        Ok(page)
    }
}

pub(super) async fn list_objects(
    call: &Call,
    request: S3Request<dto::ListObjectsInput>,
) -> S3Result<S3Response<dto::ListObjectsOutput>> {
    let input = request.input;
    let listing = Listing::new(input.prefix, input.delimiter, input.max_keys, input.encoding_type.as_ref())?;
    let marker = input.marker.unwrap_or_default();
    let page = listing.page(call, &input.bucket, &marker).await?;
    Ok(S3Response::new(dto::ListObjectsOutput {
        name: Some(input.bucket),
        // This version of the listing does not encode the prefix, and clients do not decode it.
        prefix: Some(listing.prefix.clone()),
        marker: Some(listing.show(&marker)),
        max_keys: Some(listing.limit),
        is_truncated: Some(page.next.is_some()),
        contents: Some(page.objects),
        common_prefixes: Some(page.prefixes),
        delimiter: listing.shown_delimiter(),
        next_marker: page.next.map(|name| listing.show(&name)),
        encoding_type: input.encoding_type,
        request_charged: None,
    }))
}

pub(super) async fn list_objects_v2(
    call: &Call,
    request: S3Request<dto::ListObjectsV2Input>,
) -> S3Result<S3Response<dto::ListObjectsV2Output>> {
    let input = request.input;
    let listing = Listing::new(input.prefix, input.delimiter, input.max_keys, input.encoding_type.as_ref())?;
    let token = input.continuation_token.as_deref().filter(|token| !token.is_empty());
    let marker = token
        .map(|token| percent_decode_str(token).decode_utf8_lossy().into_owned())
        .or(input.start_after.clone());
    let page = listing.page(call, &input.bucket, &marker.unwrap_or_default()).await?;
    Ok(S3Response::new(dto::ListObjectsV2Output {
        name: Some(input.bucket),
        prefix: Some(listing.show(&listing.prefix)),
        max_keys: Some(listing.limit),
        key_count: Some((page.objects.len() + page.prefixes.len()) as i32),
        continuation_token: input.continuation_token,
        is_truncated: Some(page.next.is_some()),
        next_continuation_token: page.next.as_deref().map(encode_path),
        contents: Some(page.objects),
        common_prefixes: Some(page.prefixes),
        delimiter: listing.shown_delimiter(),
        encoding_type: input.encoding_type,
        start_after: input.start_after.map(|name| listing.show(&name)),
        request_charged: None,
    }))
}

pub(super) async fn list_object_versions(
    call: &Call,
    request: S3Request<dto::ListObjectVersionsInput>,
) -> S3Result<S3Response<dto::ListObjectVersionsOutput>> {
    let input = request.input;
    let listing = Listing::new(input.prefix, input.delimiter, input.max_keys, input.encoding_type.as_ref())?;
    let marker = input.key_marker.unwrap_or_default();
    let page = listing.page(call, &input.bucket, &marker).await?;
    let version = |dto::Object { key, e_tag, last_modified, size, .. }| dto::ObjectVersion {
        key,
        e_tag,
        last_modified,
        size,
        is_latest: Some(true),
        version_id: Some("null".into()),
        ..Default::default()
    };
    Ok(S3Response::new(dto::ListObjectVersionsOutput {
        name: Some(input.bucket),
        prefix: Some(listing.show(&listing.prefix)),
        key_marker: Some(listing.show(&marker)),
        max_keys: Some(listing.limit),
        is_truncated: Some(page.next.is_some()),
        next_version_id_marker: page.next.is_some().then(|| "null".into()),
        next_key_marker: page.next.map(|name| listing.show(&name)),
        versions: Some(page.objects.into_iter().map(version).collect()),
        common_prefixes: Some(page.prefixes),
        delimiter: listing.shown_delimiter(),
        encoding_type: input.encoding_type,
        ..Default::default()
    }))
}

pub(super) async fn list_multipart_uploads(
    call: &Call,
    request: S3Request<dto::ListMultipartUploadsInput>,
) -> S3Result<S3Response<dto::ListMultipartUploadsOutput>> {
    let input = request.input;
    let listing =
        Listing::new(input.prefix, input.delimiter, input.max_uploads, input.encoding_type.as_ref())?;
    let id = input.upload_id_marker.as_ref().and_then(|id| id.parse().ok()).unwrap_or(UploadId([0xff; 16]));
    let after = input.key_marker.as_deref().and_then(cursor).map(|name| Multipart { name, id });
    let (mut found, more) =
        call.client().multiparts(bucket_name(&input.bucket)?, listing.prefix.clone(), after).await.s3()?;
    let more = more || found.len() > listing.limit as usize;
    found.truncate(listing.limit as usize);
    let (mut uploads, mut prefixes) = (Vec::new(), Vec::new());
    for Multipart { name, id } in &found {
        match common_prefix(name.as_str(), &listing.prefix, &listing.delimiter)
            .filter(|_| !listing.delimiter.is_empty())
        {
            Some(prefix) => prefixes.push(dto::CommonPrefix { prefix: Some(listing.show(prefix)) }),
            None => uploads.push(dto::MultipartUpload {
                key: Some(listing.show(name.as_str())),
                upload_id: Some(id.to_string()),
                initiated: Some(time(id.started_ms()).into()),
                ..Default::default()
            }),
        }
    }
    prefixes.dedup();
    Ok(S3Response::new(dto::ListMultipartUploadsOutput {
        bucket: Some(input.bucket),
        prefix: Some(listing.show(&listing.prefix)),
        delimiter: listing.shown_delimiter(),
        max_uploads: Some(listing.limit),
        is_truncated: Some(more && !found.is_empty()),
        next_key_marker: found.last().map(|last| listing.show(last.name.as_str())),
        next_upload_id_marker: found.last().map(|last| last.id.to_string()),
        uploads: Some(uploads),
        common_prefixes: Some(prefixes),
        encoding_type: input.encoding_type,
        ..Default::default()
    }))
}
