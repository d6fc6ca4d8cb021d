//! Uploads files: splits the input into chunks, sends each chunk to the acting primary of its replica set,
//! then commits the file.
//!
//! With a seekable reader ([`Client::put_seekable`]), a chunk that the cluster already stores is
//! *claimed*: included in the file without being sent. If the commit finds that such a chunk is no
//! longer stored safely, the upload restarts and sends every chunk.
//!
//! At most `MAX_BYTES_IN_FLIGHT` (`upload.rs`) of chunks are in flight, whatever the file's size.

mod checksum;
mod chunk;
mod claim;
mod feed;
mod lease;
mod options;
mod quota;
mod refusals;
mod shards;
mod upload;
mod writer;

use std::io::SeekFrom;

use tokio::io::{AsyncRead, AsyncSeek, AsyncSeekExt};
use tokio_util::io::InspectReader;
use wmall_manifest::{Chunker, check_chunk_size};
use wmall_proto::attributes::Purpose;
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;
use wmall_proto::{ErrorCode, RpcError};

pub use checksum::Sha256Policy;
use feed::ChunkFeed;
pub use feed::GuardedInput;
use lease::Lease;
pub use options::{BeforeCommit, PutOptions, PutSummary};
use quota::QuotaGuard;
use upload::{Upload, UploadAttemptOutcome};
pub use writer::ObjectWriter;

use crate::error::ClientError;
use crate::store::Client;

impl Client {
    /// Uploads the contents of `reader` as one file.
    ///
    /// On success the file is committed, with the durability that `options.ack` requests. Dropping the future
    /// never leaves a partial file visible.
    ///
    /// An object of a sealed bucket is encrypted first. That fails with `Denied` unless this client is a reader.
    ///
    /// Every chunk is sent. To skip chunks that the cluster already stores, use [`Client::put_seekable`].
    ///
    /// # Errors
    ///
    /// - [`ClientError::Local`]: reading failed.
    /// - `OutOfBounds`: the chunk size is invalid, or the file has too many chunks.
    /// - `NotFound`: the bucket or pool does not exist.
    /// - `BadRequest`: several pools have the requested scheme, or the bucket is in another pool.
    /// - `PreconditionFailed`, `Locked`, `QuotaExceeded`: `options.condition`, the bucket's retention or its
    ///   quota forbids the write.
    /// - `ClusterFull`, `DiskFull`: the cluster or the chunk's disks have no space.
    /// - `Corrupt`: the data changed in this process's memory. Retry the whole upload.
    /// - `TooFewReceipts`: too few disks stored a chunk after 40 seconds of retries.
    /// - `UploadFenced`: the upload made no progress for `upload_grace` (one day by default), could not reach the
    ///   metadata nodes for several minutes, or the metadata was restored meanwhile. Retry the whole upload.
    ///
    /// An error from [`PutOptions::before_commit`] is returned unchanged.
    ///
    /// # Examples
    ///
    /// Creates an object, unless the name is taken:
    ///
    /// ```no_run
    /// # use wmall_client_store as wmall_client;
    /// use wmall_client::PutOptions;
    /// use wmall_proto::rpc::Condition;
    ///
    /// # async fn example(client: wmall_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let options = PutOptions {
    ///     object: Some(("reports".parse()?, "hello.txt".parse()?)),
    ///     condition: Condition::Absent,
    ///     ..PutOptions::default()
    /// };
    /// let stored = client.put(&mut "Hello, world".as_bytes(), &options).await?;
    /// println!("stored {} bytes as {}", stored.size, stored.id);
    /// # Ok(()) }
    /// ```
    pub async fn put<R: AsyncRead + Unpin>(
        &self,
        reader: &mut R,
        options: &PutOptions,
    ) -> Result<PutSummary, ClientError> {
        self.put_with_sha256(reader, options, Sha256Policy::Never)
            .await
    }

    /// Like [`Client::put`], and may record the content's SHA-256 with the object. Internal and unstable.
    #[doc(hidden)]
    pub async fn put_with_sha256<R: AsyncRead + Unpin>(
        &self,
        reader: &mut R,
        options: &PutOptions,
        sha256: Sha256Policy,
    ) -> Result<PutSummary, ClientError> {
        self.inner.ensure_map_and_time().await?;
        let records_sha256 = sha256.applies(self, options).await?;
        let lease = Lease::start(&self.inner, options, false)?;
        let stored = self
            .put_without_deduplication(reader, options, &lease, records_sha256)
            .await;
        lease.conclude(stored).await
    }

    /// Uploads every chunk, without deduplication.
    async fn put_without_deduplication<R: AsyncRead + Unpin>(
        &self,
        reader: &mut R,
        options: &PutOptions,
        lease: &Lease,
        records_sha256: bool,
    ) -> Result<PutSummary, ClientError> {
        match self
            .put_once(reader, options, lease, false, records_sha256)
            .await?
        {
            UploadAttemptOutcome::Done(summary, _) => Ok(summary),
            UploadAttemptOutcome::NeedChunks => {
                let reason = "the metadata was restored during the upload, so the uploaded chunks may be lost";
                Err(RpcError::new(ErrorCode::UploadFenced, reason)
                    .hint("upload the file again")
                    .into())
            }
        }
    }

    /// Uploads a file like [`Client::put`], but skips chunks of 256 KiB or more that the cluster already
    /// stores. That includes the chunks of an interrupted upload, so calling this again resumes the upload.
    /// They stay until the upload fence (one day by default), or for three minutes if the upload ran for less
    /// than five seconds.
    ///
    /// Reads from the current position. If a skipped chunk turns out to be missing at commit, seeks back and
    /// sends everything. The input must not change meanwhile; the caller can check that in
    /// [`PutOptions::before_commit`].
    ///
    /// # Errors
    ///
    /// As [`Client::put`]. [`ClientError::Local`] also covers a failed seek.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use wmall_client_store as wmall_client;
    /// use wmall_client::PutOptions;
    ///
    /// # async fn example(client: wmall_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut file = tokio::fs::File::open("backup.tar").await?;
    /// let stored = client.put_seekable(&mut file, &PutOptions::default()).await?;
    /// println!("skipped {} of {} chunks", stored.known_chunks, stored.chunks);
    /// # Ok(()) }
    /// ```
    pub async fn put_seekable<R: AsyncRead + AsyncSeek + Unpin>(
        &self,
        reader: &mut R,
        options: &PutOptions,
    ) -> Result<PutSummary, ClientError> {
        self.put_seekable_with_sha256(reader, options, Sha256Policy::Never)
            .await
    }

    /// Like [`Client::put_seekable`], and may record the content's SHA-256 with the object. Internal and unstable.
    #[doc(hidden)]
    pub async fn put_seekable_with_sha256<R: AsyncRead + AsyncSeek + Unpin>(
        &self,
        reader: &mut R,
        options: &PutOptions,
        sha256: Sha256Policy,
    ) -> Result<PutSummary, ClientError> {
        let failed = |source| ClientError::Local {
            what: "reading the input",
            source,
        };
        let start = reader.stream_position().await.map_err(failed)?;
        self.inner.ensure_map_and_time().await?;
        let records_sha256 = sha256.applies(self, options).await?;

        // Some seekable inputs cannot tell their length.
        if let Some(object) = &options.object
            && let Ok(end) = reader.seek(SeekFrom::End(0)).await
        {
            reader.seek(SeekFrom::Start(start)).await.map_err(failed)?;
            let length = end.saturating_sub(start);
            QuotaGuard::new(object).check(&self.inner, length).await?;
        }

        let lease = Lease::start(&self.inner, options, true)?;
        let uploading = async {
            if let UploadAttemptOutcome::Done(summary, _) = self
                .put_once(reader, options, &lease, true, records_sha256)
                .await?
            {
                return Ok(summary);
            }

            // Reuse the upload id, so that the partial commits of this second attempt replace those of
            // the first, and count only once against quotas.
            reader.seek(SeekFrom::Start(start)).await.map_err(failed)?;
            self.put_without_deduplication(reader, options, &lease, records_sha256)
                .await
        };
        let stored = uploading.await;
        lease.conclude(stored).await
    }

    /// Makes one pass over the input: seals it if the bucket is sealed, uploads the chunks and
    /// commits the file.
    async fn put_once<R: AsyncRead + Unpin>(
        &self,
        reader: &mut R,
        options: &PutOptions,
        lease: &Lease,
        may_claim: bool,
        records_sha256: bool,
    ) -> Result<UploadAttemptOutcome, ClientError> {
        let chunk_size = check_chunk_size(options.chunk_size.unwrap_or(DEFAULT_CHUNK_SIZE))?;
        let storage = match &options.object {
            Some((bucket, _)) => Some(self.inner.bucket_storage(bucket).await?),
            None => None,
        };
        let pool = match (&storage, &options.pool) {
            (Some(place), None) if options.scheme.is_none() => place.pool,
            (_, name) => {
                self.inner
                    .find_pool(name.as_ref(), options.scheme)
                    .await?
                    .id
            }
        };

        let mut upload = Upload::new(self.inner.clone(), lease, pool, options, may_claim);
        upload.keys = storage.map(|place| place.keys()).transpose()?.flatten();
        let sealer = upload.keys.as_ref().map(|keys| keys.sealer()).transpose()?;

        let mut feed = ChunkFeed::new(Chunker::new(chunk_size), chunk_size, sealer);
        let mut sha256 = records_sha256.then(checksum::start);
        let hash = |bytes: &[u8]| sha256.iter_mut().for_each(|sha256| sha256.update(bytes));
        feed.read_from(&mut upload, &mut InspectReader::new(reader, hash))
            .await?;

        upload.annotation = sha256.map(|sha256| (Purpose::Object, checksum::attributes(sha256)));
        let size = feed.finish(&mut upload).await?;
        upload.finish(size, chunk_size, options).await
    }
}
