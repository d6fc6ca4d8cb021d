//! Fetches the chunks of a byte range, and yields their bytes in order. At most [`MAX_BYTES_IN_FLIGHT`] of chunks are
//! in flight.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument;
use wmall_base::flips::may_flip;
use wmall_manifest::Excerpt;
use wmall_manifest::guard::GuardedBytes;
use wmall_proto::rpc::batch::MAX_PIECE_BYTES;
use wmall_proto::{ErrorCode, PoolId, RpcError};
use wmall_transport::progress;

use crate::error::ClientError;
use crate::grants::ChunkPositionInFile;
use crate::seal::{Opener, SealKeys, content_size};
use crate::store::{ClientInner, Progress};

/// Maximum bytes of chunks in flight.
const MAX_BYTES_IN_FLIGHT: usize = 48 << 20;
/// Maximum number of chunks in flight, however small they are.
const MAX_CHUNKS_IN_FLIGHT: usize = 32;

/// A chunk number and the requested byte range within that chunk.
struct ChunkSlice {
    number: usize,
    within: Range<usize>,
}

/// A running chunk fetch. Dropping it aborts the fetch.
type FetchTask = AbortOnDropHandle<Result<Vec<GuardedBytes>, RpcError>>;

/// The requested part of a file's content.
pub(super) struct Selection {
    range: Range<u64>,
    /// Size of the whole content.
    size: u64,
    /// Set for an object of a sealed bucket.
    sealed: Option<(SealKeys, Opener)>,
}

impl Selection {
    pub(super) fn new(
        stored_size: u64,
        range: Option<Range<u64>>,
        keys: Option<SealKeys>,
    ) -> Result<Self, RpcError> {
        let size = keys
            .as_ref()
            .map_or(Ok(stored_size), |_| content_size(stored_size))?;
        let range = clamp_range(range, size)?;
        let sealed = keys.map(|keys| (keys.clone(), keys.opener(size, range.clone())));
        Ok(Self {
            range,
            size,
            sealed,
        })
    }

    /// Returns the stored bytes that hold the selection.
    pub(super) fn stored_range(&self) -> Range<u64> {
        match &self.sealed {
            Some((_, opener)) => opener.stored_range(),
            None => self.range.clone(),
        }
    }
}

/// A download of a byte range, returned by [`Client::get_range`](crate::Client::get_range). Yields verified bytes in
/// order. Dropping it cancels the download.
pub struct RangeDownload {
    pub(super) store: Arc<ClientInner>,
    pub(super) pool: PoolId,
    file: Excerpt,
    selection: Selection,
    waiting: VecDeque<ChunkSlice>,
    running: VecDeque<(Range<usize>, FetchTask)>,
    /// Progress of the running fetches.
    fetch_progress: progress::Progress,
    ready: VecDeque<GuardedBytes>,
    /// The error of a chunk that could not be read. No later bytes may be returned.
    failure: Option<RpcError>,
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
fn chunk_slices(chunk_size: u32, range: Range<u64>) -> VecDeque<ChunkSlice> {
    if range.is_empty() {
        return VecDeque::new();
    }

    let size = u64::from(chunk_size);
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

impl RangeDownload {
    pub(super) fn new(
        store: Arc<ClientInner>,
        file: Excerpt,
        pool: PoolId,
        selection: Selection,
    ) -> Self {
        Self {
            store,
            pool,
            waiting: chunk_slices(file.chunk_size(), selection.stored_range()),
            file,
            selection,
            running: VecDeque::new(),
            fetch_progress: progress::Progress::default(),
            ready: VecDeque::new(),
            failure: None,
        }
    }

    /// Returns the size of the whole content. For a sealed object this is the plaintext size.
    pub fn size(&self) -> u64 {
        self.selection.size
    }

    /// Returns the total number of bytes that this download yields.
    pub fn length(&self) -> u64 {
        self.selection.range.end - self.selection.range.start
    }

    pub(super) fn keys(&self) -> Option<&SealKeys> {
        self.selection.sealed.as_ref().map(|(keys, _)| keys)
    }

    /// See [`Download::next`](super::Download::next).
    ///
    /// # Errors
    ///
    /// As that method.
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
        match &mut self.selection.sealed {
            Some((_, opener)) => opener.push(&stored),
            None => Ok(stored),
        }
    }

    /// Fetches a small file now, so that reading it later does not wait.
    pub(super) async fn prefetch(&mut self) {
        if self.is_small() {
            self.await_next_chunk().await;
        }
    }

    /// Returns whether the file is a single chunk that can be read in a batch.
    fn is_small(&self) -> bool {
        (1..=u64::from(self.file.chunk_size()).min(MAX_PIECE_BYTES as u64))
            .contains(&self.file.size())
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
    /// As [`Self::next`]. Also [`ClientError::Local`] if writing fails.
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
        let window =
            (MAX_BYTES_IN_FLIGHT / self.file.chunk_size() as usize).clamp(2, MAX_CHUNKS_IN_FLIGHT);
        while self.running.len() < window {
            let Some(slice) = self.waiting.pop_front() else {
                return;
            };

            let store = self.store.clone();
            let pool = self.pool;
            let chunk = self.file.chunk(slice.number);
            let is_small = self.is_small();
            let fetch = async move {
                let chunk =
                    chunk.ok_or_else(|| RpcError::internal("the chunk's id was not loaded"))?;
                let length = chunk.length;
                let chunk = ChunkPositionInFile::chunk_id_and_position(chunk);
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
    use super::*;

    fn chunk_slices_for_range(range: Range<u64>) -> Vec<(usize, Range<usize>)> {
        chunk_slices(65_536, range)
            .into_iter()
            .map(|c| (c.number, c.within))
            .collect()
    }

    #[test]
    fn range_splits_into_chunk_slices() {
        assert_eq!(chunk_slices_for_range(0..200_000).len(), 4);
        assert_eq!(
            chunk_slices_for_range(65_535..65_537),
            [(0, 65_535..65_536), (1, 0..1)]
        );
        assert_eq!(chunk_slices_for_range(70_000..70_010), [(1, 4464..4474)]);
        assert_eq!(chunk_slices_for_range(196_608..200_000), [(3, 0..3392)]);
        assert_eq!(chunk_slices_for_range(0..0), []);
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
