//! Keeps the client of a long operation from timing out, as Amazon S3 does. The response begins
//! with status 200 and white space, and its body ends with the result or the error.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};
use http::Response;
use s3s::Body;

/// How long an operation runs before its response is begun early. After that, one space is sent per
/// interval to keep the connection alive.
pub(crate) const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(12);
const XML_DECLARATION: &[u8] = br#"<?xml version="1.0" encoding="UTF-8"?>"#;

/// Waits for the response from `responding`. If it is still not ready one `interval` after
/// `is_long` resolves, responds with status 200 and sends spaces until the real body can follow.
pub(crate) async fn respond(
    mut responding: BoxFuture<'static, Response<Body>>,
    is_long: impl Future<Output = ()>,
    interval: Duration,
) -> Response<Body> {
    tokio::select! {
        biased;
        response = &mut responding => return response,
        () = async { is_long.await; tokio::time::sleep(interval).await } => {}
    }

    let rest = stream::unfold(Some(responding), move |responding| async move {
        let mut responding = responding?;
        let Ok(response) = tokio::time::timeout(interval, &mut responding).await else {
            return Some((Bytes::from_static(b" "), Some(responding)));
        };
        let xml = response
            .into_body()
            .store_all_limited(usize::MAX)
            .await
            .unwrap_or_default();
        Some((
            xml.slice_ref(xml.strip_prefix(XML_DECLARATION).unwrap_or(&xml)),
            None,
        ))
    });

    let parts = stream::iter([Bytes::from_static(XML_DECLARATION)]).chain(rest);
    let mut response = Response::new(crate::content::body_from_stream(
        parts.map(Ok::<_, Infallible>),
    ));
    crate::attributes::append_header(response.headers_mut(), "content-type", "application/xml");
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn late_error_follows_keep_alive_white_space() {
        let (finish, finished) = tokio::sync::oneshot::channel();
        let response = respond(
            Box::pin(async { finished.await.unwrap() }),
            async {},
            Duration::from_millis(1),
        )
        .await;
        assert_eq!(response.status(), 200);

        let mut body = response.into_body().map(Result::unwrap);
        assert_eq!(body.next().await.unwrap(), XML_DECLARATION);
        assert_eq!(body.next().await.unwrap(), " ");

        finish
            .send(s3s::s3_error!(SlowDown).to_http_response().unwrap())
            .unwrap();
        assert!(
            body.next()
                .await
                .unwrap()
                .starts_with(b"<Error><Code>SlowDown")
        );
    }
}
