//! The S3 operations other than downloads, and the hooks through which `s3s` finds keys and admits requests.

mod buckets;
mod completion;
mod listing;
mod multipart;
mod objects;
mod write;

use std::sync::Arc;

use s3s::access::{S3Access, S3AccessContext};
use s3s::auth::{S3Auth, SecretKey};
use s3s::{S3, S3Request, S3Response, S3Result, dto, s3_error};

use crate::conditions::header;
use crate::context::{Call, Gateway};

pub(crate) const MAX_XML_BYTES: u64 = 2 << 20;
/// Memory for one page of a listing, in bytes.
pub(crate) const LISTING_BYTES: u64 = 2 << 20;

pub(crate) struct Keys(pub(crate) Arc<Gateway>);

#[async_trait::async_trait]
impl S3Auth for Keys {
    async fn get_secret_key(&self, key: &str) -> S3Result<SecretKey> {
        Ok(self.0.sessions.get(key).await?.secret.clone().into())
    }
}

pub(crate) struct Operations;

/// Implements each operation by the function of the same name in a module, and lists their names in `SUPPORTED`.
macro_rules! operations {
    ($($name:literal: $module:ident::$function:ident($input:ident) -> $output:ident;)*) => {
        const SUPPORTED: &[&str] = &[$($name),*];

        #[async_trait::async_trait]
        impl S3 for Operations {
            $(async fn $function(&self, request: S3Request<dto::$input>) -> S3Result<S3Response<dto::$output>> {
                let call = Call::of(&request.extensions)?;
                $module::$function(&call, request).await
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
    "DeleteObject": objects::delete_object(DeleteObjectInput) -> DeleteObjectOutput;
    "DeleteObjects": objects::delete_objects(DeleteObjectsInput) -> DeleteObjectsOutput;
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
}

#[async_trait::async_trait]
impl S3Access for Operations {
    /// Runs after the signature is verified, and before an XML body is read.
    async fn check(&self, context: &mut S3AccessContext<'_>) -> S3Result {
        let (call, operation) = (Call::of(context.extensions_mut())?, context.s3_op().name());
        call.sign_in(context.credentials()).await?;
        if !SUPPORTED.contains(&operation) {
            return Err(s3_error!(
                NotImplemented,
                "this gateway does not support {operation}; it has no versioning, Object Lock, tags, ACLs, policies or server-side encryption"
            ));
        }
        call.check_understood(operation, context.uri(), context.headers()).await?;
        if operation.starts_with("List") {
            call.reserve(LISTING_BYTES).await?;
        } else if matches!(operation, "CreateBucket" | "DeleteObjects" | "CompleteMultipartUpload") {
            let length = header(context.headers(), "content-length").and_then(|length| length.parse().ok());
            if length.is_some_and(|length| length > MAX_XML_BYTES)
                || crate::aws_chunked::is_chunked(context.headers())
            {
                return Err(s3_error!(
                    MaxMessageLengthExceeded,
                    "an XML body is limited to {MAX_XML_BYTES} bytes, without aws-chunked"
                ));
            }
            call.reserve(4 * length.unwrap_or(MAX_XML_BYTES)).await?;
        }
        Ok(())
    }
}
