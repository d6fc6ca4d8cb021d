//! Rejects requests before `s3s` sees them. `s3s` itself knows no exception for a request that asks for the region,
//! takes no headers from the query, and ignores the headers of features that are not implemented.

use http::HeaderMap;
use s3s::{S3Result, s3_error};

use crate::attributes::append_header;
use crate::conditions::header;
use crate::digests::{self, CHECKSUM_PREFIX};
use crate::presign::MAX_PRESIGNED;
use crate::query::Query;

/// Maximum size of all request headers, in bytes.
const MAX_HEADER_BYTES: usize = 32 << 10;
const V4_AUTHORIZATION_PREFIX: &str = "AWS4-HMAC-SHA256 ";
/// The `x-amz-*` query parameters that belong to the signature, or do not affect what is stored.
const NON_HEADER_PARAMETERS: [&str; 11] = [
    "algorithm",
    "content-sha256",
    "credential",
    "date",
    "expires",
    "request-payer",
    "sdk-checksum-algorithm",
    "security-token",
    "signature",
    "signedheaders",
    "user-agent",
];
/// Prefixes of the headers that ask for an unsupported feature.
pub(crate) const UNSUPPORTED_HEADERS: [(&str, &str); 7] = [
    ("x-amz-server-side-encryption", "server-side encryption"),
    (
        "x-amz-copy-source-server-side-encryption",
        "server-side encryption",
    ),
    ("x-amz-mfa", "MFA delete"),
    ("x-amz-grant-", "grants; use a bucket policy"),
    ("x-amz-website-", "website redirects"),
    ("x-amz-write-offset-", "appending"),
    ("x-amz-expected-", "account ids"),
];

/// How a request claims to be signed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SignatureKind {
    Not,
    V2,
    V4,
}

/// Checks a request, and adds the headers that an SDK has moved into the query of a presigned URL.
pub(crate) fn check_request(
    headers: &mut HeaderMap,
    query: &Query,
    region: &str,
) -> S3Result<SignatureKind> {
    let is_v2 = query.get("Signature").is_some()
        || header(headers, "authorization").is_some_and(|value| value.starts_with("AWS "));
    let signed = match is_v2 {
        true => SignatureKind::V2,
        false if check_signature(headers, query, region)? => SignatureKind::V4,
        false => SignatureKind::Not,
    };

    if signed != SignatureKind::Not {
        copy_query_to_headers(headers, query)?;
    }
    reject_oversized_or_unsupported_headers(headers).map(|()| signed)
}

/// Returns the names of the headers that [`check_request`] has taken from the query.
pub(crate) fn copied_headers(headers: &HeaderMap, query: &Query) -> Vec<String> {
    let names = query.0.iter().map(|(name, _)| name.to_lowercase());
    names.filter(|name| headers.contains_key(name)).collect()
}

fn copy_query_to_headers(headers: &mut HeaderMap, query: &Query) -> S3Result {
    const MAX_PARAMETERS: usize = 256;
    if query.0.len() > MAX_PARAMETERS {
        return Err(s3_error!(
            InvalidArgument,
            "a request can have at most {MAX_PARAMETERS} parameters"
        ));
    }

    for (name, value) in &query.0 {
        let name = name.to_lowercase();
        let is_header = name.strip_prefix("x-amz-").map_or(
            matches!(name.as_str(), "content-type" | "content-md5"),
            |rest| !NON_HEADER_PARAMETERS.contains(&rest),
        );
        // The JavaScript SDK puts the CRC32 of an empty body into a presigned URL, although the URL
        // is meant for any body. Ignore that checksum.
        if !is_header
            || (name.as_str(), value.as_str()) == ("x-amz-checksum-crc32", "AAAAAA==")
                && query.get("x-amz-sdk-checksum-algorithm").is_some()
        {
            continue;
        }

        if !headers.contains_key(&name) {
            append_header(headers, &name, value);
        }
        if !headers.get_all(&name).iter().eq([value.as_bytes()]) {
            return Err(s3_error!(
                AccessDenied,
                "the parameter {name:?} is not valid as a header, or differs from that header"
            ));
        }
    }
    Ok(())
}

/// Checks the format, scope and signed headers of a V4 signature, and returns whether the request
/// has one. `s3s` verifies the signature itself later.
fn check_signature(headers: &HeaderMap, query: &Query, region: &str) -> S3Result<bool> {
    let authorization = header(headers, "authorization");
    if authorization.is_some_and(|value| !value.starts_with(V4_AUTHORIZATION_PREFIX)) {
        return Err(s3_error!(
            InvalidRequest,
            "only the signatures AWS4-HMAC-SHA256 and V2 are supported"
        ));
    }

    let (credential, signed) = match (query.get("X-Amz-Signature"), authorization) {
        (None, None) if !headers.contains_key("authorization") => return Ok(false),
        (Some(_), None) => {
            if query
                .get("X-Amz-Expires")
                .and_then(|s| s.parse::<u64>().ok())
                .is_none_or(|s| s > MAX_PRESIGNED.as_secs())
            {
                return Err(s3_error!(
                    AuthorizationQueryParametersError,
                    "X-Amz-Expires must be at most 604800 seconds"
                ));
            }
            (
                query.get("X-Amz-Credential"),
                query.get("X-Amz-SignedHeaders"),
            )
        }
        (None, Some(value)) => {
            // Accept only one strict format of the `Authorization` header. Otherwise `s3s` might
            // parse a different list of signed headers from it than the one checked here.
            let fields: Vec<&str> = value
                .trim_start_matches(V4_AUTHORIZATION_PREFIX)
                .split(',')
                .map(str::trim_start)
                .collect();
            match fields[..] {
                [credential, signed, _] if !fields.concat().contains(char::is_whitespace) => (
                    credential.strip_prefix("Credential="),
                    signed.strip_prefix("SignedHeaders="),
                ),
                _ => {
                    return Err(s3_error!(
                        AuthorizationHeaderMalformed,
                        "the Authorization header is malformed"
                    ));
                }
            }
        }
        _ => {
            return Err(s3_error!(
                InvalidArgument,
                "a request must have exactly one signature"
            ));
        }
    };

    let scope: Vec<&str> = credential.unwrap_or_default().split('/').collect();
    // A client that asks for a bucket's region (`?location`) does not know it yet, and signs for
    // the default region `us-east-1`.
    let is_accepted_region = |signed: &str| {
        signed == region || (signed == "us-east-1" && query.get("location").is_some())
    };
    if !matches!(scope[..], [_, _, signed, "s3", _] if is_accepted_region(signed)) {
        return Err(s3_error!(
            AuthorizationHeaderMalformed,
            "the request must be signed for the service s3 in the region '{region}'"
        ));
    }

    let must_be_signed = |name: &&str| {
        *name == "host" || (name.starts_with("x-amz-") && *name != "x-amz-content-sha256")
    };
    // A signature covers only values that are valid UTF-8.
    let is_covered = |name: &str| {
        signed.unwrap_or_default().split(';').any(|s| s == name)
            && headers
                .get_all(name)
                .iter()
                .all(|v| std::str::from_utf8(v.as_bytes()).is_ok())
    };
    match headers
        .keys()
        .map(http::HeaderName::as_str)
        .filter(must_be_signed)
        .find(|name| !is_covered(name))
    {
        Some(name) => Err(s3_error!(AccessDenied, "the header {name} is not signed")),
        None => Ok(true),
    }
}

/// Rejects headers that are too large in total, or that ask for an unsupported feature.
pub(crate) fn reject_oversized_or_unsupported_headers(headers: &HeaderMap) -> S3Result {
    if headers
        .iter()
        .map(|(name, value)| name.as_str().len() + value.len())
        .sum::<usize>()
        > MAX_HEADER_BYTES
    {
        return Err(s3_error!(
            RequestHeaderSectionTooLarge,
            "the headers exceed {MAX_HEADER_BYTES} bytes"
        ));
    }

    let unsupported = |what: &str| {
        Err(s3_error!(
            NotImplemented,
            "this gateway does not support {what}"
        ))
    };
    for (name, value) in headers
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_bytes()))
    {
        if value.is_empty() || value.eq_ignore_ascii_case(b"false") {
            continue;
        }
        match (name, name.strip_prefix(CHECKSUM_PREFIX)) {
            ("x-amz-storage-class", _) if value != b"STANDARD" => {
                return unsupported(
                    "a storage class on upload; move objects with a lifecycle rule",
                );
            }
            (_, Some("mode" | "type" | "algorithm")) => {}
            (_, Some(name)) => _ = digests::parse_algorithm(name)?,
            _ => UNSUPPORTED_HEADERS
                .iter()
                .filter(|(prefix, _)| name.starts_with(prefix))
                .try_for_each(|(_, what)| unsupported(what))?,
        }
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signed_header_name_must_match_exactly() {
        let passes = |signed: &str| {
            let authorization = format!(
                "{V4_AUTHORIZATION_PREFIX}Credential=k/d/r/s3/aws4_request, SignedHeaders={signed},Signature=0"
            );
            let lines = [
                ("authorization", authorization.as_str()),
                ("x-amz-copy-source", "b/k"),
            ];
            let headers =
                lines.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
            check_request(&mut headers.into_iter().collect(), &Query::parse(""), "r").is_ok()
        };

        assert!(passes("host;x-amz-copy-source"));
        for signed in [
            "host",
            "host;x-amz-copy-source x",
            "host;x-amz-copy-source ",
            "host,SignedHeaders=x-amz-copy-source",
        ] {
            assert!(!passes(signed), "{signed}");
        }
    }
}
