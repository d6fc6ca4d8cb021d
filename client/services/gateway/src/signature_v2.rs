//! Verifies Signature V2, with which boto3 and aws-cli 1 presign by default.
//!
//! V2 signs only some query parameters, so a request is rejected if it has an unsigned parameter
//! that could change its meaning. The V2 verifier of `s3s` is not used, because it checks neither
//! this nor the date.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_lc_rs::hmac;
use data_encoding::BASE64;
use http::request::Parts;
use s3s::{S3Result, s3_error};

use crate::accepted::is_listed_in;
use crate::conditions::header;
use crate::context::RequestContext;
use crate::presign::MAX_PRESIGNED;
use crate::query::Query;

const MAX_CLOCK_SKEW: Duration = Duration::from_secs(900);
const CREDENTIAL_PARAMETERS: [&str; 3] = ["AWSAccessKeyId", "Expires", "Signature"];
const SIGNED_PARAMETERS: &str = "accelerate acl analytics cors delete inventory lifecycle location logging metrics notification object-lock \
                      partNumber policy replication requestPayment response-* restore tagging torrent uploadId uploads \
                      versionId versioning versions website";
/// Query parameters that are allowed although they are not in the signed query. They carry the
/// signature itself, control a listing, or are copied into headers that are signed.
const ALLOWED_UNSIGNED_PARAMETERS: &str = "AWSAccessKeyId Expires Signature content-md5 content-type continuation-token delimiter encoding-type \
                        fetch-owner key-marker list-type marker max-* part-number-marker prefix start-after upload-id-marker \
                        version-id-marker x-amz-*";

pub(crate) fn is_valid_signature(secret: &str, message: &[u8], signature: &str) -> bool {
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret.as_bytes());
    BASE64
        .decode(signature.as_bytes())
        .is_ok_and(|tag| hmac::verify(&key, message, &tag).is_ok())
}

struct ClaimedSignature<'a> {
    key: &'a str,
    signature: &'a str,
    /// The request's date, or a presigned URL's expiry time, exactly as it appears in the string to
    /// sign.
    time: &'a str,
}

/// Extracts the signature from the query or the `Authorization` header, and checks its expiry or
/// date.
fn parse_signature<'a>(head: &'a Parts, query: &'a Query) -> S3Result<ClaimedSignature<'a>> {
    let now = SystemTime::now();
    let in_header = header(&head.headers, "authorization")
        .map(|value| value.strip_prefix("AWS ")?.rsplit_once(':'));
    match (in_header, CREDENTIAL_PARAMETERS.map(|name| query.get(name))) {
        (None, [Some(key), Some(time), Some(signature)]) => {
            let expires = time
                .parse()
                .ok()
                .and_then(|seconds| UNIX_EPOCH.checked_add(Duration::from_secs(seconds)));
            if !expires.is_some_and(|at| now < at && at <= now + MAX_PRESIGNED + MAX_CLOCK_SKEW) {
                return Err(s3_error!(
                    AccessDenied,
                    "the URL has expired, or is valid for more than seven days"
                ));
            }

            Ok(ClaimedSignature {
                key,
                signature,
                time,
            })
        }
        (Some(Some((key, signature))), [None, None, None]) => {
            let is_amz = head.headers.contains_key("x-amz-date");
            let date = header(&head.headers, if is_amz { "x-amz-date" } else { "date" })
                .unwrap_or_default();
            let sent =
                time::OffsetDateTime::parse(date, &time::format_description::well_known::Rfc2822)
                    .ok()
                    .filter(|at| at.unix_timestamp() >= 0);
            let sent = sent.ok_or_else(|| {
                s3_error!(AccessDenied, "the request has no valid Date or x-amz-date")
            })?;
            if (sent - now).unsigned_abs() > MAX_CLOCK_SKEW {
                return Err(s3_error!(
                    RequestTimeTooSkewed,
                    "the request's date is more than 15 minutes off"
                ));
            }

            Ok(ClaimedSignature {
                key,
                signature,
                time: if is_amz { "" } else { date },
            })
        }
        _ => Err(s3_error!(
            InvalidArgument,
            "a request must have exactly one complete signature"
        )),
    }
}

/// Returns the signed parameters in canonical form, which is the last part of the string to sign.
fn signed_query(query: &Query) -> S3Result<String> {
    let mut signed = BTreeMap::new();
    for (name, value) in query
        .0
        .iter()
        .filter(|(name, _)| !is_listed_in(ALLOWED_UNSIGNED_PARAMETERS, name))
    {
        let pair = if value.is_empty() {
            name.clone()
        } else {
            format!("{name}={value}")
        };

        // Reject a value that embeds a signed parameter: it would give the same string to sign as
        // two separate parameters.
        let hides_another = pair.split('&').skip(1).any(|rest| {
            is_listed_in(
                SIGNED_PARAMETERS,
                rest.split('=').next().unwrap_or_default(),
            )
        });
        if !is_listed_in(SIGNED_PARAMETERS, name)
            || name.contains('=')
            || hides_another
            || signed.insert(name, pair).is_some()
        {
            return Err(s3_error!(
                InvalidRequest,
                "Signature V2 does not cover the parameter {name:?}; use Signature V4"
            ));
        }
    }

    Ok(signed
        .values()
        .enumerate()
        .map(|(at, pair)| format!("{}{pair}", if at == 0 { '?' } else { '&' }))
        .collect())
}

/// Verifies the signature, records the caller's session, and removes the signature from the
/// request.
pub(crate) async fn verify(call: &RequestContext, head: &mut Parts, query: &Query) -> S3Result {
    let ClaimedSignature {
        key,
        signature,
        time,
    } = parse_signature(head, query)?;
    if header(&head.headers, "x-amz-content-sha256")
        .is_some_and(|value| value != "UNSIGNED-PAYLOAD")
    {
        return Err(s3_error!(
            InvalidRequest,
            "x-amz-content-sha256 needs Signature V4"
        ));
    }

    let value = |name: &str| {
        Vec::from_iter(
            head.headers
                .get_all(name)
                .iter()
                .map(|value| value.as_bytes().trim_ascii()),
        )
        .join(&b',')
    };
    let mut lines = vec![
        head.method.as_str().into(),
        value("content-md5"),
        value("content-type"),
        time.into(),
    ];
    let names = BTreeSet::from_iter(
        head.headers
            .keys()
            .map(|name| name.as_str())
            .filter(|name| name.starts_with("x-amz-")),
    );
    lines.extend(
        names
            .into_iter()
            .map(|name| [name.as_bytes(), b":", &value(name)].concat()),
    );

    let bucket =
        header(&head.headers, "host").and_then(|host| call.gateway.hosts.bucket_in_host(host));
    let path = bucket
        .map(|bucket| format!("/{bucket}"))
        .unwrap_or_default()
        + head.uri.path();
    let parameters = signed_query(query)?;

    let session = call.gateway.sessions.get(key).await?;
    let is_valid_with_suffix = |end: &str| {
        is_valid_signature(
            &session.secret,
            &[
                lines.join(&b'\n'),
                format!("\n{path}{end}{parameters}").into(),
            ]
            .concat(),
            signature,
        )
    };
    // botocore signs a bucket's path with a final slash that it does not send.
    if !(is_valid_with_suffix("") || path.matches('/').count() == 1 && is_valid_with_suffix("/")) {
        return Err(s3_error!(
            SignatureDoesNotMatch,
            "check the secret key; a URL with Signature V2 also signs Content-Type, so presign with the type that is sent, or with Signature V4"
        ));
    }

    let _ = call.session.set(session);
    head.headers.remove("authorization");
    let rest = query
        .0
        .iter()
        .filter(|(name, _)| !CREDENTIAL_PARAMETERS.contains(&name.as_str()));
    let rest = Vec::from_iter(rest.map(|(name, value)| {
        [name, value]
            .map(|text| crate::presign::encode_component(text))
            .join("=")
    }));
    let separator = if rest.is_empty() { "" } else { "?" };
    head.uri = format!("{}{separator}{}", head.uri.path(), rest.join("&"))
        .parse()
        .map_err(|_| s3_error!(InvalidURI))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operation_parameter_is_signed_or_rejected() {
        let signed = |query| signed_query(&Query::parse(query)).ok();
        assert_eq!(
            signed("uploadId=u&prefix=a&partNumber=1&acl").unwrap(),
            "?acl&partNumber=1&uploadId=u"
        );
        for query in [
            "legal-hold",
            "retention",
            "manifest",
            "tagging&tagging",
            "response-expires=0%26versionId=1",
        ] {
            assert_eq!(signed(query), None, "{query}");
        }
    }
}
