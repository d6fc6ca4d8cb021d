//! Streams an object to the browser. The download uses the client identity configured in `store`,
//! whose scopes limit what can be downloaded.

use std::path::Path;

use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use tokio::sync::Semaphore;
use wmall_client_store::{Client, ClientConfig, Source};
use wmall_proto::{BucketName, ObjectName};

/// Limits the memory and bandwidth that downloads take from the metadata node.
static DOWNLOADS: Semaphore = Semaphore::const_new(2);

/// Starts a download with the client configuration in `config`. The error is a message for the user.
pub(super) async fn start_object_download(
    config: &Path,
    bucket: BucketName,
    name: ObjectName,
) -> Result<Response, String> {
    let permit = DOWNLOADS
        .try_acquire()
        .map_err(|_| "Two downloads are in progress. Try again when one has ended.")?;

    let config = ClientConfig::load_for_store(config).map_err(|error| error.to_string())?;
    let client = Client::connect(&config)
        .await
        .map_err(|error| error.to_string())?;

    let file: String = name
        .as_str()
        .rsplit('/')
        .next()
        .unwrap_or_default()
        .bytes()
        .map(|b| format!("%{b:02X}"))
        .collect();
    let download = client
        .get(&Source::Object(bucket, name), None)
        .await
        .map_err(|error| error.to_string())?;

    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream".into()),
        (header::CONTENT_LENGTH, download.length().to_string()),
        (
            header::CONTENT_DISPOSITION,
            format!("attachment; filename*=UTF-8''{file}"),
        ),
    ];
    // The stream owns the permit, so the download counts against the limit until the body is
    // dropped.
    let chunks = futures_util::stream::try_unfold(
        (download, client, permit),
        async |(mut download, client, permit)| {
            download
                .next()
                .await
                .map(|chunk| Some((chunk?, (download, client, permit))))
        },
    );
    Ok((headers, Body::from_stream(chunks)).into_response())
}
