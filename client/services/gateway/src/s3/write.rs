//! Steps shared by the S3 operations that write objects: checking access, translating conditional
//! headers, and reading the source of a copy.

use futures_util::StreamExt;
use http::HeaderMap;
use s3s::dto::CopySource;
use s3s::{S3Result, s3_error};
use wmall_client_store::PutOptions;
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::identity::Access;
use wmall_proto::rpc::Condition;
use wmall_proto::sharing::Permission;
use wmall_proto::versions::{
    ObjectLock, Properties, VersionId, VersionOutcome, VersionRef, Versioning,
};
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName};

use crate::attributes::{etag_of, write_response_headers};
use crate::conditions::{ConditionOutcome, HttpValidators, header};
use crate::content::{MemorySource, SourceFile};
use crate::context::{RequestContext, version_ref};
use crate::error::IntoS3;
use crate::objects::Object;
use crate::properties;

pub(super) type ObjectLocation = (BucketName, ObjectName);

/// Memory of a writer: the chunks in flight, and the one being filled.
pub(super) const WRITER_MEMORY_BYTES: u64 = 24 << 20;

/// Returns whether a canned ACL lets anyone read.
pub(super) fn is_public_acl(acl: &str) -> S3Result<bool> {
    match acl {
        "private" | "public-read" => Ok(acl != "private"),
        "public-read-write" => Err(s3_error!(
            AccessDenied,
            "anonymous callers cannot be allowed to write; hand out presigned URLs"
        )),
        "authenticated-read" => Err(s3_error!(
            AccessDenied,
            "rights are for anyone or for named users; name the users in a bucket policy"
        )),
        "aws-exec-read" | "bucket-owner-read" | "log-delivery-write" => {
            Err(s3_error!(NotImplemented, "the ACL {acl} is not supported"))
        }
        _ => Err(s3_error!(InvalidArgument, "{acl:?} is not a canned ACL")),
    }
}

/// Checks the caller's right and the ACL before any data is stored. The metadata nodes check the right again at commit.
pub(super) async fn check_write_access(
    call: &RequestContext,
    (bucket, name): &ObjectLocation,
    acl: Option<&str>,
) -> S3Result {
    if !call.has_scope(bucket, Access::Write)
        && !call
            .client()
            .permits(bucket, name, Permission::Write)
            .await
            .s3()?
    {
        return Err(s3_error!(
            AccessDenied,
            "this request requires the scope {bucket}:write, or a right to write this name"
        ));
    }

    let Some(acl) = acl.filter(|acl| *acl != "bucket-owner-full-control") else {
        return Ok(());
    };
    // A private ACL is accepted even if the bucket policy makes the object public, and the policy
    // wins, as on Amazon S3. rclone sends a private ACL by default.
    match is_public_acl(acl)? {
        false if call.client().is_public(bucket.clone()).await.s3()? => Err(s3_error!(
            AccessDenied,
            "the bucket is public, so an object in it cannot be private; send public-read or no ACL"
        )),
        true if !call
            .gateway
            .sessions
            .anonymous
            .permits(bucket, name, Permission::Read)
            .await
            .s3()? =>
        {
            Err(s3_error!(
                AccessDenied,
                "public-read is accepted only in a public bucket or under a public prefix; see `wmall bucket rights`"
            ))
        }
        _ => Ok(()),
    }
}

/// Like [`check_write_access`], but also checks and returns the tags and the lock of the new object.
pub(super) async fn check_object_write_request(
    call: &RequestContext,
    to: &ObjectLocation,
    headers: &HeaderMap,
) -> S3Result<Properties> {
    check_write_access(call, to, header(headers, "x-amz-acl")).await?;
    let properties = properties::from_request(headers)?;

    if properties.lock != ObjectLock::default() {
        require_object_lock_enabled(call, &to.0).await?;
        if !call.has_scope(&to.0, Access::Write) {
            return Err(s3_error!(
                AccessDenied,
                "locking an object requires the scope {}:write",
                to.0
            ));
        }
        if properties
            .lock
            .retention
            .is_some_and(|retention| !retention.binds(wmall_runtime::clock::now_ms(), false))
        {
            return Err(s3_error!(
                InvalidArgument,
                "the retention must end in the future"
            ));
        }
    }

    Ok(properties)
}

pub(super) async fn require_object_lock_enabled(
    call: &RequestContext,
    bucket: &BucketName,
) -> S3Result {
    match call.client().versioning(bucket.clone()).await.s3()? {
        Versioning::Locking(_) => Ok(()),
        _ => Err(s3_error!(
            InvalidRequest,
            "the bucket has no Object Lock configuration"
        )),
    }
}

/// Returns whether a request asks to bypass governance retention, and the caller has the scope to
/// do so.
pub(super) fn bypasses_governance(
    call: &RequestContext,
    bucket: &BucketName,
    asked: Option<bool>,
) -> bool {
    asked == Some(true) && call.has_scope(bucket, Access::Admin)
}

/// Returns the headers of the response to a write.
pub(super) fn response_headers(
    file: FileId,
    version: &VersionOutcome,
    stored: &Attributes,
) -> HeaderMap {
    let mut headers = write_response_headers(file, stored);
    properties::add_version_headers(
        &mut headers,
        version.id.filter(|id| *id != VersionId::Null),
        version.expiry.as_ref(),
    );
    headers
}

/// Translates `If-Match` and `If-None-Match` into a condition that the commit checks atomically.
pub(super) async fn commit_condition(
    call: &RequestContext,
    (bucket, name): &ObjectLocation,
    headers: &HeaderMap,
) -> S3Result<Condition> {
    match (
        header(headers, "if-match"),
        header(headers, "if-none-match"),
    ) {
        (None, None) => Ok(Condition::None),
        (None, Some("*")) => Ok(Condition::Absent),
        (must_match, must_not_match) => {
            let object = match call.client().describe(bucket, name).await {
                Err(error) if error.code() == ErrorCode::NotFound && must_match.is_none() => {
                    return Ok(Condition::Absent);
                }
                found => found.s3()?,
            };

            let etag = etag_of(object.attributes.as_ref(), object.record.file);
            let current = HttpValidators {
                etag: &etag,
                modified_ms: 0,
            };
            let holds = must_match.is_none_or(|list| current.matches(list, false))
                && !must_not_match.is_some_and(|list| current.matches(list, true));
            holds
                .then_some(Condition::Match(object.record.file))
                .ok_or_else(|| s3_error!(PreconditionFailed, "the object's ETag is \"{etag}\""))
        }
    }
}

pub(super) fn put_options(place: &ObjectLocation, condition: Condition) -> PutOptions {
    PutOptions {
        object: Some(place.clone()),
        condition,
        ..PutOptions::default()
    }
}

/// Looks up the source of a copy, and checks its conditions.
pub(super) async fn look_up_copy_source(
    call: &RequestContext,
    source: &CopySource,
    headers: &HeaderMap,
) -> S3Result<(VersionRef, Object)> {
    let CopySource::Bucket {
        bucket,
        key,
        version_id,
    } = source
    else {
        return Err(s3_error!(
            NotImplemented,
            "the source of a copy must be BUCKET/KEY"
        ));
    };

    let from = version_ref(bucket, key, version_id.as_deref())?;
    let object = call.look_up_object(&from, true).await?;

    let validators = HttpValidators {
        etag: &etag_of(object.attributes.as_ref(), object.record.file),
        modified_ms: object.record.modified_ms,
    };
    match validators.evaluate(headers, "x-amz-copy-source-") {
        ConditionOutcome::Proceed => Ok((from, object)),
        _ => Err(s3_error!(
            PreconditionFailed,
            "a condition on the source does not hold"
        )),
    }
}

/// Commits a copy of a whole file as an object. Reuses its chunks where possible.
pub(super) async fn copy_file(
    call: &RequestContext,
    options: PutOptions,
    source: SourceFile,
    stored: &Attributes,
    properties: Properties,
) -> S3Result<(FileId, VersionOutcome)> {
    let size = source.file.size();
    let chunk = u64::from(source.file.chunk_size());
    call.reserve_memory((4 * size + (64 << 10)).min(WRITER_MEMORY_BYTES) + chunk.min(size))
        .await?;
    call.long_operation_started.notify_one();

    let mut shareable = source.file.manifest().filter(|_| source.keys.is_none());
    loop {
        let mut writer = call.client().writer(options.clone()).await.s3()?;
        let shared = match shareable {
            Some(manifest) => writer.share(manifest, source.pool, true).await.s3()?,
            None => 0,
        };

        let mut content = call.stream(source.clone(), shared..size, MemorySource::Reserved)?;
        while let Some(bytes) = content.next().await {
            writer.write(&bytes?).await.s3()?;
        }

        match writer
            .finish_version(Purpose::Object, stored.clone(), properties.clone())
            .await
        {
            // A chunk reused from the source has too few replicas or shards left for a commit, but may still be
            // readable. Retry by copying all bytes.
            Err(error) if shareable.is_some() && error.code() == ErrorCode::UploadFenced => {
                shareable = None
            }
            result => return result.map(|(summary, version)| (summary.id, version)).s3(),
        }
    }
}
