//! Deletes objects and versions.

use futures_util::{StreamExt, stream};
use s3s::dto::ETag;
use s3s::{S3ErrorCode, S3Request, S3Result, dto, s3_error};
use wmall_proto::ErrorCode;
use wmall_proto::rpc::Condition;
use wmall_proto::versions::{FoundVersion, VersionChange, VersionOutcome, VersionRef};

use super::reply::{Reply, check_bucket, reply};
use super::write::{self, bypasses_governance};
use crate::attributes::etag_of;
use crate::conditions::{HttpValidators, header};
use crate::context::{RequestContext, parse_bucket_and_key, version_ref};
use crate::error::IntoS3;
use crate::properties::timestamp_to_unix_ms;

const MAX_DELETIONS_PER_REQUEST: usize = 1000;
/// Number of deletions of one `DeleteObjects` request that run concurrently. The store client
/// combines concurrent deletions into one batch.
const CONCURRENT_DELETIONS: usize = 128;

/// Evaluates the S3 conditions of a deletion, and returns a condition that the store checks
/// atomically.
async fn deletion_condition(
    call: &RequestContext,
    version: &VersionRef,
    target: &dto::ObjectIdentifier,
) -> S3Result<Condition> {
    let etags = target.e_tag.as_ref().map(ETag::value);
    let seconds = target
        .last_modified_time
        .clone()
        .map(|at| timestamp_to_unix_ms(at) / 1000);
    if (etags, seconds, target.size) == (None, None, None) {
        return Ok(Condition::None);
    }

    let failed = || {
        s3_error!(
            PreconditionFailed,
            "the object has another ETag, size or time"
        )
    };
    let FoundVersion::Object(object, _) = call.client().version(version, false).await.s3()? else {
        return ((etags, seconds, target.size) == (Some("*"), None, None))
            .then_some(Condition::Absent)
            .ok_or_else(failed);
    };

    let record = &object.record;
    let current = HttpValidators {
        etag: &etag_of(object.attributes.as_ref(), record.file),
        modified_ms: 0,
    };
    let holds = etags.is_none_or(|list| current.matches(list, false))
        && seconds.is_none_or(|seconds| seconds == record.modified_ms / 1000)
        && target.size.is_none_or(|size| size == record.size as i64);
    holds
        .then_some(Condition::Match(record.file))
        .ok_or_else(failed)
}

/// Deletes an object or a version. Succeeds if it does not exist.
async fn delete(
    call: &RequestContext,
    bucket: &str,
    target: &dto::ObjectIdentifier,
    required: Condition,
    bypass: Option<bool>,
) -> S3Result<VersionOutcome> {
    let version = version_ref(bucket, &target.key, target.version_id.as_deref())?;
    let deleting = async {
        let own = deletion_condition(call, &version, target).await?;
        let condition = if required == Condition::None {
            own
        } else {
            required
        };

        let attempt = |bypass| {
            call.client()
                .change_version(version.clone(), VersionChange::Delete { condition, bypass })
        };
        match attempt(false).await {
            // Bypass the lock only when needed: some clients always send the bypass header, and
            // only a real bypass belongs in the audit log.
            Err(error)
                if error.code() == ErrorCode::Locked
                    && bypasses_governance(call, &version.bucket, bypass) =>
            {
                attempt(true).await.s3()
            }
            result => result.s3(),
        }
    };

    deleting.await.or_else(|error| {
        if *error.code() == S3ErrorCode::NoSuchKey {
            Ok(VersionOutcome::default())
        } else {
            Err(error)
        }
    })
}

pub(super) async fn delete_object(
    call: &RequestContext,
    request: S3Request<dto::DeleteObjectInput>,
) -> Reply<dto::DeleteObjectOutput> {
    let S3Request { input, headers, .. } = request;
    let required = match headers.contains_key("if-none-match") {
        true => {
            write::commit_condition(
                call,
                &parse_bucket_and_key(&input.bucket, &input.key)?,
                &headers,
            )
            .await?
        }
        false => Condition::None,
    };
    let target = dto::ObjectIdentifier {
        e_tag: header(&headers, "if-match").map(|list| ETag::Strong(list.into())),
        key: input.key,
        last_modified_time: input.if_match_last_modified_time,
        size: input.if_match_size,
        version_id: input.version_id,
    };

    let outcome = delete(
        call,
        &input.bucket,
        &target,
        required,
        input.bypass_governance_retention,
    )
    .await?;
    reply(dto::DeleteObjectOutput {
        delete_marker: outcome.is_marker.then_some(true),
        version_id: outcome.id.map(|id| id.to_string()),
        request_charged: None,
    })
}

pub(super) async fn delete_objects(
    call: &RequestContext,
    request: S3Request<dto::DeleteObjectsInput>,
) -> Reply<dto::DeleteObjectsOutput> {
    let dto::DeleteObjectsInput {
        bucket,
        delete: list,
        bypass_governance_retention: bypass,
        ..
    } = request.input;

    if list.objects.len() > MAX_DELETIONS_PER_REQUEST {
        return Err(s3_error!(
            MalformedXML,
            "one request can delete at most {MAX_DELETIONS_PER_REQUEST} objects"
        ));
    }
    check_bucket(call, &bucket).await?;

    call.long_operation_started.notify_one();
    let deletions = Vec::from_iter(
        list.objects
            .iter()
            .map(|asked| delete(call, &bucket, asked, Condition::None, bypass)),
    );
    let results: Vec<_> = stream::iter(deletions)
        .buffered(CONCURRENT_DELETIONS)
        .collect()
        .await;

    let mut deleted = Vec::new();
    let mut errors = Vec::new();
    for (
        dto::ObjectIdentifier {
            key, version_id, ..
        },
        result,
    ) in list.objects.into_iter().zip(results)
    {
        match result {
            Ok(_) if list.quiet == Some(true) => {}
            Ok(VersionOutcome { id, is_marker, .. }) => deleted.push(dto::DeletedObject {
                key: Some(key),
                version_id,
                delete_marker: is_marker.then_some(true),
                delete_marker_version_id: id.filter(|_| is_marker).map(|id| id.to_string()),
            }),
            Err(error) => errors.push(dto::Error {
                code: Some(error.code().as_str().into()),
                key: Some(key),
                message: error.message().map(Into::into),
                version_id,
            }),
        }
    }

    reply(dto::DeleteObjectsOutput {
        deleted: Some(deleted),
        errors: Some(errors),
        request_charged: None,
    })
}
