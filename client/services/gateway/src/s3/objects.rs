//! Writes and copies objects.

use s3s::dto::ETag;
use s3s::{S3Request, S3Response, dto, s3_error};
use wmall_client_store::PutOptions;
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::versions::VersionRef;

use super::intake::{self, BodySource, BodyWriter};
use super::reply::Reply;
use super::write;
use crate::attributes::{self, etag_of, system_time_from_ms};
use crate::context::{RequestContext, parse_bucket_and_key};
use crate::digests::Digests;
use crate::error::IntoS3;

pub(super) async fn put_object(
    call: &RequestContext,
    request: S3Request<dto::PutObjectInput>,
) -> Reply<dto::PutObjectOutput> {
    let S3Request {
        input,
        headers,
        trailing_headers,
        ..
    } = request;
    let to = parse_bucket_and_key(&input.bucket, &input.key)?;
    let mut stored = attributes::from_request_headers(&headers)?;
    let properties = write::check_object_write_request(call, &to, &headers).await?;
    let options = write::put_options(&to, write::commit_condition(call, &to, &headers).await?);

    let length = intake::announced_length(&headers)?;
    let digests = Digests::new(&headers, None)?;
    let mut received = BodyWriter::new(call, options, digests, length, BodySource::Client).await?;
    received
        .writer
        .expect_length(length, Purpose::Object)
        .await
        .s3()?;
    received
        .receive(input.body, length, trailing_headers, &mut stored)
        .await?;

    let written = received
        .writer
        .finish_version(Purpose::Object, stored.clone(), properties)
        .await
        .s3()?;

    let headers = write::response_headers(written.0.id, &written.1, &stored);
    Ok(S3Response::with_headers(
        dto::PutObjectOutput {
            e_tag: Some(ETag::Strong(stored.etag)),
            ..Default::default()
        },
        headers,
    ))
}

pub(super) async fn copy_object(
    call: &RequestContext,
    request: S3Request<dto::CopyObjectInput>,
) -> Reply<dto::CopyObjectOutput> {
    let S3Request { input, headers, .. } = request;
    let to = parse_bucket_and_key(&input.bucket, &input.key)?;
    let mut properties = write::check_object_write_request(call, &to, &headers).await?;
    let (from, source) = write::look_up_copy_source(call, &input.copy_source, &headers).await?;

    let file = call.source_of(&source, 0..source.record.size).await?;
    let etag = etag_of(source.attributes.as_ref(), source.record.file);
    let old = source.attributes.unwrap_or_default();
    let stored = match input
        .metadata_directive
        .as_ref()
        .map(|directive| directive.as_str())
    {
        Some("REPLACE") => {
            let mut stored = attributes::from_request_headers(&headers)?;
            attributes::add_checksum(&mut stored, attributes::checksum(&old));
            stored
        }
        None | Some("COPY") if from != VersionRef::latest(&to.0, &to.1) => old,
        _ => {
            return Err(s3_error!(
                InvalidRequest,
                "the metadata directive must be COPY or REPLACE, and REPLACE for a copy onto itself"
            ));
        }
    };

    match input
        .tagging_directive
        .as_ref()
        .map(|directive| directive.as_str())
    {
        Some("REPLACE") => {}
        None | Some("COPY") => properties.tags = source.info.properties.tags,
        _ => {
            return Err(s3_error!(
                InvalidArgument,
                "the tagging directive must be COPY or REPLACE"
            ));
        }
    }
    properties.parts = source.info.properties.parts;

    // Keep the chunk size, so that the copy has the same CID.
    let options = PutOptions {
        chunk_size: Some(file.file.chunk_size()),
        ..write::put_options(&to, write::commit_condition(call, &to, &headers).await?)
    };
    let stored = Attributes {
        etag: etag.clone(),
        ..stored
    };
    let (file, version) = write::copy_file(call, options, file, &stored, properties).await?;

    let result = dto::CopyObjectResult {
        e_tag: Some(ETag::Strong(etag)),
        last_modified: Some(system_time_from_ms(wmall_runtime::clock::now_ms()).into()),
        ..Default::default()
    };
    let output = dto::CopyObjectOutput {
        copy_object_result: Some(result),
        copy_source_version_id: source.info.id.map(|id| id.to_string()),
        ..Default::default()
    };
    Ok(S3Response::with_headers(
        output,
        write::response_headers(file, &version, &Attributes::default()),
    ))
}
