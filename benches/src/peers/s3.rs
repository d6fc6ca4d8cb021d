//! The benchmark workload for an S3 API.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Result, ensure};
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::path::Path;
use object_store::{ObjectStoreExt, WriteMultipart};
use tokio::io::AsyncReadExt;

use crate::large::GeneratedReader;
use crate::small::{self, SIZE};

pub(super) const BUCKET: &str = "bench";
pub(super) const LARGE: u64 = 1 << 30;
/// Size of a multipart upload's parts in bytes, and number of parts in flight: the defaults of the AWS CLI.
const PART_BYTES: usize = 8 << 20;
const PARTS_IN_FLIGHT: usize = 10;

/// One client per concurrent caller.
pub(super) type Clients = Vec<Arc<AmazonS3>>;

pub(super) fn client_at(
    address: SocketAddr,
    region: &str,
    key: (&str, &str),
) -> Result<Arc<AmazonS3>> {
    let builder = builder(region, key)
        .with_endpoint(format!("http://{address}"))
        .with_allow_http(true);
    Ok(Arc::new(builder.build()?))
}

pub(super) fn builder(region: &str, (id, secret): (&str, &str)) -> AmazonS3Builder {
    AmazonS3Builder::new()
        .with_region(region)
        .with_bucket_name(BUCKET)
        .with_access_key_id(id)
        .with_secret_access_key(secret)
        // As in the AWS CLI over TLS.
        .with_unsigned_payload(true)
}

/// Uploads the object `large` in parts, and returns the bytes per second.
pub(super) async fn put_large(store: &AmazonS3) -> Result<f64> {
    let started = Instant::now();
    put_in_parts(store, "large", LARGE, PART_BYTES).await?;
    Ok(LARGE as f64 / started.elapsed().as_secs_f64())
}

/// Uploads content that depends on `size` and `part_bytes`.
pub(super) async fn put_in_parts(
    store: &AmazonS3,
    name: &str,
    size: u64,
    part_bytes: usize,
) -> Result<()> {
    let mut upload =
        WriteMultipart::new_with_chunk_size(store.put_multipart(&name.into()).await?, part_bytes);
    let mut source = GeneratedReader::new(size + part_bytes as u64, size);
    let mut part = vec![0; 1 << 20];

    loop {
        let read = source.read(&mut part).await?;
        if read == 0 {
            break;
        }
        upload.wait_for_capacity(PARTS_IN_FLIGHT).await?;
        upload.write(&part[..read]);
    }

    upload.finish().await?;
    Ok(())
}

/// Downloads an object with one request.
pub(super) async fn get_whole(store: &AmazonS3, name: &str, size: u64) -> Result<()> {
    let mut body = store.get(&name.into()).await?.into_stream();
    let mut length = 0;
    while let Some(part) = std::future::poll_fn(|context| body.as_mut().poll_next(context)).await {
        length += part?.len() as u64;
    }

    ensure!(length == size, "the downloaded file has the wrong length");
    Ok(())
}

pub(super) async fn put(store: Arc<AmazonS3>, name: String) -> Result<()> {
    store
        .put(&Path::from(name.as_str()), small::content(&name).into())
        .await?;
    Ok(())
}

pub(super) async fn get(store: Arc<AmazonS3>, name: String) -> Result<()> {
    get_whole(&store, &name, SIZE as u64).await
}
