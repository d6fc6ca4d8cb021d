//! Streams byte ranges of files. Verified chunks and leaves are cached by content id, so the cache is never stale.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::Either;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt};
use quick_cache::sync::Cache;
use quick_cache::{OptionsBuilder, Weighter};
use s3s::{S3Result, s3_error};
use tokio_util::task::AbortOnDropHandle;
use wmall_client_store::{Client, ClientError, Opener, SealKeys, content_size};
use wmall_manifest::guard::GuardedBytes;
use wmall_manifest::{ChunkOfFile, Excerpt};
use wmall_proto::challenge::LEAF;
use wmall_proto::{ChunkId, PoolId, RpcError};
use wmall_runtime::flips::may_flip;
use wmall_transport::progress::Progress;

use crate::callers::Caller;
use crate::error::IntoS3;
use crate::failed_loads::FailedLoads;
use crate::memory::{self, MemoryLease, RUNNING_TRANSFER_TIMEOUT};

/// How long a download waits while its chunk makes no progress. It is shorter than the read timeouts of S3 clients, so that
/// they get a status code.
const READ_TIMEOUT: Duration = Duration::from_secs(20);
/// Interval at which a download checks that its caller may still read the file. Cached chunks
/// bypass the access checks of the data nodes.
const ACCESS_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Bytes that one download reads ahead. It is the largest chunk size.
const READ_AHEAD_BYTES: u64 = 16 << 20;
const MAX_TRACKED_READS: usize = 16_384;
const MAX_READ_AHEAD_CHUNKS: u64 = 16;
/// A range of up to this many bytes is read as individual leaves of a chunk's hash tree, which
/// avoids fetching the whole chunk.
const MAX_LEAF_READ_BYTES: u64 = 2 * LEAF as u64;

/// Received buffers are merged if their average length is below this size, because each buffer
/// costs a write.
const MIN_BUFFER_BYTES: usize = 16 << 10;

/// The bytes of a chunk or leaf, as a sequence of buffers.
type Buffers = Arc<[GuardedBytes]>;

fn total_length(buffers: &[GuardedBytes]) -> usize {
    buffers.iter().map(GuardedBytes::len).sum()
}

/// Prepares a chunk for the cache by merging small buffers. A short chunk is always copied, because
/// its buffer may hold other chunks.
fn merge_small_buffers(buffers: Vec<GuardedBytes>) -> Result<Buffers, ClientError> {
    if total_length(&buffers) < MIN_BUFFER_BYTES * buffers.len().max(64) {
        Ok(GuardedBytes::merge(&buffers)?.into())
    } else {
        Ok(buffers.into())
    }
}

/// A stored file to read.
#[derive(Clone)]
pub(crate) struct SourceFile {
    pub(crate) file: Excerpt,
    pub(crate) pool: PoolId,
    /// Set if the file is sealed.
    pub(crate) keys: Option<SealKeys>,
    /// The stored offset at which sealing began. It is 0 except for a part.
    pub(crate) sealed_from: u64,
}

/// A chunk's id, with the index of one of its leaves, or `None` for the whole chunk.
type CacheKey = (ChunkId, Option<u32>);

#[derive(Clone)]
struct SizeWeighter;

impl Weighter<CacheKey, Buffers> for SizeWeighter {
    fn weight(&self, _: &CacheKey, buffers: &Buffers) -> u64 {
        total_length(buffers) as u64 + 200
    }
}

/// Creates the chunk cache, with half of its capacity reserved for new entries. The cache library's
/// default of 3% can be smaller than one chunk, in which case a full cache would never accept
/// another chunk.
#[expect(
    clippy::expect_used,
    reason = "the options are constant, apart from the capacities"
)]
fn new_chunk_cache(bytes: u64) -> Cache<CacheKey, Buffers, SizeWeighter> {
    let options = OptionsBuilder::new()
        .shards(1)
        .estimated_items_capacity((bytes >> 16).max(1) as usize)
        .weight_capacity(bytes)
        .hot_allocation(0.5)
        .build()
        .expect("the builder has both capacities");
    Cache::with_options(
        options,
        SizeWeighter,
        Default::default(),
        Default::default(),
    )
}

pub(crate) struct ContentCache {
    cache: Cache<CacheKey, Buffers, SizeWeighter>,
    /// Progress of recent reads. A download may wait for a chunk that another download reads.
    reads: Cache<ChunkId, Progress>,
    /// By pool, because a chunk that one pool has lost may be readable in another.
    failures: FailedLoads<(PoolId, ChunkId)>,
}

/// Bytes that count against the memory budget until they are sent.
struct BudgetedBytes {
    bytes: Bytes,
    _lease: Arc<Option<MemoryLease>>,
}

impl AsRef<[u8]> for BudgetedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// The requested bytes of one chunk: either from the cache, or a task that reads them. The task
/// makes progress even while the client is slow.
type ChunkRead = Either<Vec<GuardedBytes>, (Progress, ReadTask)>;
type ReadTask = AbortOnDropHandle<Result<Vec<GuardedBytes>, ClientError>>;

/// Where the memory for the current chunk of a download comes from.
#[derive(Clone, Copy)]
pub(crate) enum MemorySource {
    /// The download waits for memory from the shared budget.
    Shared,
    /// The caller has reserved the memory in advance. Callers that hold memory while they wait for
    /// more could deadlock.
    Reserved,
}

struct Download {
    content: Arc<ContentCache>,
    /// The store client that has the caller's rights.
    client: Client,
    caller: Arc<Caller>,
    /// The rest of the current chunk.
    ready: VecDeque<GuardedBytes>,
    /// The number of the current chunk, and its memory.
    current: usize,
    lease: Arc<Option<MemoryLease>>,
    /// In a server-side copy, the bytes that were returned last.
    copied: Option<GuardedBytes>,
    /// When the last check of the caller's access ended.
    access_checked_at: Instant,
    file: Excerpt,
    pool: PoolId,
    /// The stored bytes to read.
    range: Range<u64>,
    opener: Option<Opener>,
    /// Numbers of the chunks that are not in `read_ahead` yet.
    remaining_chunks: Range<usize>,
    /// The reads that have been started, in order, each with its memory.
    read_ahead: VecDeque<(ChunkRead, Option<MemoryLease>)>,
    budget: MemorySource,
    /// How long the next chunk may wait for memory.
    memory_wait: Duration,
}

impl Download {
    async fn next(&mut self) -> S3Result<Option<Bytes>> {
        // The writer of a copy has taken its own checksum by now.
        if let Some(copied) = self.copied.take() {
            self.confirm(&copied)?;
        }

        loop {
            if let Some(part) = self.ready.pop_front() {
                match self.release(part).await? {
                    bytes if bytes.is_empty() => continue,
                    bytes => return Ok(Some(bytes)),
                }
            }
            if self.remaining_chunks.is_empty() && self.read_ahead.is_empty() {
                return Ok(None);
            }
            Box::pin(self.next_chunk()).await?;
        }
    }

    /// Waits for the caller's rate limit, and then confirms and decrypts as much of `part` as that allows.
    async fn release(&mut self, mut part: GuardedBytes) -> S3Result<Bytes> {
        match self.budget {
            // A server-side copy sends no bytes to the client, so it is not rate-limited.
            MemorySource::Reserved => self.copied = Some(part.clone()),
            MemorySource::Shared => {
                let most = self.caller.max_bytes_per_throttle_call();
                if part.len() > most {
                    self.ready.push_front(part.slice(most..part.len()));
                    part = part.slice(0..most);
                }
                self.caller.throttle_bandwidth(part.len()).await?;
            }
        }

        may_flip("cache", &part.unconfirmed());
        let mut bytes = self.confirm(&part)?;
        if let Some(opener) = &mut self.opener {
            bytes = opener.push(&bytes).map_err(ClientError::from).s3()?;
        }

        // The memory is free once the chunk's last bytes are sent.
        let _lease = match self.ready.is_empty() {
            true => std::mem::take(&mut self.lease),
            false => self.lease.clone(),
        };
        Ok(Bytes::from_owner(BudgetedBytes { bytes, _lease }))
    }

    fn confirm(&self, part: &GuardedBytes) -> S3Result<Bytes> {
        part.confirm()
            .or_else(|error| self.evict_current_chunk(error))
    }

    /// Fails with `error`, and makes the next download read the chunk again.
    fn evict_current_chunk<T>(&self, error: RpcError) -> S3Result<T> {
        if let Some(ChunkOfFile { id, .. }) = self.file.chunk(self.current) {
            tracing::error!(chunk = %id, "a cached chunk changed in memory; test this machine's memory");
            self.content.cache.remove(&(id, None));
        }
        Err(ClientError::from(error)).s3()
    }

    async fn next_chunk(&mut self) -> S3Result {
        if self.access_checked_at.elapsed() >= ACCESS_CHECK_INTERVAL {
            let limit = if self.client.is_wide_area() {
                4 * ACCESS_CHECK_INTERVAL
            } else {
                ACCESS_CHECK_INTERVAL
            };
            // Stop only on a permanent error. If the metadata nodes are unreachable, the download
            // continues until its read grants for the data nodes expire.
            if let Ok(Err(error)) =
                tokio::time::timeout(limit, self.client.check_access(self.file.id())).await
                && !error.code().is_transient()
            {
                return Err(error).s3();
            }
            self.access_checked_at = Instant::now();
        }

        let window = (READ_AHEAD_BYTES / u64::from(self.file.chunk_size()))
            .clamp(1, MAX_READ_AHEAD_CHUNKS) as usize;
        while !self.remaining_chunks.is_empty() && self.read_ahead.len() < window {
            let memory = &self.caller.memory;
            let chunk = self.file.chunk(self.remaining_chunks.start);
            let chunk =
                chunk.ok_or_else(|| s3_error!(InternalError, "the chunk's id was not loaded"))?;
            let length = chunk.length;
            // Only the current chunk waits for memory. Reading ahead uses spare memory.
            let lease = match (self.read_ahead.is_empty(), self.budget) {
                (true, MemorySource::Shared) => {
                    Some(memory.take(length.into(), self.memory_wait).await?)
                }
                (true, MemorySource::Reserved) => None,
                (false, _) => match memory.try_take_spare(length.into()) {
                    None => break,
                    lease => lease,
                },
            };
            self.read_ahead.push_back((self.start_read(chunk), lease));
            self.remaining_chunks.start += 1;
        }

        self.memory_wait = RUNNING_TRANSFER_TIMEOUT;
        self.current = self.remaining_chunks.start - self.read_ahead.len();
        let Some((part, mut lease)) = self.read_ahead.pop_front() else {
            return Ok(());
        };

        let mut buffers = match part {
            Either::Left(bytes) => bytes,
            Either::Right((progress, task)) => {
                let Ok(joined) = progress.timeout(READ_TIMEOUT, task).await else {
                    tracing::warn!(name: "a_gateway_request_failed", file = %self.file.id(), "timed out reading a chunk; check the file with `wmall verify`");
                    return Err(s3_error!(
                        SlowDown,
                        "the object's data cannot be read now; try again later"
                    ));
                };
                joined
                    .map_err(|error| s3_error!(error, InternalError))?
                    .s3()?
            }
        };

        let bytes = total_length(&buffers) as u64;
        if bytes <= MAX_LEAF_READ_BYTES && self.file.size() > MAX_LEAF_READ_BYTES {
            // A slice would keep its whole buffer in memory.
            buffers =
                GuardedBytes::merge(&buffers).or_else(|error| self.evict_current_chunk(error))?;
            lease.iter_mut().for_each(|lease| _ = lease.resize(bytes));
        }

        self.lease = Arc::new(lease);
        self.ready = buffers.into();
        Ok(())
    }

    fn start_read(&self, chunk: ChunkOfFile) -> ChunkRead {
        let content = self.content.clone();
        let client = self.client.clone();
        let pool = self.pool;

        let ChunkOfFile {
            id, number, length, ..
        } = chunk;
        let offset = number as u64 * u64::from(self.file.chunk_size());
        let within = self.range.start.saturating_sub(offset) as usize
            ..(self.range.end - offset).min(length.into()) as usize;

        if let Some(chunk) = content.cache.get(&(id, None)) {
            return Either::Left(GuardedBytes::slice_all(&chunk, within));
        }

        let by_leaves = self.range.end - self.range.start <= MAX_LEAF_READ_BYTES
            && u64::from(length) > 2 * MAX_LEAF_READ_BYTES;
        // The cache would evict such a chunk before its next use, and its other entries too.
        let bypasses_cache =
            within.len() == length as usize && self.file.size() > content.cache.capacity() / 2;
        let Ok(progress) = content.reads.get_or_insert_with(&id, || {
            Ok::<_, std::convert::Infallible>(Progress::default())
        });

        Either::Right((
            progress.clone(),
            AbortOnDropHandle::new(wmall_tasks::spawn(async move {
                if by_leaves
                    && let Some(bytes) =
                        Box::pin(content.read_leaves(&client, pool, chunk, &within)).await
                {
                    return Ok(bytes);
                }

                let reading = progress.track(client.read_guarded_chunk(pool, chunk));
                let reading = content
                    .failures
                    .share((pool, id), reading)
                    .map(|read| read.and_then(merge_small_buffers));

                let key = (id, None);
                let chunk = match bypasses_cache {
                    true => reading.await?,
                    false => content.cache.get_or_insert_async(&key, reading).await?,
                };
                Ok(GuardedBytes::slice_all(&chunk, within))
            })),
        ))
    }
}

/// Makes a response body from a stream. An error aborts the response.
pub(crate) fn body_from_stream<E: std::error::Error + Send + Sync + 'static>(
    parts: impl futures_util::Stream<Item = Result<Bytes, E>> + Send + 'static,
) -> s3s::Body {
    // `s3s` needs a stream that is `Sync`.
    let mut parts = std::sync::Mutex::new(parts.fuse().boxed());
    let polling = move |context: &mut std::task::Context<'_>| {
        parts
            .get_mut()
            .unwrap_or_else(std::sync::PoisonError::into_inner)
            .poll_next_unpin(context)
    };
    s3s::dto::StreamingBlob::wrap(stream::poll_fn(polling)).into()
}

impl ContentCache {
    pub(crate) fn new(bytes: u64) -> Self {
        Self {
            cache: new_chunk_cache(bytes),
            reads: Cache::new(MAX_TRACKED_READS),
            failures: FailedLoads::new(),
        }
    }

    /// Streams a range that lies within a file, which `client` has just looked up. With `keys`, the
    /// file is decrypted, and the range refers to the plaintext and is clamped to its size.
    pub(crate) fn stream(
        self: &Arc<Self>,
        client: &Client,
        caller: &Arc<Caller>,
        SourceFile {
            file,
            pool,
            keys,
            sealed_from,
        }: SourceFile,
        range: Range<u64>,
        budget: MemorySource,
    ) -> S3Result<BoxStream<'static, S3Result<Bytes>>> {
        let opener =
            keys.map(|keys| content_size(file.size()).map(|size| keys.opener(size, range.clone())));
        let opener = opener.transpose().map_err(ClientError::from).s3()?;
        let opener = opener.map(|opener| opener.sealed_from(sealed_from));
        let range = opener.as_ref().map_or(range, Opener::stored_range);

        let size = u64::from(file.chunk_size());
        let numbers = if range.is_empty() {
            0..0
        } else {
            (range.start / size) as usize..range.end.div_ceil(size) as usize
        };

        let download = Download {
            content: self.clone(),
            client: client.clone(),
            caller: caller.clone(),
            ready: VecDeque::new(),
            current: 0,
            lease: Arc::default(),
            copied: None,
            access_checked_at: Instant::now(),
            file,
            pool,
            range,
            opener,
            remaining_chunks: numbers,
            read_ahead: VecDeque::new(),
            budget,
            memory_wait: memory::NEW_REQUEST_TIMEOUT,
        };

        let next = async |mut download: Box<Download>| {
            Ok(download.next().await?.map(|bytes| (bytes, download)))
        };
        Ok(stream::try_unfold(Box::new(download), next).boxed())
    }

    /// Reads the range `within` of a chunk leaf by leaf. Returns `None` if a leaf cannot be read.
    async fn read_leaves(
        &self,
        client: &Client,
        pool: PoolId,
        chunk: ChunkOfFile,
        within: &Range<usize>,
    ) -> Option<Vec<GuardedBytes>> {
        let id = chunk.id;
        let leaves = (within.start / LEAF) as u32..within.end.div_ceil(LEAF) as u32;
        let mut parts = Vec::new();
        for leaf in leaves.clone() {
            let reading = client
                .read_leaf_of(pool, chunk, leaf)
                .map(|leaf| leaf.map(|leaf| [GuardedBytes::new(leaf)].into()).ok_or(()));
            let key = (id, Some(leaf));
            parts.extend_from_slice(&self.cache.get_or_insert_async(&key, reading).await.ok()?);
        }

        let start = within.start % LEAF;
        let wanted = GuardedBytes::slice_all(&parts, start..start + within.len());
        let evict =
            |_: &RpcError| leaves.for_each(|leaf| drop(self.cache.remove(&(id, Some(leaf)))));
        GuardedBytes::merge(&wanted).inspect_err(evict).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_cache_keeps_latest_chunks() {
        let cache = new_chunk_cache(64 << 20);
        let chunk = GuardedBytes::new(vec![0; 4 << 20].into());
        let key = |number: u8| (ChunkId([number; 32]), None);

        (0..100).for_each(|number| cache.insert(key(number), [chunk.clone()].into()));
        assert!((96..100).all(|number| cache.contains_key(&key(number))));
        assert!(cache.weight() <= 64 << 20);
    }
}
