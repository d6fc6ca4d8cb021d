//! Operations on buckets.

use s3s::{S3Request, S3Response, S3Result, dto, s3_error};
use wmall_proto::pool::{Bucket, BucketRules};
use wmall_proto::sharing::Setting;
use wmall_proto::versions::Versioning;
use wmall_proto::{BucketName, ErrorCode};

use crate::attributes::system_time_from_ms;
use crate::context::{RequestContext, bucket_name};
use crate::error::IntoS3;

const DEFAULT_REGION: &str = "us-east-1";

pub(super) async fn create_bucket(
    call: &RequestContext,
    request: S3Request<dto::CreateBucketInput>,
) -> S3Result<S3Response<dto::CreateBucketOutput>> {
    let input = request.input;
    let region = &call.gateway.region;
    let is_public = input
        .acl
        .map_or(Ok(false), |acl| super::write::is_public_acl(acl.as_str()))?;
    let is_locking = input.object_lock_enabled_for_bucket == Some(true);

    let wanted = input
        .create_bucket_configuration
        .and_then(|configuration| configuration.location_constraint);
    if wanted.is_some_and(|wanted| !wanted.as_str().is_empty() && wanted.as_str() != region) {
        return Err(s3_error!(
            InvalidLocationConstraint,
            "this gateway's region is {region}"
        ));
    }

    let name = bucket_name(&input.bucket)?;
    // Check for an existing bucket first. Some tools send `CreateBucket` before each upload, even
    // with a key that may write to the bucket but not create it.
    let existing = call.client().is_public(name.clone()).await;
    if existing
        .as_ref()
        .is_err_and(|error| error.code() == ErrorCode::Denied)
    {
        return Err(s3_error!(
            BucketAlreadyExists,
            "the bucket exists, and the key has no access to it"
        ));
    } else if existing.is_err() {
        if !s3s::path::check_bucket_name(&input.bucket)
            || [".-", "-."].iter().any(|bad| input.bucket.contains(bad))
        {
            return Err(s3_error!(
                InvalidBucketName,
                "a new bucket's name must follow the rules of S3"
            ));
        }

        call.client()
            .create_bucket(name.clone(), None, BucketRules::default())
            .await
            .s3()?;
        if let Err(error) = configure_new_bucket(call, &name, is_public, is_locking).await {
            // Remove the half-configured bucket. Otherwise a retry would find that it exists, and
            // would never apply the settings.
            let _ = call.client().remove_bucket(name, false).await;
            return Err(error);
        }
    } else if region != DEFAULT_REGION || is_locking || is_public && !existing.s3()? {
        return Err(s3_error!(
            BucketAlreadyOwnedByYou,
            "the bucket already exists"
        ));
    }

    Ok(S3Response::new(dto::CreateBucketOutput {
        location: Some(format!("/{}", input.bucket)),
        bucket_arn: None,
    }))
}

async fn configure_new_bucket(
    call: &RequestContext,
    name: &BucketName,
    is_public: bool,
    is_locking: bool,
) -> S3Result {
    if is_locking {
        for step in [Versioning::Enabled, Versioning::Locking(None)] {
            call.client()
                .configure(name.clone(), Setting::Versioning(step))
                .await
                .s3()?;
        }
    }

    if is_public {
        call.client().set_public(name.clone(), true).await.s3()?;
    }
    Ok(())
}

pub(super) async fn delete_bucket(
    call: &RequestContext,
    request: S3Request<dto::DeleteBucketInput>,
) -> S3Result<S3Response<dto::DeleteBucketOutput>> {
    call.client()
        .remove_bucket(bucket_name(&request.input.bucket)?, true)
        .await
        .s3()?;
    Ok(S3Response::new(dto::DeleteBucketOutput {}))
}

pub(super) async fn head_bucket(
    call: &RequestContext,
    request: S3Request<dto::HeadBucketInput>,
) -> S3Result<S3Response<dto::HeadBucketOutput>> {
    call.client()
        .is_public(bucket_name(&request.input.bucket)?)
        .await
        .s3()?;
    Ok(S3Response::new(dto::HeadBucketOutput::default()))
}

pub(super) async fn get_bucket_location(
    call: &RequestContext,
    request: S3Request<dto::GetBucketLocationInput>,
) -> S3Result<S3Response<dto::GetBucketLocationOutput>> {
    call.client()
        .is_public(bucket_name(&request.input.bucket)?)
        .await
        .s3()?;
    let region = Some(call.gateway.region.clone()).filter(|region| region != DEFAULT_REGION);
    Ok(S3Response::new(dto::GetBucketLocationOutput {
        location_constraint: region.map(Into::into),
    }))
}

/// Returns the buckets on which the caller has a scope, sorted by name.
async fn visible_buckets(call: &RequestContext) -> S3Result<Vec<Bucket>> {
    let session = call
        .session
        .get()
        .ok_or_else(|| s3_error!(AccessDenied, "listing buckets needs an access key"))?;
    let named: Option<std::collections::BTreeSet<BucketName>> = session
        .grant
        .scopes
        .iter()
        .map(|scope| scope.bucket.clone())
        .collect();
    // A scope without a bucket covers all buckets.
    let Some(named) = named else {
        return call.client().buckets().await.s3();
    };

    let mut buckets = Vec::new();
    for name in named {
        match call.client().bucket(name).await {
            Err(error) if error.code() == ErrorCode::NotFound => {}
            found => buckets.push(found.s3()?),
        }
    }
    Ok(buckets)
}

pub(super) async fn list_buckets(
    call: &RequestContext,
    request: S3Request<dto::ListBucketsInput>,
) -> S3Result<S3Response<dto::ListBucketsOutput>> {
    let dto::ListBucketsInput {
        continuation_token: after,
        max_buckets,
        prefix,
        ..
    } = request.input;
    let limit = max_buckets.unwrap_or(10_000).clamp(1, 10_000) as usize;

    let mut buckets = visible_buckets(call).await?;
    buckets.retain(|b| {
        b.name
            .as_str()
            .starts_with(prefix.as_deref().unwrap_or_default())
            && Some(b.name.as_str()) > after.as_deref()
    });
    let continuation_token = (buckets.len() > limit).then(|| buckets[limit - 1].name.to_string());

    let entry = |bucket: Bucket| dto::Bucket {
        name: Some(bucket.name.to_string()),
        creation_date: Some(system_time_from_ms(bucket.created_ms).into()),
        bucket_region: None,
        bucket_arn: None,
    };
    Ok(S3Response::new(dto::ListBucketsOutput {
        buckets: Some(buckets.into_iter().take(limit).map(entry).collect()),
        continuation_token,
        owner: call.owner(),
        prefix,
    }))
}
