//! Segments and tails of the archive, one after another: the next one comes while one is executed.

use std::fs::File;
use std::io::{BufReader, Read};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Duration;

use wmall_archive::{ArchiveName, Kind, SegmentReader, StoredBlock};
use wmall_ledger::{ArchiveRule, Header, LightClient, MAX_BLOCK_BYTES};
use wmall_rbft::{ChainId, Sequence};
use wmall_traces::Frame;

use super::candidates::Junk;
use super::error::ArchiveError;
use super::proofs::follow;
use super::recovery::{ArchiveMemory, Recovery};
use super::shelf::Shelf;
use crate::execution::{Task, replay};
use crate::fault_point::FaultPoint;
use crate::progress::Progress;
use crate::shared::Shared;

/// Bytes of batches that are handed to the executor at once.
const AT_ONCE: usize = 8 << 20;
/// How long one of them may take to come, and to be executed.
const ONE_SEGMENT: Duration = Duration::from_secs(600);
/// Segments that are passed over before the other validators are asked instead.
const MOST_FAILURES: usize = 3;
/// The ending of files that have come and wait to be executed.
const FETCHED: &str = "fetched";

/// A segment that has come: it is whole, and not proven yet.
struct Fetched {
    name: ArchiveName,
    path: PathBuf,
    last: Header,
}

impl Recovery {
    /// Executes segments and tails, as long as there is a next one.
    pub(super) async fn take_segments(
        &self,
        shelf: &Shelf,
        known: &mut ArchiveMemory,
        wanted: Sequence,
        (shared, executor): (&Arc<Shared>, &Sender<Task>),
    ) -> Result<(), ArchiveError> {
        let (mut failures, mut ahead): (_, Option<Fetched>) = (0, None);
        let ArchiveMemory { client, junk, .. } = known;
        loop {
            let height = shared.state().head().sequence;
            if height >= wanted || failures == MOST_FAILURES {
                return Ok(());
            }
            let (name, fetched) = match ahead.take() {
                Some(fetched) => (fetched.name, Ok(fetched)),
                None => match next_file(shelf, junk, &self.rule, (height.next(), wanted)).await? {
                    Some(name) => (name, self.fetch(&name, shelf, shared).await),
                    None => return Ok(()),
                },
            };
            let taken = match fetched {
                Ok(fetched) => {
                    let executing = self.execute((fetched, wanted), shelf, client, (shared, executor));
                    let executing = tokio::time::timeout(ONE_SEGMENT, executing);
                    let fetching = self.fetch_next(shelf, junk, (name.last.next(), wanted), shared);
                    tokio::pin!(executing, fetching);
                    // One that fails waits for no other.
                    let (executed, next) = tokio::select! {
                        executed = &mut executing => (executed, None),
                        next = &mut fetching => (executing.await, Some(next)),
                    };
                    ahead = match (&executed, next) {
                        (Ok(Ok(())), None) => fetching.await,
                        (_, next) => next.flatten(),
                    };
                    executed.unwrap_or(Err(ArchiveError::Late(ONE_SEGMENT)))
                }
                Err(error) => Err(error),
            };
            let height = shared.state().head().sequence;
            shared.record_progress(Some(Progress { step: "executing blocks", done: height.0, of: wanted.0 }));
            match taken {
                Ok(()) => {
                    tracing::info!(%height, %wanted, "blocks came from the archive");
                }
                Err(error) => {
                    // The segment behind it may not fit any more.
                    ahead = None;
                    junk.pass_over(&name, error)?;
                    failures += 1;
                }
            }
        }
    }

    /// Fetches and proves the blocks up to this one, and executes none: for benchmarks. Returns their bytes.
    #[cfg(feature = "testing")]
    pub(crate) async fn prove_all(&self, wanted: Sequence, shared: &Shared) -> Result<u64, ArchiveError> {
        let (shelf, junk) = (Shelf::open(&self.store, &shared.chain).await?, Junk::default());
        let (mut next, mut bytes) = (Sequence(1), 0);
        while next <= wanted {
            let name = next_file(&shelf, &junk, &self.rule, (next, wanted)).await?;
            let Fetched { path, last, .. } =
                self.fetch(&name.ok_or(ArchiveError::Block(next))?, &shelf, shared).await?;
            self.prove((last.sequence, last.hash()), &shelf, &shared.client).await?;
            (next, bytes) = (last.sequence.next(), bytes + std::fs::metadata(path)?.len());
            self.tidy();
        }
        shelf.close().await;
        Ok(bytes)
    }

    /// Fetches what comes next, if all goes well. What does not is tried again in its turn, and judged then.
    async fn fetch_next(
        &self,
        shelf: &Shelf,
        junk: &Junk,
        place: (Sequence, Sequence),
        shared: &Shared,
    ) -> Option<Fetched> {
        if place.0 > place.1 {
            return None;
        }
        let name = next_file(shelf, junk, &self.rule, place).await.ok()??;
        self.fetch(&name, shelf, shared).await.ok()
    }

    /// Removes what has come and was not executed. It may hold hundreds of megabytes.
    pub(super) fn tidy(&self) {
        let entries = std::fs::read_dir(&self.folder).into_iter().flatten().flatten();
        let fetched =
            entries.map(|entry| entry.path()).filter(|path| path.extension().is_some_and(|e| e == FETCHED));
        fetched.for_each(|path| drop(std::fs::remove_file(path)));
    }

    /// Fetches a segment and reads it through.
    async fn fetch(
        &self,
        name: &ArchiveName,
        shelf: &Shelf,
        shared: &Shared,
    ) -> Result<Fetched, ArchiveError> {
        let fetched = tokio::time::timeout(ONE_SEGMENT, self.fetch_in_time(name, shelf, shared)).await;
        fetched.unwrap_or(Err(ArchiveError::Late(ONE_SEGMENT)))
    }

    async fn fetch_in_time(
        &self,
        name: &ArchiveName,
        shelf: &Shelf,
        shared: &Shared,
    ) -> Result<Fetched, ArchiveError> {
        let _frame = Frame::enter("fetching a segment");
        // One file may have several names, and another one is being read.
        let ArchiveName { first, last, file, .. } = name;
        let path = self.folder.join(format!("{first}-{last}-{file}.{FETCHED}"));
        let most = most_bytes(&self.rule, shared.config.checkpoint_interval);
        tokio::fs::create_dir_all(&self.folder).await?;
        let first = shelf.start_of(name, &shared.chain).await?.first;
        if first != name.first {
            return Err(ArchiveError::NotProven(format!("it begins with block {first}")));
        }
        // A full disk would stop the validator.
        let room = wmall_runtime::volume::free_bytes(&self.folder)? / 2;
        let chain = shared.chain;
        let last =
            shelf.fetch_and_read(name, &path, (most, room), move |from| last_header(from, &chain)).await?;
        if last.sequence != name.last {
            return Err(ArchiveError::NotProven(format!("it ends with block {}", last.sequence)));
        }
        Ok(Fetched { name: *name, path, last })
    }

    /// Looks for the proof of a segment, and has its blocks executed, up to the one that is wanted: an epoch
    /// may end amid a segment, and consensus goes on from there.
    async fn execute(
        &self,
        (Fetched { path, last, .. }, wanted): (Fetched, Sequence),
        shelf: &Shelf,
        client: &mut LightClient,
        (shared, executor): (&Arc<Shared>, &Sender<Task>),
    ) -> Result<(), ArchiveError> {
        let _frame = Frame::enter("executing a segment");
        FaultPoint::SegmentFetched.reach();
        self.prove((last.sequence, last.hash()), shelf, client).await?;
        // No further than the segment is: older proofs come next.
        follow(last.epoch, shelf, client).await?;
        let mut reader = SegmentReader::open(BufReader::new(File::open(&path)?), &shared.chain)?;
        loop {
            let (from, parent) = {
                let state = shared.state();
                (state.head().sequence.next(), state.head().hash)
            };
            let local = shared.clone();
            let blocks = tokio::task::spawn_blocking(move || {
                let blocks = next_blocks(&mut reader, from..=wanted, &local);
                (reader, blocks)
            });
            let (read_on, blocks) = blocks.await.map_err(|_| ArchiveError::Ended)?;
            reader = read_on;
            let blocks = blocks?;
            let (Some(first), Some(last)) = (blocks.first(), blocks.last()) else {
                tokio::fs::remove_file(&path).await?;
                return Ok(());
            };
            if first.header.sequence == from && first.header.parent != parent {
                return Err(ArchiveError::Conflict(format!(
                    "block {from} does not follow the local block before it"
                )));
            }
            shared.conditions.record_from_archive(last.header.sequence);
            replay(executor, blocks).await.map_err(ArchiveError::NotProven)?;
        }
    }
}

/// The most bytes that a segment can have: it is cut at the checkpoint behind its last byte.
pub(super) fn most_bytes(rule: &ArchiveRule, checkpoint_interval: u64) -> u64 {
    rule.bytes.saturating_add(checkpoint_interval.saturating_mul(2 * MAX_BLOCK_BYTES as u64))
}

/// A file with the next block of those up to `wanted`: a sealed segment, or a tail behind the last of these.
pub(super) async fn next_file(
    shelf: &Shelf,
    junk: &Junk,
    rule: &ArchiveRule,
    (next, wanted): (Sequence, Sequence),
) -> Result<Option<ArchiveName>, ArchiveError> {
    // The file that has the last block wanted may go on behind it, for as long as a segment is.
    let end = Sequence(wanted.0.saturating_add(rule.blocks.saturating_mul(2)));
    let fits = |name: &ArchiveName| name.first <= next && !junk.has(name);
    for kind in [Kind::Segment, Kind::Tail] {
        if let Some(placed) = shelf.between(kind, next, end)?.find(fits).await? {
            return Ok(Some(placed.name));
        }
    }
    Ok(None)
}

/// Reads a segment through. Returns the header of its last block.
pub(super) fn last_header(from: impl Read, chain: &ChainId) -> Result<Header, ArchiveError> {
    let mut reader = SegmentReader::open(from, chain)?;
    let mut last = None;
    while let Some(block) = reader.next_block()? {
        last = Some(block.header);
    }
    last.ok_or_else(|| ArchiveError::NotProven("it has no blocks".into()))
}

/// Reads the next wanted blocks of a proven segment, and checks the segment against the local final blocks.
fn next_blocks<R: Read>(
    reader: &mut SegmentReader<R>,
    wanted: RangeInclusive<Sequence>,
    shared: &Shared,
) -> Result<Vec<StoredBlock>, ArchiveError> {
    let (mut blocks, mut bytes) = (Vec::new(), 0);
    while bytes < AT_ONCE
        && let Some(block) = reader.next_block()?
    {
        let before = Sequence(block.header.sequence.0.saturating_sub(1));
        shared.check_final(before, &block.header.parent).map_err(ArchiveError::Conflict)?;
        if wanted.contains(&block.header.sequence) {
            bytes += 1000 + block.payload_bytes();
            blocks.push(block);
        }
    }
    Ok(blocks)
}
