//! Getting a file: its chunks side by side, each hashed before a byte of it is handed on, from another slot
//! when one is slow, silent or wrong.
//!
//! Bounds: [`WINDOW_BYTES`] of chunks are in memory at once.

mod hedge;
mod salvage;
mod shards;

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument;
use wmall_manifest::Manifest;
use wmall_proto::file::{FilePage, FileRecord};
use wmall_proto::rpc::{Query, QueryReply};
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName, PoolId, RpcError};

pub(crate) use hedge::Wanted;

use crate::error::ClientError;
use crate::store::{Client, ClientInner, Progress, unexpected};

/// Bytes of chunks on their way.
const WINDOW_BYTES: usize = 48 << 20;
/// Chunks on their way, however small.
const WINDOW_CHUNKS: usize = 32;

/// The file or object to get.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// A file by its id.
    File(FileId),
    /// The file that a name points to now.
    Object(BucketName, ObjectName),
}

/// A part of a chunk that is wanted.
struct ChunkSlice {
    number: usize,
    within: Range<usize>,
}

/// A chunk on its way; dropping it breaks it off.
type Fetching = AbortOnDropHandle<Result<Vec<Bytes>, RpcError>>;

/// A file on its way, in order, verified.
pub struct Download {
    store: Arc<ClientInner>,
    manifest: Arc<Manifest>,
    pool: PoolId,
    waiting: VecDeque<ChunkSlice>,
    running: VecDeque<(Range<usize>, Fetching)>,
    ready: VecDeque<Bytes>,
    length: u64,
}

impl Client {
    /// Starts to get a file, or a range of it (end exclusive; what lies beyond the file's end is left out).
    pub async fn get(&self, source: &Source, range: Option<Range<u64>>) -> Result<Download, ClientError> {
        let (manifest, pool) = self.manifest(source).await?;
        let range = check_range(range, manifest.size())?;
        let length = range.end - range.start;
        let waiting = cuts(&manifest, range);
        Ok(Download {
            store: self.inner.clone(),
            manifest: Arc::new(manifest),
            pool,
            waiting,
            running: VecDeque::new(),
            ready: VecDeque::new(),
            length,
        })
    }

    /// A file's manifest, verified against its id, and a pool that has its chunks.
    pub async fn manifest(&self, source: &Source) -> Result<(Manifest, PoolId), ClientError> {
        self.inner.need_map().await?;
        let (page, pool) = match source {
            Source::File(id) => (self.inner.file_page(*id, 0).await?, None),
            Source::Object(bucket, name) => {
                let query = Query::Object { bucket: bucket.clone(), name: name.clone() };
                match self.inner.read(query).await? {
                    QueryReply::Object { record, pool, file } if record.file == file.id => (file, Some(pool)),
                    _ => return Err(unexpected().into()),
                }
            }
        };
        let FilePage { id, record, mut chunks, .. } = page;
        // Any member may have answered, and none is believed: the id that was asked for is what counts.
        if matches!(source, Source::File(asked) if *asked != id) {
            return Err(RpcError::new(
                ErrorCode::Corrupt,
                format!("a metadata node returned file {id} instead of the requested file"),
            )
            .into());
        }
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
        let FileRecord { size, chunk_size, pools, .. } = record;
        let manifest = Manifest::verified(id, size, chunk_size, chunks)?;
        let pool = pool.or(pools.first().copied());
        let pool = pool.ok_or_else(|| RpcError::internal("the file's record lists no pool"))?;
        self.inner.need_pool(pool).await?;
        Ok((manifest, pool))
    }
}

impl ClientInner {
    /// A page of a file. Its content proves itself, so any member may answer; one that does not know it yet
    /// is no proof that it is not there.
    pub(crate) async fn file_page(&self, id: FileId, first: u64) -> Result<FilePage, RpcError> {
        let query = Query::File { id, first };
        let reply = match self.read_stale(query.clone()).await {
            Err(error) if error.code == ErrorCode::NotFound => self.read(query).await?,
            reply => reply?,
        };
        match reply {
            QueryReply::File(page) => Ok(page),
            _ => Err(unexpected()),
        }
    }
}

/// The part of a range that the file has, as HTTP has it (RFC 9110, section 14.1.2).
fn check_range(range: Option<Range<u64>>, size: u64) -> Result<Range<u64>, RpcError> {
    let Some(range) = range else { return Ok(0..size) };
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

fn cuts(manifest: &Manifest, range: Range<u64>) -> VecDeque<ChunkSlice> {
    if range.is_empty() {
        return VecDeque::new();
    }
    let size = u64::from(manifest.chunk_size());
    let (first, last) = (range.start / size, (range.end - 1) / size);
    let cut = |number: u64| {
        let start = range.start.saturating_sub(number * size) as usize;
        let end = (range.end - number * size).min(size) as usize;
        ChunkSlice { number: number as usize, within: start..end }
    };
    (first..=last).map(cut).collect()
}

impl Download {
    /// The file's manifest.
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// Bytes that this download delivers in all.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// The next bytes, in order; none at the end.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ClientError> {
        loop {
            if let Some(part) = self.ready.pop_front() {
                return Ok(Some(part));
            }
            self.start_more();
            let Some((within, task)) = self.running.pop_front() else { return Ok(None) };
            let parts = task.await.map_err(RpcError::internal)??;
            self.start_more();
            self.ready = clip(parts, within);
        }
    }

    /// Writes everything to a writer. Returns the bytes written.
    pub async fn copy_to<W: AsyncWrite + Unpin>(
        mut self,
        writer: &mut W,
        progress: Option<Progress>,
    ) -> Result<u64, ClientError> {
        let failed = |source| ClientError::Local { what: "writing the output", source };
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

    fn start_more(&mut self) {
        let window = (WINDOW_BYTES / self.manifest.chunk_size() as usize).clamp(2, WINDOW_CHUNKS);
        while self.running.len() < window {
            let Some(cut) = self.waiting.pop_front() else { return };
            let (store, pool) = (self.store.clone(), self.pool);
            let chunk = self.manifest.chunks()[cut.number];
            let length = self.manifest.chunk_length(cut.number);
            let fetch = async move { store.fetch_chunk(pool, chunk, length).await };
            self.running
                .push_back((cut.within, AbortOnDropHandle::new(tokio::spawn(fetch.in_current_span()))));
        }
    }
}

/// The parts that lie within a range of them all.
fn clip(parts: Vec<Bytes>, within: Range<usize>) -> VecDeque<Bytes> {
    let mut at = 0;
    let mut out = VecDeque::with_capacity(parts.len());
    for part in parts {
        let start = within.start.clamp(at, at + part.len()) - at;
        let end = within.end.clamp(at, at + part.len()) - at;
        at += part.len();
        if start < end {
            out.push_back(part.slice(start..end));
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use wmall_proto::ChunkId;

    use super::*;

    fn manifest(size: u64) -> Manifest {
        let count = size.div_ceil(65_536);
        let chunks = (0..count).map(|i| ChunkId::of(&i.to_le_bytes())).collect();
        Manifest::new(size, 65_536, chunks).unwrap()
    }

    fn plan(size: u64, range: Range<u64>) -> Vec<(usize, Range<usize>)> {
        cuts(&manifest(size), range).into_iter().map(|c| (c.number, c.within)).collect()
    }

    #[test]
    fn a_range_becomes_cuts_of_chunks() {
        assert_eq!(plan(200_000, 0..200_000).len(), 4);
        assert_eq!(plan(200_000, 65_535..65_537), [(0, 65_535..65_536), (1, 0..1)]);
        assert_eq!(plan(200_000, 70_000..70_010), [(1, 4464..4474)]);
        assert_eq!(plan(200_000, 196_608..200_000), [(3, 0..3392)]);
        assert_eq!(plan(0, 0..0), []);
    }

    #[test]
    fn ranges_outside_the_file_are_refused() {
        assert_eq!(check_range(None, 0).unwrap(), 0..0);
        assert_eq!(check_range(Some(0..10), 10).unwrap(), 0..10);
        assert_eq!(check_range(Some(4..u64::MAX), 10).unwrap(), 4..10, "it ends where the file does");
        for bad in [10..11, 5..5, 0..0] {
            assert_eq!(check_range(Some(bad), 10).unwrap_err().code, ErrorCode::RangeOutOfBounds);
        }
    }

    #[test]
    fn clipping_keeps_exactly_the_range() {
        let whole: Vec<u8> = (0..100).collect();
        let parts: Vec<Bytes> = whole.chunks(7).map(Bytes::copy_from_slice).collect();
        for (start, end) in [(0, 100), (0, 1), (6, 8), (7, 14), (99, 100), (20, 80)] {
            let clipped: Vec<u8> =
                clip(parts.clone(), start..end).into_iter().flat_map(|b| b.to_vec()).collect();
            assert_eq!(clipped, whole[start..end]);
        }
    }
}
