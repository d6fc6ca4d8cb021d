//! The vote log: makes each vote of this validator durable before it is sent to a peer.
//!
//! A long log is compacted: one append writes the fewest records that reproduce the same consensus state,
//! followed by an end marker. The old records are deleted only when all of these are durable, so after a
//! crash in between they still apply.
//!
//! Each record carries its validator's public key, so another validator's log is never mistaken for this
//! one's.

use std::sync::Arc;

use bytes::Bytes;
use wmall_journal::{AppendError, Disk, Journal, Position, Record as Entry};
use wmall_rbft::{ChainId, Durable, Nonce, PublicKey, Record, ValidatorSet, View};

use super::block_log::{journal_options, log_error, write_error};
use crate::error::RunError;

/// Subdirectory of the data directory that holds the vote log.
pub(crate) const VOTE_LOG_DIRECTORY: &str = "votes";
/// Journal record kinds: an ordinary record (`VOTE_RECORD_KIND`), a record written by compaction (`COMPACTED_RECORD_KIND`), and the
/// marker that completes a compaction (`COMPACTION_END_RECORD_KIND`).
const VOTE_RECORD_KIND: u8 = 1;
const COMPACTED_RECORD_KIND: u8 = 2;
const COMPACTION_END_RECORD_KIND: u8 = 3;

const JOURNAL_SEGMENT_BYTES: u64 = 64 << 20;
/// Free space, in bytes, that the other logs leave on the volume: the vote log's next segment, plus some for
/// the state database and the indexes.
pub(crate) const DISK_BYTES_RESERVED_FOR_VOTES: u64 = JOURNAL_SEGMENT_BYTES + (16 << 20);
const MAX_WRITE_QUEUE_BYTES: usize = 256 << 20;
/// Bytes of records written after which the log is compacted.
const COMPACT_AFTER_BYTES: u64 = 128 << 20;

/// The vote log, with the consensus state that its records add up to.
pub(crate) struct VoteLog {
    journal: Arc<Journal>,
    owner: PublicKey,
    durable: Durable,
    /// Bytes written since the last compaction.
    written: u64,
}

/// Whose votes a log contained when it was opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum VoteLogOwnership {
    /// The log is empty.
    Nothing,
    /// All records belong to this validator's key.
    Own,
    /// At least one record belongs to another key.
    Foreign,
}

/// Rebuilds the durable consensus state from the log's records.
struct VoteLogReplay {
    /// The genesis validator set, from which every replay starts.
    genesis_set: ValidatorSet,
    durable: Durable,
    /// The state built from a compaction whose end marker has not been read yet.
    compacted: Option<Durable>,
}

impl VoteLogReplay {
    fn add(&mut self, kind: u8, payload: &[u8]) -> Result<(), String> {
        if kind == COMPACTION_END_RECORD_KIND {
            if let Some(compacted) = self.compacted.take() {
                self.durable = compacted;
            }
            return Ok(());
        }

        let record = Record::decode(payload).map_err(|e| e.to_string())?;
        match kind {
            VOTE_RECORD_KIND => {
                // Discard any preceding compaction that was interrupted before its end marker.
                self.compacted = None;
                self.durable.apply(&record);
            }
            COMPACTED_RECORD_KIND => {
                self.compacted
                    .get_or_insert_with(|| Durable::new(self.genesis_set.clone()))
                    .apply(&record);
            }
            other => return Err(format!("unknown record kind {other}")),
        }
        Ok(())
    }
}

impl VoteLog {
    /// Opens and replays the log of the validator with key `owner`. Also returns whose votes it contained.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        chain: &ChainId,
        owner: PublicKey,
        first: &ValidatorSet,
    ) -> Result<(Self, VoteLogOwnership), RunError> {
        let options = journal_options(chain, "votes", JOURNAL_SEGMENT_BYTES, MAX_WRITE_QUEUE_BYTES);
        let mut replay = VoteLogReplay {
            genesis_set: first.clone(),
            durable: Durable::new(first.clone()),
            compacted: None,
        };
        let mut written = 0;
        let mut held = VoteLogOwnership::Nothing;
        let reader = disk.clone();

        let journal = Journal::open(disk, options, |found| {
            let payload = found.read_payload(&*reader).map_err(|e| e.to_string())?;
            written += u64::from(found.payload_length);
            // Records written by older releases carry no key.
            let is_own = found.meta.is_empty() || found.meta == owner;
            held = if is_own && held != VoteLogOwnership::Foreign {
                VoteLogOwnership::Own
            } else {
                VoteLogOwnership::Foreign
            };
            replay.add(found.kind, &payload)
        });
        let journal = Arc::new(journal.map_err(|e| log_error("votes", e))?);

        Ok((
            Self {
                journal,
                owner,
                durable: replay.durable,
                written,
            },
            held,
        ))
    }

    /// Returns the state that results from all appended records, including those that are not durable yet.
    pub(crate) fn logged_state(&self) -> &Durable {
        &self.durable
    }

    /// Appends records. Calls `done` once they are durable or the write has failed.
    pub(crate) fn append(
        &mut self,
        records: &[Record],
        done: impl FnOnce(Result<Vec<Position>, AppendError>) + Send + 'static,
    ) {
        records.iter().for_each(|record| self.durable.apply(record));
        let entries: Vec<Entry> = records
            .iter()
            .map(|record| self.journal_entry(VOTE_RECORD_KIND, record.encode()))
            .collect();
        self.written += entries
            .iter()
            .flat_map(|e| &e.payload)
            .map(|part| part.len() as u64)
            .sum::<u64>();

        self.journal.append(entries, done);
        if self.written >= COMPACT_AFTER_BYTES {
            self.compact();
        }
    }

    /// Appends records, and blocks until they and all earlier records are durable. Meant for start-up, when
    /// no peer is waiting.
    pub(crate) fn append_and_wait(&mut self, records: &[Record]) -> Result<(), RunError> {
        records.iter().for_each(|record| self.durable.apply(record));
        let entries = records
            .iter()
            .map(|record| self.journal_entry(VOTE_RECORD_KIND, record.encode()))
            .collect();
        let written = self.journal.append_and_wait(entries);
        written.map(|_| ()).map_err(|e| write_error("votes", &e))
    }

    /// Durably discards all votes above the stable checkpoint, and clears the record that votes were lost.
    /// `rejoining` is the nonce of a rejoin request that the chain has already accepted.
    ///
    /// The validator moves to a view that all validators derive from the checkpoint's height. That view is
    /// above every earlier one, so votes in lost logs and in backups cannot conflict with new votes.
    pub(crate) fn discard_votes(&mut self, rejoining: Option<Nonce>) -> Result<(), RunError> {
        let resumed = View(self.durable.low().next().0.saturating_mul(1 << 16));
        let Durable {
            view,
            new_view,
            accepted,
            prepared,
            committed,
            amnesia,
            ..
        } = &mut self.durable;
        *view = resumed.max(*view);
        *new_view = None;
        *amnesia = rejoining;
        (*accepted, *prepared, *committed) = Default::default();

        let written = self.journal.append_and_wait(self.compaction_entries());
        written.map(|_| ()).map_err(|e| write_error("votes", &e))
    }

    /// Returns the journal entries of a compaction, which replace all earlier entries.
    fn compaction_entries(&self) -> Vec<Entry> {
        let records = self.durable.records();
        let entries = records
            .iter()
            .map(|record| self.journal_entry(COMPACTED_RECORD_KIND, record.encode()));
        entries
            .chain([self.journal_entry(COMPACTION_END_RECORD_KIND, Vec::new())])
            .collect()
    }

    /// Compacts the log, and deletes the old segments once the new records are durable.
    fn compact(&mut self) {
        self.written = 0;
        let entries = self.compaction_entries();
        let journal = Arc::downgrade(&self.journal);
        self.journal.append(entries, move |written| {
            // A write error can be ignored here. The journal rejects all writes after a failure, so
            // the next append reports it.
            let Some(first) = written
                .ok()
                .and_then(|positions| positions.first().copied())
            else {
                return;
            };

            // Deleting segments blocks on the disk, so keep it off the journal's writer thread.
            std::thread::spawn(move || {
                if let Some(journal) = journal.upgrade()
                    && let Err(error) = journal.retire_below(first.segment)
                {
                    tracing::warn!(
                        name: "old_votes_can_t_be_removed",
                        %error,
                        "cannot delete old segments of the vote log"
                    );
                }
            });
        });
    }

    fn journal_entry(&self, kind: u8, payload: Vec<u8>) -> Entry {
        Entry {
            kind,
            meta: self.owner.to_vec(),
            payload: vec![Bytes::from(payload)],
            ..Entry::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use wmall_chain_api::KeyFile;
    use wmall_journal::sim::{Crash, SimDisk};
    use wmall_rbft::{Digest, Epoch, Sequence};

    use super::*;

    const TEST_CHAIN_ID: ChainId = ChainId(Digest([1; 32]));

    /// A compacted log replays to the same state, even if the power fails during or after compaction.
    #[test]
    fn compacted_log_replays_to_the_same_state() {
        let keys = (0..4)
            .map(|_| KeyFile::generate().unwrap().public())
            .collect();
        let set = ValidatorSet::new(Epoch(0), keys).unwrap();
        let mut disk = SimDisk::new();

        for round in 0..8 {
            let (mut log, _) =
                VoteLog::open(Arc::new(disk.clone()), &TEST_CHAIN_ID, [1; 32], &set).unwrap();
            assert_eq!(log.logged_state().view, View(round));

            // Force a compaction on the next append.
            log.written = COMPACT_AFTER_BYTES;
            let records = [
                Record::View {
                    epoch: Epoch(0),
                    view: View(round + 1),
                },
                Record::Archived(Sequence(round + 1)),
            ];
            log.append(&records, |written| drop(written.unwrap()));
            log.append_and_wait(&[Record::Archived(Sequence(round + 2))])
                .unwrap();

            let before = log.logged_state().records();
            drop(log);
            disk = disk.crash(Crash::Tear, round);

            let (log, held) =
                VoteLog::open(Arc::new(disk.clone()), &TEST_CHAIN_ID, [1; 32], &set).unwrap();
            assert_eq!(log.logged_state().records(), before);
            assert_eq!(held, VoteLogOwnership::Own);
        }
    }
}
