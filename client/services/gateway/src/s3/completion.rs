//! Completes a multipart upload: checks the listed parts, and commits the object from them.

use std::collections::BTreeMap;
use std::sync::Arc;

use data_encoding::BASE64;
use s3s::crypto::{Checksum, Md5};
use s3s::dto::ETag;
use s3s::{S3ErrorCode, S3Request, S3Response, S3Result, dto, s3_error};
use tokio_util::sync::CancellationToken;
use wmall_proto::attributes::{Attributes, MAX_MULTIPART_BYTES, Part, Purpose};
use wmall_proto::ids::{parse_hex, to_hex};
use wmall_proto::rpc::Condition;
use wmall_proto::versions::{VersionOutcome, VersionRef};
use wmall_proto::{ErrorCode, FileId};

use super::assembly::{self, ASSEMBLY_MEMORY_BYTES, Assembly};
use super::multipart::{CHECKSUM_TYPE_HEADER, checksum_algorithm_of, with_checksum};
use super::upload::MultipartUploadRef;
use super::write;
use crate::conditions::header;
use crate::context::RequestContext;
use crate::digests::{self, CHECKSUM_PREFIX};
use crate::error::IntoS3;
use crate::placement::{MIN_PART_BYTES, Sequence};
use crate::{attributes, properties};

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

/// Returns the condition that the upload's target stays as it is now, or `None` if the caller cannot look it up.
async fn unchanged_condition(
    call: &RequestContext,
    upload: &MultipartUploadRef,
) -> Option<Condition> {
    let latest = VersionRef::latest(&upload.to.0, &upload.to.1);
    match call.look_up_version(&latest, false).await {
        Ok((object, _)) => Some(Condition::Match(object.record.file)),
        Err(error) => (*error.code() == S3ErrorCode::NoSuchKey).then_some(Condition::Absent),
    }
}

/// How far a completion goes to get chunks that it can commit. A chunk with too few replicas or shards for a commit may
/// still be readable, and is then stored again.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rewrite {
    /// Rewrites the parts whose chunks do not fit the object.
    MisplacedParts,
    /// Commits every part again, which copies only the parts with degraded chunks.
    AllParts,
    /// Copies all bytes into the object, while the parts still count towards the quota.
    WholeObject,
}

/// Rewrites parts one by one, and returns them as they are then.
async fn rewrite_parts(
    call: &RequestContext,
    upload: &MultipartUploadRef,
    listed: &[dto::CompletedPart],
    mut parts: Vec<Part>,
    rewrite: Rewrite,
) -> S3Result<Vec<Part>> {
    let grid = assembly::current_grid(call, upload).await?;
    let mut index: usize = 0;
    let mut offset = 0;

    while index < parts.len() {
        let (near, start) = assembly::neighbourhood(&parts, index, offset);
        let placements = assembly::placements_of(&parts[near.clone()])?;
        let sequence = Sequence::new(grid, start, &placements);

        if rewrite == Rewrite::AllParts || sequence.lacks_chunks_of(index - near.start) {
            match assembly::rewrite_part(call, upload, &parts, index, offset).await {
                Ok(part) => parts[index] = part,
                // A retry at another gateway may be rewriting the same parts.
                Err(error) => {
                    let (_, current) = look_up_requested_parts(call, upload, listed).await?;
                    if current[near.clone()] == parts[near] {
                        return Err(error);
                    }
                    parts = current;
                    continue;
                }
            }
        }

        offset += parts[index].size;
        index += 1;
    }
    Ok(parts)
}

/// Loads the files of the parts. A request that is still joining seams may rewrite a part meanwhile.
async fn load_current_parts<'a>(
    call: &'a RequestContext,
    upload: &MultipartUploadRef,
    listed: &[dto::CompletedPart],
    parts: &mut Vec<Part>,
) -> S3Result<Assembly<'a>> {
    loop {
        let error = match Assembly::load(call, upload, parts, 0).await {
            Ok(assembly) => return Ok(assembly),
            Err(error) => error,
        };
        let (_, current) = look_up_requested_parts(call, upload, listed).await?;
        if current == *parts {
            return Err(error);
        }
        *parts = current;
    }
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
    let (found, unchanged) = tokio::join!(
        look_up_requested_parts(call, upload, listed),
        unchanged_condition(call, upload)
    );
    let (mut stored, mut parts) = found?;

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

    if size > MAX_MULTIPART_BYTES {
        return Err(s3_error!(
            EntityTooLarge,
            "an object can have at most 5 TiB"
        ));
    }

    // The chunk ids of the parts and of the object need memory too.
    let memory = (4 * size + (64 << 10)).min(ASSEMBLY_MEMORY_BYTES) + (size >> 16);
    call.reserve_memory(memory).await?;
    let condition = write::commit_condition(call, &upload.to, headers).await?;

    call.long_operation_started.notify_one();
    let has_placed_parts = call.client().supports_placed_parts().await.s3()?;
    let purpose = match has_placed_parts {
        true => Purpose::PlacedCompletion(upload.id),
        false => Purpose::Completion(upload.id),
    };

    // A client that has given up may have written or deleted the object since.
    let condition_at_commit =
        move || match condition == Condition::None && disconnected.is_cancelled() {
            true => unchanged,
            false => Some(condition),
        };

    let mut rewrite = Rewrite::MisplacedParts;
    loop {
        let may_share = rewrite != Rewrite::WholeObject;
        if has_placed_parts && may_share {
            parts = Box::pin(rewrite_parts(call, upload, listed, parts, rewrite)).await?;
        }
        let assembly = load_current_parts(call, upload, listed, &mut parts).await?;

        let options = write::put_options(&upload.to, condition);
        let mut writer = call.client().writer(options).await.s3()?;
        writer.choose_condition_at_commit(condition_at_commit.clone());
        assembly.write(&mut writer, 0..size, may_share).await?;

        let finishing = writer.finish_version(purpose, stored.clone(), properties.clone());
        rewrite = match finishing.await {
            Ok((summary, version)) => return Ok((summary.id, version, stored)),
            Err(error) if may_share && error.code() == ErrorCode::UploadFenced => match rewrite {
                Rewrite::MisplacedParts if has_placed_parts => Rewrite::AllParts,
                _ => Rewrite::WholeObject,
            },
            Err(error) => return Err(error).s3(),
        };
    }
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
