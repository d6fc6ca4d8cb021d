//! S3 operations on a bucket's CORS rules and tags. Also answers requests to read bucket settings
//! that the gateway does not support.

use s3s::xml::Serialize;
use s3s::{S3Request, dto};
use wmall_proto::sharing::{Document, Setting};

use super::reply::{Reply, apply_bucket_setting, check_bucket, read_bucket_document, reply};
use crate::context::RequestContext;
use crate::{cors, properties, xml};

const MAX_BUCKET_TAGS: usize = 50;

pub(super) async fn put_bucket_cors(
    call: &RequestContext,
    request: S3Request<dto::PutBucketCorsInput>,
) -> Reply<dto::PutBucketCorsOutput> {
    let rules = request.input.cors_configuration;
    cors::check_rules(&rules.cors_rules)?;
    apply_bucket_setting(
        call,
        &request.input.bucket,
        Setting::Cors(Some(xml::serialize_to_string(|out| rules.serialize(out))?)),
    )
    .await
}

pub(super) async fn get_bucket_cors(
    call: &RequestContext,
    request: S3Request<dto::GetBucketCorsInput>,
) -> Reply<dto::GetBucketCorsOutput> {
    let text = read_bucket_document(
        call,
        &request.input.bucket,
        Document::Cors,
        "NoSuchCORSConfiguration",
    )
    .await?;
    reply(dto::GetBucketCorsOutput {
        cors_rules: Some(xml::parse_document::<dto::CORSConfiguration>(&text)?.cors_rules),
    })
}

pub(super) async fn delete_bucket_cors(
    call: &RequestContext,
    request: S3Request<dto::DeleteBucketCorsInput>,
) -> Reply<dto::DeleteBucketCorsOutput> {
    apply_bucket_setting(call, &request.input.bucket, Setting::Cors(None)).await
}

pub(super) async fn put_bucket_tagging(
    call: &RequestContext,
    request: S3Request<dto::PutBucketTaggingInput>,
) -> Reply<dto::PutBucketTaggingOutput> {
    let tagging = request.input.tagging;
    properties::parse_tags(tagging.tag_set.clone(), MAX_BUCKET_TAGS)?;
    apply_bucket_setting(
        call,
        &request.input.bucket,
        Setting::Tags(Some(xml::serialize_to_string(|out| {
            tagging.serialize(out)
        })?)),
    )
    .await
}

pub(super) async fn get_bucket_tagging(
    call: &RequestContext,
    request: S3Request<dto::GetBucketTaggingInput>,
) -> Reply<dto::GetBucketTaggingOutput> {
    let text =
        read_bucket_document(call, &request.input.bucket, Document::Tags, "NoSuchTagSet").await?;
    reply(dto::GetBucketTaggingOutput {
        tag_set: xml::parse_document::<dto::Tagging>(&text)?.tag_set,
    })
}

pub(super) async fn delete_bucket_tagging(
    call: &RequestContext,
    request: S3Request<dto::DeleteBucketTaggingInput>,
) -> Reply<dto::DeleteBucketTaggingOutput> {
    apply_bucket_setting(call, &request.input.bucket, Setting::Tags(None)).await
}

pub(super) async fn get_bucket_request_payment(
    call: &RequestContext,
    request: S3Request<dto::GetBucketRequestPaymentInput>,
) -> Reply<dto::GetBucketRequestPaymentOutput> {
    check_bucket(call, &request.input.bucket).await?;
    reply(dto::GetBucketRequestPaymentOutput {
        payer: Some(dto::Payer::from_static("BucketOwner")),
    })
}

/// Returns the error code with which Amazon S3 answers this read if the feature is not configured.
pub(super) fn not_configured_code(operation: &str) -> Option<&'static str> {
    Some(match operation.strip_prefix("GetBucket")? {
        "Encryption" => "ServerSideEncryptionConfigurationNotFoundError",
        "OwnershipControls" => "OwnershipControlsNotFoundError",
        "Replication" => "ReplicationConfigurationNotFoundError",
        "Website" => "NoSuchWebsiteConfiguration",
        "AnalyticsConfiguration"
        | "IntelligentTieringConfiguration"
        | "InventoryConfiguration"
        | "MetricsConfiguration" => "NoSuchConfiguration",
        _ => return None,
    })
}
