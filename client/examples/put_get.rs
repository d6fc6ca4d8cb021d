//! Uploads a file, downloads it and compares the two: `cargo run --example put_get -- client.toml FILE`.

use std::error::Error;
use std::path::Path;

use wmall_client::{Client, ClientConfig, PutOptions, Source};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let (Some(config), Some(file)) = (arguments.next(), arguments.next()) else {
        return Err("usage: put_get CONFIG FILE".into());
    };
    put_get(Path::new(&config), Path::new(&file)).await
}

/// Uploads `file` and downloads it again, using the client configuration at `config`.
pub async fn put_get(config: &Path, file: &Path) -> Result<(), Box<dyn Error>> {
    let client = Client::connect(&ClientConfig::load(config)?).await?;
    // The file is streamed in chunks. When this returns, it is durable on a quorum of disks.
    let stored = client
        .put(
            &mut tokio::fs::File::open(file).await?,
            &PutOptions::default(),
        )
        .await?;
    // The id is a content hash, and each part is verified against it before it is returned.
    let mut download = client.get(&Source::File(stored.id), None).await?;
    let mut content = Vec::new();
    while let Some(part) = download.next().await? {
        content.extend_from_slice(&part);
    }
    client.close().await;
    if content == tokio::fs::read(file).await? {
        Ok(())
    } else {
        Err("the downloaded file differs from the original".into())
    }
}
