//! The S3 operations other than downloads, and the hooks through which `s3s` finds keys and admits requests.

mod access;
mod assembly;
mod buckets;
mod completion;
mod deletion;
pub(crate) mod form;
mod hashing;
mod intake;
mod lifecycle;
mod listing;
mod multipart;
mod objects;
mod part_intake;
mod policy;
mod reply;
mod settings;
mod upload;
mod versions;
mod write;

use std::sync::Arc;

use s3s::access::{S3Access, S3AccessContext};
use s3s::auth::{S3Auth, SecretKey};
use s3s::{S3, S3Request, S3Response, S3Result, dto, s3_error};

use crate::conditions::header;
use crate::context::{Gateway, RequestContext};

pub(crate) const MAX_XML_BYTES: u64 = 2 << 20;
/// Memory for one page of a listing, in bytes.
pub(crate) const LISTING_PAGE_MEMORY_BYTES: u64 = 2 << 20;

/// Looks up the secret of an access key for `s3s`.
pub(crate) struct SecretLookup(pub(crate) Arc<Gateway>);

#[async_trait::async_trait]
impl S3Auth for SecretLookup {
    async fn get_secret_key(&self, key: &str) -> S3Result<SecretKey> {
        Ok(self.0.sessions.get(key).await?.secret.clone().into())
    }
}

pub(crate) struct Operations;

/// Implements each operation by calling the function of the same name in a module, and lists the
/// operations in `SUPPORTED`. The operations after `empty:` read a feature that the gateway lacks,
/// and return an empty configuration.
macro_rules! operations {
    (
        $($name:literal: $module:ident::$function:ident($input:ident) -> $output:ident;)*
        empty: $($absent:literal: $getter:ident($asked:ident) -> $nothing:ident;)*
    ) => {
        const SUPPORTED: &[&str] = &[$($name,)* $($absent),*];

        #[async_trait::async_trait]
        impl S3 for Operations {
            $(async fn $function(&self, request: S3Request<dto::$input>) -> S3Result<S3Response<dto::$output>> {
                let call = RequestContext::from_extensions(&request.extensions)?;
                $module::$function(&call, request).await
            })*

            $(async fn $getter(&self, request: S3Request<dto::$asked>) -> S3Result<S3Response<dto::$nothing>> {
                let call = RequestContext::from_extensions(&request.extensions)?;
                reply::check_bucket(&call, &request.input.bucket).await?;
                reply::reply(Default::default())
            })*
        }
    };
}

operations! {
    "CreateBucket": buckets::create_bucket(CreateBucketInput) -> CreateBucketOutput;
    "DeleteBucket": buckets::delete_bucket(DeleteBucketInput) -> DeleteBucketOutput;
    "HeadBucket": buckets::head_bucket(HeadBucketInput) -> HeadBucketOutput;
    "ListBuckets": buckets::list_buckets(ListBucketsInput) -> ListBucketsOutput;
    "GetBucketLocation": buckets::get_bucket_location(GetBucketLocationInput) -> GetBucketLocationOutput;
    "PutObject": objects::put_object(PutObjectInput) -> PutObjectOutput;
    "CopyObject": objects::copy_object(CopyObjectInput) -> CopyObjectOutput;
    "ListObjects": listing::list_objects(ListObjectsInput) -> ListObjectsOutput;
    "ListObjectsV2": listing::list_objects_v2(ListObjectsV2Input) -> ListObjectsV2Output;
    "ListObjectVersions": listing::list_object_versions(ListObjectVersionsInput) -> ListObjectVersionsOutput;
    "ListMultipartUploads": listing::list_multipart_uploads(ListMultipartUploadsInput) -> ListMultipartUploadsOutput;
    "CreateMultipartUpload": multipart::create_multipart_upload(CreateMultipartUploadInput) -> CreateMultipartUploadOutput;
    "UploadPart": multipart::upload_part(UploadPartInput) -> UploadPartOutput;
    "UploadPartCopy": multipart::upload_part_copy(UploadPartCopyInput) -> UploadPartCopyOutput;
    "CompleteMultipartUpload": completion::complete_multipart_upload(CompleteMultipartUploadInput) -> CompleteMultipartUploadOutput;
    "AbortMultipartUpload": multipart::abort_multipart_upload(AbortMultipartUploadInput) -> AbortMultipartUploadOutput;
    "ListParts": multipart::list_parts(ListPartsInput) -> ListPartsOutput;
    "PutBucketCors": settings::put_bucket_cors(PutBucketCorsInput) -> PutBucketCorsOutput;
    "GetBucketCors": settings::get_bucket_cors(GetBucketCorsInput) -> GetBucketCorsOutput;
    "DeleteBucketCors": settings::delete_bucket_cors(DeleteBucketCorsInput) -> DeleteBucketCorsOutput;
    "PutBucketTagging": settings::put_bucket_tagging(PutBucketTaggingInput) -> PutBucketTaggingOutput;
    "GetBucketTagging": settings::get_bucket_tagging(GetBucketTaggingInput) -> GetBucketTaggingOutput;
    "DeleteBucketTagging": settings::delete_bucket_tagging(DeleteBucketTaggingInput) -> DeleteBucketTaggingOutput;
    "GetBucketRequestPayment": settings::get_bucket_request_payment(GetBucketRequestPaymentInput) -> GetBucketRequestPaymentOutput;
    "PutBucketVersioning": versions::put_bucket_versioning(PutBucketVersioningInput) -> PutBucketVersioningOutput;
    "GetBucketVersioning": versions::get_bucket_versioning(GetBucketVersioningInput) -> GetBucketVersioningOutput;
    "PutObjectLockConfiguration": versions::put_object_lock_configuration(PutObjectLockConfigurationInput) -> PutObjectLockConfigurationOutput;
    "GetObjectLockConfiguration": versions::get_object_lock_configuration(GetObjectLockConfigurationInput) -> GetObjectLockConfigurationOutput;
    "PutObjectRetention": versions::put_object_retention(PutObjectRetentionInput) -> PutObjectRetentionOutput;
    "GetObjectRetention": versions::get_object_retention(GetObjectRetentionInput) -> GetObjectRetentionOutput;
    "PutObjectLegalHold": versions::put_object_legal_hold(PutObjectLegalHoldInput) -> PutObjectLegalHoldOutput;
    "GetObjectLegalHold": versions::get_object_legal_hold(GetObjectLegalHoldInput) -> GetObjectLegalHoldOutput;
    "PutObjectTagging": versions::put_object_tagging(PutObjectTaggingInput) -> PutObjectTaggingOutput;
    "DeleteObjectTagging": versions::delete_object_tagging(DeleteObjectTaggingInput) -> DeleteObjectTaggingOutput;
    "GetObjectTagging": versions::get_object_tagging(GetObjectTaggingInput) -> GetObjectTaggingOutput;
    "GetObjectAttributes": versions::get_object_attributes(GetObjectAttributesInput) -> GetObjectAttributesOutput;
    "PutBucketLifecycleConfiguration": lifecycle::put_bucket_lifecycle_configuration(PutBucketLifecycleConfigurationInput) -> PutBucketLifecycleConfigurationOutput;
    "GetBucketLifecycleConfiguration": lifecycle::get_bucket_lifecycle_configuration(GetBucketLifecycleConfigurationInput) -> GetBucketLifecycleConfigurationOutput;
    "DeleteBucketLifecycle": lifecycle::delete_bucket_lifecycle(DeleteBucketLifecycleInput) -> DeleteBucketLifecycleOutput;
    "PutBucketPolicy": access::put_bucket_policy(PutBucketPolicyInput) -> PutBucketPolicyOutput;
    "GetBucketPolicy": access::get_bucket_policy(GetBucketPolicyInput) -> GetBucketPolicyOutput;
    "DeleteBucketPolicy": access::delete_bucket_policy(DeleteBucketPolicyInput) -> DeleteBucketPolicyOutput;
    "GetBucketPolicyStatus": access::get_bucket_policy_status(GetBucketPolicyStatusInput) -> GetBucketPolicyStatusOutput;
    "PutPublicAccessBlock": access::put_public_access_block(PutPublicAccessBlockInput) -> PutPublicAccessBlockOutput;
    "GetPublicAccessBlock": access::get_public_access_block(GetPublicAccessBlockInput) -> GetPublicAccessBlockOutput;
    "DeletePublicAccessBlock": access::delete_public_access_block(DeletePublicAccessBlockInput) -> DeletePublicAccessBlockOutput;
    "GetBucketAcl": access::get_bucket_acl(GetBucketAclInput) -> GetBucketAclOutput;
    "PutBucketAcl": access::put_bucket_acl(PutBucketAclInput) -> PutBucketAclOutput;
    "GetObjectAcl": access::get_object_acl(GetObjectAclInput) -> GetObjectAclOutput;
    "PutObjectAcl": access::put_object_acl(PutObjectAclInput) -> PutObjectAclOutput;
    "DeleteObject": deletion::delete_object(DeleteObjectInput) -> DeleteObjectOutput;
    "DeleteObjects": deletion::delete_objects(DeleteObjectsInput) -> DeleteObjectsOutput;
    empty:
    "GetBucketAccelerateConfiguration": get_bucket_accelerate_configuration(GetBucketAccelerateConfigurationInput)
        -> GetBucketAccelerateConfigurationOutput;
    "GetBucketLogging": get_bucket_logging(GetBucketLoggingInput)
        -> GetBucketLoggingOutput;
    "GetBucketNotificationConfiguration": get_bucket_notification_configuration(GetBucketNotificationConfigurationInput)
        -> GetBucketNotificationConfigurationOutput;
    "ListBucketAnalyticsConfigurations": list_bucket_analytics_configurations(ListBucketAnalyticsConfigurationsInput)
        -> ListBucketAnalyticsConfigurationsOutput;
    "ListBucketIntelligentTieringConfigurations": list_bucket_intelligent_tiering_configurations(ListBucketIntelligentTieringConfigurationsInput)
        -> ListBucketIntelligentTieringConfigurationsOutput;
    "ListBucketInventoryConfigurations": list_bucket_inventory_configurations(ListBucketInventoryConfigurationsInput)
        -> ListBucketInventoryConfigurationsOutput;
    "ListBucketMetricsConfigurations": list_bucket_metrics_configurations(ListBucketMetricsConfigurationsInput)
        -> ListBucketMetricsConfigurationsOutput;
}

#[async_trait::async_trait]
impl S3Access for Operations {
    /// Runs after the signature is verified, and before an XML body is read.
    async fn check(&self, context: &mut S3AccessContext<'_>) -> S3Result {
        let call = RequestContext::from_extensions(context.extensions_mut())?;
        let operation = context.s3_op().name();
        call.operation.get_or_init(|| operation.into());
        call.identify_and_admit_caller(context.credentials())
            .await?;

        let bucket = context.s3_path().get_bucket_name().unwrap_or_default();
        if call.session.get().is_none()
            && !operation.starts_with("List")
            && !matches!(operation, "HeadBucket" | "GetBucketLocation")
        {
            if operation != "CreateBucket" {
                reply::check_bucket(&call, bucket).await?;
            }
            return Err(s3_error!(
                AccessDenied,
                "anonymous callers can only download and list what is public"
            ));
        }

        if let Some(code) = settings::not_configured_code(operation) {
            return reply::check_bucket(&call, bucket)
                .await
                .and(Err(crate::error::not_configured(code)));
        }
        if !SUPPORTED.contains(&operation) {
            return Err(s3_error!(
                NotImplemented,
                "this gateway does not support {operation}"
            ));
        }

        call.check_unambiguous(operation, context.uri(), context.headers())
            .await?;

        if operation.starts_with("List") {
            call.reserve_memory(LISTING_PAGE_MEMORY_BYTES).await?;
        } else if matches!(
            operation,
            "CreateBucket" | "DeleteObjects" | "CompleteMultipartUpload"
        ) || operation.starts_with("Put") && operation != "PutObject"
        {
            let length =
                header(context.headers(), "content-length").and_then(|length| length.parse().ok());
            if length.is_some_and(|length| length > MAX_XML_BYTES)
                || crate::aws_chunked::is_chunked(context.headers())
            {
                return Err(s3_error!(
                    MaxMessageLengthExceeded,
                    "an XML body is limited to {MAX_XML_BYTES} bytes, without aws-chunked"
                ));
            }
            call.reserve_memory(4 * length.unwrap_or(MAX_XML_BYTES))
                .await?;
        }

        Ok(())
    }
}
