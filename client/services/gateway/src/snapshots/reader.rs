//! Reads the entries and the files of a snapshot with the caller's rights, and within the caller's share of memory.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, TryStreamExt, stream};
use s3s::{S3Error, S3Result, s3_error};
use wmall_proto::FileId;
use wmall_snapshot::{
    BLOCK_BYTES, Entry, EntryKind, FileContent, FormatError, IDS_PER_LIST, PageRef, Root,
    decode_list, layout,
};

use crate::content::MemorySource;
use crate::context::{RequestContext, version_ref};
use crate::memory::{MemoryLease, NEW_REQUEST_TIMEOUT};
use crate::objects::Object;

/// A decoded block takes about this many times its size.
const DECODED_SIZE_FACTOR: u64 = 3;
/// Blocks whose names are resolved while an earlier block is sent.
const LOOKUPS_AHEAD: usize = 4;

pub(super) fn malformed(why: FormatError) -> S3Error {
    s3_error!(NoSuchKey, "{why}")
}

/// Returns the content of an object of at most a block, and the memory for it in decoded form.
async fn read_whole(call: &RequestContext, object: &Object) -> S3Result<(Vec<u8>, MemoryLease)> {
    let size = object.record.size;
    if size > BLOCK_BYTES {
        return Err(malformed(FormatError::NotASnapshot));
    }

    let source = call.source_of(object, 0..size).await?;
    let memory = &call.caller()?.memory;
    let lease = memory.take((DECODED_SIZE_FACTOR + 1) * size, NEW_REQUEST_TIMEOUT);
    let lease = lease.await?;

    let mut content = Vec::with_capacity(size as usize);
    let mut parts = call.stream(source, 0..size, MemorySource::Reserved)?;
    while let Some(part) = parts.try_next().await? {
        content.extend_from_slice(&part);
    }
    Ok((content, lease))
}

pub(super) async fn read_small_object(
    call: &RequestContext,
    bucket: &str,
    key: &str,
) -> S3Result<Vec<u8>> {
    let wanted = version_ref(bucket, key, None)?;
    let object = call.look_up_object(&wanted, false).await?;
    let (content, lease) = read_whole(call, &object).await?;

    drop(lease);
    call.reserve_memory(content.len() as u64).await?;
    Ok(content)
}

struct Blocks {
    call: Arc<RequestContext>,
    bucket: String,
    name: String,
}

impl Blocks {
    async fn look_up(&self, id: FileId) -> S3Result<Object> {
        let wanted = version_ref(&self.bucket, &layout::block_name(&self.name, id), None)?;
        let object = self.call.look_up_object(&wanted, false).await?;
        match object.record.file == id {
            true => Ok(object),
            false => Err(s3_error!(InternalError, "the block {id} was overwritten")),
        }
    }

    async fn read(&self, id: FileId) -> S3Result<(Vec<u8>, MemoryLease)> {
        read_whole(&self.call, &self.look_up(id).await?).await
    }
}

pub(super) struct SnapshotReader {
    blocks: Blocks,
    pub(super) cid: FileId,
    pub(super) root: Root,
    _memory: MemoryLease,
}

impl SnapshotReader {
    pub(super) async fn open(
        call: Arc<RequestContext>,
        bucket: &str,
        name: &str,
        cid: FileId,
    ) -> S3Result<Arc<Self>> {
        let blocks = Blocks {
            call,
            bucket: bucket.into(),
            name: name.into(),
        };
        let (root, memory) = blocks.read(cid).await?;

        Ok(Arc::new(Self {
            blocks,
            cid,
            root: Root::decode(&root).map_err(malformed)?,
            _memory: memory,
        }))
    }

    pub(super) async fn page(&self, page: &PageRef) -> S3Result<(Vec<Entry>, MemoryLease)> {
        let (block, memory) = self.blocks.read(page.id).await?;
        Ok((page.decode(&block).map_err(malformed)?, memory))
    }

    pub(super) async fn find_file(&self, path: &str) -> S3Result<FileContent> {
        let absent = || s3_error!(NoSuchKey, "the snapshot has no such file");
        let (entries, _) = self
            .page(self.root.page_of(path).ok_or_else(absent)?)
            .await?;

        match entries.into_iter().find(|entry| entry.path == path) {
            Some(Entry {
                kind: EntryKind::File { content, .. },
                ..
            }) => Ok(content),
            _ => Err(absent()),
        }
    }

    /// Returns the ids of the blocks of the file's list with this number. A file without lists counts as having one.
    async fn list(&self, content: &FileContent, number: u64) -> S3Result<Vec<FileId>> {
        if !content.has_lists() {
            return Ok(content.ids.clone());
        }

        let (block, _) = self.blocks.read(content.ids[number as usize]).await?;
        decode_list(&block, content.list_length(number)).map_err(malformed)
    }

    /// Streams a range that lies within a file.
    pub(super) fn stream_file(
        self: Arc<Self>,
        content: FileContent,
        range: Range<u64>,
    ) -> BoxStream<'static, S3Result<Bytes>> {
        if range.is_empty() {
            return stream::empty().boxed();
        }
        let content = Arc::new(content);
        let first = range.start / BLOCK_BYTES;
        let end = range.end.div_ceil(BLOCK_BYTES);

        let reader = self.clone();
        let lists = stream::iter(first / IDS_PER_LIST..end.div_ceil(IDS_PER_LIST));
        let blocks = lists.then(move |list| {
            let reader = reader.clone();
            let content = content.clone();
            async move {
                let numbered = (list * IDS_PER_LIST..).zip(reader.list(&content, list).await?);
                let wanted = numbered.filter(move |(number, _)| (first..end).contains(number));
                let lookups = wanted.map(move |(number, id)| {
                    let length = content.block_length(number);
                    Ok::<_, S3Error>(reader.clone().look_up_block(number, id, length))
                });
                Ok::<_, S3Error>(stream::iter(lookups))
            }
        });

        let objects = blocks.try_flatten().try_buffered(LOOKUPS_AHEAD);
        let parts = objects.and_then(move |(offset, object)| {
            let start = range.start.saturating_sub(offset);
            let end = object.record.size.min(range.end - offset);
            self.clone().stream_block(object, start..end)
        });
        parts.try_flatten().boxed()
    }

    /// Returns the block's offset in its file, and its object.
    async fn look_up_block(
        self: Arc<Self>,
        number: u64,
        id: FileId,
        length: u64,
    ) -> S3Result<(u64, Object)> {
        let object = self.blocks.look_up(id).await?;
        match object.record.size == length {
            true => Ok((number * BLOCK_BYTES, object)),
            false => Err(s3_error!(
                InternalError,
                "the block {id} has the wrong length"
            )),
        }
    }

    async fn stream_block(
        self: Arc<Self>,
        object: Object,
        range: Range<u64>,
    ) -> S3Result<BoxStream<'static, S3Result<Bytes>>> {
        let call = &self.blocks.call;
        let source = call.source_of(&object, range.clone()).await?;
        call.stream(source, range, MemorySource::Shared)
    }
}
