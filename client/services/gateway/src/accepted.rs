//! The query parameters and `x-amz-*` headers that each operation accepts.
//!
//! `s3s` routes a request with an unknown parameter by its method alone, so a new S3 operation would run as `PutObject`,
//! `DeleteObject` or `DeleteBucket`. `guard.rs` has already checked the values.

use http::{HeaderMap, Uri};
use s3s::{S3Result, s3_error};

use crate::guard::UNSUPPORTED_HEADERS;
use crate::query::Query;

/// A list of names separated by spaces. A trailing `*` matches any suffix. Headers are listed
/// without `x-amz-`.
type NameList = &'static str;

/// Headers that sign, frame or check a request, or that have no effect.
const COMMON_HEADERS: NameList = "api-version checksum-* content-sha256 date decoded-content-length request-payer \
                       sdk-checksum-algorithm security-token te trailer user-agent";
/// Headers of a new object. Some clients repeat them in other requests, where they have no effect.
const OBJECT_HEADERS: NameList = "acl meta-* storage-class tagging";
const LOCK_HEADERS: NameList =
    "object-lock-legal-hold object-lock-mode object-lock-retain-until-date";
const BYPASS_RETENTION_HEADER: NameList = "bypass-governance-retention";
const COPY_HEADERS: NameList = "copy-source copy-source-if-match copy-source-if-none-match copy-source-if-modified-since \
                     copy-source-if-unmodified-since metadata-directive object-annotation-directive \
                     tagging-directive";
const LISTING_PARAMETERS: NameList = "continuation-token delimiter encoding-type fetch-owner key-marker list-type marker max-keys \
                        max-uploads prefix start-after upload-id-marker uploads version-id-marker versions";
/// Standard HTTP headers that make a write partial or conditional. They are not implemented, so a
/// write that has one is rejected.
const UNSUPPORTED_WRITE_HEADERS: [&str; 2] = ["content-range", "if-unmodified-since"];

/// Returns the query parameters and headers that an S3 operation accepts in addition to those
/// common to all operations.
fn accepted_parameters_and_headers(operation: &str) -> (NameList, &'static [NameList]) {
    match operation {
        "CreateBucket" => ("", &["bucket-object-lock-enabled object-ownership"]),
        "ListBuckets" => ("bucket-region continuation-token max-buckets prefix", &[]),
        "GetBucketLocation" => ("location", &[]),
        "GetObject" => ("manifest partNumber proof response-* versionId", &[]),
        "PutObject" => ("", &[LOCK_HEADERS]),
        "CopyObject" => ("", &[COPY_HEADERS, LOCK_HEADERS]),
        "DeleteObject" => (
            "versionId",
            &[
                BYPASS_RETENTION_HEADER,
                "if-match-last-modified-time if-match-size",
            ],
        ),
        "DeleteObjects" => ("delete", &[BYPASS_RETENTION_HEADER]),
        "GetObjectAttributes" => (
            "attributes versionId",
            &["max-parts object-attributes part-number-marker"],
        ),
        "ListObjects" | "ListObjectsV2" | "ListObjectVersions" | "ListMultipartUploads" => {
            (LISTING_PARAMETERS, &["optional-object-attributes"])
        }
        // Clients that copy an object in parts also send the `CopyObject` headers when they start
        // the upload.
        "CreateMultipartUpload" => ("uploads", &[COPY_HEADERS, LOCK_HEADERS]),
        "UploadPart" => ("partNumber uploadId", &[]),
        "UploadPartCopy" => ("partNumber uploadId", &[COPY_HEADERS, "copy-source-range"]),
        "CompleteMultipartUpload" => ("uploadId", &["mp-object-size"]),
        "AbortMultipartUpload" => ("uploadId", &[]),
        "ListBucketAnalyticsConfigurations" => ("analytics", &[]),
        "ListBucketIntelligentTieringConfigurations" => ("intelligent-tiering", &[]),
        "ListBucketInventoryConfigurations" => ("inventory", &[]),
        "ListBucketMetricsConfigurations" => ("metrics", &[]),
        "ListParts" => ("encoding-type max-parts part-number-marker uploadId", &[]),
        _ => match ["Get", "Put", "Delete"]
            .iter()
            .find_map(|verb| operation.strip_prefix(verb))
            .unwrap_or_default()
        {
            "BucketAccelerateConfiguration" => ("accelerate", &[]),
            "BucketAcl" => ("acl", &[]),
            "BucketCors" => ("cors", &[]),
            "BucketLifecycle" | "BucketLifecycleConfiguration" => {
                ("lifecycle", &["transition-default-minimum-object-size"])
            }
            "BucketLogging" => ("logging", &[]),
            "BucketNotificationConfiguration" => ("notification", &[]),
            "BucketPolicy" => ("policy", &["confirm-remove-self-bucket-access"]),
            "BucketPolicyStatus" => ("policyStatus", &[]),
            "BucketRequestPayment" => ("requestPayment", &[]),
            "BucketTagging" => ("tagging", &[]),
            "BucketVersioning" => ("versioning", &[]),
            "ObjectAcl" => ("acl versionId", &[]),
            "ObjectLegalHold" => ("legal-hold versionId", &[]),
            "ObjectLockConfiguration" => ("object-lock", &["bucket-object-lock-token"]),
            "ObjectRetention" => ("retention versionId", &[BYPASS_RETENTION_HEADER]),
            "ObjectTagging" => ("tagging versionId", &[]),
            "PublicAccessBlock" => ("publicAccessBlock", &[]),
            _ => ("", &[]),
        },
    }
}

pub(crate) fn is_listed_in(names: NameList, name: &str) -> bool {
    names.split_whitespace().any(|known| {
        known
            .strip_suffix('*')
            .map_or(known == name, |prefix| name.starts_with(prefix))
    })
}

/// Rejects a request that has a query parameter or a header that `operation` does not accept.
pub(crate) fn check_parameters_and_headers(
    operation: &str,
    uri: &Uri,
    headers: &HeaderMap,
) -> S3Result {
    let (parameters, own_headers) = accepted_parameters_and_headers(operation);
    let is_read = operation.starts_with("Get") || parameters == LISTING_PARAMETERS;
    let unknown = |kind: &str, name: &str| {
        Err(s3_error!(
            NotImplemented,
            "this gateway does not support the {kind} {name:?} in {operation}; nothing was changed"
        ))
    };

    for (name, value) in &Query::parse(uri.query().unwrap_or_default()).0 {
        // Two kinds of unknown parameter are harmless. S3 ignores those that start with `x-`. In a
        // read, one with a value is also allowed, because S3 selects an operation by a parameter
        // without a value, such as `?acl`.
        if !(is_listed_in(parameters, name)
            || is_listed_in("x-* X-* content-md5 content-type", name)
            || is_read && !value.is_empty())
        {
            return unknown("parameter", name);
        }
    }

    for name in headers.keys().map(http::HeaderName::as_str) {
        let is_accepted = match name.strip_prefix("x-amz-") {
            // These headers belong to unsupported features. Accept them, because `guard.rs` has
            // already rejected every value except one that turns the feature off.
            Some(_)
                if UNSUPPORTED_HEADERS
                    .iter()
                    .any(|(prefix, _)| name.starts_with(prefix)) =>
            {
                true
            }
            Some(rest) if rest.starts_with("object-lock-") && headers[name].is_empty() => true,
            Some(rest) => own_headers
                .iter()
                .chain(&[COMMON_HEADERS, OBJECT_HEADERS])
                .any(|names| is_listed_in(names, rest)),
            None => is_read || !UNSUPPORTED_WRITE_HEADERS.contains(&name),
        };
        if !is_accepted {
            return unknown("header", name);
        }
    }

    Ok(())
}
