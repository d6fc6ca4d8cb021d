//! Writes files from the stored parts of a multipart upload: a part with its seams, or the whole object.
//!
//! A part is rewritten in place, and its earlier file is released. A long rewrite therefore keeps its progress if the
//! gateway stops, and does not hold the object twice.

use std::ops::Range;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use s3s::{S3Result, s3_error};
use wmall_client_store::{ObjectWriter, sealed_size};
use wmall_proto::attributes::{Attributes, Part, Purpose};
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;
use wmall_proto::rpc::Condition;
use wmall_proto::{ErrorCode, FileId};

use super::upload::{MultipartUploadRef, placement_of};
use super::write::{self, WRITER_MEMORY_BYTES};
use crate::content::{MemorySource, SourceFile};
use crate::context::RequestContext;
use crate::error::IntoS3;
use crate::memory::NEW_REQUEST_TIMEOUT;
use crate::placement::{Grid, Placement, Sequence, Step};

/// Memory for writing a file from parts: a writer, and the chunk that is being copied.
pub(super) const ASSEMBLY_MEMORY_BYTES: u64 = WRITER_MEMORY_BYTES + DEFAULT_CHUNK_SIZE as u64;
/// Number of part manifests that are fetched concurrently.
const MAX_CONCURRENT_MANIFEST_FETCHES: usize = 16;
/// How long the response to a stored part may be delayed by joining its neighbours.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn placements_of(parts: &[Part]) -> S3Result<Vec<Placement>> {
    parts.iter().map(placement_of).collect()
}

/// Returns the grid of the files that are written to the upload's bucket now.
pub(super) async fn current_grid(
    call: &RequestContext,
    upload: &MultipartUploadRef,
) -> S3Result<Grid> {
    let keys = call.client().seal_keys(&upload.to.0).await.s3()?;
    Ok(Grid {
        key: keys.and_then(|keys| keys.ids().pop()),
    })
}

/// Returns the indexes of `parts[index]` and its neighbours, and the offset of the first of them. `parts[index]` starts
/// at `offset`.
pub(super) fn neighbourhood(parts: &[Part], index: usize, offset: u64) -> (Range<usize>, u64) {
    let first = index.saturating_sub(1);
    let start = offset - if first < index { parts[first].size } else { 0 };
    (first..parts.len().min(index + 2), start)
}

/// Consecutive parts with their files.
pub(super) struct Assembly<'a> {
    call: &'a RequestContext,
    placements: Vec<Placement>,
    files: Vec<SourceFile>,
    /// The offset of the first part in the object.
    start: u64,
}

impl<'a> Assembly<'a> {
    pub(super) async fn load(
        call: &'a RequestContext,
        upload: &MultipartUploadRef,
        parts: &[Part],
        start: u64,
    ) -> S3Result<Self> {
        let keys = call.client().seal_keys(&upload.to.0).await.s3()?;
        let pool = call.client().bucket(upload.to.0.clone()).await.s3()?.pool;

        let fetches = parts
            .iter()
            .map(|part| upload.file_of(call, part, pool, keys.clone()));
        let files = stream::iter(Vec::from_iter(fetches))
            .buffered(MAX_CONCURRENT_MANIFEST_FETCHES)
            .try_collect()
            .await?;
        Ok(Self {
            call,
            placements: placements_of(parts)?,
            files,
            start,
        })
    }

    fn sequence_for(&self, writer: &ObjectWriter) -> Sequence<'_> {
        Sequence::new(
            Grid {
                key: writer.key_id(),
            },
            self.start,
            &self.placements,
        )
    }

    /// Writes a range of the object that starts at a chunk boundary. Without `may_share`, copies every byte.
    pub(super) async fn write(
        &self,
        writer: &mut ObjectWriter,
        range: Range<u64>,
        may_share: bool,
    ) -> S3Result {
        let pool = writer.pool();
        let key = writer.key_id();
        // A sealed chunk is shared without being decrypted, so the part's binding must vouch for its key.
        let is_shareable = |source: &SourceFile| {
            let usable = source.keys.iter().flat_map(|keys| keys.each_alone());
            source.pool == pool
                && source.file.chunk_size() == DEFAULT_CHUNK_SIZE
                && key.is_none_or(|key| usable.into_iter().any(|keys| keys.ids() == [key]))
        };
        let steps = self
            .sequence_for(writer)
            .plan(range, |part| may_share && is_shareable(&self.files[part]));

        for step in steps {
            match step {
                Step::Share { part, chunks } => {
                    for number in chunks {
                        let chunk = self.files[part].file.chunk(number);
                        let chunk = chunk
                            .ok_or_else(|| s3_error!(InternalError, "a part lacks a chunk"))?;
                        writer.append_chunk(chunk.id, chunk.length).await.s3()?;
                    }
                }
                Step::Copy { part, range } => {
                    let file = self.files[part].clone();
                    let mut content = self.call.stream(file, range, MemorySource::Reserved)?;
                    while let Some(bytes) = content.next().await.transpose()? {
                        writer.write(&bytes).await.s3()?;
                    }
                }
            }
        }
        Ok(())
    }
}

/// Commits the file of a placed part. Returns `None` if a chunk that it shares is no longer stored safely.
pub(super) async fn commit_placed_part(
    writer: ObjectWriter,
    upload: &MultipartUploadRef,
    number: u32,
    placement: &Placement,
    mut attributes: Attributes,
) -> S3Result<Option<FileId>> {
    placement.store_in(&mut attributes);
    let purpose = Purpose::PlacedPart {
        upload: upload.id,
        number,
        size: placement
            .grid
            .key
            .map_or(placement.size, |_| sealed_size(placement.size)),
        is_plain: placement.is_plain(),
    };

    match writer.finish(purpose, attributes).await {
        Ok(summary) => Ok(Some(summary.id)),
        Err(error) if error.code() == ErrorCode::UploadFenced => Ok(None),
        Err(error) if error.code() == ErrorCode::OutOfBounds => Err(s3_error!(
            EntityTooLarge,
            "an object can have at most 5 TiB"
        )),
        Err(error) => Err(error).s3(),
    }
}

/// Rewrites `parts[index]`, which starts at `offset`, with its seams, and returns its new record. `parts` must be
/// consecutive. Fails if the part was replaced meanwhile. The caller has reserved [`ASSEMBLY_MEMORY_BYTES`].
pub(super) async fn rewrite_part(
    call: &RequestContext,
    upload: &MultipartUploadRef,
    parts: &[Part],
    index: usize,
    offset: u64,
) -> S3Result<Part> {
    let part = &parts[index];
    let (near, start) = neighbourhood(parts, index, offset);
    let assembly = Assembly::load(call, upload, &parts[near.clone()], start).await?;

    for may_share in [true, false] {
        let options = write::put_options(&upload.to, Condition::Match(part.file));
        let mut writer = call.client().writer(options).await.s3()?;
        // The rewrite adds nothing to the bucket.
        let purpose = Purpose::Part(upload.id, part.number);
        writer.expect_length(0, purpose).await.s3()?;

        let placed = assembly
            .sequence_for(&writer)
            .with_seams(index - near.start);
        let Some((placement, range)) = placed else {
            break;
        };
        writer.skip_chunks(placement.first_chunk());
        assembly.write(&mut writer, range, may_share).await?;

        let attributes = part.attributes.clone();
        let committing = commit_placed_part(writer, upload, part.number, &placement, attributes);
        if committing.await?.is_some() {
            // In a sealed bucket, only the stored record has the new binding.
            let (_, mut stored, _) = upload.parts(call, part.number - 1, 1).await?;
            let is_same = |new: &Part| {
                new.number == part.number && new.attributes.etag == part.attributes.etag
            };
            return stored.pop().filter(is_same).ok_or_else(|| {
                s3_error!(InvalidPart, "part {} was replaced meanwhile", part.number)
            });
        }
    }
    Err(s3_error!(
        SlowDown,
        "part {} cannot be rewritten now; try again later",
        part.number
    ))
}

/// Stores the seams around the part `number` that no part has yet. A failure only leaves work for the completion.
pub(super) async fn join_stored_neighbours(
    call: &RequestContext,
    upload: &MultipartUploadRef,
    number: u32,
) {
    let joining = Box::pin(try_join_stored_neighbours(call, upload, number));
    if let Ok(Err(error)) = tokio::time::timeout(JOIN_TIMEOUT, joining).await {
        tracing::debug!(%error, number, "cannot join a part with its neighbours");
    }
}

async fn try_join_stored_neighbours(
    call: &RequestContext,
    upload: &MultipartUploadRef,
    number: u32,
) -> S3Result {
    let grid = current_grid(call, upload).await?;
    let (_, mut parts, _) = upload.parts(call, number.saturating_sub(3), 5).await?;

    // A part is rewritten only between two stored neighbours, so that one rewrite stores both its seams.
    for index in 1..parts.len().saturating_sub(1) {
        let three = &parts[index - 1..=index + 1];
        let placements = placements_of(three)?;
        let fits = |at: usize| {
            three[at].number + 1 == three[at + 1].number
                && placements[at].end() == placements[at + 1].offset
        };
        let is_near = three[1].number.abs_diff(number) <= 1;
        let is_cheap = placements[1].may_hold_seams()
            && placements.iter().all(|placement| placement.grid == grid);

        if is_near
            && is_cheap
            && fits(0)
            && fits(1)
            && Sequence::new(grid, placements[0].offset, &placements).lacks_chunks_of(1)
        {
            let memory = &call.caller()?.memory;
            let _lease = memory
                .take(ASSEMBLY_MEMORY_BYTES, NEW_REQUEST_TIMEOUT)
                .await?;
            parts[index] = rewrite_part(call, upload, &parts, index, placements[1].offset).await?;
        }
    }
    Ok(())
}
