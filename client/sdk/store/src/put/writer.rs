//! Writes an object incrementally, from bytes and from stored files. Its attributes are supplied
//! last, at commit.

mod placed;

use std::sync::Arc;

use wmall_manifest::{Chunker, Manifest};
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::versions::{ObjectLock, Properties, VersionOutcome};
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName, PoolId, RpcError};

use super::feed::{ChunkFeed, GuardedInput};
use super::lease::Lease;
use super::upload::{Upload, UploadAttemptOutcome};
use super::{PutOptions, PutSummary};
use crate::bucket_cache::BucketStorage;
use crate::store::versions_unsupported;
use crate::{Client, ClientError};

/// Maximum bytes of chunks in flight. Equals the largest chunk size, so that any chunk fits.
const MAX_BYTES_IN_FLIGHT: usize = 16 << 20;

/// An upload that the caller feeds. Nothing is visible before [`ObjectWriter::finish`].
pub struct ObjectWriter {
    client: Client,
    lease: Lease,
    upload: Upload,
    options: PutOptions,
    storage: BucketStorage,
    chunk_size: u32,
    feed: ChunkFeed,
    size: u64,
}

impl Client {
    /// Starts writing the object that `options` names.
    ///
    /// # Errors
    ///
    /// `NotFound` if the bucket does not exist, `BadRequest` if `options` names no object.
    pub async fn writer(&self, options: PutOptions) -> Result<ObjectWriter, ClientError> {
        let unnamed = || RpcError::new(ErrorCode::BadRequest, "a writer needs an object name");
        self.inner.ensure_map_and_time().await?;
        let storage = self
            .inner
            .bucket_storage(&options.object.as_ref().ok_or_else(unnamed)?.0)
            .await?;
        self.writer_for_storage(storage, options)
    }

    /// Like [`Client::writer`], but stores the bytes and the attributes as they are, also in a sealed bucket. Without an
    /// object, `options` must name the pool.
    ///
    /// # Errors
    ///
    /// As [`Client::writer`]. Finishing fails with `Corrupt` unless the file has the id `expected`.
    pub async fn raw_writer(
        &self,
        options: PutOptions,
        expected: Option<FileId>,
    ) -> Result<ObjectWriter, ClientError> {
        self.inner.ensure_map_and_time().await?;
        let pool = match &options.object {
            Some((bucket, _)) => self.inner.bucket_storage(bucket).await?.pool,
            None => {
                self.inner
                    .find_pool(options.pool.as_ref(), options.scheme)
                    .await?
                    .id
            }
        };

        self.raw_writer_with_id_check(pool, options, expected)
    }

    /// Starts rewriting a stored file to one of its pools. Finish with `Purpose::Repair`. A caller
    /// in the user role must name an `object` that it may write.
    ///
    /// Internal and unstable.
    #[doc(hidden)]
    pub async fn repair_writer(
        &self,
        file: FileId,
        chunk_size: u32,
        pool: PoolId,
        object: Option<(BucketName, ObjectName)>,
    ) -> Result<ObjectWriter, ClientError> {
        self.inner.ensure_map_and_time().await?;
        self.inner.ensure_pool(pool).await?;

        let options = PutOptions {
            chunk_size: Some(chunk_size),
            object,
            ..PutOptions::default()
        };
        self.raw_writer_with_id_check(pool, options, Some(file))
    }

    /// Creates a writer that never encrypts, and that refuses to commit a file whose id differs
    /// from `expected`.
    fn raw_writer_with_id_check(
        &self,
        pool: PoolId,
        mut options: PutOptions,
        expected: Option<FileId>,
    ) -> Result<ObjectWriter, ClientError> {
        let caller_check = options.before_commit.take();
        options.before_commit = Some(Arc::new(move |id, size| match expected {
            Some(expected) if id != expected => Err(RpcError::new(
                ErrorCode::Corrupt,
                format!("the content has the CID {id} instead of {expected}"),
            )
            .into()),
            _ => caller_check
                .as_ref()
                .map_or(Ok(()), |check| check(id, size)),
        }));

        // A repair or a copy of a stored version may add nothing to the bucket.
        let mut writer = self.writer_for_storage(BucketStorage { pool, sealed: None }, options)?;
        writer.upload.quota = None;
        Ok(writer)
    }

    fn writer_for_storage(
        &self,
        storage: BucketStorage,
        options: PutOptions,
    ) -> Result<ObjectWriter, ClientError> {
        let chunk_size = wmall_manifest::check_chunk_size(
            options
                .chunk_size
                .unwrap_or(wmall_proto::chunk::DEFAULT_CHUNK_SIZE),
        )?;
        let sealer = storage.keys()?.map(|keys| keys.sealer()).transpose()?;

        let lease = Lease::start(&self.inner, &options, false)?;
        let upload = Upload::new(self.inner.clone(), &lease, storage.pool, &options, false)
            .with_max_bytes_in_flight(MAX_BYTES_IN_FLIGHT);

        Ok(ObjectWriter {
            client: self.clone(),
            lease,
            upload,
            options,
            storage,
            chunk_size,
            feed: ChunkFeed::new(Chunker::gradual(chunk_size), chunk_size, sealer),
            size: 0,
        })
    }
}

impl ObjectWriter {
    /// Returns the pool of the object's bucket.
    pub fn pool(&self) -> PoolId {
        self.storage.pool
    }

    /// Fails with `QuotaExceeded` if `length` bytes, stored for `purpose`, cannot fit in the bucket. Internal and
    /// unstable.
    #[doc(hidden)]
    pub async fn expect_length(
        &mut self,
        length: u64,
        purpose: Purpose,
    ) -> Result<(), ClientError> {
        if let Some(quota) = &mut self.upload.quota {
            quota.part = purpose.part();
        }
        let stored = match self.feed.is_sealed() {
            true => crate::seal::sealed_size(length),
            false => length,
        };
        self.upload.check_quota(stored).await?;

        // The file of a part may also get bytes of its neighbours, for which the part is not charged.
        self.upload.quota.take_if(|_| purpose.part().is_some());
        Ok(())
    }

    /// Returns an estimate of the memory that the writer holds after `bytes` more are written.
    pub fn memory_after(&self, bytes: usize) -> usize {
        MAX_BYTES_IN_FLIGHT - self.upload.free_window_bytes() + self.feed.memory_after(bytes)
    }

    /// Waits until the full chunks are stored, which frees their memory.
    ///
    /// # Errors
    ///
    /// As [`Client::put`].
    pub async fn flush(&mut self) -> Result<(), ClientError> {
        self.upload.flush().await
    }

    /// Appends bytes.
    ///
    /// # Errors
    ///
    /// As [`Client::put`].
    pub async fn write(&mut self, bytes: &[u8]) -> Result<(), ClientError> {
        let input = self.guard(bytes);
        self.write_guarded(input).await
    }

    /// Takes the checksum of the next bytes, for a caller that waits before it writes them. Internal and unstable.
    #[doc(hidden)]
    pub fn guard<'a>(&mut self, bytes: &'a [u8]) -> GuardedInput<'a> {
        self.size += bytes.len() as u64;
        self.feed.guard(bytes)
    }

    /// Like [`Self::write`]. Internal and unstable.
    #[doc(hidden)]
    pub async fn write_guarded(&mut self, input: GuardedInput<'_>) -> Result<(), ClientError> {
        self.feed.write(&mut self.upload, input).await
    }

    /// Appends as much of a stored file as possible by reusing its chunks, without transferring
    /// their bytes. Returns the number of bytes appended. The caller must write the rest of the
    /// file itself.
    ///
    /// The file's last chunk, if it is not full, is reused only with `is_last`, after which nothing
    /// more may be appended. The file must not be sealed. Nothing is reused if the new object is in
    /// a sealed bucket.
    ///
    /// # Errors
    ///
    /// As [`Client::put`].
    pub async fn share(
        &mut self,
        file: &Manifest,
        pool: PoolId,
        is_last: bool,
    ) -> Result<u64, ClientError> {
        let start = self.size;
        if pool == self.storage.pool
            && !self.feed.is_sealed()
            && file.chunk_size() == self.chunk_size
            && start.is_multiple_of(self.chunk_size.into())
        {
            for (number, id) in file.chunks().iter().enumerate() {
                let length = file.chunk_length(number);
                if length == self.chunk_size || is_last {
                    self.upload.add_existing_chunk(*id, length as usize).await?;
                    self.size += u64::from(length);
                }
            }
        }
        Ok(self.size - start)
    }

    /// Commits the file. An empty ETag becomes [`Attributes::default_etag`].
    ///
    /// # Errors
    ///
    /// As [`Client::put`]. Also `UploadFenced` if a shared chunk is no longer stored safely.
    pub async fn finish(
        mut self,
        purpose: Purpose,
        attributes: Attributes,
    ) -> Result<PutSummary, ClientError> {
        self.upload.annotation = Some((purpose, attributes));
        self.commit().await
    }

    /// Like [`ObjectWriter::finish`], but also stores `properties`: the object's tags, its Object
    /// Lock settings and its list of multipart parts. Also returns the new object version.
    ///
    /// # Errors
    ///
    /// As [`ObjectWriter::finish`]. Below feature level 7, tags and locks are `Unsupported`, and the parts are not stored.
    pub async fn finish_version(
        mut self,
        purpose: Purpose,
        attributes: Attributes,
        mut properties: Properties,
    ) -> Result<(PutSummary, VersionOutcome), ClientError> {
        if self.client.inner.supports_versions().await? {
            if let Some(keys) = self
                .storage
                .keys()?
                .filter(|_| !properties.parts.is_empty())
            {
                properties.parts = keys.seal(&properties.parts)?;
            }
            self.upload.properties = Some(properties.into());
        } else if !properties.tags.is_empty() || properties.lock != ObjectLock::default() {
            return Err(versions_unsupported().into());
        }

        self.upload.annotation = Some((purpose, attributes));
        self.finish_upload().await
    }

    /// Commits the object without attributes.
    ///
    /// # Errors
    ///
    /// As [`ObjectWriter::finish`].
    pub async fn commit(self) -> Result<PutSummary, ClientError> {
        Ok(self.finish_upload().await?.0)
    }

    async fn finish_upload(mut self) -> Result<(PutSummary, VersionOutcome), ClientError> {
        if self.feed.is_sealed() {
            self.size = crate::seal::sealed_size(self.size);
        }
        self.feed.finish(&mut self.upload).await?;

        self.upload.keys = self.storage.keys()?;
        let finished = self
            .upload
            .finish(self.size, self.chunk_size, &self.options)
            .await;
        let stored = finished.and_then(|outcome| match outcome {
            UploadAttemptOutcome::Done(summary, version) => Ok((summary, version)),
            UploadAttemptOutcome::NeedChunks => {
                let reason = "some chunks of the object were deleted or lost during the upload";
                Err(RpcError::new(ErrorCode::UploadFenced, reason)
                    .hint("upload the object again")
                    .into())
            }
        });
        self.lease.conclude(stored).await
    }
}
