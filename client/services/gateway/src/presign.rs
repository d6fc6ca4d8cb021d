//! Creates presigned URLs with Signature V4.

use std::time::Duration;

use aws_lc_rs::{digest, hmac};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use time::OffsetDateTime;
use wmall_proto::ids::to_hex;

/// Longest validity period of a presigned URL.
pub const MAX_PRESIGNED: Duration = Duration::from_secs(7 * 86_400);
/// All but the unreserved characters of RFC 3986.
const COMPONENT_ESCAPE_SET: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');
const PATH_ESCAPE_SET: &AsciiSet = &COMPONENT_ESCAPE_SET.remove(b'/');

/// Percent-encodes the path of a URL.
pub fn encode_path(path: &str) -> String {
    utf8_percent_encode(path, PATH_ESCAPE_SET).to_string()
}

pub(crate) fn encode_component(text: &str) -> String {
    utf8_percent_encode(text, COMPONENT_ESCAPE_SET).to_string()
}

/// Signs a message for a credential scope.
pub(crate) fn signature(secret: &str, scope: &str, message: &str) -> String {
    let sign = |key: Vec<u8>, part: &str| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), part.as_bytes())
            .as_ref()
            .to_vec()
    };
    to_hex(
        &scope
            .split('/')
            .chain([message])
            .fold(format!("AWS4{secret}").into_bytes(), sign),
    )
}

/// Presigns URLs for one gateway with one access key.
pub struct Signer {
    /// The gateway's URL, such as `https://s3.example.org`.
    pub endpoint: String,
    /// The gateway's region.
    pub region: String,
    /// Id of the access key.
    pub key: String,
    /// Secret of the access key.
    pub secret: String,
}

impl Signer {
    /// Returns a URL with which anyone can GET `/path` for `ttl` from `now`.
    pub fn presign(&self, path: &str, now: OffsetDateTime, ttl: Duration) -> String {
        let endpoint = self.endpoint.trim_end_matches('/');
        // Clients leave a default port out of the `Host` header.
        let default_port = if endpoint.starts_with("https:") {
            ":443"
        } else {
            ":80"
        };
        let endpoint = endpoint.strip_suffix(default_port).unwrap_or(endpoint);
        let host = endpoint
            .split_once("://")
            .map_or(endpoint, |(_, host)| host);

        let day = format!(
            "{:04}{:02}{:02}",
            now.year(),
            u8::from(now.month()),
            now.day()
        );
        let date = format!(
            "{day}T{:02}{:02}{:02}Z",
            now.hour(),
            now.minute(),
            now.second()
        );

        let scope = format!("{day}/{}/s3/aws4_request", self.region);
        let credential = format!("{}/{scope}", self.key);
        let expires = ttl.as_secs().to_string();
        let query = [
            ("X-Amz-Algorithm", "AWS4-HMAC-SHA256"),
            ("X-Amz-Credential", &credential),
            ("X-Amz-Date", &date),
            ("X-Amz-Expires", &expires),
            ("X-Amz-SignedHeaders", "host"),
        ];
        let pair = |(name, value): &(&str, &str)| format!("{name}={}", encode_component(value));
        let path = encode_path(path);
        let query = query.iter().map(pair).collect::<Vec<_>>().join("&");

        let request = format!("GET\n/{path}\n{query}\nhost:{host}\n\nhost\nUNSIGNED-PAYLOAD");
        let hash = to_hex(digest::digest(&digest::SHA256, request.as_bytes()).as_ref());
        let message = format!("AWS4-HMAC-SHA256\n{date}\n{scope}\n{hash}");
        let signature = signature(&self.secret, &scope, &message);
        format!("{endpoint}/{path}?{query}&X-Amz-Signature={signature}")
    }
}
