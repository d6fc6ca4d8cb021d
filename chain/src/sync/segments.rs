//! Replays the archive's segments and tails in order, downloading the next one while the current one is
//! executed.

use std::fs::File;
use std::io::{BufReader, Read};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use wmall_archive::{ArchiveName, SegmentReader, StoredBlock};
use wmall_ledger::{Header, LightClient};
use wmall_rbft::Sequence;
use wmall_traces::Frame;

use super::Syncer;
use super::archive::{ArchiveCatchUpState, ArchiveRecovery};
use super::progress::SyncStepProgress;
use super::verifier::ProvenBlock;
use crate::archive::buckets::ArchiveBuckets;
use crate::archive::candidates::NameSet;
use crate::archive::error::ArchiveError;
use crate::archive::proofs::follow_epochs;
use crate::archive::segments::{find_file_containing, max_segment_bytes, read_last_block_header};
use crate::fault_point::FaultPoint;
use crate::storage::ledger::Ledger;

/// Approximate size of the run of blocks that is passed to the executor in one call, in bytes.
const REPLAY_BATCH_BYTES: usize = 8 << 20;
/// Timeout for downloading one segment, and separately for executing it.
const SEGMENT_TIMEOUT: Duration = Duration::from_secs(600);
/// Number of invalid segments after which catch-up falls back to peers.
const MAX_INVALID_SEGMENTS: usize = 3;
/// File extension of downloaded segments that await execution.
const FETCHED_SEGMENT_EXTENSION: &str = "fetched";

/// A downloaded segment that is internally consistent, but not yet proven to be part of the chain.
struct FetchedSegment {
    name: ArchiveName,
    path: PathBuf,
    last: Header,
}

impl ArchiveRecovery {
    /// Downloads and executes segments and tails until the state reaches `wanted` or the archive has no next
    /// file.
    pub(super) async fn replay_segments(
        &self,
        buckets: &ArchiveBuckets,
        known: &mut ArchiveCatchUpState,
        wanted: Sequence,
        syncer: &Syncer,
    ) -> Result<(), ArchiveError> {
        let mut failures = 0;
        let mut prefetched: Option<FetchedSegment> = None;
        let ArchiveCatchUpState {
            client, invalid, ..
        } = known;

        loop {
            let height = syncer.ledger.state().head().sequence;
            if height >= wanted || failures == MAX_INVALID_SEGMENTS {
                return Ok(());
            }

            let (name, fetched) = match prefetched.take() {
                Some(fetched) => (fetched.name, Ok(fetched)),
                None => {
                    match find_file_containing(
                        buckets,
                        invalid,
                        &self.rule,
                        (height.next(), wanted),
                    )
                    .await?
                    {
                        Some(name) => (
                            name,
                            self.fetch_segment(&name, buckets, &syncer.ledger).await,
                        ),
                        None => return Ok(()),
                    }
                }
            };

            let outcome = match fetched {
                Ok(fetched) => {
                    let executing =
                        self.prove_and_execute_segment(fetched, wanted, buckets, client, syncer);
                    let executing = tokio::time::timeout(SEGMENT_TIMEOUT, executing);
                    let fetching = self.prefetch_segment(
                        buckets,
                        invalid,
                        (name.last.next(), wanted),
                        &syncer.ledger,
                    );
                    tokio::pin!(executing, fetching);

                    // If execution fails, do not wait for the prefetch.
                    let (executed, next) = tokio::select! {
                        executed = &mut executing => (executed, None),
                        next = &mut fetching => (executing.await, Some(next)),
                    };
                    prefetched = match (&executed, next) {
                        (Ok(Ok(())), None) => fetching.await,
                        (_, next) => next.flatten(),
                    };
                    executed.unwrap_or(Err(ArchiveError::Late(SEGMENT_TIMEOUT)))
                }
                Err(error) => Err(error),
            };

            let height = syncer.ledger.state().head().sequence;
            syncer.status.record_progress(Some(SyncStepProgress {
                step: "executing blocks",
                done: height.0,
                total: wanted.0,
            }));

            match outcome {
                Ok(()) => {
                    tracing::info!(
                        name: "blocks_came_from_the_archive",
                        %height, %wanted,
                        "replayed blocks from the archive"
                    );
                }
                Err(error) => {
                    // The prefetched segment may no longer start at the right block.
                    prefetched = None;
                    invalid.remember_if_error_is_permanent(&name, error)?;
                    failures += 1;
                }
            }
        }
    }

    /// Prefetches the next segment. Errors are ignored: the segment is fetched again when it is needed, and
    /// they are handled then.
    async fn prefetch_segment(
        &self,
        buckets: &ArchiveBuckets,
        invalid: &NameSet,
        range: (Sequence, Sequence),
        ledger: &Ledger,
    ) -> Option<FetchedSegment> {
        if range.0 > range.1 {
            return None;
        }
        let name = find_file_containing(buckets, invalid, &self.rule, range)
            .await
            .ok()??;
        self.fetch_segment(&name, buckets, ledger).await.ok()
    }

    /// Deletes downloaded segments that were not executed. They can take hundreds of megabytes.
    pub(super) fn remove_fetched_segments(&self) {
        let entries = std::fs::read_dir(&self.directory)
            .into_iter()
            .flatten()
            .flatten();
        let fetched = entries.map(|entry| entry.path()).filter(|path| {
            path.extension()
                .is_some_and(|e| e == FETCHED_SEGMENT_EXTENSION)
        });
        fetched.for_each(|path| drop(std::fs::remove_file(path)));
    }

    /// Downloads a segment, and checks that it is well formed and covers the range in its name.
    async fn fetch_segment(
        &self,
        name: &ArchiveName,
        buckets: &ArchiveBuckets,
        ledger: &Ledger,
    ) -> Result<FetchedSegment, ArchiveError> {
        let fetched = wmall_transport::progress::timeout(
            SEGMENT_TIMEOUT,
            self.fetch_without_timeout(name, buckets, ledger),
        )
        .await;
        fetched.unwrap_or(Err(ArchiveError::Late(SEGMENT_TIMEOUT)))
    }

    async fn fetch_without_timeout(
        &self,
        name: &ArchiveName,
        buckets: &ArchiveBuckets,
        ledger: &Ledger,
    ) -> Result<FetchedSegment, ArchiveError> {
        let _frame = Frame::enter("fetching a segment");
        // Put the range of blocks in the local path, as well as the file id. The archive may list
        // the same file under another range, and that download may be in use.
        let ArchiveName {
            first, last, file, ..
        } = name;
        let path = self
            .directory
            .join(format!("{first}-{last}-{file}.{FETCHED_SEGMENT_EXTENSION}"));
        let max = max_segment_bytes(&self.rule, ledger.config.checkpoint_interval);
        tokio::fs::create_dir_all(&self.directory).await?;

        let first = buckets.read_header(name, &ledger.chain).await?.first;
        if first != name.first {
            return Err(ArchiveError::NotProven(format!(
                "the segment starts at block {first}, which does not match its name"
            )));
        }

        // Use at most half of the free space, because a full disk would stop the validator.
        let room = wmall_runtime::volume::free_bytes(&self.directory)? / 2;
        let chain = ledger.chain;
        let last = buckets
            .download_and_stream(name, &path, (max, room), move |from| {
                read_last_block_header(from, &chain)
            })
            .await?;
        if last.sequence != name.last {
            return Err(ArchiveError::NotProven(format!(
                "the segment ends at block {}, which does not match its name",
                last.sequence
            )));
        }

        Ok(FetchedSegment {
            name: *name,
            path,
            last,
        })
    }

    /// Proves a segment, then executes its blocks up to `wanted`. It must not go further, because an epoch
    /// can end inside a segment and consensus resumes from there.
    async fn prove_and_execute_segment(
        &self,
        FetchedSegment { path, last, .. }: FetchedSegment,
        wanted: Sequence,
        buckets: &ArchiveBuckets,
        client: &mut LightClient,
        syncer: &Syncer,
    ) -> Result<(), ArchiveError> {
        let _frame = Frame::enter("executing a segment");
        FaultPoint::SegmentFetched.reach();
        let proven = self.prove_block(&last, buckets, client).await?;
        // Advance the light client only to the epoch in which this segment ends. The segment's
        // proof may come from a later epoch, but the client must still verify the next segments'
        // proofs, which may come from the epochs in between.
        follow_epochs(last.epoch, buckets, client).await?;

        let mut reader =
            SegmentReader::open(BufReader::new(File::open(&path)?), &syncer.ledger.chain)?;
        loop {
            let from = syncer.ledger.state().head().sequence.next();
            let ledger = syncer.ledger.clone();
            let blocks = wmall_tasks::blocking(move || {
                let blocks = read_next_segment_blocks(&mut reader, proven, from..=wanted, &ledger);
                (reader, blocks)
            });
            let (read_on, blocks) = blocks.await.map_err(|_| ArchiveError::Ended)?;
            reader = read_on;
            let blocks = blocks?;

            let Some(last) = blocks.last() else {
                tokio::fs::remove_file(&path).await?;
                return Ok(());
            };

            syncer
                .status
                .record_height_from_archive(last.header.sequence);
            syncer
                .executor
                .replay(blocks)
                .await
                .map_err(ArchiveError::NotProven)?;
        }
    }
}

/// Reads the next wanted blocks of a proven segment, and checks the segment against the local final blocks.
fn read_next_segment_blocks<R: Read>(
    reader: &mut SegmentReader<R>,
    proven: ProvenBlock,
    wanted: RangeInclusive<Sequence>,
    ledger: &Ledger,
) -> Result<Vec<StoredBlock>, ArchiveError> {
    let mut blocks = Vec::new();
    let mut bytes = 0;
    while bytes < REPLAY_BATCH_BYTES
        && let Some(block) = reader.next_block()?
    {
        if wanted.contains(&block.header.sequence) {
            bytes += 1000 + block.payload_bytes();
            blocks.push(block);
        } else {
            proven.check_parent_against_local_chain(&block.header, ledger)?;
        }
    }

    proven.check_extends_local_chain(&blocks, ledger)?;
    Ok(blocks)
}
