//! Looks up objects. Names are resolved on every request, and the manifests of large files are cached by content id.

use std::sync::Arc;

use quick_cache::Weighter;
use quick_cache::sync::Cache;
use s3s::S3Result;
use wmall_client_store::{Client, SealKeys};
use wmall_manifest::Manifest;
use wmall_proto::attributes::Attributes;
use wmall_proto::file::{FilePage, ObjectRecord};
use wmall_proto::versions::VersionInfo;
use wmall_proto::{ChunkId, FileId, PoolId};

use crate::content::SourceFile;
use crate::error::IntoS3;
use crate::failed_loads::FailedLoads;
use crate::memory::{self, MemoryShare};

/// Size of the manifest cache, in bytes. With chunks of 4 MiB, this fits the manifests of files
/// that total 8 TiB.
const CACHE_BYTES: u64 = 64 << 20;
/// Manifests with fewer chunks are not cached: their chunk list arrives with the lookup, and is
/// quick to verify.
const MIN_CHUNKS_TO_CACHE_MANIFEST: u64 = 16;

/// An object with everything needed to serve it.
#[derive(Clone)]
pub(crate) struct Object {
    pub(crate) record: ObjectRecord,
    pub(crate) attributes: Option<Attributes>,
    pub(crate) manifest: Arc<Manifest>,
    pub(crate) pool: PoolId,
    /// The decryption keys, if the bucket is sealed.
    pub(crate) keys: Option<SealKeys>,
    pub(crate) info: VersionInfo,
}

impl Object {
    pub(crate) fn source(&self) -> SourceFile {
        SourceFile {
            file: self.manifest.clone(),
            pool: self.pool,
            keys: self.keys.clone(),
        }
    }
}

#[derive(Clone)]
struct SizeWeighter;

impl Weighter<FileId, Arc<Manifest>> for SizeWeighter {
    fn weight(&self, _: &FileId, manifest: &Arc<Manifest>) -> u64 {
        size_of_val(manifest.chunks()) as u64 + 200
    }
}

pub(crate) struct ManifestCache {
    cache: Cache<FileId, Arc<Manifest>, SizeWeighter>,
    failures: FailedLoads<(PoolId, FileId)>,
}

impl ManifestCache {
    pub(crate) fn new() -> Self {
        // The cache derives its number of shards from the estimated item count. An estimate of 1
        // gives a single shard, so one manifest may be as large as the whole cache.
        Self {
            cache: Cache::with_weighter(1, CACHE_BYTES, SizeWeighter),
            failures: FailedLoads::new(),
        }
    }

    /// Returns the verified manifest of a file that `client` has looked up.
    pub(crate) async fn get_or_load(
        &self,
        client: &Client,
        memory: &Arc<MemoryShare>,
        file: FilePage,
        pool: PoolId,
    ) -> S3Result<Arc<Manifest>> {
        let id = file.id;
        let count = file.record.chunk_count();
        let completing = self
            .failures
            .share((pool, id), client.complete_manifest(file, Some(pool)));
        let loading = async {
            // Reserve memory for the chunk ids and for the Merkle tree that verifies them.
            let _lease = memory
                .take(
                    3 * count * size_of::<ChunkId>() as u64,
                    memory::NEW_REQUEST_TIMEOUT,
                )
                .await?;
            Ok(Arc::new(completing.await.s3()?.0))
        };

        if count < MIN_CHUNKS_TO_CACHE_MANIFEST {
            loading.await
        } else {
            self.cache.get_or_insert_async(&id, loading).await
        }
    }
}
