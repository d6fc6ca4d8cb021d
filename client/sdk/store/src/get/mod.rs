//! Downloads files. Chunks are fetched concurrently, and each is verified against its hash before any of its
//! bytes reach the caller. A slow, unresponsive or corrupt source is replaced by another slot.
//!
//! At most [`MAX_BYTES_IN_FLIGHT`] of chunks are in flight.

mod hedge;
mod parts;
mod salvage;
mod shards;

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument;
use wmall_base::flips::may_flip;
use wmall_manifest::Manifest;
use wmall_manifest::guard::GuardedBytes;
use wmall_proto::attributes::Attributes;
use wmall_proto::file::{FilePage, FileRecord};
use wmall_proto::rpc::batch::{MAX_PIECE_BYTES, ResolvedObject};
use wmall_proto::rpc::{Query, QueryReply};
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName, PoolId, RpcError};
use wmall_transport::progress;

pub(crate) use hedge::WantedPiece;

use crate::error::ClientError;
use crate::grants::ChunkPositionInFile;
use crate::seal::{KEY_ID_BYTES, Opener, SealKeys, content_size};
use crate::store::{Client, ClientInner, Progress, unexpected_response};

/// Maximum bytes of chunks in flight.
const MAX_BYTES_IN_FLIGHT: usize = 48 << 20;
/// Maximum number of chunks in flight, however small they are.
const MAX_CHUNKS_IN_FLIGHT: usize = 32;

/// The file or object to download.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// A file by its id.
    File(FileId),
    /// The file that an object name currently points to.
    Object(BucketName, ObjectName),
}

/// A chunk number and the requested byte range within that chunk.
struct ChunkSlice {
    number: usize,
    within: Range<usize>,
}

/// A running chunk fetch. Dropping it aborts the fetch.
type FetchTask = AbortOnDropHandle<Result<Vec<GuardedBytes>, RpcError>>;

/// A download in progress, returned by [`Client::get`]. Yields verified bytes in order. Dropping it cancels
/// the download.
pub struct Download {
    store: Arc<ClientInner>,
    manifest: Arc<Manifest>,
    pool: PoolId,
    waiting: VecDeque<ChunkSlice>,
    running: VecDeque<(Range<usize>, FetchTask)>,
    /// Progress of the running fetches.
    fetch_progress: progress::Progress,
    ready: VecDeque<GuardedBytes>,
    /// The error of a chunk that could not be read. No later bytes may be returned.
    failure: Option<RpcError>,
    length: u64,
    /// Size of the whole content.
    size: u64,
    /// Set for an object of a sealed bucket.
    sealed: Option<(SealKeys, Opener)>,
}

impl Client {
    /// Starts downloading a file, or a byte range of it. The end of `range` is exclusive and is clamped to
    /// the file's size.
    ///
    /// Every chunk is verified against the file's id before its bytes are returned, also in a ranged read. No
    /// chunk is fetched until the [`Download`] is read.
    ///
    /// An object of a sealed bucket is decrypted, which fails with `Denied` unless this client is
    /// one of the bucket's readers. A file requested by id is returned as stored, without
    /// decryption.
    ///
    /// # Errors
    ///
    /// As [`Client::manifest`]. Also `RangeOutOfBounds` if `range` is empty or starts at or after the end of
    /// the file. Unreadable chunks are reported by [`Download::next`].
    ///
    /// # Examples
    ///
    /// Downloads an object to a local file:
    ///
    /// ```no_run
    /// # use wmall_client_store as wmall_client;
    /// use wmall_client::Source;
    ///
    /// # async fn example(client: wmall_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let source = Source::Object("reports".parse()?, "2026/q1.pdf".parse()?);
    /// let mut output = tokio::fs::File::create("q1.pdf").await?;
    /// client.get(&source, None).await?.copy_to(&mut output, None).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// Reads the first 1,024 bytes of a file:
    ///
    /// ```no_run
    /// # use wmall_client_store as wmall_client;
    /// use wmall_client::Source;
    ///
    /// # async fn example(client: wmall_client::Client, id: wmall_proto::FileId)
    /// #     -> Result<(), Box<dyn std::error::Error>> {
    /// let mut download = client.get(&Source::File(id), Some(0..1024)).await?;
    /// let mut head = Vec::new();
    /// while let Some(bytes) = download.next().await? {
    ///     head.extend_from_slice(&bytes);
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn get(
        &self,
        source: &Source,
        range: Option<Range<u64>>,
    ) -> Result<Download, ClientError> {
        let (page, pool, keys) = self.first_manifest_page_with_keys(source).await?;
        let (manifest, pool) = self.complete_manifest(page, pool).await?;
        Download::new(self.inner.clone(), Arc::new(manifest), pool, range, keys)
    }

    /// Like [`Client::get`] for a whole object, and also returns its attributes, which may be empty.
    ///
    /// # Errors
    ///
    /// As [`Client::get`].
    pub async fn get_with_attributes(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<(Download, Attributes), ClientError> {
        let (found, keys) = self.inner.find_object(bucket, name, true).await?;
        let (manifest, pool) = self.complete_manifest(found.file, Some(found.pool)).await?;
        let download = Download::new(self.inner.clone(), Arc::new(manifest), pool, None, keys?)?;
        Ok((download, found.attributes.unwrap_or_default()))
    }

    /// Like [`Client::get`] for a file by id, and decrypts it with `keys`.
    ///
    /// # Errors
    ///
    /// As [`Client::get`]. [`Download::next`] fails with `Denied` if the file was sealed with another key.
    pub async fn get_sealed(
        &self,
        file: FileId,
        range: Option<Range<u64>>,
        keys: SealKeys,
    ) -> Result<Download, ClientError> {
        let (manifest, pool) = self.manifest(&Source::File(file)).await?;
        Download::new(
            self.inner.clone(),
            Arc::new(manifest),
            pool,
            range,
            Some(keys),
        )
    }

    async fn first_manifest_page_with_keys(
        &self,
        source: &Source,
    ) -> Result<(FilePage, Option<PoolId>, Option<SealKeys>), ClientError> {
        let Source::Object(bucket, name) = source else {
            return Ok((self.first_manifest_page(source).await?.0, None, None));
        };
        let (found, keys) = self.inner.find_object(bucket, name, false).await?;
        Ok((found.file, Some(found.pool), keys?))
    }

    /// Returns the whole of a small file.
    ///
    /// # Errors
    ///
    /// `OutOfBounds` if the file has more than `max_bytes`, or as [`Client::get`] and [`Download::next`].
    pub async fn read(&self, source: &Source, max_bytes: u64) -> Result<Vec<u8>, ClientError> {
        let (page, pool, keys) = self.first_manifest_page_with_keys(source).await?;
        let mut bytes = Vec::new();
        if keys
            .as_ref()
            .map_or(Ok(page.record.size), |_| content_size(page.record.size))?
            > max_bytes
        {
            return Err(RpcError::new(
                ErrorCode::OutOfBounds,
                format!("the file has more than {max_bytes} bytes"),
            )
            .into());
        }

        let (manifest, pool) = self.complete_manifest(page, pool).await?;
        let download = Download::new(self.inner.clone(), Arc::new(manifest), pool, None, keys)?;
        download.copy_to(&mut bytes, None).await.map(|_| bytes)
    }

    /// Returns a file's manifest (its list of chunks), verified against the file id, and a pool that stores
    /// the chunks.
    ///
    /// # Errors
    ///
    /// `NotFound` if the file, bucket or object does not exist, `Corrupt` if the returned metadata does not
    /// match the file id.
    pub async fn manifest(&self, source: &Source) -> Result<(Manifest, PoolId), ClientError> {
        let (page, pool) = self.first_manifest_page(source).await?;
        self.complete_manifest(page, pool).await
    }

    /// Returns the first page of a file's chunk list, and a pool that stores the file. Internal and unstable.
    #[doc(hidden)]
    pub async fn first_page_of_file(&self, id: FileId) -> Result<(FilePage, PoolId), ClientError> {
        let (page, _) = self.first_manifest_page(&Source::File(id)).await?;
        let pool = self.pool_to_read(&page.record, None).await?;
        Ok((page, pool))
    }

    async fn pool_to_read(
        &self,
        record: &FileRecord,
        wanted: Option<PoolId>,
    ) -> Result<PoolId, ClientError> {
        let pool = wanted.or(record.pools.first().copied());
        let pool = pool.ok_or_else(|| RpcError::internal("the file's record lists no pool"))?;
        self.inner.ensure_pool(pool).await?;
        Ok(pool)
    }

    /// Returns the first page of a file's chunk list. If `source` is a named object, also returns
    /// the pool of its bucket.
    async fn first_manifest_page(
        &self,
        source: &Source,
    ) -> Result<(FilePage, Option<PoolId>), ClientError> {
        self.inner.ensure_map().await?;
        let (page, pool) = match source {
            Source::File(id) => (self.inner.file_page(*id, 0).await?, None),
            Source::Object(bucket, name) => {
                let ResolvedObject {
                    record, pool, file, ..
                } = self.inner.resolve_object(bucket, name, false).await?;
                if record.file != file.id {
                    return Err(unexpected_response().into());
                }
                (file, Some(pool))
            }
        };

        let id = page.id;
        // Any metadata node may have responded, and none is trusted: verify against the requested id.
        if matches!(source, Source::File(asked) if *asked != id) {
            return Err(RpcError::new(
                ErrorCode::Corrupt,
                format!("a metadata node returned file {id} instead of the requested file"),
            )
            .into());
        }
        Ok((page, pool))
    }

    /// Given the first `page` of a file's chunk list, fetches the remaining pages and returns the
    /// verified manifest. Also returns the pool to read from: `pool` if given, or else the first
    /// pool that stores the file.
    ///
    /// # Errors
    ///
    /// As [`Client::manifest`].
    pub async fn complete_manifest(
        &self,
        page: FilePage,
        pool: Option<PoolId>,
    ) -> Result<(Manifest, PoolId), ClientError> {
        let FilePage {
            id,
            record,
            mut chunks,
            ..
        } = page;

        let count = record.chunk_count();
        while (chunks.len() as u64) < count {
            let next = self.inner.file_page(id, chunks.len() as u64).await?;
            if next.chunks.is_empty() {
                return Err(RpcError::new(
                    ErrorCode::Corrupt,
                    format!("the chunk list of file {id} is incomplete"),
                )
                .into());
            }
            chunks.extend(next.chunks);
        }

        let manifest = Manifest::verified(id, record.size, record.chunk_size, chunks)?;
        let pool = self.pool_to_read(&record, pool).await?;
        Ok((manifest, pool))
    }
}

impl ClientInner {
    /// Reads from any metadata node. That node may lag, so a `NotFound` is retried at the leader.
    pub(crate) async fn read_with_leader_fallback(
        &self,
        query: Query,
    ) -> Result<QueryReply, RpcError> {
        match self.read_stale(query.clone()).await {
            Err(error) if error.code == ErrorCode::NotFound => self.read(query).await,
            reply => reply,
        }
    }

    /// Fetches a page of a file's chunk list. The caller can verify it, so any metadata node may respond.
    /// `NotFound` may come from a lagging node, so it is confirmed with a linearizable read.
    pub(crate) async fn file_page(&self, id: FileId, first: u64) -> Result<FilePage, RpcError> {
        let query = Query::File { id, first };
        let reply = self.read_with_leader_fallback(query).await?;
        match reply {
            QueryReply::File(page) => Ok(page),
            _ => Err(unexpected_response()),
        }
    }
}

/// Clamps a range to the file's size, or rejects it, following HTTP (RFC 9110, section 14.1.2).
fn clamp_range(range: Option<Range<u64>>, size: u64) -> Result<Range<u64>, RpcError> {
    let Some(range) = range else {
        return Ok(0..size);
    };
    if range.start < range.end.min(size) {
        return Ok(range.start..range.end.min(size));
    }

    let reason = format!(
        "cannot read bytes {} to {} of a file of {size} bytes",
        range.start,
        range.end.saturating_sub(1)
    );
    Err(RpcError::new(ErrorCode::RangeOutOfBounds, reason)
        .hint("a range must start within the file; both ends are inclusive, so 0-99 is the first 100 bytes"))
}

/// Splits a byte range of a file into one slice per chunk.
fn chunk_slices(manifest: &Manifest, range: Range<u64>) -> VecDeque<ChunkSlice> {
    if range.is_empty() {
        return VecDeque::new();
    }

    let size = u64::from(manifest.chunk_size());
    let first = range.start / size;
    let last = (range.end - 1) / size;
    let slice_of = |number: u64| {
        let start = range.start.saturating_sub(number * size) as usize;
        let end = (range.end - number * size).min(size) as usize;
        ChunkSlice {
            number: number as usize,
            within: start..end,
        }
    };
    (first..=last).map(slice_of).collect()
}

impl Download {
    fn new(
        store: Arc<ClientInner>,
        manifest: Arc<Manifest>,
        pool: PoolId,
        range: Option<Range<u64>>,
        keys: Option<SealKeys>,
    ) -> Result<Self, ClientError> {
        let size = keys
            .as_ref()
            .map_or(Ok(manifest.size()), |_| content_size(manifest.size()))?;
        let range = clamp_range(range, size)?;
        let length = range.end - range.start;

        let sealed = keys.map(|keys| (keys.clone(), keys.opener(size, range.clone())));
        let waiting = chunk_slices(
            &manifest,
            sealed
                .as_ref()
                .map_or(range, |(_, opener)| opener.stored_range()),
        );

        Ok(Self {
            store,
            manifest,
            pool,
            waiting,
            running: VecDeque::new(),
            fetch_progress: progress::Progress::default(),
            ready: VecDeque::new(),
            failure: None,
            length,
            size,
            sealed,
        })
    }

    /// Starts another download, of a byte range of the same file, without fetching the manifest again.
    ///
    /// # Errors
    ///
    /// `RangeOutOfBounds`, as for [`Client::get`].
    pub fn range(&self, range: Range<u64>) -> Result<Self, ClientError> {
        Self::new(
            self.store.clone(),
            self.manifest.clone(),
            self.pool,
            Some(range),
            self.keys().cloned(),
        )
    }

    /// Returns the size of the whole content. For a sealed object this is the plaintext size, which
    /// is less than the size in the manifest.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Returns the keys that decrypt the file, if it is sealed.
    pub fn keys(&self) -> Option<&SealKeys> {
        self.sealed.as_ref().map(|(keys, _)| keys)
    }

    /// Returns the key that sealed the file, if the file is sealed. Seal local content with this
    /// key to compare it with the manifest.
    ///
    /// # Errors
    ///
    /// As [`Download::next`].
    pub async fn sealing_key(&self) -> Result<Option<SealKeys>, ClientError> {
        let Some(keys) = self.keys().filter(|keys| keys.count() > 1) else {
            return Ok(self.keys().cloned());
        };
        Ok(Some(keys.restricted_to_key(&self.key_id().await?)?))
    }

    /// Reads the id of the sealing key from the start of the stored file. Pads the id with zeros if
    /// the file is too short.
    pub(crate) async fn key_id(&self) -> Result<[u8; KEY_ID_BYTES], ClientError> {
        let mut id = [0; KEY_ID_BYTES];
        let range = (self.manifest.size() > 0).then_some(0..KEY_ID_BYTES as u64);
        let start = Self::new(
            self.store.clone(),
            self.manifest.clone(),
            self.pool,
            range,
            None,
        )?;

        start
            .copy_to(&mut std::io::Cursor::new(&mut id[..]), None)
            .await?;
        Ok(id)
    }

    /// Returns the file's manifest.
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// Returns the total number of bytes that this download yields.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Returns the next verified bytes, or `None` at the end.
    ///
    /// This method is cancel safe: dropping the future loses no bytes. After an error, every further call
    /// returns the same error.
    ///
    /// # Errors
    ///
    /// `Unavailable` if a chunk could not be read and verified after 40 seconds of retries, or at once if it is
    /// lost. `Denied` if the caller has lost its scope. `Corrupt` if the data changed in this process's memory.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ClientError> {
        loop {
            if let Some(part) = self.ready.pop_front() {
                match self.confirm_and_decrypt(&part) {
                    Ok(content) if content.is_empty() => continue,
                    Ok(content) => return Ok(Some(content)),
                    Err(error) => {
                        self.ready = VecDeque::new();
                        self.failure = Some(error);
                    }
                }
            }

            self.failure.clone().map_or(Ok(()), Err)?;
            if !self.await_next_chunk().await {
                return Ok(None);
            }
        }
    }

    fn confirm_and_decrypt(&mut self, part: &GuardedBytes) -> Result<Bytes, RpcError> {
        may_flip("download", &part.unconfirmed());
        let stored = part.confirm()?;
        match &mut self.sealed {
            Some((_, opener)) => opener.push(&stored),
            None => Ok(stored),
        }
    }

    /// Fetches a small file now, so that reading it later does not wait.
    pub(crate) async fn prefetch(&mut self) {
        if self.is_small() {
            self.await_next_chunk().await;
        }
    }

    /// Returns whether the file is a single chunk that can be read in a batch.
    fn is_small(&self) -> bool {
        self.manifest.chunks().len() == 1 && self.manifest.size() <= MAX_PIECE_BYTES as u64
    }

    /// Waits for the next chunk, and stores its bytes or its error. Returns false if no chunk is left.
    async fn await_next_chunk(&mut self) -> bool {
        self.start_chunk_fetches();
        // The fetch leaves the queue only when it is complete, in case this future is dropped.
        let Some((within, task)) = self.running.front_mut() else {
            return false;
        };

        let within = within.clone();
        let fetched = self
            .fetch_progress
            .share(task)
            .await
            .map_err(RpcError::internal)
            .flatten();
        self.running.pop_front();

        match fetched {
            Ok(parts) => {
                self.start_chunk_fetches();
                self.ready = GuardedBytes::slice_all(&parts, within).into();
            }
            Err(error) => self.failure = Some(error),
        }
        true
    }

    /// Writes the rest of the download to `writer` and flushes it. Returns the number of bytes written;
    /// `progress` receives the running total.
    ///
    /// # Errors
    ///
    /// As [`Download::next`]. Also [`ClientError::Local`] if writing fails.
    pub async fn copy_to<W: AsyncWrite + Unpin>(
        mut self,
        writer: &mut W,
        progress: Option<Progress>,
    ) -> Result<u64, ClientError> {
        let failed = |source| ClientError::Local {
            what: "writing the output",
            source,
        };

        let mut written = 0;
        while let Some(part) = self.next().await? {
            writer.write_all(&part).await.map_err(failed)?;
            written += part.len() as u64;
            if let Some(progress) = &progress {
                progress(written);
            }
        }

        writer.flush().await.map_err(failed)?;
        Ok(written)
    }

    fn start_chunk_fetches(&mut self) {
        let window = (MAX_BYTES_IN_FLIGHT / self.manifest.chunk_size() as usize)
            .clamp(2, MAX_CHUNKS_IN_FLIGHT);
        while self.running.len() < window {
            let Some(slice) = self.waiting.pop_front() else {
                return;
            };

            let store = self.store.clone();
            let pool = self.pool;
            let chunk = ChunkPositionInFile::chunk_id_and_position(&self.manifest, slice.number);
            let length = self.manifest.chunk_length(slice.number);
            let is_small = self.is_small();
            let fetch = async move {
                match is_small {
                    true => store.fetch_small_chunk(pool, chunk, length).await,
                    false => Box::pin(store.fetch_chunk(pool, chunk, length)).await,
                }
            };

            self.running.push_back((
                slice.within,
                AbortOnDropHandle::new(wmall_tasks::spawn(
                    self.fetch_progress.track(fetch).in_current_span(),
                )),
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use wmall_proto::ChunkId;

    use super::*;

    fn manifest_with_size(size: u64) -> Manifest {
        let count = size.div_ceil(65_536);
        let chunks = (0..count).map(|i| ChunkId::of(&i.to_le_bytes())).collect();
        Manifest::new(size, 65_536, chunks).unwrap()
    }

    fn chunk_slices_for_range(size: u64, range: Range<u64>) -> Vec<(usize, Range<usize>)> {
        chunk_slices(&manifest_with_size(size), range)
            .into_iter()
            .map(|c| (c.number, c.within))
            .collect()
    }

    #[test]
    fn range_splits_into_chunk_slices() {
        assert_eq!(chunk_slices_for_range(200_000, 0..200_000).len(), 4);
        assert_eq!(
            chunk_slices_for_range(200_000, 65_535..65_537),
            [(0, 65_535..65_536), (1, 0..1)]
        );
        assert_eq!(
            chunk_slices_for_range(200_000, 70_000..70_010),
            [(1, 4464..4474)]
        );
        assert_eq!(
            chunk_slices_for_range(200_000, 196_608..200_000),
            [(3, 0..3392)]
        );
        assert_eq!(chunk_slices_for_range(0, 0..0), []);
    }

    #[test]
    fn ranges_outside_the_file_are_refused() {
        assert_eq!(clamp_range(None, 0).unwrap(), 0..0);
        assert_eq!(clamp_range(Some(0..10), 10).unwrap(), 0..10);
        assert_eq!(
            clamp_range(Some(4..u64::MAX), 10).unwrap(),
            4..10,
            "it ends where the file does"
        );

        for bad in [10..11, 5..5, 0..0] {
            assert_eq!(
                clamp_range(Some(bad), 10).unwrap_err().code,
                ErrorCode::RangeOutOfBounds
            );
        }
    }
}
