//! The vote log: every promise of this validator, durable before a peer hears of it.
//!
//! Once the log is long it is written anew as the fewest records that lead to the same memory, in one append.
//! Only when all of them are durable, with the mark behind them, do the old ones go: a crash in between
//! leaves the old records in force.
//!
//! Each record names the key whose promise it is, so another validator's log is never taken for this one's.

use std::sync::Arc;

use bytes::Bytes;
use wmall_journal::{AppendError, Disk, Journal, Position, Record as Entry};
use wmall_rbft::{ChainId, Durable, Nonce, PublicKey, Record, ValidatorSet, View};

use super::block_log::{log_error, options, write_error};
use crate::error::RunError;

/// Its folder, in that of the validator.
pub(crate) const DIRECTORY: &str = "votes";
/// Journal kinds: a record as it came; one of a compacted log; the mark behind those.
const VOTE: u8 = 1;
const COMPACTED: u8 = 2;
const END: u8 = 3;

const SEGMENT_BYTES: u64 = 64 << 20;
/// Bytes of the volume that the other logs leave free: the next segment of this one, and some for the views.
pub(crate) const RESERVE_BYTES: u64 = SEGMENT_BYTES + (16 << 20);
const QUEUE_BYTES: usize = 256 << 20;
/// Bytes of records after which the log is compacted.
const COMPACT_AFTER: u64 = 128 << 20;

/// The log, and the sum of what it holds.
pub(crate) struct VoteLog {
    journal: Arc<Journal>,
    owner: PublicKey,
    durable: Durable,
    /// Bytes since the last compaction.
    written: u64,
}

/// The content of a log when it was opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Held {
    /// No record.
    Nothing,
    /// Promises of this key.
    Own,
    /// Promises of another key.
    Foreign,
}

/// Reads records back, and finds the memory that they lead to.
struct Replay {
    /// The validators that the chain began with: every memory starts from them.
    first: ValidatorSet,
    durable: Durable,
    /// Records of a compacted log whose end has not come yet.
    compacted: Option<Durable>,
}

impl Replay {
    fn add(&mut self, kind: u8, payload: &[u8]) -> Result<(), String> {
        if kind == END {
            if let Some(compacted) = self.compacted.take() {
                self.durable = compacted;
            }
            return Ok(());
        }
        let record = Record::decode(payload).map_err(|e| e.to_string())?;
        match kind {
            VOTE => {
                // The end of what went before it never came.
                self.compacted = None;
                self.durable.apply(&record);
            }
            COMPACTED => {
                self.compacted.get_or_insert_with(|| Durable::new(self.first.clone())).apply(&record);
            }
            other => return Err(format!("unknown record kind {other}")),
        }
        Ok(())
    }
}

impl VoteLog {
    /// Opens the log of this key.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        (chain, owner): (&ChainId, PublicKey),
        first: &ValidatorSet,
    ) -> Result<(Self, Held), RunError> {
        let options = options(chain, "votes", SEGMENT_BYTES, QUEUE_BYTES);
        let mut replay =
            Replay { first: first.clone(), durable: Durable::new(first.clone()), compacted: None };
        let (mut written, mut held) = (0, Held::Nothing);
        let reader = disk.clone();
        let journal = Journal::open(disk, options, |found| {
            let payload = found.read_payload(&*reader).map_err(|e| e.to_string())?;
            written += u64::from(found.payload_length);
            // Records of earlier releases name no key.
            let is_own = found.meta.is_empty() || found.meta == owner;
            held = if is_own && held != Held::Foreign { Held::Own } else { Held::Foreign };
            replay.add(found.kind, &payload)
        });
        let journal = Arc::new(journal.map_err(|e| log_error("votes", e))?);
        Ok((Self { journal, owner, durable: replay.durable, written }, held))
    }

    /// The sum of all records, durable or on their way.
    pub(crate) fn durable(&self) -> &Durable {
        &self.durable
    }

    /// Appends records; `done` is called once they are durable.
    pub(crate) fn append(
        &mut self,
        records: &[Record],
        done: impl FnOnce(Result<Vec<Position>, AppendError>) + Send + 'static,
    ) {
        records.iter().for_each(|record| self.durable.apply(record));
        let entries: Vec<Entry> = records.iter().map(|record| self.entry(VOTE, record.encode())).collect();
        self.written += entries.iter().flat_map(|e| &e.payload).map(|part| part.len() as u64).sum::<u64>();
        self.journal.append(entries, done);
        if self.written >= COMPACT_AFTER {
            self.compact();
        }
    }

    /// Appends records, and waits until they are durable, with all before them: for a start, where no peer
    /// waits.
    pub(crate) fn append_and_wait(&mut self, records: &[Record]) -> Result<(), RunError> {
        records.iter().for_each(|record| self.durable.apply(record));
        let entries = records.iter().map(|record| self.entry(VOTE, record.encode())).collect();
        let written = self.journal.append_and_wait(entries);
        written.map(|_| ()).map_err(|e| write_error("votes", &e))
    }

    /// Durably discards everything above the stable checkpoint, including a loss of votes. `rejoining` is the
    /// nonce of a rejoin request that the chain has already accepted.
    ///
    /// The validator moves to a view that all validators derive from the checkpoint's height. That view is above
    /// every earlier one, so votes in lost logs and in backups cannot conflict with new votes.
    pub(crate) fn discard_votes(&mut self, rejoining: Option<Nonce>) -> Result<(), RunError> {
        let resumed = View(self.durable.low().next().0.saturating_mul(1 << 16));
        let Durable { view, new_view, accepted, prepared, committed, amnesia, .. } = &mut self.durable;
        (*view, *new_view, *amnesia) = (resumed.max(*view), None, rejoining);
        (*accepted, *prepared, *committed) = Default::default();
        let written = self.journal.append_and_wait(self.compacted());
        written.map(|_| ()).map_err(|e| write_error("votes", &e))
    }

    /// Returns the entries that replace all earlier ones.
    fn compacted(&self) -> Vec<Entry> {
        let records = self.durable.records();
        let entries = records.iter().map(|record| self.entry(COMPACTED, record.encode()));
        entries.chain([self.entry(END, Vec::new())]).collect()
    }

    /// Writes the log anew, and lets the old records go once the new ones are durable.
    fn compact(&mut self) {
        self.written = 0;
        let entries = self.compacted();
        let journal = Arc::downgrade(&self.journal);
        self.journal.append(entries, move |written| {
            // A failure fences the journal, and the next append says so.
            let Some(first) = written.ok().and_then(|positions| positions.first().copied()) else { return };
            // Not on the writer's own thread: a removal waits for the disk.
            std::thread::spawn(move || {
                if let Some(journal) = journal.upgrade()
                    && let Err(error) = journal.retire_below(first.segment)
                {
                    tracing::warn!(%error, "cannot delete old segments of the vote log");
                }
            });
        });
    }

    fn entry(&self, kind: u8, payload: Vec<u8>) -> Entry {
        Entry { kind, meta: self.owner.to_vec(), payload: vec![Bytes::from(payload)], ..Entry::default() }
    }
}

#[cfg(test)]
mod tests {
    use wmall_chain_api::KeyFile;
    use wmall_journal::sim::{Crash, SimDisk};
    use wmall_rbft::{Digest, Epoch, Sequence};

    use super::*;

    const CHAIN: ChainId = ChainId(Digest([1; 32]));

    /// A log that is written anew has the same memory, also if the power fails behind it or amid it; and the
    /// old segments go.
    #[test]
    fn a_compacted_log_leads_to_the_same_memory() {
        let keys = (0..4).map(|_| KeyFile::generate().unwrap().public()).collect();
        let set = ValidatorSet::new(Epoch(0), keys).unwrap();
        let mut disk = SimDisk::new();
        for round in 0..8 {
            let (mut log, _) = VoteLog::open(Arc::new(disk.clone()), (&CHAIN, [1; 32]), &set).unwrap();
            assert_eq!(log.durable().view, View(round));
            // As if that many bytes had been written.
            log.written = COMPACT_AFTER;
            let records = [
                Record::View { epoch: Epoch(0), view: View(round + 1) },
                Record::Archived(Sequence(round + 1)),
            ];
            log.append(&records, |written| drop(written.unwrap()));
            log.append_and_wait(&[Record::Archived(Sequence(round + 2))]).unwrap();
            let before = log.durable().records();
            drop(log);
            disk = disk.crash(Crash::Tear, round);
            let (log, held) = VoteLog::open(Arc::new(disk.clone()), (&CHAIN, [1; 32]), &set).unwrap();
            assert_eq!(log.durable().records(), before);
            assert_eq!(held, Held::Own);
        }
    }
}
