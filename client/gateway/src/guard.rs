//! Rejects requests before `s3s` sees them. `s3s` itself accepts Signature V2, any region, any lifetime of a presigned
//! URL, unsigned `x-amz-*` headers and POST forms, and ignores the headers of features that are not implemented.

use http::{HeaderMap, Method};
use percent_encoding::percent_decode_str;
use s3s::{S3Result, s3_error};

use crate::conditions::header;
use crate::digests::{self, PREFIX};
use crate::presign::MAX_PRESIGNED;

/// Maximum size of all request headers, in bytes.
const MAX_HEADER_BYTES: usize = 32 << 10;
const ALGORITHM: &str = "AWS4-HMAC-SHA256 ";
/// The `x-amz-*` query parameters that belong to the signature, or do not affect what is stored.
const PARAMETERS: [&str; 12] = [
    "algorithm",
    "checksum-mode",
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
pub(crate) const UNSUPPORTED: [(&str, &str); 9] = [
    ("x-amz-server-side-encryption", "server-side encryption"),
    ("x-amz-copy-source-server-side-encryption", "server-side encryption"),
    ("x-amz-object-lock-", "Object Lock; use `wmall bucket set --retain`"),
    ("x-amz-bucket-object-lock-", "Object Lock; use `wmall bucket set --retain`"),
    ("x-amz-grant-", "grants; use scopes"),
    ("x-amz-website-", "website redirects"),
    ("x-amz-write-offset-", "appending"),
    ("x-amz-if-match-", "conditions on size or time"),
    ("x-amz-expected-", "account ids"),
];

/// The decoded parameters of a query.
#[derive(Clone)]
pub(crate) struct Query(pub(crate) Vec<(String, String)>);

impl Query {
    pub(crate) fn parse(query: &str) -> Self {
        let decode =
            |text: &str| percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned();
        let pairs = query
            .split('&')
            .filter(|pair| !pair.is_empty())
            .map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        Self(pairs.map(|(name, value)| (decode(name), decode(value))).collect())
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }
}

/// Checks a request, and returns whether it claims to be signed.
pub(crate) fn check(method: &Method, headers: &HeaderMap, query: &Query, region: &str) -> S3Result<bool> {
    if headers.iter().map(|(name, value)| name.as_str().len() + value.len()).sum::<usize>() > MAX_HEADER_BYTES
    {
        return Err(s3_error!(RequestHeaderSectionTooLarge, "the headers exceed {MAX_HEADER_BYTES} bytes"));
    }
    let is_form =
        |value: &http::HeaderValue| value.as_bytes().to_ascii_lowercase().starts_with(b"multipart/form-data");
    if method == Method::POST && headers.get_all("content-type").iter().any(is_form) {
        return Err(s3_error!(NotImplemented, "uploads by POST form are not supported; use a presigned PUT"));
    }
    let is_signed = check_signature(headers, query, region)?;
    if !is_signed && !matches!(*method, Method::GET | Method::HEAD) {
        return Err(s3_error!(AccessDenied, "anonymous callers can only read public buckets"));
    }
    check_features(headers, query).map(|()| is_signed)
}

fn check_signature(headers: &HeaderMap, query: &Query, region: &str) -> S3Result<bool> {
    let authorization = header(headers, "authorization");
    if query.get("Signature").is_some() || authorization.is_some_and(|value| !value.starts_with(ALGORITHM)) {
        return Err(s3_error!(InvalidRequest, "only Signature V4 (AWS4-HMAC-SHA256) is supported"));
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
            (query.get("X-Amz-Credential"), query.get("X-Amz-SignedHeaders"))
        }
        (None, Some(value)) => {
            // Only one strict form is accepted, so that `s3s` cannot read another list of headers from it.
            let fields: Vec<&str> =
                value.trim_start_matches(ALGORITHM).split(',').map(str::trim_start).collect();
            match fields[..] {
                [credential, signed, _] if !fields.concat().contains(char::is_whitespace) => {
                    (credential.strip_prefix("Credential="), signed.strip_prefix("SignedHeaders="))
                }
                _ => {
                    return Err(s3_error!(
                        AuthorizationHeaderMalformed,
                        "the Authorization header is malformed"
                    ));
                }
            }
        }
        _ => return Err(s3_error!(InvalidArgument, "a request must have exactly one signature")),
    };
    let scope: Vec<&str> = credential.unwrap_or_default().split('/').collect();
    // Clients ask for a bucket's region with a signature for the default region.
    let is_right =
        |signed: &str| signed == region || (signed == "us-east-1" && query.get("location").is_some());
    if !matches!(scope[..], [_, _, signed, "s3", _] if is_right(signed)) {
        return Err(s3_error!(
            AuthorizationHeaderMalformed,
            "the request must be signed for the service s3 in the region '{region}'"
        ));
    }
    let must_be_signed =
        |name: &&str| *name == "host" || (name.starts_with("x-amz-") && *name != "x-amz-content-sha256");
    // `s3s` leaves a value that is not text out of the signature.
    let is_covered = |name: &str| {
        signed.unwrap_or_default().split(';').any(|s| s == name)
            && headers.get_all(name).iter().all(|v| std::str::from_utf8(v.as_bytes()).is_ok())
    };
    match headers.keys().map(http::HeaderName::as_str).filter(must_be_signed).find(|name| !is_covered(name)) {
        Some(name) => Err(s3_error!(AccessDenied, "the header {name} is not signed")),
        None => Ok(true),
    }
}

fn check_features(headers: &HeaderMap, query: &Query) -> S3Result {
    let unsupported = |what: &str| Err(s3_error!(NotImplemented, "this gateway does not support {what}"));
    if query.get("versionId").is_some_and(|id| id != "null") {
        return unsupported("versioning; use `wmall undelete`");
    }
    // Some SDKs move headers into the query of a presigned URL, where the handlers would not see them.
    for name in query.0.iter().map(|(name, _)| name.to_lowercase()) {
        if name.strip_prefix("x-amz-").is_some_and(|rest| !PARAMETERS.contains(&rest)) {
            return unsupported(&format!("{name:?} as a query parameter; send it as a signed header"));
        }
    }
    for (name, value) in headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes())) {
        if value.is_empty() || value.eq_ignore_ascii_case(b"false") {
            continue;
        }
        match (name, name.strip_prefix(PREFIX)) {
            ("x-amz-tagging", _) => return unsupported("tags"),
            ("x-amz-storage-class", _) if value != b"STANDARD" => {
                return unsupported("storage classes; a bucket's pool sets its redundancy");
            }
            (_, Some("mode" | "type" | "algorithm")) => {}
            (_, Some(name)) => _ = digests::algorithm(name)?,
            _ => UNSUPPORTED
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
    fn a_header_counts_as_signed_only_under_its_exact_name() {
        let passes = |signed: &str| {
            let authorization =
                format!("{ALGORITHM}Credential=k/d/r/s3/aws4_request, SignedHeaders={signed},Signature=0");
            let lines = [("authorization", authorization.as_str()), ("x-amz-copy-source", "b/k")];
            let headers = lines.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
            check(&Method::PUT, &headers.into_iter().collect(), &Query::parse(""), "r").is_ok()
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
