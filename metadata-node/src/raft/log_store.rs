//! Stores the Raft log and vote in the journal.
//!
//! Ordering guarantees:
//!
//! - An entry is acknowledged to openraft from the journal's completion callback, after its fdatasync. Votes,
//!   truncations and purges return only once they are durable.
//! - A purge waits until a published snapshot covers it. openraft requests the purge while a received
//!   snapshot is still being verified, and a crash at that point would leave nothing to restart from.
//! - The vote and the purge marker are written again before the segments that hold their last copies are
//!   retired.
//!
//! A failed sync aborts the process, because a member that may have lost acknowledged writes is unsafe for
//! Raft.

mod index;

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{
    AnyError, ErrorSubject, ErrorVerb, LogId, LogState, OptionalSend, RaftLogReader, StorageError,
    StorageIOError, Vote,
};
use tokio::sync::watch;
use wmall_journal::{AppendError, Disk, Journal, Nonces, Options, RealDisk, Record};
use wmall_runtime::TimedDisk;

pub use self::index::LogStoreError;
use self::index::{
    IndexedEntry, LogIndex, PURGE_RECORD_KIND, TRUNCATE_RECORD_KIND, VOTE_RECORD_KIND,
};
use super::committed::CommitPositionFile;
use super::size_policy::{LogMaintenance, LogPositions, LogSize};
use super::wire::{Entry, decode_payload, encode_log_id, encode_payload};
use crate::types::TypeConfig;

/// Size of a log segment, in bytes.
const SEGMENT_BYTES: u64 = 64 << 20;
/// Maximum total size of queued appends, in bytes.
const MAX_QUEUED_APPEND_BYTES: usize = 256 << 20;

/// Maximum bytes of entries per message to a follower. A larger entry is sent on its own.
const MAX_APPEND_MESSAGE_BYTES: usize = 1 << 20;

/// The Raft log. Clones share the same log.
#[derive(Clone)]
pub struct LogStore {
    id: u64,
    journal: Arc<Journal>,
    index: Arc<Mutex<LogIndex>>,
    /// Terminates the process after a failed write or sync. Tests substitute a no-op.
    stop: fn(),
    /// Index of the newest durable snapshot. If `None`, purges do not wait for a snapshot.
    published: Option<watch::Receiver<Option<u64>>>,
    /// The commit position file. `None` in tests on a simulated disk.
    committed: Option<Arc<CommitPositionFile>>,
}

impl LogStore {
    /// Opens the log of member `id` in `directory`.
    pub fn open(
        directory: &Path,
        identity: [u8; 16],
        id: u64,
        name: &str,
    ) -> Result<Self, LogStoreError> {
        let disk = Arc::new(TimedDisk::new(RealDisk::open(directory)?, "raft-log"));
        let nonce = |_| wmall_runtime::random::bytes();
        let log = Self::open_on(disk, identity, nonce, id, name, SEGMENT_BYTES, abort)?;
        Ok(Self {
            committed: Some(Arc::new(CommitPositionFile::open(directory))),
            ..log
        })
    }

    fn open_on(
        disk: Arc<dyn Disk>,
        identity: [u8; 16],
        nonce: Nonces,
        id: u64,
        name: &str,
        segment_bytes: u64,
        stop: fn(),
    ) -> Result<Self, LogStoreError> {
        let options = Options {
            identity,
            nonce,
            segment_bytes,
            max_bytes: u64::MAX,
            reserve_bytes: 0,
            queue_bytes: MAX_QUEUED_APPEND_BYTES,
            replay_from: None,
            name: format!("raft-log-{name}"),
        };

        let mut index = LogIndex::default();
        let reader = disk.clone();
        let journal = Journal::open(disk, options, |found| {
            // Votes are the only records whose payload is needed during replay.
            let payload = (found.kind == VOTE_RECORD_KIND)
                .then(|| found.read_payload(&*reader))
                .transpose();
            index.replay(&found, payload.map_err(|e| e.to_string())?)
        })?;

        let journal = Arc::new(journal);
        let index = Arc::new(Mutex::new(index));
        Ok(Self {
            id,
            journal,
            index,
            stop,
            published: None,
            committed: None,
        })
    }

    fn lock(&self) -> MutexGuard<'_, LogIndex> {
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes every purge wait until a durable snapshot, as reported by `published`, covers it.
    pub fn require_snapshot_before_purge(
        mut self,
        published: watch::Receiver<Option<u64>>,
    ) -> Self {
        self.published = Some(published);
        self
    }

    /// Returns the index of the last entry, or of the last purged entry if the log is empty, or 0 if there
    /// never was one.
    pub fn last_index(&self) -> u64 {
        self.lock().last_index().unwrap_or(0)
    }

    /// Decides from the entries' sizes whether to take a snapshot and how far to purge; see
    /// [`super::size_policy::maintenance_due`].
    pub(super) fn maintenance_due(&self, at: LogPositions, interval: LogSize) -> LogMaintenance {
        let index = self.lock();
        let entries = index
            .entries
            .iter()
            .map(|(&at, located)| (at, u64::from(located.length)));
        super::size_policy::maintenance_due(entries, at, interval)
    }

    /// Returns the last saved vote.
    pub fn vote(&self) -> Option<Vote<u64>> {
        self.lock().vote
    }

    /// Returns `true` if this member has never voted or stored an entry.
    pub fn has_no_vote_or_entries(&self) -> bool {
        let index = self.lock();
        index.vote.is_none() && index.entries.is_empty() && index.purged.is_none()
    }

    /// Returns the last purged entry. A state machine that has not applied it cannot catch up from this log.
    pub fn last_purged_log_id(&self) -> Option<LogId<u64>> {
        self.lock().purged
    }

    /// Appends a record to the journal and waits until it is durable.
    async fn write(&self, record: Record) -> Result<(), StorageError<u64>> {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        self.journal.append(vec![record], move |outcome| {
            let _ = sender.send(outcome.map(|_| ()));
        });
        match receiver.await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(write_error(&stop_if_journal_failed(error, self.stop))),
            Err(_) => Err(write_error(&AppendError::Closed)),
        }
    }

    fn vote_record(vote: &Vote<u64>) -> Record {
        let payload = super::wire::to_json(vote);
        Record {
            kind: VOTE_RECORD_KIND,
            payload: vec![payload.into()],
            ..Record::default()
        }
    }

    fn read_entry(&self, located: &IndexedEntry) -> io::Result<Entry> {
        let bytes = match (&located.cached, located.place) {
            (Some(bytes), _) => bytes.clone(),
            (None, Some(place)) => {
                // The payload follows a 24-byte log id, and is followed by a 4-byte checksum.
                let mut bytes = vec![0u8; located.length as usize + 4];
                let offset = Journal::payload_offset(place, 24);
                self.journal.read(place.segment, offset, &mut bytes)?;

                let stored = bytes.split_off(located.length as usize);
                if wmall_journal::checksum(&bytes).to_le_bytes() != *stored {
                    let what = format!(
                        "entry {} of the Raft log is damaged on disk",
                        located.log_id
                    );
                    return Err(io::Error::new(io::ErrorKind::InvalidData, what));
                }
                bytes.into()
            }
            (None, None) => {
                return Err(io::Error::other("log entry is neither cached nor on disk"));
            }
        };

        let payload = decode_payload(located.kind, bytes).map_err(io::Error::other)?;
        Ok(Entry {
            log_id: located.log_id,
            payload,
        })
    }
}

/// Calls `stop` if the journal is fenced, meaning that it rejects all writes after a failed write
/// or sync. Acknowledged writes may then be lost, so the process must not continue.
fn stop_if_journal_failed(error: AppendError, stop: fn()) -> AppendError {
    if let AppendError::Fenced(why) = &error {
        tracing::error!(
            name: "the_raft_log_cannot_be_written_stopping",
            %why,
            "cannot write the Raft log; aborting"
        );
        stop();
    }
    error
}

fn abort() {
    std::process::abort();
}

/// An appended entry does not directly follow the last one: openraft or the leader has a wrong picture of
/// this log.
#[derive(Debug, thiserror::Error)]
#[error("entry {next} of the Raft log does not follow entry {last}")]
struct LogGap {
    last: u64,
    next: u64,
}

/// No durable snapshot covers the entries to be purged.
#[derive(Debug, thiserror::Error)]
#[error("cannot purge the Raft log up to entry {0}: no durable snapshot covers it")]
struct PurgeWithoutSnapshot(u64);

fn write_error(error: &(impl std::error::Error + 'static)) -> StorageError<u64> {
    StorageIOError::new(ErrorSubject::Logs, ErrorVerb::Write, AnyError::new(error)).into()
}

fn read_error(error: &io::Error) -> StorageError<u64> {
    StorageIOError::new(ErrorSubject::Logs, ErrorVerb::Read, AnyError::new(error)).into()
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry>, StorageError<u64>> {
        let range: (Bound<u64>, Bound<u64>) =
            (range.start_bound().cloned(), range.end_bound().cloned());
        let index = self.lock();
        let entries: io::Result<Vec<Entry>> = index
            .entries
            .range(range)
            .map(|(_, located)| self.read_entry(located))
            .collect();
        entries.map_err(|e| read_error(&e))
    }

    /// Returns as many entries as fit in one message, and at least one.
    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, StorageError<u64>> {
        let index = self.lock();
        let mut entries = Vec::new();
        let mut bytes = 0;

        for located in index.entries.range(start..end).map(|(_, l)| l) {
            bytes += located.length as usize;
            if !entries.is_empty() && bytes > MAX_APPEND_MESSAGE_BYTES {
                break;
            }
            entries.push(self.read_entry(located).map_err(|e| read_error(&e))?);
        }

        Ok(entries)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, StorageError<u64>> {
        let index = self.lock();
        let last = index.entries.values().next_back().map(|l| l.log_id);
        Ok(LogState {
            last_purged_log_id: index.purged,
            last_log_id: last.or(index.purged),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> Result<(), StorageError<u64>> {
        self.write(Self::vote_record(vote)).await?;
        self.lock().vote = Some(*vote);
        Ok(())
    }

    /// Returns the saved vote, marked as uncommitted if it is for this member, so that a restarted leader
    /// must win a new election.
    ///
    /// Otherwise openraft would resume leading in the old term. It would use that term's first entry as the
    /// lower bound of the read index, and the state database's position as the commit index. A state database
    /// that lags after a crash would then serve stale data to linearizable reads.
    async fn read_vote(&mut self) -> Result<Option<Vote<u64>>, StorageError<u64>> {
        let own = |vote: &Vote<u64>| vote.leader_id.voted_for() == Some(self.id);
        let step_down = |vote: Vote<u64>| Vote {
            committed: vote.committed && !own(&vote),
            ..vote
        };
        Ok(self.lock().vote.map(step_down))
    }

    async fn save_committed(
        &mut self,
        committed: Option<LogId<u64>>,
    ) -> Result<(), StorageError<u64>> {
        if let (Some(mark), Some(id)) = (&self.committed, &committed) {
            mark.write(id);
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId<u64>>, StorageError<u64>> {
        let saved = self.committed.as_ref().and_then(|mark| mark.read());
        let index = self.lock();
        Ok(saved.filter(|id| {
            index
                .entries
                .get(&id.index)
                .is_some_and(|entry| entry.log_id == *id)
        }))
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: LogFlushed<TypeConfig>,
    ) -> Result<(), StorageError<u64>>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut records = Vec::new();
        let mut log_ids = Vec::new();
        {
            let mut index = self.lock();
            for entry in entries {
                let (kind, payload) = encode_payload(&entry.payload);
                let log_id = entry.log_id;
                // Reject a gap in the log only if `published` is set. It is unset in openraft's
                // storage test suite, which purges without snapshots and appends out of order.
                let gap = |last: &u64| self.published.is_some() && log_id.index != last + 1;
                if let Some(last) = index.last_index().filter(gap) {
                    return Err(write_error(&LogGap {
                        last,
                        next: log_id.index,
                    }));
                }

                let meta = encode_log_id(&log_id).to_vec();
                let length = payload.len() as u32;
                index.cached_bytes += payload.len();
                let located = IndexedEntry {
                    log_id,
                    kind,
                    place: None,
                    length,
                    cached: Some(payload.clone()),
                };
                index.entries.insert(log_id.index, located);

                log_ids.push(log_id);
                records.push(Record {
                    kind,
                    meta,
                    payload: vec![payload],
                    ..Record::default()
                });
            }
        }

        let shared = self.index.clone();
        let stop = self.stop;
        self.journal.append(records, move |outcome| match outcome {
            Ok(positions) => {
                let mut index = shared.lock().unwrap_or_else(PoisonError::into_inner);
                for (log_id, position) in log_ids.into_iter().zip(positions) {
                    // The entry may have been truncated, or even replaced, in the meantime.
                    if let Some(located) = index.entries.get_mut(&log_id.index)
                        && located.log_id == log_id
                    {
                        located.place = Some(position);
                    }
                }

                index.evict_cached_payloads();
                drop(index);
                callback.log_io_completed(Ok(()));
            }
            Err(error) => callback
                .log_io_completed(Err(io::Error::other(stop_if_journal_failed(error, stop)))),
        });
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId<u64>) -> Result<(), StorageError<u64>> {
        let meta = encode_log_id(&log_id).to_vec();
        self.write(Record {
            kind: TRUNCATE_RECORD_KIND,
            meta,
            ..Record::default()
        })
        .await?;
        self.lock().drop_entries_from(log_id.index);
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId<u64>) -> Result<(), StorageError<u64>> {
        if let Some(published) = &mut self.published {
            let covered = published
                .wait_for(|reached| reached.is_none_or(|reached| reached >= log_id.index))
                .await;
            // `None` means that installing a snapshot failed. That also fails the state machine, and the
            // process exits.
            covered
                .ok()
                .and_then(|reached| *reached)
                .ok_or_else(|| write_error(&PurgeWithoutSnapshot(log_id.index)))?;
        }

        let meta = encode_log_id(&log_id).to_vec();
        self.write(Record {
            kind: PURGE_RECORD_KIND,
            meta,
            ..Record::default()
        })
        .await?;

        let (vote, oldest) = {
            let mut index = self.lock();
            index.drop_entries_up_to(log_id.index);
            index.purged = Some(log_id);
            // An entry that is still being written is in the newest segment, which is never retired.
            let oldest = index
                .entries
                .values()
                .find_map(|l| l.place)
                .map(|p| p.segment);
            (index.vote, oldest)
        };

        let newest = self.journal.segments().last().copied().unwrap_or(0);
        let keep_from = oldest.unwrap_or(newest);
        if self
            .journal
            .segments()
            .first()
            .is_some_and(|&first| first < keep_from)
        {
            // The last copy of the vote may be in a segment that is about to be retired.
            if let Some(vote) = vote {
                self.write(Self::vote_record(&vote)).await?;
            }
            self.journal
                .retire_below(keep_from)
                .map_err(|e| read_error(&e))?;
        }

        Ok(())
    }
}

#[cfg(test)]
mod tests;
