//! Serves an HTML page that lists the objects under a prefix, like a directory listing. Clients
//! parse the page line by line, so each link has only a relative `href`.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use s3s::{Body, S3Response, S3Result, s3_error};
use wmall_proto::{BucketName, ObjectName};

use crate::attributes::append_header;
use crate::context::RequestContext;
use crate::error::IntoS3;
use crate::presign::encode_path;
use crate::s3::LISTING_PAGE_MEMORY_BYTES;

pub(crate) const HTML_HEADER: &str =
    "<!DOCTYPE html>\n<html><head><meta charset=\"utf-8\"><title>Index</title></head><body><pre>\n";
pub(crate) const HTML_FOOTER: &str = "</pre></body></html>\n";

/// Returns the link for a name below the prefix, unless a browser would resolve it to somewhere else.
pub(crate) fn html_link_for_name(name: &str) -> Option<String> {
    let text = name
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;");
    (!matches!(name.trim_end_matches('/'), "" | "." | ".."))
        .then(|| format!("<a href=\"{}\">{text}</a>\n", encode_path(name)))
}

/// Returns the links of one page, and the cursor of the next page. Returns `None` if there are no
/// entries.
async fn page_of_links(
    call: &RequestContext,
    bucket: &BucketName,
    prefix: &str,
    after: Option<ObjectName>,
) -> S3Result<Option<(String, Option<ObjectName>)>> {
    let (entries, more) = call
        .client()
        .list_tagged(bucket.clone(), (prefix, "/"), after, 1000)
        .await
        .s3()?;
    let links = entries
        .iter()
        .filter_map(|(entry, _)| html_link_for_name(entry.name().as_str().strip_prefix(prefix)?))
        .collect();
    Ok(entries
        .last()
        .map(|(last, _)| (links, more.then(|| last.name().clone()))))
}

pub(crate) async fn serve_html_index(
    call: Arc<RequestContext>,
    bucket: BucketName,
    prefix: String,
) -> S3Result<S3Response<Body>> {
    let (first, next) = match page_of_links(&call, &bucket, &prefix, None).await? {
        None if !prefix.is_empty() => {
            return Err(s3_error!(
                NoSuchKey,
                "there is no object below {bucket}/{prefix}"
            ));
        }
        found => found.unwrap_or_default(),
    };

    call.reserve_memory(if next.is_some() {
        LISTING_PAGE_MEMORY_BYTES
    } else {
        first.len() as u64
    })
    .await?;

    let rest = stream::try_unfold(next, move |after| {
        let call = call.clone();
        let bucket = bucket.clone();
        let prefix = prefix.clone();
        async move {
            if after.is_some() {
                page_of_links(&call, &bucket, &prefix, after).await
            } else {
                Ok(None)
            }
        }
    });

    let parts = stream::iter([Ok(HTML_HEADER.into()), Ok(first)])
        .chain(rest)
        .chain(stream::iter([Ok(HTML_FOOTER.into())]));
    let mut response = S3Response::new(crate::content::body_from_stream(
        parts.map(|text: S3Result<String>| text.map(Bytes::from)),
    ));
    append_header(
        &mut response.headers,
        "content-type",
        "text/html; charset=utf-8",
    );

    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_escapes_markup_and_stays_in_directory() {
        assert_eq!(
            html_link_for_name("javascript:\"<b>").unwrap(),
            "<a href=\"javascript%3A%22%3Cb%3E\">javascript:&quot;&lt;b&gt;</a>\n"
        );
        assert_eq!(
            ["../", "/", "."].map(html_link_for_name),
            [None, None, None]
        );
    }
}
