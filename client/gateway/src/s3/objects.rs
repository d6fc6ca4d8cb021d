//! Writes, copies and deletes objects.

use futures_util::{StreamExt, stream};
use s3s::dto::ETag;
use s3s::{S3ErrorCode, S3Request, S3Response, S3Result, dto, s3_error};
use wmall_client_store::PutOptions;
use wmall_proto::attributes::{Attributes, Purpose};

use super::write;
use crate::attributes::{self, etag_of, set, time, write_headers};
use crate::context::{Call, bucket_name, place};
use crate::error::IntoS3;

const MAX_DELETIONS: usize = 1000;
/// Number of deletions of one request that run concurrently, and so share a batch.
const CONCURRENT_DELETIONS: usize = 128;

pub(super) async fn put_object(
    call: &Call,
    request: S3Request<dto::PutObjectInput>,
) -> S3Result<S3Response<dto::PutObjectOutput>> {
    let S3Request { input, headers, trailing_headers, .. } = request;
    let (to, mut stored) = (place(&input.bucket, &input.key)?, attributes::from_request(&headers)?);
    write::admit(call, &to.0, &headers).await?;
    let options = write::options(&to, write::condition(call, &to, &headers).await?);
    let (writer, etag, sum) =
        write::receive(call, options, (&headers, input.body, trailing_headers), None).await?;
    stored.etag.clone_from(&etag);
    attributes::add_checksum(&mut stored, sum);
    let file = writer.finish(Purpose::Object, stored.clone()).await.s3()?.id;
    Ok(S3Response::with_headers(
        dto::PutObjectOutput { e_tag: Some(ETag::Strong(etag)), ..Default::default() },
        write_headers(file, &stored),
    ))
}

pub(super) async fn copy_object(
    call: &Call,
    request: S3Request<dto::CopyObjectInput>,
) -> S3Result<S3Response<dto::CopyObjectOutput>> {
    let S3Request { input, headers, .. } = request;
    let to = place(&input.bucket, &input.key)?;
    write::admit(call, &to.0, &headers).await?;
    let (from, source) = write::source(call, &input.copy_source, &headers).await?;
    let (etag, old) =
        (etag_of(source.attributes.as_ref(), source.record.file), source.attributes.unwrap_or_default());
    let stored = match input.metadata_directive.as_ref().map(|directive| directive.as_str()) {
        Some("REPLACE") => {
            let mut stored = attributes::from_request(&headers)?;
            attributes::add_checksum(&mut stored, attributes::checksum(&old));
            stored
        }
        None | Some("COPY") if from != to => old,
        _ => {
            return Err(s3_error!(
                InvalidRequest,
                "the metadata directive must be COPY or REPLACE, and REPLACE for a copy onto itself"
            ));
        }
    };

    // Keep the chunk size, so that the copy has the same CID.
    let options = PutOptions {
        chunk_size: Some(source.manifest.chunk_size()),
        ..write::options(&to, write::condition(call, &to, &headers).await?)
    };
    let stored = Attributes { etag: etag.clone(), ..stored };
    let file = write::concatenate(
        call,
        options,
        &[write::SourceFile { file: source.manifest, pool: Some(source.pool), keys: source.keys }],
        (Purpose::Object, &stored),
    )
    .await?;
    let result = dto::CopyObjectResult {
        e_tag: Some(ETag::Strong(etag)),
        last_modified: Some(time(wmall_runtime::clock::now_ms()).into()),
        ..Default::default()
    };
    let mut response =
        S3Response::new(dto::CopyObjectOutput { copy_object_result: Some(result), ..Default::default() });
    set(&mut response.headers, "x-wmall-cid", file.to_string());
    Ok(response)
}

/// Removes an object. A missing object is no error.
async fn remove(call: &Call, bucket: &str, key: &str, headers: &http::HeaderMap) -> S3Result {
    let removing = async {
        let target = place(bucket, key)?;
        let condition = write::condition(call, &target, headers).await?;
        call.client().remove(target.0, target.1, condition, false).await.s3()
    };
    removing.await.or_else(|error| if *error.code() == S3ErrorCode::NoSuchKey { Ok(()) } else { Err(error) })
}

pub(super) async fn delete_object(
    call: &Call,
    request: S3Request<dto::DeleteObjectInput>,
) -> S3Result<S3Response<dto::DeleteObjectOutput>> {
    remove(call, &request.input.bucket, &request.input.key, &request.headers).await?;
    Ok(S3Response::new(dto::DeleteObjectOutput::default()))
}

async fn remove_listed(call: &Call, bucket: &str, object: &dto::ObjectIdentifier) -> S3Result {
    if object.version_id.as_ref().is_some_and(|id| id != "null")
        || object.size.is_some()
        || object.last_modified_time.is_some()
    {
        return Err(s3_error!(NotImplemented, "versions, and conditions on size or time, are not supported"));
    }
    let mut headers = http::HeaderMap::new();
    object.e_tag.iter().for_each(|etag| set(&mut headers, "if-match", etag.value()));
    remove(call, bucket, &object.key, &headers).await
}

pub(super) async fn delete_objects(
    call: &Call,
    request: S3Request<dto::DeleteObjectsInput>,
) -> S3Result<S3Response<dto::DeleteObjectsOutput>> {
    let dto::DeleteObjectsInput { bucket, delete, .. } = request.input;
    if delete.objects.len() > MAX_DELETIONS {
        return Err(s3_error!(MalformedXML, "one request can delete at most {MAX_DELETIONS} objects"));
    }
    call.client().is_public(bucket_name(&bucket)?).await.s3()?;
    let removals: Vec<_> = delete.objects.iter().map(|object| remove_listed(call, &bucket, object)).collect();
    let results: Vec<S3Result> = stream::iter(removals).buffered(CONCURRENT_DELETIONS).collect().await;
    let (mut deleted, mut errors) = (Vec::new(), Vec::new());
    for (object, result) in delete.objects.into_iter().zip(results) {
        let (key, version_id) = (Some(object.key), object.version_id);
        match result {
            Ok(()) if delete.quiet == Some(true) => {}
            Ok(()) => deleted.push(dto::DeletedObject { key, version_id, ..Default::default() }),
            Err(error) => errors.push(dto::Error {
                code: Some(error.code().as_str().into()),
                key,
                message: error.message().map(Into::into),
                version_id,
            }),
        }
    }
    Ok(S3Response::new(dto::DeleteObjectsOutput {
        deleted: Some(deleted),
        errors: Some(errors),
        request_charged: None,
    }))
}
