//! Lets a gateway write a part of a multipart upload at its offset, and reuse stored chunks. Internal and unstable.

use wmall_proto::ChunkId;
use wmall_proto::release::LARGE_UPLOADS_LEVEL;
use wmall_proto::rpc::Condition;

use super::ObjectWriter;
use crate::seal::{KEY_ID_BYTES, content_of_segments};
use crate::{Client, ClientError};

#[doc(hidden)]
impl Client {
    /// Returns whether the cluster accepts `Purpose::PlacedPart`.
    pub async fn supports_placed_parts(&self) -> Result<bool, ClientError> {
        let has_level = self.inner.has_feature_level(LARGE_UPLOADS_LEVEL).await?;
        Ok(has_level.unwrap_or(false))
    }
}

#[doc(hidden)]
impl ObjectWriter {
    /// Returns the id of the key that seals the file, if any.
    pub fn key_id(&self) -> Option<[u8; KEY_ID_BYTES]> {
        self.feed.key_id()
    }

    /// Seals the following bytes as if this many more chunks came before them. The bytes so far must fill whole chunks.
    pub fn skip_chunks(&mut self, count: u64) {
        if let Some(sealer) = self.feed.sealer() {
            sealer.skip(count * u64::from(self.chunk_size));
        }
    }

    /// Appends a stored chunk without transferring it. The bytes so far must fill whole chunks. The chunk must be
    /// full, except for the last chunk of a file that is not sealed.
    pub async fn append_chunk(&mut self, id: ChunkId, length: u32) -> Result<(), ClientError> {
        self.skip_chunks(1);
        self.size += self.content_of_chunk(length);
        self.upload.add_existing_chunk(id, length as usize).await
    }

    /// Puts a full, stored chunk before all others.
    pub async fn prepend_chunk(&mut self, id: ChunkId) -> Result<(), ClientError> {
        self.size += self.content_of_chunk(self.chunk_size);
        let length = self.chunk_size as usize;
        self.upload.prepend_existing_chunk(id, length).await
    }

    /// Returns the id of the last full chunk so far.
    pub fn last_chunk_id(&self) -> Option<ChunkId> {
        self.upload.last_chunk_id()
    }

    /// Calls `choose` just before the commit, for a condition that replaces that of the options. With `None`, the
    /// upload fails with `PreconditionFailed`.
    pub fn choose_condition_at_commit(
        &mut self,
        choose: impl Fn() -> Option<Condition> + Send + Sync + 'static,
    ) {
        self.upload.choose_condition = Some(Box::new(choose));
    }

    fn content_of_chunk(&self, length: u32) -> u64 {
        match self.feed.is_sealed() {
            true => content_of_segments(length.into()),
            false => length.into(),
        }
    }
}
