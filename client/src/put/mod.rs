//! Bringing a file in: cut, hashed, each chunk to its row's acting primary, then one commit.
//!
//! A reader that can start again ([`Client::put_seekable`]) lets chunks be claimed that the cluster has
//! already: their bytes are not sent. If the commit finds that a claim does not hold any more, the file is
//! put once more, and everything is sent.
//!
//! Bounds: `WINDOW_BYTES` (`upload.rs`) of chunks are in memory at once, whatever the file's size.

mod chunk;
mod options;
mod refusals;
mod upload;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncSeek, AsyncSeekExt};
use wmall_manifest::{Chunker, check_chunk_size};
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;
use wmall_proto::{ErrorCode, RpcError, UploadId};

pub use options::{BeforeCommit, PutOptions, PutSummary};
use upload::{Put, Upload};

use crate::error::ClientError;
use crate::store::Client;

impl Client {
    /// Brings a file in. When this returns, the file is committed and as durable as `options.ack` says.
    pub async fn put<R: AsyncRead + Unpin>(
        &self,
        reader: &mut R,
        options: &PutOptions,
    ) -> Result<PutSummary, ClientError> {
        self.put_all(reader, options, self.new_upload()).await
    }

    fn new_upload(&self) -> UploadId {
        UploadId::new(self.inner.map.now_ms(), wmall_base::random::bytes())
    }

    /// Sends everything.
    async fn put_all<R: AsyncRead + Unpin>(
        &self,
        reader: &mut R,
        options: &PutOptions,
        upload: UploadId,
    ) -> Result<PutSummary, ClientError> {
        match self.put_once(reader, options, upload, false).await? {
            Put::Done(summary) => Ok(summary),
            Put::NeedChunks => {
                let reason =
                    "the metadata was restored during the upload, so the uploaded chunks may be lost";
                Err(RpcError::new(ErrorCode::UploadFenced, reason).hint("upload the file again").into())
            }
        }
    }

    /// Puts from a reader that can start again: bytes that the cluster has already are not sent.
    ///
    /// The input must stay as it is meanwhile, which the caller may check in [`PutOptions::before_commit`].
    pub async fn put_seekable<R: AsyncRead + AsyncSeek + Unpin>(
        &self,
        reader: &mut R,
        options: &PutOptions,
    ) -> Result<PutSummary, ClientError> {
        let failed = |source| ClientError::Local { what: "reading the input", source };
        let start = reader.stream_position().await.map_err(failed)?;
        let upload = self.new_upload();
        if let Put::Done(summary) = self.put_once(reader, options, upload, true).await? {
            return Ok(summary);
        }
        reader.seek(std::io::SeekFrom::Start(start)).await.map_err(failed)?;
        // Under one id the parts of this pass take the places of those before, and count for no quota twice.
        self.put_all(reader, options, upload).await
    }

    async fn put_once<R: AsyncRead + Unpin>(
        &self,
        reader: &mut R,
        options: &PutOptions,
        id: UploadId,
        claims: bool,
    ) -> Result<Put, ClientError> {
        let chunk_size = check_chunk_size(options.chunk_size.unwrap_or(DEFAULT_CHUNK_SIZE))?;
        self.inner.need_map().await?;
        let pool = match (&options.object, &options.pool) {
            (Some((bucket, _)), None) if options.scheme.is_none() => self.inner.bucket_pool(bucket).await?,
            (_, name) => self.inner.pool(name.as_ref(), options.scheme).await?.id,
        };
        let mut upload = Upload::new(self.inner.clone(), (id, pool), options, claims);
        let mut chunker = Chunker::new(chunk_size);
        loop {
            let read = reader.read_buf(&mut chunker.room()).await;
            let read = read.map_err(|source| ClientError::Local { what: "reading the input", source })?;
            if read == 0 {
                break;
            }
            if let Some(chunk) = chunker.take_full() {
                upload.send(chunk).await?;
            }
        }
        let (last, size) = chunker.finish();
        if let Some(chunk) = last {
            upload.send(chunk).await?;
        }
        upload.finish(size, chunk_size, options).await
    }
}
