//! Completes a multipart upload: checks the listed parts, and commits the object from them.

use std::collections::BTreeMap;
use std::sync::Arc;

use data_encoding::BASE64;
use futures_util::{StreamExt, TryStreamExt, stream};
use s3s::crypto::{Checksum, Md5};
use s3s::dto::ETag;
use s3s::{S3ErrorCode, S3Request, S3Response, S3Result, dto, s3_error};
use tokio_util::sync::CancellationToken;
use wmall_proto::FileId;
use wmall_proto::attributes::{Attributes, Multipart, Part, Purpose};
use wmall_proto::file::ObjectRecord;
use wmall_proto::ids::{parse_hex, to_hex};
use wmall_proto::versions::{VersionOutcome, VersionRef};

use super::multipart::{
    CHECKSUM_TYPE_HEADER, MultipartUploadRef, checksum_algorithm_of, with_checksum,
};
use super::write;
use crate::conditions::header;
use crate::content::SourceFile;
use crate::context::RequestContext;
use crate::digests::{self, CHECKSUM_PREFIX};
use crate::error::IntoS3;
use crate::{attributes, properties};

/// Minimum size of every part but the last, in bytes.
const MIN_PART_BYTES: u64 = 5 << 20;
const MAX_OBJECT_BYTES: u64 = 5 << 40;
/// Number of part manifests that are fetched concurrently.
const MAX_CONCURRENT_MANIFEST_FETCHES: usize = 16;

/// Returns the upload's attributes and the parts that the request lists.
async fn look_up_requested_parts(
    call: &RequestContext,
    upload: &MultipartUploadRef,
    listed: &[dto::CompletedPart],
) -> S3Result<(Attributes, Vec<Part>)> {
    let mut all = BTreeMap::new();
    let stored = loop {
        let (stored, page, more) = upload
            .parts(call, all.keys().next_back().copied().unwrap_or(0), 1000)
            .await?;
        all.extend(page.into_iter().map(|part| (part.number, part)));
        if !more {
            break stored;
        }
    };

    if !listed.is_sorted_by(|a, b| a.part_number < b.part_number) {
        return Err(s3_error!(
            InvalidPartOrder,
            "the parts must be listed in ascending order"
        ));
    }

    let choose = |listed: &dto::CompletedPart| {
        let number = listed.part_number.unwrap_or(0);
        let sums = [
            &listed.checksum_crc32,
            &listed.checksum_crc32c,
            &listed.checksum_crc64nvme,
            &listed.checksum_sha1,
            &listed.checksum_sha256,
        ];
        let matches_request = |part: &Part| {
            let sum = attributes::checksum(&part.attributes).map(|(_, sum)| sum);
            listed
                .e_tag
                .as_ref()
                .is_some_and(|etag| etag.value() == part.attributes.etag)
                && sums
                    .into_iter()
                    .all(|given| given.is_none() || *given == sum)
        };
        all.remove(&(number as u32))
            .filter(matches_request)
            .ok_or_else(|| {
                s3_error!(
                    InvalidPart,
                    "part {number} is missing, or has another ETag or checksum"
                )
            })
    };
    let parts: Vec<Part> = listed.iter().map(choose).collect::<S3Result<_>>()?;

    match parts
        .iter()
        .rev()
        .skip(1)
        .find(|part| part.size < MIN_PART_BYTES)
    {
        Some(part) => Err(s3_error!(
            EntityTooSmall,
            "part {} is smaller than 5 MiB, and is not the last",
            part.number
        )),
        None => Ok((stored, parts)),
    }
}

/// Returns the current record of the upload's target object, or `None` if the object is absent or the lookup fails.
async fn latest_write(call: &RequestContext, upload: &MultipartUploadRef) -> Option<ObjectRecord> {
    let latest = VersionRef::latest(&upload.to.0, &upload.to.1);
    let (object, _) = call.look_up_version(&latest, false).await.ok()?;
    Some(object.record)
}

/// Commits the object from its parts. `disconnected` is cancelled once the client no longer waits.
async fn commit_object_from_parts(
    call: &RequestContext,
    upload: &MultipartUploadRef,
    listed: &[dto::CompletedPart],
    etag: &str,
    headers: &http::HeaderMap,
    disconnected: CancellationToken,
) -> S3Result<(FileId, VersionOutcome, Attributes)> {
    let (found, earlier_write) = tokio::join!(
        look_up_requested_parts(call, upload, listed),
        latest_write(call, upload)
    );
    let (mut stored, parts) = found?;

    let algorithm = checksum_algorithm_of(&stored)?;
    let full =
        attributes::stored_header(&stored, CHECKSUM_TYPE_HEADER).as_deref() == Some("FULL_OBJECT");
    let part_sum = |part: &Part| {
        Some((
            BASE64
                .decode(attributes::checksum(&part.attributes)?.1.as_bytes())
                .ok()?,
            part.size,
        ))
    };
    let sums = algorithm.and_then(|_| parts.iter().map(part_sum).collect::<Option<Vec<_>>>());
    let sum = algorithm.and_then(|name| {
        Some((
            name,
            digests::combine_part_checksums(name, full, sums.as_ref()?)?,
        ))
    });

    for name in digests::CHECKSUM_ALGORITHMS {
        // A checksum of the parts' checksums ends in `-N`, where N is the number of parts. The
        // client may omit that suffix.
        let agrees = |given: &str| {
            sum.as_ref().is_some_and(|(own, sum)| {
                *own == name && (sum == given || sum.split('-').next() == Some(given))
            })
        };
        if header(headers, &format!("{CHECKSUM_PREFIX}{name}")).is_some_and(|given| !agrees(given))
        {
            return Err(s3_error!(
                BadDigest,
                "the object does not match {CHECKSUM_PREFIX}{name}"
            ));
        }
    }

    let size: u64 = parts.iter().map(|part| part.size).sum();
    if header(headers, "x-amz-mp-object-size").is_some_and(|given| given != size.to_string()) {
        return Err(s3_error!(
            InvalidRequest,
            "the parts have {size} bytes, which is not x-amz-mp-object-size"
        ));
    }

    stored
        .headers
        .retain(|(name, _)| !name.starts_with(CHECKSUM_PREFIX));
    let mut initial = http::HeaderMap::new();
    stored
        .headers
        .extract_if(.., |(name, _)| {
            properties::TAG_AND_LOCK_HEADERS.contains(&name.as_str())
        })
        .for_each(|(name, value)| attributes::append_header(&mut initial, &name, value));
    let mut properties = properties::from_request(&initial)?;
    properties.parts = crate::parts::encode(&parts, &sums.unwrap_or_default());

    // Drop the requested retention if its retain-until date has passed since the upload began.
    properties
        .lock
        .retention
        .take_if(|retention| !retention.binds(wmall_runtime::clock::now_ms(), false));

    stored.etag = etag.into();
    attributes::add_checksum(&mut stored, sum);

    if size > MAX_OBJECT_BYTES {
        return Err(s3_error!(
            EntityTooLarge,
            "an object can have at most 5 TiB"
        ));
    }

    // Reserve memory for the chunk ids of the parts and of the object.
    call.reserve_memory(size >> 16).await?;
    let options = write::put_options(
        &upload.to,
        write::commit_condition(call, &upload.to, headers).await?,
    );
    let keys = call.client().seal_keys(&upload.to.0).await.s3()?;
    // Read the parts from the bucket's pool. Every part is stored there, even if a file with the
    // same content was first stored in another pool.
    let pool = call.client().bucket(upload.to.0.clone()).await.s3()?.pool;

    call.long_operation_started.notify_one();
    let fetch = async |part: Part| {
        let multipart = Multipart {
            name: upload.to.1.clone(),
            id: upload.id,
        };
        let file = call
            .client()
            .part_manifest(upload.to.0.clone(), multipart, &part)
            .await
            .s3()?
            .into();
        S3Result::<_>::Ok(SourceFile {
            file,
            pool,
            keys: keys
                .clone()
                .map(|keys| keys.for_object(Some(&part.attributes))),
        })
    };

    let fetches: Vec<_> = parts.into_iter().map(fetch).collect();
    let files: Vec<_> = stream::iter(fetches)
        .buffered(MAX_CONCURRENT_MANIFEST_FETCHES)
        .try_collect()
        .await?;

    // A client that has given up may have written or deleted the object since.
    let before_commit = || async {
        match disconnected.is_cancelled() && latest_write(call, upload).await != earlier_write {
            true => Err(s3_error!(OperationAborted, "the object has changed")),
            false => Ok(()),
        }
    };
    let (file, version) = write::concatenate(
        call,
        options,
        &files,
        Purpose::Completion(upload.id),
        &stored,
        properties,
        before_commit,
    )
    .await?;
    Ok((file, version, stored))
}

pub(super) async fn complete_multipart_upload(
    call: &Arc<RequestContext>,
    request: S3Request<dto::CompleteMultipartUploadInput>,
) -> S3Result<S3Response<dto::CompleteMultipartUploadOutput>> {
    let S3Request { input, headers, .. } = request;
    let upload = MultipartUploadRef::parse(&input.bucket, &input.key, &input.upload_id)?;
    write::check_write_access(call, &upload.to, header(&headers, "x-amz-acl")).await?;

    let listed = input
        .multipart_upload
        .and_then(|upload| upload.parts)
        .filter(|parts| !parts.is_empty());
    let listed = listed.ok_or_else(|| s3_error!(MalformedXML, "the request lists no parts"))?;

    let md5s: Vec<[u8; 16]> = listed
        .iter()
        .filter_map(|part| parse_hex(part.e_tag.as_ref()?.value()))
        .collect();
    let etag = format!(
        "{}-{}",
        to_hex(&Md5::checksum(md5s.as_flattened())),
        listed.len()
    );

    let complete = |disconnected| {
        let call = call.clone();
        let upload = upload.clone();
        let etag = etag.clone();
        let headers = headers.clone();
        async move {
            commit_object_from_parts(&call, &upload, &listed, &etag, &headers, disconnected).await
        }
    };
    let on_wait = || call.long_operation_started.notify_one();
    let completing = call.gateway.completions.run(upload.id, on_wait, complete);

    let (file, version, stored) = match completing.await {
        // The upload may be gone because this is a retry of a completion that succeeded. Report
        // success if the current object has the expected ETag.
        Err(error) if *error.code() == S3ErrorCode::NoSuchUpload => {
            let Ok((object, info)) = call
                .look_up_version(&VersionRef::latest(&upload.to.0, &upload.to.1), false)
                .await
            else {
                return Err(error);
            };
            let version = VersionOutcome {
                id: info.id,
                is_marker: false,
                expiry: info.expiry,
            };
            (
                object.record.file,
                version,
                object
                    .attributes
                    .filter(|stored| stored.etag == etag)
                    .ok_or(error)?,
            )
        }
        result => result?,
    };

    let output = dto::CompleteMultipartUploadOutput {
        location: Some(call.object_url(&headers, &input.bucket, &input.key)),
        bucket: Some(input.bucket),
        key: Some(input.key),
        e_tag: Some(ETag::Strong(etag)),
        checksum_type: attributes::stored_header(&stored, CHECKSUM_TYPE_HEADER).map(Into::into),
        ..Default::default()
    };
    Ok(S3Response::with_headers(
        with_checksum!(attributes::checksum(&stored), output),
        write::response_headers(file, &version, &stored),
    ))
}
