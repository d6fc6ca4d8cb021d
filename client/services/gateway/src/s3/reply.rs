//! The return type of the S3 operation handlers, and helpers for the handlers that read or change
//! bucket settings.

use s3s::{S3Response, S3Result};
use wmall_proto::sharing::{Document, Setting};

use crate::context::{RequestContext, bucket_name};
use crate::error::{IntoS3, not_configured};

pub(super) type Reply<T> = S3Result<S3Response<T>>;

pub(super) fn reply<T>(output: T) -> Reply<T> {
    Ok(S3Response::new(output))
}

pub(super) async fn apply_bucket_setting<T: Default>(
    call: &RequestContext,
    bucket: &str,
    setting: Setting,
) -> Reply<T> {
    let bucket = bucket_name(bucket)?;
    call.client()
        .configure(bucket.clone(), setting)
        .await
        .s3()?;
    call.gateway.cors.invalidate(&bucket);
    reply(T::default())
}

/// Fails unless the bucket exists and the caller may use it. Returns whether it is public.
pub(super) async fn check_bucket(call: &RequestContext, bucket: &str) -> S3Result<bool> {
    call.client().is_public(bucket_name(bucket)?).await.s3()
}

/// Reads the stored text of a bucket setting, such as its CORS rules. Fails with the S3 error code
/// `missing` if the bucket has none.
pub(super) async fn read_bucket_document(
    call: &RequestContext,
    bucket: &str,
    kind: Document,
    missing: &'static str,
) -> S3Result<String> {
    check_bucket(call, bucket).await?;
    call.client()
        .document(bucket_name(bucket)?, kind)
        .await
        .s3()?
        .ok_or_else(|| not_configured(missing))
}
