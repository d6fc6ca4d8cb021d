//! Downloads files. Chunks are fetched concurrently, and each is verified against its hash before any of its
//! bytes reach the caller. A slow, unresponsive or corrupt source is replaced by another slot.

mod hedge;
mod parts;
mod range;
mod salvage;
mod shards;

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use tokio::io::AsyncWrite;
use wmall_manifest::{Excerpt, Manifest};
use wmall_proto::attributes::Attributes;
use wmall_proto::chunk::MAX_CHUNKS_PER_COMMIT;
use wmall_proto::file::{FilePage, FileRecord};
use wmall_proto::rpc::batch::ResolvedObject;
use wmall_proto::rpc::{Query, QueryReply};
use wmall_proto::{BucketName, ChunkId, ErrorCode, FileId, ObjectName, PoolId, RpcError};

pub(crate) use hedge::WantedPiece;
pub use range::RangeDownload;
use range::Selection;

use crate::error::ClientError;
use crate::seal::{KEY_ID_BYTES, SealKeys, content_size};
use crate::store::{Client, ClientInner, Progress, unexpected_response};

/// The file or object to download.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// A file by its id.
    File(FileId),
    /// The file that an object name currently points to.
    Object(BucketName, ObjectName),
}

/// A download in progress, returned by [`Client::get`]. Yields verified bytes in order. Dropping it cancels
/// the download.
pub struct Download {
    manifest: Arc<Manifest>,
    bytes: RangeDownload,
}

impl From<Download> for RangeDownload {
    fn from(download: Download) -> Self {
        download.bytes
    }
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
    /// The file's whole manifest is loaded first. For a range of a very large file, use [`Client::get_range`].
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

    /// Like [`Client::get`], but loads only the part of the file's manifest that the range needs. A short range
    /// therefore costs the same in a file of any size.
    ///
    /// # Errors
    ///
    /// As [`Client::get`].
    pub async fn get_range(
        &self,
        source: &Source,
        range: Range<u64>,
    ) -> Result<RangeDownload, ClientError> {
        let (page, pool, keys) = self.first_manifest_page_with_keys(source).await?;
        self.start_range_download(page, pool, range, keys).await
    }

    /// Like [`Client::get_range`] for a file by id, and decrypts it with `keys`.
    ///
    /// # Errors
    ///
    /// As [`Client::get_sealed`].
    pub async fn get_sealed_range(
        &self,
        file: FileId,
        range: Range<u64>,
        keys: SealKeys,
    ) -> Result<RangeDownload, ClientError> {
        let (page, pool) = self.first_manifest_page(&Source::File(file)).await?;
        self.start_range_download(page, pool, range, Some(keys))
            .await
    }

    async fn start_range_download(
        &self,
        page: FilePage,
        pool: Option<PoolId>,
        range: Range<u64>,
        keys: Option<SealKeys>,
    ) -> Result<RangeDownload, ClientError> {
        let selection = Selection::new(page.record.size, Some(range), keys)?;
        let pool = self.pool_to_read(&page.record, pool).await?;

        let pages = Excerpt::pages_of(page.record.chunk_size, &selection.stored_range());
        let file = match self.load_excerpt(&page, pool, pages).await? {
            Some(excerpt) => excerpt,
            None => Arc::new(self.complete_manifest(page, Some(pool)).await?.0).into(),
        };
        Ok(RangeDownload::new(
            self.inner.clone(),
            file,
            pool,
            selection,
        ))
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
            id, record, chunks, ..
        } = page;
        let all = 0..record.chunk_count();
        let chunks = self.fetch_chunk_ids(id, all, chunks).await?;

        let manifest = Manifest::verified(id, record.size, record.chunk_size, chunks)?;
        let pool = self.pool_to_read(&record, pool).await?;
        Ok((manifest, pool))
    }

    /// Given the `first` page of a file's chunk list, returns a verified excerpt with `pages`. Returns `None` if the
    /// caller should load the whole manifest instead. Internal and unstable.
    #[doc(hidden)]
    pub async fn load_excerpt(
        &self,
        first: &FilePage,
        pool: PoolId,
        pages: Range<usize>,
    ) -> Result<Option<Excerpt>, ClientError> {
        let FilePage { id, record, .. } = first;
        let count = record.chunk_count();
        let first_of = |page: usize| count.min((page * MAX_CHUNKS_PER_COMMIT) as u64);
        let numbers = first_of(pages.start)..first_of(pages.end);
        if numbers == (0..count) || count <= MAX_CHUNKS_PER_COMMIT as u64 {
            return Ok(None);
        }

        let roots = match self
            .inner
            .read_with_leader_fallback(Query::PageRoots(*id))
            .await
        {
            Ok(QueryReply::PageRoots(roots)) => roots,
            Ok(_) => return Err(unexpected_response().into()),
            // An earlier release does not know the query.
            Err(error) if error.code == ErrorCode::BadRequest => return Ok(None),
            Err(error) => return Err(error.into()),
        };

        self.inner.ensure_pool(pool).await?;
        let known = if numbers.contains(&0) {
            first.chunks.clone()
        } else {
            Vec::new()
        };
        let ids = self.fetch_chunk_ids(*id, numbers, known).await?;
        let excerpt = Excerpt::verified(*id, record.size, record.chunk_size, roots, pages, ids)?;
        Ok(Some(excerpt))
    }

    /// Returns the ids of a file's chunks with these `numbers`. `ids` are the first of them.
    async fn fetch_chunk_ids(
        &self,
        file: FileId,
        numbers: Range<u64>,
        mut ids: Vec<ChunkId>,
    ) -> Result<Vec<ChunkId>, RpcError> {
        loop {
            let next = numbers.start + ids.len() as u64;
            if next >= numbers.end {
                return Ok(ids);
            }

            let page = self.inner.file_page(file, next).await?;
            if page.chunks.is_empty() {
                let reason = format!("the chunk list of file {file} is incomplete");
                return Err(RpcError::new(ErrorCode::Corrupt, reason));
            }
            ids.extend(page.chunks);
        }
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

impl Download {
    fn new(
        store: Arc<ClientInner>,
        manifest: Arc<Manifest>,
        pool: PoolId,
        range: Option<Range<u64>>,
        keys: Option<SealKeys>,
    ) -> Result<Self, ClientError> {
        let selection = Selection::new(manifest.size(), range, keys)?;
        let bytes = RangeDownload::new(store, manifest.clone().into(), pool, selection);
        Ok(Self { manifest, bytes })
    }

    /// Starts another download, of a byte range of the same file, without fetching the manifest again.
    ///
    /// # Errors
    ///
    /// `RangeOutOfBounds`, as for [`Client::get`].
    pub fn range(&self, range: Range<u64>) -> Result<Self, ClientError> {
        Self::new(
            self.bytes.store.clone(),
            self.manifest.clone(),
            self.bytes.pool,
            Some(range),
            self.keys().cloned(),
        )
    }

    /// Returns the size of the whole content. For a sealed object this is the plaintext size, which
    /// is less than the size in the manifest.
    pub fn size(&self) -> u64 {
        self.bytes.size()
    }

    /// Returns the keys that decrypt the file, if it is sealed.
    pub fn keys(&self) -> Option<&SealKeys> {
        self.bytes.keys()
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
            self.bytes.store.clone(),
            self.manifest.clone(),
            self.bytes.pool,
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
        self.bytes.length()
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
        self.bytes.next().await
    }

    /// Fetches a small file now, so that reading it later does not wait.
    pub(crate) async fn prefetch(&mut self) {
        self.bytes.prefetch().await;
    }

    /// Writes the rest of the download to `writer` and flushes it. Returns the number of bytes written;
    /// `progress` receives the running total.
    ///
    /// # Errors
    ///
    /// As [`Download::next`]. Also [`ClientError::Local`] if writing fails.
    pub async fn copy_to<W: AsyncWrite + Unpin>(
        self,
        writer: &mut W,
        progress: Option<Progress>,
    ) -> Result<u64, ClientError> {
        self.bytes.copy_to(writer, progress).await
    }
}
