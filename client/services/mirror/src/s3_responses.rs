//! Adapts the responses of an S3 service for `object_store`. That library drops some headers,
//! reports errors as raw XML, rejects non-ASCII headers, and rejects a whole listing if it cannot
//! address one of its keys.

use async_trait::async_trait;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
};
use object_store::path::Path;
use quick_xml::escape::{escape, unescape};
use serde::Deserialize;

use crate::s3_format::name_to_s3_key;

const MAX_ERROR_CHARS: usize = 300;

/// A request fails once it has neither sent nor received anything for this long.
const STALL_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(60);

/// The unfiltered headers of a response, which are stored in the response's extensions.
#[derive(Clone, Default)]
pub(crate) struct RawHeaders(pub(crate) hyper::HeaderMap);

#[derive(Debug)]
pub(crate) struct ResponseAdapterConnector;

impl HttpConnector for ResponseAdapterConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(ResponseAdapter(
            ReqwestConnector::default().connect(&options.clone().with_timeout_disabled())?,
        )))
    }
}

#[derive(Debug)]
struct ResponseAdapter(HttpClient);

#[async_trait]
impl HttpService for ResponseAdapter {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let is_listing = request
            .uri()
            .query()
            .unwrap_or_default()
            .split('&')
            .any(|pair| pair == "list-type=2");
        let (mut head, body) =
            crate::s3_progress::send_with_stall_timeout(&self.0, request, STALL_TIMEOUT)
                .await?
                .into_parts();

        let raw = head.headers.clone();
        for (name, _) in raw.iter().filter(|(_, value)| value.to_str().is_err()) {
            head.headers.remove(name);
        }
        head.extensions.insert(RawHeaders(raw));

        let rewrite = match head.status.is_success() {
            false => error_text,
            true if is_listing => with_addressable_keys,
            true => return Ok(HttpResponse::from_parts(head, body.into())),
        };
        Ok(HttpResponse::from_parts(
            head,
            rewrite(&String::from_utf8_lossy(&body)).into(),
        ))
    }
}

fn error_text(body: &str) -> String {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Error {
        code: String,
        message: String,
    }

    let text = quick_xml::de::from_str(body).map_or(body.into(), |Error { code, message }| {
        format!("{code}: {message}")
    });
    text.chars()
        .filter(|c| !c.is_control())
        .take(MAX_ERROR_CHARS)
        .collect()
}

/// Escapes the keys in a listing that `object_store` would reject. The mirror then finds no object
/// under such a key, and reports only that object as failed.
fn with_addressable_keys(listing: &str) -> String {
    let rewritten = |element: &str| {
        let (key, rest) = element.split_once("</Key>")?;
        let key = unescape(key).ok().filter(|key| Path::parse(key).is_err())?;
        Some(format!(
            "{}</Key>{rest}",
            escape(name_to_s3_key(&key.replace(char::is_control, "\u{fffd}")))
        ))
    };

    Vec::from_iter(
        listing
            .split("<Key>")
            .map(|element| rewritten(element).unwrap_or_else(|| element.into())),
    )
    .join("<Key>")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unaddressable_keys_are_escaped() {
        let listing = |keys: [&str; 4]| keys.map(|key| format!("<C><Key>{key}</Key></C>")).concat();
        assert_eq!(
            with_addressable_keys(&listing(["a//b&amp;", "d/", "../x", "t&#x9;"])),
            listing(["a/.wmall-/b&amp;", "d/", ".wmall-../x", "t\u{fffd}"])
        );
    }

    #[test]
    fn error_becomes_one_short_line() {
        let body = "<?xml version=\"1.0\"?>\n<Error><Code>NoSuchBucket</Code><Message>a &amp; b</Message><HostId>1</HostId></Error>";
        assert_eq!(error_text(body), "NoSuchBucket: a & b");
        assert_eq!(error_text(&"x\n".repeat(999)), "x".repeat(MAX_ERROR_CHARS));
    }
}
