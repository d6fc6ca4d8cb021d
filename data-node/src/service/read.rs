//! Serves reads of pieces, singly and in batches.

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use futures_util::stream::{self, StreamExt};
use wmall_journal::IoFault;
use wmall_manifest::prove_slice;
use wmall_proto::challenge::LEAF;
use wmall_proto::feed::PoolChunk;
use wmall_proto::rpc::batch::{MAX_DATA_BYTES, MAX_DATA_ITEMS, MAX_PIECE_BYTES, check_limit};
use wmall_proto::rpc::{ReadRequest, Response};
use wmall_proto::{ErrorCode, Role, RpcError};
use wmall_transport::{Answers, Holder, Replier, Reservation};

use super::{Service, acquire_permit};
use crate::disk::{DiskStore, PieceLocation, out_of_resources_error};
use crate::read_buffers::BYTES_PER_PAGE_CACHE_READ;

/// Bytes per disk read when streaming a piece.
const BYTES_PER_DISK_READ: usize = 1 << 20;
/// Number of pieces of one batch that are read concurrently.
const CONCURRENT_READS_PER_BATCH: usize = 4;

/// The stored piece that a request asks for, and the byte range to send.
struct PieceRange {
    key: PoolChunk,
    disk: Arc<DiskStore>,
    located: PieceLocation,
    start: u32,
    end: u32,
}

impl PieceRange {
    fn length(&self) -> usize {
        (self.end - self.start) as usize
    }
}

impl Service {
    fn find_range(&self, holder: &Holder, request: &ReadRequest) -> Result<PieceRange, RpcError> {
        let key = PoolChunk {
            pool: request.pool,
            chunk: request.chunk,
        };
        self.withhold_if_injected(&key)?;

        let found = self.find_piece(&key, request.disk, request.slot)?;
        let missing = || {
            self.report_missing_if_assigned_here(&holder.name, key, request.disk, request.slot);
            RpcError::not_found(format!("piece of chunk {} on this node", request.chunk))
        };
        let (disk, located) = found.ok_or_else(missing)?;

        let left = located.length.checked_sub(request.offset).ok_or_else(|| {
            let reason = format!(
                "offset {} is past the end of a piece of {} bytes",
                request.offset, located.length
            );
            RpcError::new(ErrorCode::RangeOutOfBounds, reason)
        })?;

        Ok(PieceRange {
            key,
            disk,
            located,
            start: request.offset,
            end: request.offset + left.min(request.length),
        })
    }

    /// Streams one piece.
    pub(super) async fn stream_piece(
        &self,
        holder: &Holder,
        request: &ReadRequest,
        replier: &mut Replier,
    ) -> Result<(), RpcError> {
        let found = self.find_range(holder, request)?;
        let answers = replier.answers();
        let mut at = found.start;

        // Read the first part before starting the response, so that a disk error can still be returned as an
        // RPC error.
        let mut next = self.read_part(holder, &answers, &found, at).await?;
        replier
            .start(Response::Piece {
                length: found.end - at,
                piece_length: found.located.length,
            })
            .await?;

        while let Some((part, room)) = next.take() {
            at += part.len() as u32;
            self.activity.count_read(holder.role, part.len());
            let sending = async {
                let sent = replier.write(part).await;
                drop(room);
                sent
            };
            // Reading ahead by one part keeps disk and network busy together.
            let (sent, read) = tokio::join!(sending, self.read_part(holder, &answers, &found, at));
            sent?;
            next = read?;
        }
        Ok(())
    }

    /// Reads many small pieces, and sends them after a header with the result of each read.
    pub(super) async fn read_batch(
        &self,
        holder: &Holder,
        requests: &[ReadRequest],
        replier: &mut Replier,
    ) -> Result<(), RpcError> {
        check_limit("items", requests.len(), MAX_DATA_ITEMS)?;

        let find = |request| {
            let found = self.find_range(holder, request)?;
            check_limit("bytes per piece", found.length(), MAX_PIECE_BYTES).map(|()| found)
        };
        let found: Vec<Result<PieceRange, RpcError>> = requests.iter().map(find).collect();
        let total = found.iter().flatten().map(PieceRange::length).sum();
        check_limit("bytes", total, MAX_DATA_BYTES)?;

        // Reserve memory for the whole batch at once. Batches that each held a part while waiting
        // for more could deadlock.
        let room = Arc::new(replier.answers().room(total).await?);
        let reads = stream::iter(found).map(|found| {
            let room = room.clone();
            async move {
                let found = found?;
                self.read_bytes(holder, &found, found.start, room)
                    .await
                    .map(|(bytes, _)| bytes)
            }
        });
        let pieces: Vec<Result<Bytes, RpcError>> =
            reads.buffered(CONCURRENT_READS_PER_BATCH).collect().await;

        let length =
            |piece: &Result<Bytes, RpcError>| piece.clone().map(|bytes| bytes.len() as u32);
        replier
            .start(Response::ReadBatch(pieces.iter().map(length).collect()))
            .await?;
        for piece in pieces.into_iter().flatten() {
            self.activity.count_read(holder.role, piece.len());
            replier.write(piece).await?;
        }
        Ok(())
    }

    /// Returns the Merkle leaf of a piece that contains the requested offset, with the leaf's
    /// proof. The Merkle tree is not stored, so the whole piece is read to compute it.
    pub(super) async fn read_merkle_leaf(
        &self,
        holder: &Holder,
        request: ReadRequest,
    ) -> Result<Response, RpcError> {
        let PieceRange { disk, located, .. } = self.find_range(holder, &request)?;
        let permit = acquire_permit(&self.limits.reads, holder).await?;

        let proving = move || {
            let _permit = permit;
            let piece = disk
                .read(&located, 0, located.length as usize)
                .map_err(|error| {
                    RpcError::new(
                        ErrorCode::Unavailable,
                        format!("cannot read from disk {}: {error}", disk.name),
                    )
                })?;
            let past_the_end = || {
                RpcError::new(
                    ErrorCode::RangeOutOfBounds,
                    "the offset is at the end of the piece",
                )
            };
            prove_slice(
                &corrupt_if_injected(piece.into()),
                request.offset / LEAF as u32,
            )
            .ok_or_else(past_the_end)
        };

        wmall_tasks::blocking(proving)
            .await
            .map_err(RpcError::internal)?
            .map(Response::Leaf)
    }

    /// Reserves memory for the next part of a piece and reads it. Returns `None` at the end.
    async fn read_part(
        &self,
        holder: &Holder,
        answers: &Answers,
        found: &PieceRange,
        at: u32,
    ) -> Result<Option<(Bytes, Reservation<Holder>)>, RpcError> {
        if at >= found.end {
            return Ok(None);
        }

        let room = answers
            .room(BYTES_PER_DISK_READ.min((found.end - at) as usize))
            .await?;
        self.read_bytes(holder, found, at, room).await.map(Some)
    }

    /// Reads from offset `at`: at least [`BYTES_PER_PAGE_CACHE_READ`] bytes, or the rest of the range. `room` is the memory
    /// reservation for them. The read permit is held only during the read, however slowly the caller consumes
    /// the data. An unreadable piece is reported as corrupt.
    async fn read_bytes<R: Send + 'static>(
        &self,
        holder: &Holder,
        found: &PieceRange,
        at: u32,
        room: R,
    ) -> Result<(Bytes, R), RpcError> {
        let &PieceRange {
            key,
            ref disk,
            located,
            end,
            ..
        } = found;
        let [cached, length] = [BYTES_PER_PAGE_CACHE_READ, BYTES_PER_DISK_READ]
            .map(|part| part.min((end - at) as usize));

        // Reads by other nodes are backfill, scrubs or challenges.
        let is_client = !matches!(holder.role, Role::Data | Role::Metadata);
        let begun = Instant::now();
        let record_latency = || {
            if is_client {
                disk.load.record_client_request(begun, Instant::now());
            }
        };

        // A page cache read needs a permit too, because a miss triggers kernel readahead.
        let permit = acquire_permit(&self.limits.reads, holder).await?;
        if let Some(bytes) = self
            .limits
            .buffers
            .fill(cached, |buffer| disk.read_cached(&located, at, buffer))
        {
            record_latency();
            return Ok((corrupt_if_injected(bytes), room));
        }

        let store = disk.clone();
        let reading = wmall_tasks::blocking(move || {
            let read = store
                .read(&located, at, length)
                .or_else(|error| match store.locate(&key) {
                    // Compaction may have moved the piece and deleted its old segment since the lookup.
                    Ok(Some(now)) if now.position != located.position => {
                        store.read(&now, at, length)
                    }
                    _ => Err(error),
                });
            drop(permit);
            read.map(|bytes| (corrupt_if_injected(bytes.into()), room))
        });

        let failed = |why: String| {
            RpcError::new(
                ErrorCode::Corrupt,
                format!("cannot read from disk {}: {why}", disk.name),
            )
        };
        let read = reading.await.map_err(|e| failed(e.to_string()))?;
        record_latency();

        read.map_err(|error| {
            if IoFault::of(&error) == IoFault::Process {
                return out_of_resources_error(&error);
            }

            tracing::error!(
                name: "a_piece_cannot_be_read",
                %error, disk = %disk.name, chunk = %key.chunk,
                "cannot read a piece"
            );
            self.report_bad_piece(disk.clone(), key, None);
            failed(error.to_string())
        })
    }
}

/// Returns `bytes` unchanged, unless a test has injected the `wrong_bytes` fault.
fn corrupt_if_injected(bytes: Bytes) -> Bytes {
    #[cfg(feature = "testing")]
    if crate::injected::active_faults().wrong_bytes
        && let Some((first, rest)) = bytes.split_first()
    {
        return [&[first ^ 1], rest].concat().into();
    }
    bytes
}
