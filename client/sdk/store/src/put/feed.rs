//! Turns content into chunks, sealed if the bucket is, and guards each byte from the moment that it arrives.

use std::collections::VecDeque;

use bytes::BufMut;
use tokio::io::{AsyncRead, AsyncReadExt};
use wmall_base::flips::may_flip;
use wmall_manifest::Chunker;
use wmall_manifest::guard::{GuardedBytes, confirm_checksum, extend_checksum};

use super::upload::Upload;
use crate::error::ClientError;
use crate::seal::{KEY_ID_BYTES, SEGMENT, Sealer};

/// Maximum bytes that are read and sealed at a time.
const MAX_SEALING_BUFFER_BYTES: usize = 512 << 10;

/// Buffers chunks. Their checksums are taken from the bytes' source, so they may be ahead of the buffer.
struct GuardedChunker {
    chunker: Chunker,
    chunk_size: usize,
    /// The checksums of the full chunks that have not been taken yet.
    complete: VecDeque<u32>,
    /// The checksum and the length of the bytes after those chunks.
    checksum: u32,
    length: usize,
}

impl GuardedChunker {
    fn guard(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let (head, rest) = bytes.split_at(bytes.len().min(self.chunk_size - self.length));
            self.checksum = extend_checksum(self.checksum, head);
            self.length += head.len();
            bytes = rest;

            if self.length == self.chunk_size {
                self.complete.push_back(std::mem::take(&mut self.checksum));
                self.length = 0;
            }
        }
    }

    /// Buffers bytes that are guarded already, and starts uploading each chunk that they fill.
    async fn append(&mut self, upload: &mut Upload, mut bytes: &[u8]) -> Result<(), ClientError> {
        while !bytes.is_empty() {
            let mut room = self.chunker.room();
            let (head, rest) = bytes.split_at(room.remaining_mut().min(bytes.len()));
            room.put_slice(head);
            bytes = rest;
            self.upload_full_chunk(upload).await?;
        }
        Ok(())
    }

    async fn upload_full_chunk(&mut self, upload: &mut Upload) -> Result<(), ClientError> {
        may_flip("chunker", self.chunker.buffered());
        let Some(chunk) = self.chunker.take_full() else {
            return Ok(());
        };

        let checksum = self.complete.pop_front().unwrap_or_default();
        let chunk = GuardedBytes::with_checksum(chunk, checksum);
        upload.start_chunk_upload(chunk).await
    }
}

/// A sealer, with checksums of its input and of the decryption of its output.
struct GuardedSealer {
    sealer: Sealer,
    input_checksum: u32,
    opened_checksum: u32,
}

impl GuardedSealer {
    /// Seals `content`, or with `None` the last segment, and passes the finished segments to `chunks`.
    async fn seal(
        &mut self,
        chunks: &mut GuardedChunker,
        upload: &mut Upload,
        content: Option<&[u8]>,
    ) -> Result<(), ClientError> {
        let sealed = match content {
            Some(content) => self.sealer.push(content)?,
            None => self.sealer.finish()?,
        };
        may_flip("ciphertext", sealed);
        chunks.guard(sealed);
        chunks.append(upload, sealed).await?;

        // No node can tell that a ciphertext is wrong, so decrypt it once.
        self.opened_checksum = self.sealer.checksum_of_output(self.opened_checksum)?;
        may_flip("plaintext", self.sealer.unsealed());
        Ok(())
    }
}

/// Content whose checksum a [`ChunkFeed`] has taken. It must be written next. Internal and unstable.
#[doc(hidden)]
pub struct GuardedInput<'a>(&'a [u8]);

/// The way from a caller's bytes to the chunks of an [`Upload`].
pub(super) struct ChunkFeed {
    chunks: GuardedChunker,
    sealing: Option<GuardedSealer>,
}

impl ChunkFeed {
    pub(super) fn new(chunker: Chunker, chunk_size: u32, sealer: Option<Sealer>) -> Self {
        Self {
            chunks: GuardedChunker {
                chunker,
                chunk_size: chunk_size as usize,
                complete: VecDeque::new(),
                checksum: 0,
                length: 0,
            },
            sealing: sealer.map(|sealer| GuardedSealer {
                sealer,
                input_checksum: 0,
                opened_checksum: 0,
            }),
        }
    }

    pub(super) fn is_sealed(&self) -> bool {
        self.sealing.is_some()
    }

    pub(super) fn sealer(&mut self) -> Option<&mut Sealer> {
        self.sealing.as_mut().map(|sealing| &mut sealing.sealer)
    }

    pub(super) fn key_id(&self) -> Option<[u8; KEY_ID_BYTES]> {
        self.sealing.as_ref().map(|sealing| sealing.sealer.key_id())
    }

    /// Returns an estimate of the memory that the feed holds after `bytes` more are written.
    pub(super) fn memory_after(&self, bytes: usize) -> usize {
        let sealing = usize::from(self.is_sealed()) * 2 * (SEGMENT + bytes);
        self.chunks.chunker.memory_after(bytes) + sealing
    }

    pub(super) fn guard<'a>(&mut self, content: &'a [u8]) -> GuardedInput<'a> {
        match &mut self.sealing {
            Some(sealing) => {
                sealing.input_checksum = extend_checksum(sealing.input_checksum, content);
            }
            None => self.chunks.guard(content),
        }
        GuardedInput(content)
    }

    pub(super) async fn write(
        &mut self,
        upload: &mut Upload,
        GuardedInput(content): GuardedInput<'_>,
    ) -> Result<(), ClientError> {
        may_flip("input", content);
        match &mut self.sealing {
            Some(sealing) => sealing.seal(&mut self.chunks, upload, Some(content)).await,
            None => self.chunks.append(upload, content).await,
        }
    }

    /// Writes everything that `reader` has.
    pub(super) async fn read_from<R: AsyncRead + Unpin>(
        &mut self,
        upload: &mut Upload,
        reader: &mut R,
    ) -> Result<(), ClientError> {
        let failed = |source| ClientError::Local {
            what: "reading the input",
            source,
        };

        if self.is_sealed() {
            let mut buffer = Vec::with_capacity(SEGMENT);
            while reader.read_buf(&mut buffer).await.map_err(failed)? > 0 {
                let content = self.guard(&buffer);
                self.write(upload, content).await?;

                // The buffer grows only for a large file.
                let next = (2 * buffer.len()).min(MAX_SEALING_BUFFER_BYTES);
                buffer.clear();
                buffer.reserve_exact(next);
            }
            return Ok(());
        }

        // Without sealing, the bytes go straight into the chunk's buffer.
        let chunks = &mut self.chunks;
        loop {
            let read = reader.read_buf(&mut chunks.chunker.room()).await;
            if read.map_err(failed)? == 0 {
                return Ok(());
            }

            let buffered = chunks.chunker.buffered();
            chunks.checksum = extend_checksum(chunks.checksum, &buffered[chunks.length..]);
            chunks.length = buffered.len() % chunks.chunk_size;
            if chunks.length == 0 {
                let checksum = std::mem::take(&mut chunks.checksum);
                chunks.complete.push_back(checksum);
            }
            chunks.upload_full_chunk(upload).await?;
        }
    }

    /// Uploads the rest. Returns the number of bytes in the chunks of this feed.
    pub(super) async fn finish(mut self, upload: &mut Upload) -> Result<u64, ClientError> {
        if let Some(sealing) = &mut self.sealing {
            upload.content_size = Some(sealing.sealer.content_size());
            sealing.seal(&mut self.chunks, upload, None).await?;
            confirm_checksum(sealing.input_checksum, sealing.opened_checksum)?;
        }

        let (last, size) = self.chunks.chunker.finish();
        if let Some(chunk) = last {
            let chunk = GuardedBytes::with_checksum(chunk, self.chunks.checksum);
            upload.upload_last_chunk(chunk).await?;
        }
        Ok(size)
    }
}
