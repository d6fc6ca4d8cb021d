//! Times out a request only when it stops making progress, so that a slow link can take as long as
//! it needs.

use std::pin::{Pin, pin};
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryStreamExt;
use hyper::body::Body;
use object_store::PutPayload;
use object_store::client::{HttpClient, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody};
use tokio::time::{Instant, timeout};

/// The granularity at which the progress of an upload is detected.
const PROGRESS_STEP_BYTES: usize = 16 << 10;
const MAX_RESPONSE_BYTES: usize = 32 << 20;

fn stall_timeout_error(limit: Duration) -> HttpError {
    HttpError::new(
        HttpErrorKind::Timeout,
        std::io::Error::other(format!("no progress for {limit:?}")),
    )
}

/// Copies a body into pieces that do not share their allocations.
async fn into_pieces(mut body: HttpRequestBody) -> Result<PutPayload, HttpError> {
    let mut pieces = Vec::new();
    while let Some(frame) =
        std::future::poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await
    {
        let data = frame?.into_data().unwrap_or_default();
        pieces.extend(data.chunks(PROGRESS_STEP_BYTES).map(Bytes::copy_from_slice));
    }
    Ok(PutPayload::from_iter(pieces))
}

/// Sends a request, and returns the whole response.
pub(crate) async fn send_with_stall_timeout(
    client: &HttpClient,
    mut request: HttpRequest,
    limit: Duration,
) -> Result<hyper::Response<Bytes>, HttpError> {
    let mut pieces = PutPayload::new();
    if request.body().content_length() > PROGRESS_STEP_BYTES
        && request.headers().contains_key("content-length")
    {
        pieces = into_pieces(request.body().clone()).await?;
        *request.body_mut() = pieces.clone().into();
    }

    let mut responding = pin!(client.execute(request));
    let mut position = None;
    let mut moved_at = Instant::now();
    let (head, body) = loop {
        if let Ok(response) = timeout(limit / 20, &mut responding).await {
            break response?.into_parts();
        }

        // `object_store` has no progress callback, but the connection holds a reference to the
        // piece that it is sending.
        let sending = pieces.iter().position(|piece| !piece.is_unique());
        if std::mem::replace(&mut position, sending) != sending {
            moved_at = Instant::now();
        } else if moved_at.elapsed() >= limit {
            return Err(stall_timeout_error(limit));
        }
    };

    let mut frames = body.bytes_stream();
    let mut whole = Vec::new();
    while let Some(frame) = timeout(limit, frames.try_next())
        .await
        .map_err(|_| stall_timeout_error(limit))??
    {
        whole.extend_from_slice(&frame);
        if whole.len() > MAX_RESPONSE_BYTES {
            return Err(HttpError::new(
                HttpErrorKind::Decode,
                std::io::Error::other("the response is too long"),
            ));
        }
    }

    Ok(hyper::Response::from_parts(head, whole.into()))
}

#[cfg(test)]
mod tests {
    use object_store::ClientOptions;
    use object_store::client::{HttpConnector, ReqwestConnector};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    const MIB: usize = 1 << 20;
    const TEST_STALL_TIMEOUT: Duration = Duration::from_secs(3);

    /// Uploads 64 MiB to a server that needs twice `TEST_STALL_TIMEOUT` to read them all, and that stops reading
    /// after `max_mib` MiB.
    async fn upload_to_slow_server(max_mib: usize) -> Result<(), HttpErrorKind> {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(256 << 10).unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let listener = socket.listen(1).unwrap();

        let serving = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            for _ in 0..max_mib {
                stream.read_exact(&mut vec![0; MIB]).await.unwrap();
                tokio::time::sleep(TEST_STALL_TIMEOUT / 32).await;
            }
            if max_mib == 64 {
                stream
                    .write_all(b"HTTP/1.1 204 No Content\r\n\r\n")
                    .await
                    .unwrap();
            }
            stream
        };

        let options = ClientOptions::new()
            .with_allow_http(true)
            .with_timeout_disabled();
        let client = ReqwestConnector::default().connect(&options).unwrap();
        let request = hyper::Request::put(format!("http://{}/", listener.local_addr().unwrap()))
            .header("content-length", 64 * MIB)
            .body(vec![0; 64 * MIB].into())
            .unwrap();

        let (result, _stream) = tokio::join!(
            send_with_stall_timeout(&client, request, TEST_STALL_TIMEOUT),
            serving
        );
        result.map(drop).map_err(|error| error.kind())
    }

    #[tokio::test]
    async fn slow_upload_finishes_and_stalled_upload_times_out() {
        assert_eq!(upload_to_slow_server(64).await, Ok(()));
        assert_eq!(upload_to_slow_server(1).await, Err(HttpErrorKind::Timeout));
    }
}
