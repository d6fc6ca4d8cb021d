//! Uploads files: splits the input into chunks, sends each chunk to the acting primary of its replica set,
//! then commits the file.
//!
//! With a seekable reader ([`Client::put_seekable`]), a chunk that the cluster already stores is
//! *claimed*: included in the file without being sent. If the commit finds that such a chunk is no
//! longer stored safely, the upload restarts and sends every chunk.
//!
//! At most `MAX_BYTES_IN_FLIGHT` (`upload.rs`) of chunks are in flight, whatever the file's size.

mod chunk;
mod claim;
mod lease;
mod options;
mod quota;
mod refusals;
mod shards;
mod upload;
mod writer;

use std::io::SeekFrom;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncSeek, AsyncSeekExt};
use wmall_manifest::{Chunker, check_chunk_size};
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;
use wmall_proto::{ErrorCode, RpcError};

use lease::Lease;
pub use options::{BeforeCommit, PutOptions, PutSummary};
use quota::QuotaGuard;
use upload::{Upload, UploadAttemptOutcome};
pub use writer::ObjectWriter;

use crate::error::ClientError;
use crate::seal::SEGMENT;
use crate::store::Client;

/// Maximum bytes that are read and sealed at a time.
const MAX_SEALING_BUFFER_BYTES: usize = 512 << 10;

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
    /// - `TooFewReceipts`: too few disks stored a chunk after 40 seconds of retries.
    /// - `UploadFenced`: the upload outlasted the upload fence (one day by default), could not reach the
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
        self.inner.ensure_map_and_time().await?;
        let lease = Lease::start(&self.inner, options, false)?;
        let stored = self
            .put_without_deduplication(reader, options, &lease)
            .await;
        lease.conclude(stored).await
    }

    /// Uploads every chunk, without deduplication.
    async fn put_without_deduplication<R: AsyncRead + Unpin>(
        &self,
        reader: &mut R,
        options: &PutOptions,
        lease: &Lease,
    ) -> Result<PutSummary, ClientError> {
        match self.put_once(reader, options, lease, false).await? {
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
        let failed = |source| ClientError::Local {
            what: "reading the input",
            source,
        };
        let start = reader.stream_position().await.map_err(failed)?;
        self.inner.ensure_map_and_time().await?;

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
            if let UploadAttemptOutcome::Done(summary, _) =
                self.put_once(reader, options, &lease, true).await?
            {
                return Ok(summary);
            }

            // Reuse the upload id, so that the partial commits of this second attempt replace those of
            // the first, and count only once against quotas.
            reader.seek(SeekFrom::Start(start)).await.map_err(failed)?;
            self.put_without_deduplication(reader, options, &lease)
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
        let mut chunker = Chunker::new(chunk_size);
        let failed = |source| ClientError::Local {
            what: "reading the input",
            source,
        };

        if let Some(keys) = storage.map(|place| place.keys()).transpose()?.flatten() {
            let mut sealer = keys.sealer()?;
            let mut buffer = Vec::with_capacity(SEGMENT);
            while reader.read_buf(&mut buffer).await.map_err(failed)? > 0 {
                upload.append(&mut chunker, sealer.push(&buffer)?).await?;
                // The buffer grows only for a large file.
                let next = (2 * buffer.len()).min(MAX_SEALING_BUFFER_BYTES);
                buffer.clear();
                buffer.reserve_exact(next);
            }

            upload.keys = Some(keys);
            upload.content_size = Some(sealer.content_size());
            upload.append(&mut chunker, sealer.finish()?).await?;
        } else {
            while reader.read_buf(&mut chunker.room()).await.map_err(failed)? > 0 {
                if let Some(chunk) = chunker.take_full() {
                    upload.start_chunk_upload(chunk).await?;
                }
            }
        }

        let (last, size) = chunker.finish();
        if let Some(chunk) = last {
            upload.upload_last_chunk(chunk).await?;
        }
        upload.finish(size, chunk_size, options).await
    }
}
