//! Heals a lost object from a local file with the same content.
//!
//! An ordinary upload heals an object only if it uses the object's chunk size and key. Otherwise it adds a version and
//! leaves the lost one, or fails because the object is retained.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use tokio::sync::OnceCell;
use wmall_client_store::{Client, ClientError, ObjectWriter, SealKeys, Source, sealed_size};
use wmall_manifest::Manifest;
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::{BucketName, ErrorCode, ObjectName, RpcError};

use super::content::file_cid;

const READ_BYTES: u64 = 1 << 20;

/// The state of an object after [`heal_from_file`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HealOutcome {
    /// The object is readable, does not exist, or differs in size from the file.
    NotNeeded,
    Healed {
        chunk_size: u32,
    },
    /// The file has other content, or the cluster's feature level has no repairs.
    StillLost,
}

/// Heals the objects of one pass. Costs one request while every chunk of the cluster is readable.
#[derive(Default)]
pub(super) struct LossCheck {
    has_unreadable_chunks: OnceCell<bool>,
}

impl LossCheck {
    pub(super) async fn heal(
        &self,
        client: &Client,
        object: &(BucketName, ObjectName),
        path: &Path,
        is_dry_run: bool,
    ) -> Result<HealOutcome, ClientError> {
        let ask = async || {
            let chunks = client.status().await?.chunks;
            Ok::<_, ClientError>(chunks.lost + chunks.unavailable > 0)
        };
        match self.has_unreadable_chunks.get_or_try_init(ask).await? {
            true => Box::pin(heal_from_file(client, object, path, is_dry_run)).await,
            false => Ok(HealOutcome::NotNeeded),
        }
    }
}

/// Writes the chunks of `object` again if it is lost and `path` has its content. The object keeps its version,
/// attributes and locks.
pub async fn heal_from_file(
    client: &Client,
    object: &(BucketName, ObjectName),
    path: &Path,
    is_dry_run: bool,
) -> Result<HealOutcome, ClientError> {
    let (bucket, name) = object.clone();
    let manifest = match client.manifest(&Source::Object(bucket, name)).await {
        Err(error) if error.code() == ErrorCode::NotFound => return Ok(HealOutcome::NotNeeded),
        found => found?.0,
    };

    // The upload that follows reports a file that cannot be read.
    let Ok(metadata) = tokio::fs::metadata(path).await else {
        return Ok(HealOutcome::NotNeeded);
    };
    let size = metadata.len();
    if ![size, sealed_size(size)].contains(&manifest.size()) {
        return Ok(HealOutcome::NotNeeded);
    }

    let damage = client.find_damaged_pools(manifest.id()).await?;
    if damage.is_readable {
        return Ok(HealOutcome::NotNeeded);
    }

    // The id of the object's key is in its first chunk, which may be lost, so each key is tried.
    let candidates = match client.seal_keys(&object.0).await? {
        Some(keys) => Vec::from_iter(keys.each_alone().into_iter().map(Some)),
        None => vec![None],
    };
    let files = candidates.into_iter().map(|keys| LocalCopy {
        path: path.to_path_buf(),
        size,
        keys,
    });
    let Some(copy) = first_match(files.collect(), &manifest).await? else {
        return Ok(HealOutcome::StillLost);
    };

    let chunk_size = manifest.chunk_size();
    for pool in damage.damaged_pools.into_iter().filter(|_| !is_dry_run) {
        let place = Some(object.clone());
        let mut writer = client
            .repair_writer(manifest.id(), chunk_size, pool, place)
            .await?;
        copy.write_to(&mut writer).await?;

        match writer.finish(Purpose::Repair, Attributes::default()).await {
            Err(error) if error.code() == ErrorCode::Unsupported => {
                return Ok(HealOutcome::StillLost);
            }
            finished => finished?,
        };
    }
    Ok(HealOutcome::Healed { chunk_size })
}

/// A local file, and the key that would turn it into the stored bytes.
#[derive(Clone)]
struct LocalCopy {
    path: PathBuf,
    size: u64,
    keys: Option<SealKeys>,
}

impl LocalCopy {
    fn open_as_stored(self) -> io::Result<Box<dyn Read + Send>> {
        let file = File::open(self.path)?.take(self.size);
        Ok(match self.keys {
            Some(keys) => Box::new(keys.reader(file)?),
            None => Box::new(file),
        })
    }

    /// The writer refuses to commit if the file has changed since it was compared.
    async fn write_to(&self, writer: &mut ObjectWriter) -> Result<(), ClientError> {
        let copy = self.clone();
        let mut stored = read_blocking(move || copy.open_as_stored()).await?;

        loop {
            let reading = move || {
                let mut bytes = Vec::new();
                stored.by_ref().take(READ_BYTES).read_to_end(&mut bytes)?;
                Ok((stored, bytes))
            };
            let bytes;
            (stored, bytes) = read_blocking(reading).await?;
            if bytes.is_empty() {
                return Ok(());
            }
            writer.write(&bytes).await?;
        }
    }
}

async fn first_match(
    copies: Vec<LocalCopy>,
    manifest: &Manifest,
) -> Result<Option<LocalCopy>, ClientError> {
    let id = manifest.id();
    let chunk_size = manifest.chunk_size();

    read_blocking(move || {
        for copy in copies {
            let file = File::open(&copy.path)?;
            if file_cid(&file, copy.size, chunk_size, copy.keys.clone())? == Some(id) {
                return Ok(Some(copy));
            }
        }
        Ok(None)
    })
    .await
}

async fn read_blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, ClientError> {
    let outcome = wmall_tasks::blocking(work)
        .await
        .map_err(RpcError::internal)?;
    outcome.map_err(|source| ClientError::Local {
        what: "reading the input",
        source,
    })
}
