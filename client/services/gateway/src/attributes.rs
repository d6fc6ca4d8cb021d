//! Converts between HTTP headers and the stored attributes of an object.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use http::{HeaderMap, HeaderName, HeaderValue};
use s3s::{S3Result, s3_error};

use wmall_proto::FileId;
use wmall_proto::attributes::Attributes;

use crate::digests::{CHECKSUM_ALGORITHMS, CHECKSUM_PREFIX, NamedChecksum};

/// Maximum size of the stored headers, in bytes.
const MAX_HEADER_BYTES: usize = 8 << 10;
/// The standard headers that are stored with an object.
pub(crate) const CONTENT_HEADERS: [&str; 6] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
];

pub(crate) fn system_time_from_ms(ms: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(ms)
}

pub(crate) fn etag_or_default(stored: Option<String>, file: FileId) -> String {
    stored.unwrap_or_else(|| Attributes::default_etag(file))
}

pub(crate) fn etag_of(attributes: Option<&Attributes>, file: FileId) -> String {
    etag_or_default(attributes.map(|attributes| attributes.etag.clone()), file)
}

/// Collects the content headers and the user metadata of a request.
pub(crate) fn from_request_headers(headers: &HeaderMap) -> S3Result<Attributes> {
    let mut stored = Vec::new();
    for (name, value) in headers
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_bytes()))
    {
        if name == "content-encoding" {
            // `aws-chunked` describes the request, not the object.
            let codings: Vec<_> = value
                .split(|b| *b == b',')
                .filter(|coding| coding.trim_ascii() != b"aws-chunked")
                .collect();
            stored.extend(
                (!codings.is_empty())
                    .then(|| (name.to_string(), codings.join(&b',').trim_ascii().to_vec())),
            );
        } else if name.starts_with("x-amz-meta-") || CONTENT_HEADERS.contains(&name) {
            stored.push((name.to_string(), value.to_vec()));
        }
    }
    stored.sort();

    if stored
        .iter()
        .map(|(name, value)| name.len() + value.len())
        .sum::<usize>()
        > MAX_HEADER_BYTES
    {
        return Err(s3_error!(
            MetadataTooLarge,
            "content headers and user metadata are limited to {MAX_HEADER_BYTES} bytes"
        ));
    }

    Ok(Attributes {
        etag: String::new(),
        headers: stored,
    })
}

pub(crate) fn stored_header(attributes: &Attributes, name: &str) -> Option<String> {
    attributes
        .header(name)
        .map(|value| String::from_utf8_lossy(value).into())
}

pub(crate) fn checksum(attributes: &Attributes) -> Option<NamedChecksum> {
    CHECKSUM_ALGORITHMS.into_iter().find_map(|name| {
        Some((
            name,
            stored_header(attributes, &format!("{CHECKSUM_PREFIX}{name}"))?,
        ))
    })
}

pub(crate) fn add_checksum(attributes: &mut Attributes, sum: Option<NamedChecksum>) {
    if let Some((name, value)) = sum {
        // A composite checksum ends in a hyphen and the number of parts.
        let kind = if value.contains('-') {
            "COMPOSITE"
        } else {
            "FULL_OBJECT"
        };
        attributes.headers.extend([
            (format!("{CHECKSUM_PREFIX}{name}"), value.into()),
            (format!("{CHECKSUM_PREFIX}type"), kind.into()),
        ]);
    }
}

/// Adds a header, unless its name or value is not valid in HTTP.
pub(crate) fn append_header(headers: &mut HeaderMap, name: &str, value: impl AsRef<[u8]>) {
    if let (Ok(name), Ok(value)) = (
        name.parse::<HeaderName>(),
        HeaderValue::from_bytes(value.as_ref()),
    ) {
        headers.append(name, value);
    }
}

/// Returns the headers of a response to a write: the file's id, and its checksum.
pub(crate) fn write_response_headers(file: FileId, attributes: &Attributes) -> HeaderMap {
    let mut headers = HeaderMap::new();
    append_header(&mut headers, "x-wmall-cid", file.to_string());
    attributes
        .headers
        .iter()
        .filter(|(name, _)| name.starts_with(CHECKSUM_PREFIX))
        .for_each(|(name, value)| append_header(&mut headers, name, value));
    headers
}
