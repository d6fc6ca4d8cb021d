//! Multipart uploads. Their state is in the cluster, so each request may go to another gateway.

use futures_util::StreamExt;
use s3s::dto::ETag;
use s3s::{S3Request, S3Response, S3Result, dto, s3_error};
use wmall_proto::attributes::{Attributes, MAX_PART_NUMBER, Multipart, Part};

use super::intake::{self, BodySource, MAX_PUT_BYTES};
use super::part_intake::{PartIntake, PartTarget};
use super::upload::MultipartUploadRef;
use super::write;
use crate::attributes::{self, system_time_from_ms, write_response_headers};
use crate::conditions::{header, parse_range};
use crate::content::MemorySource;
use crate::context::{RequestContext, parse_bucket_and_key};
use crate::digests::{self, Digests};
use crate::error::IntoS3;
use crate::properties;

/// Headers under which an upload stores its checksum settings.
const CHECKSUM_ALGORITHM_HEADER: &str = "x-amz-checksum-algorithm";
pub(super) const CHECKSUM_TYPE_HEADER: &str = "x-amz-checksum-type";

/// Stores a checksum in the field of an S3 response that matches its algorithm, such as
/// `checksum_crc32`.
macro_rules! with_checksum {
    ($sum:expr, $output:expr) => {{
        let mut output = $output;
        match $sum {
            Some(("crc32", value)) => output.checksum_crc32 = Some(value),
            Some(("crc32c", value)) => output.checksum_crc32c = Some(value),
            Some(("crc64nvme", value)) => output.checksum_crc64nvme = Some(value),
            Some(("sha1", value)) => output.checksum_sha1 = Some(value),
            Some((_, value)) => output.checksum_sha256 = Some(value),
            None => {}
        }
        output
    }};
}

pub(super) use with_checksum;

/// Checks that the caller may upload the part `number`. Also returns the upload's checksum algorithm.
async fn check_part_upload_allowed(
    call: &RequestContext,
    upload: &MultipartUploadRef,
    number: i32,
) -> S3Result<(PartTarget, Option<&'static str>)> {
    let number = u32::try_from(number)
        .ok()
        .filter(|number| (1..=MAX_PART_NUMBER).contains(number));
    let number = number.ok_or_else(|| {
        s3_error!(
            InvalidArgument,
            "the part number must be between 1 and {MAX_PART_NUMBER}"
        )
    })?;

    write::check_write_access(call, &upload.to, None).await?;
    let (attributes, mut listed, _) = upload.parts(call, number.saturating_sub(2), 1).await?;
    let target = PartTarget {
        upload: upload.clone(),
        number,
        previous: listed.pop().filter(|part| part.number + 1 == number),
    };
    Ok((target, checksum_algorithm_of(&attributes)?))
}

pub(super) fn checksum_algorithm_of(upload: &Attributes) -> S3Result<Option<&'static str>> {
    attributes::stored_header(upload, CHECKSUM_ALGORITHM_HEADER)
        .as_deref()
        .map(digests::parse_algorithm)
        .transpose()
}

pub(super) async fn create_multipart_upload(
    call: &RequestContext,
    request: S3Request<dto::CreateMultipartUploadInput>,
) -> S3Result<S3Response<dto::CreateMultipartUploadOutput>> {
    let S3Request { input, headers, .. } = request;
    let to = parse_bucket_and_key(&input.bucket, &input.key)?;
    let mut stored = attributes::from_request_headers(&headers)?;
    write::check_object_write_request(call, &to, &headers).await?;

    // `CompleteMultipartUpload` reads the tags and the lock from these stored headers.
    stored.headers.extend(
        properties::TAG_AND_LOCK_HEADERS
            .into_iter()
            .filter_map(|name| Some((name.into(), headers.get(name)?.as_bytes().into()))),
    );

    let mut output = dto::CreateMultipartUploadOutput {
        bucket: Some(input.bucket),
        key: Some(input.key),
        ..Default::default()
    };
    if let Some(algorithm) = header(&headers, CHECKSUM_ALGORITHM_HEADER)
        .map(digests::parse_algorithm)
        .transpose()?
    {
        let kind = header(&headers, CHECKSUM_TYPE_HEADER).unwrap_or(if algorithm == "crc64nvme" {
            "FULL_OBJECT"
        } else {
            "COMPOSITE"
        });
        if !(kind == "COMPOSITE" || (kind == "FULL_OBJECT" && algorithm.starts_with("crc"))) {
            return Err(s3_error!(
                InvalidRequest,
                "the checksum type {kind:?} is not available for {algorithm}"
            ));
        }

        stored.headers.extend([
            (CHECKSUM_ALGORITHM_HEADER.into(), algorithm.into()),
            (CHECKSUM_TYPE_HEADER.into(), kind.into()),
        ]);
        output.checksum_algorithm = input.checksum_algorithm;
        output.checksum_type = Some(kind.to_string().into());
    }

    output.upload_id = Some(
        call.client()
            .begin_multipart(to.0, to.1, stored)
            .await
            .s3()?
            .to_string(),
    );
    Ok(S3Response::new(output))
}

pub(super) async fn upload_part(
    call: &RequestContext,
    request: S3Request<dto::UploadPartInput>,
) -> S3Result<S3Response<dto::UploadPartOutput>> {
    let S3Request {
        input,
        headers,
        trailing_headers,
        ..
    } = request;
    let upload = MultipartUploadRef::parse(&input.bucket, &input.key, &input.upload_id)?;
    let (target, algorithm) = check_part_upload_allowed(call, &upload, input.part_number).await?;

    let length = intake::announced_length(&headers)?;
    let digests = Digests::new(&headers, algorithm)?;
    let mut part = PartIntake::begin(call, target, digests, length, BodySource::Client).await?;

    let mut stored = Attributes::default();
    part.body
        .receive(input.body, length, trailing_headers, &mut stored)
        .await?;
    let file = part.commit(stored.clone()).await?;

    Ok(S3Response::with_headers(
        dto::UploadPartOutput {
            e_tag: Some(ETag::Strong(stored.etag.clone())),
            ..Default::default()
        },
        write_response_headers(file, &stored),
    ))
}

pub(super) async fn upload_part_copy(
    call: &RequestContext,
    request: S3Request<dto::UploadPartCopyInput>,
) -> S3Result<S3Response<dto::UploadPartCopyOutput>> {
    let S3Request { input, headers, .. } = request;
    let upload = MultipartUploadRef::parse(&input.bucket, &input.key, &input.upload_id)?;
    let (target, algorithm) = check_part_upload_allowed(call, &upload, input.part_number).await?;
    let (_, source) = write::look_up_copy_source(call, &input.copy_source, &headers).await?;

    let size = source.record.size;
    let range = match input.copy_source_range.as_deref().map(parse_range) {
        None => 0..size,
        Some(Some((Some(first), Some(last)))) if last < size => first..last + 1,
        Some(Some((Some(_), Some(_)))) => {
            return Err(s3_error!(InvalidRange, "the source has {size} bytes"));
        }
        Some(_) => {
            return Err(s3_error!(
                InvalidArgument,
                "x-amz-copy-source-range must be bytes=FIRST-LAST"
            ));
        }
    };
    if range.end - range.start > MAX_PUT_BYTES {
        return Err(s3_error!(EntityTooLarge, "a part can have at most 5 GiB"));
    }

    let file = call.source_of(&source, range.clone()).await?;
    let no_headers = http::HeaderMap::new();
    let digests = Digests::new(&no_headers, algorithm)?;
    let from = BodySource::File {
        chunk_size: file.file.chunk_size(),
    };
    let mut part = PartIntake::begin(call, target, digests, range.end - range.start, from).await?;

    call.long_operation_started.notify_one();
    let mut content = call.stream(file, range, MemorySource::Reserved)?;
    while let Some(bytes) = content.next().await.transpose()? {
        part.body.write(&bytes).await?;
    }

    let mut stored = Attributes::default();
    part.body.verify(&no_headers, &mut stored).await?;
    part.commit(stored.clone()).await?;

    let sum = attributes::checksum(&stored);
    let result = dto::CopyPartResult {
        e_tag: Some(ETag::Strong(stored.etag)),
        last_modified: Some(system_time_from_ms(wmall_runtime::clock::now_ms()).into()),
        ..Default::default()
    };
    Ok(S3Response::new(dto::UploadPartCopyOutput {
        copy_source_version_id: source.info.id.map(|id| id.to_string()),
        copy_part_result: Some(with_checksum!(sum, result)),
        ..Default::default()
    }))
}

pub(super) async fn abort_multipart_upload(
    call: &RequestContext,
    request: S3Request<dto::AbortMultipartUploadInput>,
) -> S3Result<S3Response<dto::AbortMultipartUploadOutput>> {
    let MultipartUploadRef {
        to: (bucket, name),
        id,
    } = MultipartUploadRef::parse(
        &request.input.bucket,
        &request.input.key,
        &request.input.upload_id,
    )?;
    call.client()
        .abort_multipart(bucket, Multipart { name, id })
        .await
        .s3()?;
    Ok(S3Response::new(dto::AbortMultipartUploadOutput::default()))
}

pub(super) async fn list_parts(
    call: &RequestContext,
    request: S3Request<dto::ListPartsInput>,
) -> S3Result<S3Response<dto::ListPartsOutput>> {
    let input = request.input;
    let after = input.part_number_marker.unwrap_or(0).max(0);
    let limit = input.max_parts.unwrap_or(1000).clamp(1, 1000);
    let (_, parts, more) = MultipartUploadRef::parse(&input.bucket, &input.key, &input.upload_id)?
        .parts(call, after as u32, limit as u32)
        .await?;

    let entry = |part: &Part| {
        let entry = dto::Part {
            part_number: Some(part.number as i32),
            size: Some(part.size as i64),
            e_tag: Some(ETag::Strong(part.attributes.etag.clone())),
            last_modified: Some(system_time_from_ms(part.modified_ms).into()),
            ..Default::default()
        };
        with_checksum!(attributes::checksum(&part.attributes), entry)
    };
    Ok(S3Response::new(dto::ListPartsOutput {
        bucket: Some(input.bucket),
        key: Some(input.key),
        upload_id: Some(input.upload_id),
        part_number_marker: Some(after),
        next_part_number_marker: parts.last().map(|part| part.number as i32),
        max_parts: Some(limit),
        is_truncated: Some(more),
        parts: Some(parts.iter().map(entry).collect()),
        ..Default::default()
    }))
}
