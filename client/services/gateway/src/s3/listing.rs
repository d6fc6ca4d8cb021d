//! Lists objects and multipart uploads.

use percent_encoding::percent_decode_str;
use s3s::dto::ETag;
use s3s::{S3Request, S3Response, S3Result, dto, s3_error};
use wmall_proto::attributes::Multipart;
use wmall_proto::file::common_prefix;
use wmall_proto::versions::{VersionEntry, VersionId, VersionKind, VersionListing};
use wmall_proto::{ObjectName, UploadId};

use crate::attributes::{etag_or_default, system_time_from_ms};
use crate::context::{RequestContext, bucket_name};
use crate::error::IntoS3;
use crate::presign::encode_path;
use crate::properties::storage_class;
use crate::xml;

const MAX_KEYS_PER_PAGE: i32 = 1000;

/// The parameters that all listings have.
struct ListingParams {
    prefix: String,
    delimiter: String,
    limit: i32,
    url_encoded: bool,
    owner: Option<dto::Owner>,
    with_history: bool,
    after_version: Option<VersionId>,
}

#[derive(Default)]
struct ListingPage {
    versions: Vec<dto::ObjectVersion>,
    /// The entries of a `ListObjectVersions` response, already as XML. Clients rely on the order of
    /// versions and delete markers, which `s3s` would group by kind.
    history: String,
    prefixes: Vec<dto::CommonPrefix>,
    /// The last name on the page, not URL-encoded, if more pages follow.
    next: Option<String>,
    next_version: Option<String>,
}

fn versions_to_objects(versions: Vec<dto::ObjectVersion>) -> Vec<dto::Object> {
    let object = |dto::ObjectVersion {
                      key,
                      e_tag,
                      last_modified,
                      size,
                      owner,
                      storage_class,
                      ..
                  }| dto::Object {
        key,
        e_tag,
        last_modified,
        size,
        owner,
        storage_class: storage_class.map(|class| class.as_str().to_string().into()),
        ..Default::default()
    };
    versions.into_iter().map(object).collect()
}

/// Truncates a marker to a valid object name, because clients may send any text.
fn marker_to_object_name(marker: &str) -> Option<ObjectName> {
    ObjectName::new(
        marker[..marker.floor_char_boundary(1024)]
            .split(char::is_control)
            .next()?,
    )
    .ok()
}

impl ListingParams {
    fn new(
        prefix: Option<String>,
        delimiter: Option<String>,
        limit: Option<i32>,
        encoding: Option<&dto::EncodingType>,
    ) -> S3Result<Self> {
        let limit = limit.unwrap_or(MAX_KEYS_PER_PAGE);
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
            owner: None,
            with_history: false,
            after_version: None,
        })
    }

    fn encode_name(&self, name: &str) -> String {
        if self.url_encoded {
            encode_path(name)
        } else {
            name.into()
        }
    }

    fn encoded_delimiter(&self) -> Option<String> {
        (!self.delimiter.is_empty()).then(|| self.encode_name(&self.delimiter))
    }

    async fn page(
        &self,
        call: &RequestContext,
        bucket: &str,
        marker: &str,
    ) -> S3Result<ListingPage> {
        let listing = VersionListing {
            bucket: bucket_name(bucket)?,
            prefix: self.prefix.clone(),
            delimiter: self.delimiter.clone(),
            after: marker_to_object_name(marker),
            after_version: self.after_version,
            with_history: self.with_history,
            limit: self.limit as u32,
        };
        let (mut entries, more) = call.client().versions(listing).await.s3()?;
        entries.truncate(self.limit as usize);

        let last = entries.last().filter(|_| more);
        let mut page = ListingPage {
            next: last.map(|last| last.name.to_string()),
            next_version: last.map(|last| last.version.to_string()),
            ..ListingPage::default()
        };

        for VersionEntry {
            name,
            version,
            is_latest,
            kind,
        } in entries
            .into_iter()
            .filter(|entry| entry.name.as_str() >= marker)
        {
            let key = Some(self.encode_name(name.as_str()));
            let version_id = Some(version.to_string());
            let is_latest = Some(is_latest);
            let owner = self.owner.clone();

            match kind {
                VersionKind::Prefix => page.prefixes.push(dto::CommonPrefix { prefix: key }),
                VersionKind::DeleteMarker { modified_ms } => {
                    let marker = dto::DeleteMarkerEntry {
                        is_latest,
                        key,
                        last_modified: Some(system_time_from_ms(modified_ms).into()),
                        owner,
                        version_id,
                    };
                    page.history +=
                        &xml::serialize_to_string(|out| out.content("DeleteMarker", &marker))?;
                }
                VersionKind::Object {
                    record,
                    etag: stored,
                    moved_to,
                    ..
                } => {
                    let version = dto::ObjectVersion {
                        key,
                        version_id,
                        is_latest,
                        owner,
                        e_tag: Some(ETag::Strong(etag_or_default(stored, record.file))),
                        last_modified: Some(system_time_from_ms(record.modified_ms).into()),
                        size: Some(record.size as i64),
                        storage_class: Some(storage_class(moved_to.as_ref()).into()),
                        ..Default::default()
                    };
                    if self.with_history {
                        page.history +=
                            &xml::serialize_to_string(|out| out.content("Version", &version))?;
                    } else {
                        page.versions.push(version);
                    }
                }
            }
        }

        Ok(page)
    }
}

pub(super) async fn list_objects(
    call: &RequestContext,
    request: S3Request<dto::ListObjectsInput>,
) -> S3Result<S3Response<dto::ListObjectsOutput>> {
    let input = request.input;
    let listing = ListingParams::new(
        input.prefix,
        input.delimiter,
        input.max_keys,
        input.encoding_type.as_ref(),
    )?;
    let listing = ListingParams {
        owner: call.owner(),
        ..listing
    };

    let marker = input.marker.unwrap_or_default();
    let page = listing.page(call, &input.bucket, &marker).await?;

    Ok(S3Response::new(dto::ListObjectsOutput {
        name: Some(input.bucket),
        // Version 1 of `ListObjects` returns the prefix without URL encoding, and clients do not
        // decode it.
        prefix: Some(listing.prefix.clone()),
        marker: Some(listing.encode_name(&marker)),
        max_keys: Some(listing.limit),
        is_truncated: Some(page.next.is_some()),
        contents: Some(versions_to_objects(page.versions)),
        common_prefixes: Some(page.prefixes),
        delimiter: listing.encoded_delimiter(),
        next_marker: page.next.map(|name| listing.encode_name(&name)),
        encoding_type: input.encoding_type,
        request_charged: None,
    }))
}

pub(super) async fn list_objects_v2(
    call: &RequestContext,
    request: S3Request<dto::ListObjectsV2Input>,
) -> S3Result<S3Response<dto::ListObjectsV2Output>> {
    let input = request.input;
    let listing = ListingParams::new(
        input.prefix,
        input.delimiter,
        input.max_keys,
        input.encoding_type.as_ref(),
    )?;
    let listing = ListingParams {
        owner: call.owner().filter(|_| input.fetch_owner == Some(true)),
        ..listing
    };

    let token = input
        .continuation_token
        .as_deref()
        .filter(|token| !token.is_empty());
    let marker = token
        .map(|token| percent_decode_str(token).decode_utf8_lossy().into_owned())
        .or(input.start_after.clone());
    let page = listing
        .page(call, &input.bucket, &marker.unwrap_or_default())
        .await?;

    Ok(S3Response::new(dto::ListObjectsV2Output {
        name: Some(input.bucket),
        prefix: Some(listing.encode_name(&listing.prefix)),
        max_keys: Some(listing.limit),
        key_count: Some((page.versions.len() + page.prefixes.len()) as i32),
        continuation_token: input.continuation_token,
        is_truncated: Some(page.next.is_some()),
        next_continuation_token: page.next.as_deref().map(encode_path),
        contents: Some(versions_to_objects(page.versions)),
        common_prefixes: Some(page.prefixes),
        delimiter: listing.encoded_delimiter(),
        encoding_type: input.encoding_type,
        start_after: input.start_after.map(|name| listing.encode_name(&name)),
        request_charged: None,
    }))
}

pub(super) async fn list_object_versions(
    call: &RequestContext,
    request: S3Request<dto::ListObjectVersionsInput>,
) -> S3Result<S3Response<dto::ListObjectVersionsOutput>> {
    let input = request.input;
    let listing = ListingParams::new(
        input.prefix,
        input.delimiter,
        input.max_keys,
        input.encoding_type.as_ref(),
    )?;
    let after_version = input
        .version_id_marker
        .as_deref()
        .filter(|id| !id.is_empty())
        .map(str::parse)
        .transpose();
    let after_version = after_version.map_err(|why| s3_error!(InvalidArgument, "{why}"))?;
    let listing = ListingParams {
        owner: call.owner(),
        with_history: true,
        after_version,
        ..listing
    };
    let marker = input.key_marker.unwrap_or_default();
    let page = listing.page(call, &input.bucket, &marker).await?;

    let mut response = S3Response::new(dto::ListObjectVersionsOutput {
        name: Some(input.bucket),
        prefix: Some(listing.encode_name(&listing.prefix)),
        key_marker: Some(listing.encode_name(&marker)),
        max_keys: Some(listing.limit),
        is_truncated: Some(page.next.is_some()),
        next_version_id_marker: page.next_version,
        version_id_marker: input.version_id_marker,

        next_key_marker: page.next.map(|name| listing.encode_name(&name)),
        common_prefixes: Some(page.prefixes),
        delimiter: listing.encoded_delimiter(),
        encoding_type: input.encoding_type,
        ..Default::default()
    });
    response
        .extensions
        .insert(xml::ExtraXmlChildren(page.history));
    Ok(response)
}

pub(super) async fn list_multipart_uploads(
    call: &RequestContext,
    request: S3Request<dto::ListMultipartUploadsInput>,
) -> S3Result<S3Response<dto::ListMultipartUploadsOutput>> {
    let input = request.input;
    let listing = ListingParams::new(
        input.prefix,
        input.delimiter,
        input.max_uploads,
        input.encoding_type.as_ref(),
    )?;

    let id = input
        .upload_id_marker
        .as_ref()
        .and_then(|id| id.parse().ok())
        .unwrap_or(UploadId([0xff; 16]));
    let after = input
        .key_marker
        .as_deref()
        .and_then(marker_to_object_name)
        .map(|name| Multipart { name, id });

    let (mut found, more) = call
        .client()
        .multiparts(bucket_name(&input.bucket)?, listing.prefix.clone(), after)
        .await
        .s3()?;
    let more = more || found.len() > listing.limit as usize;
    found.truncate(listing.limit as usize);

    let mut uploads = Vec::new();
    let mut prefixes = Vec::new();
    for Multipart { name, id } in &found {
        match common_prefix(name.as_str(), &listing.prefix, &listing.delimiter)
            .filter(|_| !listing.delimiter.is_empty())
        {
            Some(prefix) => prefixes.push(dto::CommonPrefix {
                prefix: Some(listing.encode_name(prefix)),
            }),
            None => uploads.push(dto::MultipartUpload {
                key: Some(listing.encode_name(name.as_str())),
                upload_id: Some(id.to_string()),
                initiated: Some(system_time_from_ms(id.started_ms()).into()),
                ..Default::default()
            }),
        }
    }
    prefixes.dedup();

    Ok(S3Response::new(dto::ListMultipartUploadsOutput {
        bucket: Some(input.bucket),
        prefix: Some(listing.encode_name(&listing.prefix)),
        delimiter: listing.encoded_delimiter(),
        max_uploads: Some(listing.limit),
        is_truncated: Some(more && !found.is_empty()),
        next_key_marker: found
            .last()
            .map(|last| listing.encode_name(last.name.as_str())),
        next_upload_id_marker: found.last().map(|last| last.id.to_string()),
        uploads: Some(uploads),
        common_prefixes: Some(prefixes),
        encoding_type: input.encoding_type,
        ..Default::default()
    }))
}
