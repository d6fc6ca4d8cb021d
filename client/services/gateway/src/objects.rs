//! Looks up objects. Names are resolved on every request, and the manifests of large files are cached by content id.

use std::ops::Range;
use std::sync::Arc;

use quick_cache::Weighter;
use quick_cache::sync::Cache;
use s3s::S3Result;
use wmall_client_store::{Client, SealKeys};
use wmall_manifest::Excerpt;
use wmall_proto::attributes::Attributes;
use wmall_proto::chunk::MAX_CHUNKS_PER_COMMIT;
use wmall_proto::file::{FilePage, ObjectRecord};
use wmall_proto::versions::VersionInfo;
use wmall_proto::{ChunkId, FileId, PoolId};

use crate::error::IntoS3;
use crate::failed_loads::FailedLoads;
use crate::memory::{self, MemoryLease, MemoryShare};

/// Size of the manifest cache, in bytes. With chunks of 4 MiB, this fits the manifests of files
/// that total 8 TiB.
const CACHE_BYTES: u64 = 64 << 20;
/// Manifests with fewer chunks are not cached: their chunk list arrives with the lookup, and is
/// quick to verify.
const MIN_CHUNKS_TO_CACHE_MANIFEST: u64 = 16;
/// A longer range loads the whole manifest, so that all such ranges share one cache entry.
const MAX_PAGES_OF_EXCERPT: usize = 2;

/// An object with everything needed to serve it.
#[derive(Clone)]
pub(crate) struct Object {
    pub(crate) record: ObjectRecord,
    pub(crate) attributes: Option<Attributes>,
    /// The start of the file's chunk list, which is not verified yet.
    pub(crate) first_page: FilePage,
    pub(crate) pool: PoolId,
    /// The decryption keys, if the bucket is sealed.
    pub(crate) keys: Option<SealKeys>,
    pub(crate) info: VersionInfo,
}

/// A file, and pages of its chunk list, or `None` for all.
type CacheKey = (FileId, Option<Range<usize>>);

#[derive(Clone)]
struct SizeWeighter;

impl Weighter<CacheKey, Excerpt> for SizeWeighter {
    fn weight(&self, _: &CacheKey, excerpt: &Excerpt) -> u64 {
        size_of_val(excerpt.ids().1) as u64 + 200
    }
}

pub(crate) struct ManifestCache {
    cache: Cache<CacheKey, Excerpt, SizeWeighter>,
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

    /// Returns the verified ids of the chunks that hold the `stored` bytes of an object that `client` has looked up.
    pub(crate) async fn get_or_load(
        &self,
        client: &Client,
        memory: &Arc<MemoryShare>,
        object: &Object,
        stored: Range<u64>,
    ) -> S3Result<Excerpt> {
        let FilePage { id, record, .. } = &object.first_page;
        let pages = Excerpt::pages_of(record.chunk_size, &stored);
        let page_count = Excerpt::pages_of(record.chunk_size, &(0..record.size)).len();
        if pages.len() > MAX_PAGES_OF_EXCERPT || pages.len() == page_count {
            return self.get_or_load_whole(client, memory, object).await;
        }

        let key = (*id, Some(pages.clone()));
        let cached = self
            .cache
            .get(&(*id, None))
            .or_else(|| self.cache.get(&key));
        if let Some(excerpt) = cached {
            return Ok(excerpt);
        }

        let lease = lease_for_ids(memory, (pages.len() * MAX_CHUNKS_PER_COMMIT) as u64).await?;
        let loading = client.load_excerpt(&object.first_page, object.pool, pages);
        let Some(excerpt) = loading.await.s3()? else {
            drop(lease);
            return self.get_or_load_whole(client, memory, object).await;
        };
        self.cache.insert(key, excerpt.clone());
        Ok(excerpt)
    }

    async fn get_or_load_whole(
        &self,
        client: &Client,
        memory: &Arc<MemoryShare>,
        object: &Object,
    ) -> S3Result<Excerpt> {
        let id = object.first_page.id;
        let count = object.first_page.record.chunk_count();
        let completing = async {
            client
                .complete_manifest(object.first_page.clone(), Some(object.pool))
                .await
        };
        let completing = self.failures.share((object.pool, id), completing);
        let loading = async {
            let _lease = lease_for_ids(memory, count).await?;
            Ok(Arc::new(completing.await.s3()?.0).into())
        };

        if count < MIN_CHUNKS_TO_CACHE_MANIFEST {
            loading.await
        } else {
            self.cache.get_or_insert_async(&(id, None), loading).await
        }
    }
}

/// Reserves memory for chunk ids and for the Merkle tree that verifies them.
async fn lease_for_ids(memory: &Arc<MemoryShare>, count: u64) -> S3Result<MemoryLease> {
    let bytes = 3 * count * size_of::<ChunkId>() as u64;
    memory.take(bytes, memory::NEW_REQUEST_TIMEOUT).await
}
