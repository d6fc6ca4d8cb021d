//! Translates the cluster's errors into S3 errors.

use http::StatusCode;
use s3s::{S3Error, S3ErrorCode as S3, S3Result};
use wmall_client_store::ClientError;
use wmall_proto::ErrorCode;
use wmall_proto::marks::Mark;
use wmall_proto::versions::{VersionId, VersionRef};

/// Builds an error with a code that `s3s` does not define.
pub(crate) fn custom_s3_error(code: &'static str, status: StatusCode, message: String) -> S3Error {
    let mut error = S3Error::with_message(S3::Custom(code.into()), message);
    error.set_status_code(status);
    error
}

/// Builds the error for reading a setting that does not exist.
pub(crate) fn not_configured(code: &'static str) -> S3Error {
    custom_s3_error(
        code,
        StatusCode::NOT_FOUND,
        "the setting is not configured".into(),
    )
}

pub(crate) fn with_headers(mut error: S3Error, lines: &[(&'static str, &str)]) -> S3Error {
    let lines = lines.iter().chain(&[("content-type", "application/xml")]);
    error.set_headers(
        lines
            .filter_map(|(name, value)| {
                Some((http::HeaderName::from_static(name), value.parse().ok()?))
            })
            .collect(),
    );
    error
}

pub(crate) fn replace_code(mut error: S3Error, from: S3, to: S3) -> S3Error {
    if *error.code() == from {
        error.set_code(to);
    }
    error
}

/// Refines `NoSuchKey`: it becomes `NoSuchVersion` if a version was requested, and otherwise gets
/// the header `x-amz-delete-marker: false`.
pub(crate) fn refine_not_found(error: S3Error, wanted: &VersionRef) -> S3Error {
    match wanted.version {
        None if *error.code() == S3::NoSuchKey => {
            with_headers(error, &[("x-amz-delete-marker", "false")])
        }
        _ => replace_code(error, S3::NoSuchKey, S3::NoSuchVersion),
    }
}

pub(crate) fn delete_marker_error(wanted: &VersionRef, id: VersionId) -> S3Error {
    let code = if wanted.version.is_some() {
        S3::MethodNotAllowed
    } else {
        S3::NoSuchKey
    };
    with_headers(
        S3Error::with_message(code, format!("{wanted} is a delete marker")),
        &[
            ("x-amz-delete-marker", "true"),
            ("x-amz-version-id", &id.to_string()),
        ],
    )
}

pub(crate) fn sha256_mismatch() -> S3Error {
    let message = "the body does not match x-amz-content-sha256";
    custom_s3_error(
        "XAmzContentSHA256Mismatch",
        StatusCode::BAD_REQUEST,
        message.into(),
    )
}

/// Builds the error for a gateway whose certificate is revoked or expired. The error is retryable,
/// because another gateway may serve the caller.
pub(crate) fn gateway_certificate_rejected_error() -> S3Error {
    S3Error::with_message(
        S3::SlowDown,
        "the storage cluster does not accept this gateway's certificate",
    )
}

pub(crate) fn s3_error_from_client_error(error: &ClientError) -> S3Error {
    let reason = match error {
        ClientError::Cluster(error) => error.reason.clone(),
        other => other.to_string(),
    };

    let code = match error.code() {
        ErrorCode::NotFound if Mark::NO_BUCKET.is_on(&reason) => S3::NoSuchBucket,
        ErrorCode::NotFound if Mark::NO_UPLOAD.is_on(&reason) => S3::NoSuchUpload,
        ErrorCode::NotFound => S3::NoSuchKey,
        ErrorCode::Locked => S3::AccessDenied,
        // The cluster's error text names the metadata nodes, which the caller must not see, so send
        // a generic message.
        ErrorCode::Denied => {
            let message = "the access key lacks the scope or right for this request, or the caller has no key and the object is not public, \
                 or the bucket is sealed and this gateway is not among its readers";
            return S3Error::with_message(S3::AccessDenied, message);
        }
        ErrorCode::QuotaExceeded => {
            return custom_s3_error("QuotaExceeded", StatusCode::FORBIDDEN, reason);
        }
        ErrorCode::ClusterFull | ErrorCode::DiskFull => {
            return custom_s3_error(
                "InsufficientStorage",
                StatusCode::INSUFFICIENT_STORAGE,
                reason,
            );
        }
        ErrorCode::PreconditionFailed => S3::PreconditionFailed,
        ErrorCode::AlreadyExists => S3::BucketAlreadyExists,
        ErrorCode::NotEmpty => S3::BucketNotEmpty,
        ErrorCode::BadRequest | ErrorCode::OutOfBounds | ErrorCode::Unsafe => S3::InvalidArgument,
        ErrorCode::Unsupported => S3::NotImplemented,
        // These reasons name nodes and addresses, which the caller must not see.
        code => {
            tracing::warn!(name: "a_gateway_request_failed", %error, "a request failed in the cluster");
            let is_bug = matches!(code, ErrorCode::Internal | ErrorCode::Corrupt);
            let message =
                format!("the storage cluster cannot serve the request ({code}); try again later");
            return S3Error::with_message(
                if is_bug {
                    S3::InternalError
                } else {
                    S3::SlowDown
                },
                message,
            );
        }
    };

    S3Error::with_message(code, reason)
}

pub(crate) fn code_in_error_xml(xml: &str) -> Option<&str> {
    let (_, rest) = xml.split_once("<Code>")?;
    rest.split('<').next()
}

/// Adds the region and the request id to the XML of an error, and a message where `s3s` gives none.
pub(crate) fn annotate_error_xml(xml: &str, request_id: &str, region: &str) -> String {
    const DEFAULT_MESSAGES_BY_ERROR_CODE: [(&str, &str); 4] = [
        (
            "SignatureDoesNotMatch",
            "check the secret key, and that no proxy changes the Host header or the path",
        ),
        (
            "InvalidBucketName",
            "a bucket name has up to 63 lower-case letters, digits, hyphens and dots",
        ),
        ("KeyTooLongError", "an object name has at most 1024 bytes"),
        (
            "MalformedXML",
            "the body is not the XML that this operation takes",
        ),
    ];

    let known = DEFAULT_MESSAGES_BY_ERROR_CODE
        .iter()
        .find(|(code, _)| code_in_error_xml(xml) == Some(code) && !xml.contains("<Message>"));
    let message = known
        .map(|(_, message)| format!("<Message>{message}</Message>"))
        .unwrap_or_default();
    xml.replace(
        "</Error>",
        &format!("{message}<Region>{region}</Region><RequestId>{request_id}</RequestId></Error>"),
    )
}

/// Adds `.s3()` to the results of the SDK.
pub(crate) trait IntoS3<T> {
    fn s3(self) -> S3Result<T>;
}

impl<T> IntoS3<T> for Result<T, ClientError> {
    fn s3(self) -> S3Result<T> {
        self.map_err(|error| s3_error_from_client_error(&error))
    }
}
