//! The batch log: stores a batch of transactions before this validator votes for a block that contains it. A
//! batch is removed once consensus has released it and its block is durable.
//!
//! A batch is *open* while one of its transactions may still take effect. Open batches are also cached in
//! memory, up to [`MAX_CACHED_BATCH_BYTES`], because a lagging validator can have thousands of them. Closed batches
//! stay on disk until their blocks are archived, which can take as long as a store outage lasts. They are
//! read back when a peer or a block needs them.
//!
//! A journal segment is deleted when all of its batches have been removed. Removed batches in other segments
//! reappear after a restart, and consensus releases them again.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use bytes::Bytes;
use wmall_journal::{AppendError, Disk, Journal, Position, Record};
use wmall_ledger::{Malformed, TransactionId, Unsigned, decode, encode};
use wmall_proto::exact::lower;
use wmall_rbft::{Batch, ChainId, Digest, Message};

use super::block_log::{journal_options, log_error};
use super::decoded_batches::{DecodedBatches, decode_batch};
use crate::error::RunError;
use crate::signatures::TransactionWithId;

/// Journal record kind of a batch. The record's metadata is the batch digest.
const BATCH_RECORD_KIND: u8 = 1;
const JOURNAL_SEGMENT_BYTES: u64 = 64 << 20;
const MAX_WRITE_QUEUE_BYTES: usize = 256 << 20;
/// Maximum encoded size of the open batches cached in memory. Their decoded transactions double the memory
/// used.
const MAX_CACHED_BATCH_BYTES: usize = 32 << 20;

/// A batch with its decoded transactions.
#[derive(Debug, Clone)]
pub(crate) struct LoadedBatch {
    pub(crate) batch: Batch,
    pub(crate) transactions: Vec<TransactionWithId>,
}

impl LoadedBatch {
    /// Decodes a verified batch, unless its transactions are `decoded` already.
    fn new(batch: Batch, decoded: Option<Vec<TransactionWithId>>) -> Result<Self, Malformed> {
        let transactions = decoded.map_or_else(|| decode_batch(&batch.payload), Ok)?;
        Ok(Self {
            batch,
            transactions,
        })
    }
}

/// Location of a batch in the journal.
#[derive(Debug, Clone, Copy)]
struct BatchPosition {
    segment: u64,
    payload_offset: u64,
    length: usize,
}

/// A batch on disk, with its content if that is cached.
#[derive(Clone)]
struct BatchEntry {
    place: BatchPosition,
    is_open: bool,
    content: Option<Arc<LoadedBatch>>,
    /// The batch encoded as a network message, so that concurrent sends to several peers share one
    /// copy. The reference is weak, so the copy is freed when the last send ends.
    message: Weak<Vec<u8>>,
    /// The first eight bytes of each transaction's id, which let `find_transaction_in_open_batches` rule out this batch
    /// without loading it. Computed on the first search, and cleared when the batch is closed.
    id_prefixes: Option<Arc<[u64]>>,
}

/// An encoded message that is shared by the streams to several peers.
struct SharedMessage(Arc<Vec<u8>>);

impl SharedMessage {
    fn bytes(message: Arc<Vec<u8>>) -> Bytes {
        Bytes::from_owner(Self(message))
    }
}

impl AsRef<[u8]> for SharedMessage {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl BatchEntry {
    fn new(place: BatchPosition, content: Option<Arc<LoadedBatch>>) -> Self {
        Self {
            place,
            is_open: content.is_some(),
            content,
            message: Weak::new(),
            id_prefixes: None,
        }
    }

    fn bytes_in_memory(&self) -> usize {
        self.content.as_ref().map_or(0, |_| self.place.length)
    }
}

#[derive(Default)]
struct BatchIndex {
    /// All batches on disk, by digest.
    stored: BTreeMap<Digest, BatchEntry>,
    /// Total encoded size of the cached batches, in bytes.
    in_memory: usize,
    /// Number of live batches in each journal segment.
    segments: BTreeMap<u64, usize>,
    /// Number of writes in flight, keyed by the segment that was newest when each write began. The batch may
    /// end up in that segment or in a later one.
    writes_in_flight: BTreeMap<u64, usize>,
}

/// Durable storage for batches, with a cache of the open ones.
pub(crate) struct BatchLog {
    pub(crate) decoded: DecodedBatches,
    journal: Journal,
    table: Arc<Mutex<BatchIndex>>,
}

fn lock(table: &Mutex<BatchIndex>) -> MutexGuard<'_, BatchIndex> {
    table.lock().unwrap_or_else(PoisonError::into_inner)
}

impl BatchIndex {
    fn insert(&mut self, digest: Digest, stored: BatchEntry) {
        // A batch that was removed and received again is in two segments. The later copy wins.
        self.remove(&digest);
        self.in_memory += stored.bytes_in_memory();
        *self.segments.entry(stored.place.segment).or_default() += 1;
        self.stored.insert(digest, stored);
    }

    /// Marks a batch as open and caches its content if it fits. With `None`, closes the batch and evicts it.
    fn set_content(&mut self, digest: &Digest, content: Option<Arc<LoadedBatch>>) {
        let Some(stored) = self.stored.get_mut(digest) else {
            return;
        };

        lower(&mut self.in_memory, stored.bytes_in_memory());
        stored.is_open = content.is_some();
        stored.id_prefixes.take_if(|_| content.is_none());
        stored.content =
            content.filter(|_| self.in_memory + stored.place.length <= MAX_CACHED_BATCH_BYTES);
        self.in_memory += stored.bytes_in_memory();
    }

    fn finish_write(&mut self, newest: u64) {
        if let Some(count) = self.writes_in_flight.get_mut(&newest) {
            *count -= 1;
            if *count == 0 {
                self.writes_in_flight.remove(&newest);
            }
        }
    }

    fn remove(&mut self, digest: &Digest) {
        let Some(stored) = self.stored.remove(digest) else {
            return;
        };
        lower(&mut self.in_memory, stored.bytes_in_memory());
        if let Some(live_batches) = self.segments.get_mut(&stored.place.segment) {
            lower(live_batches, 1);
        }
    }
}

impl BatchLog {
    /// Opens the log and indexes its batches, without loading their contents.
    pub(crate) fn open(disk: Arc<dyn Disk>, chain: &ChainId) -> Result<Self, RunError> {
        let mut table = BatchIndex::default();
        let options = journal_options(
            chain,
            "batches",
            JOURNAL_SEGMENT_BYTES,
            MAX_WRITE_QUEUE_BYTES,
        );
        let journal = Journal::open(disk, options, |found| {
            let digest = Digest(
                found
                    .meta
                    .try_into()
                    .map_err(|_| "batch record has no valid digest")?,
            );
            let segment = found.position.segment;
            let payload = found.payload_offset;
            let place = BatchPosition {
                segment,
                payload_offset: payload,
                length: found.payload_length as usize,
            };
            table.insert(digest, BatchEntry::new(place, None));
            Ok(())
        });
        let journal = journal.map_err(|e| log_error("batches", e))?;

        Ok(Self {
            decoded: DecodedBatches::default(),
            journal,
            table: Arc::new(Mutex::new(table)),
        })
    }

    /// Stores a batch whose transactions have been verified. Calls `done` once the batch is durable or the
    /// write has failed.
    pub(crate) fn store(
        &self,
        digest: Digest,
        batch: Batch,
        done: impl FnOnce(Result<(), AppendError>) + Send + 'static,
    ) {
        let table = self.table.clone();
        let meta = digest.0.to_vec();
        let payload = Bytes::from(encode(&batch));
        let length = payload.len();
        // Batches are rarely read back from disk.
        let record = Record {
            kind: BATCH_RECORD_KIND,
            meta,
            payload: vec![payload],
            cold: true,
            ..Record::default()
        };

        let newest = self.newest_segment();
        *lock(&table).writes_in_flight.entry(newest).or_default() += 1;

        let decoded = self.decoded.remove(&digest);
        self.journal.append(vec![record], move |written| {
            // Decode on the journal's thread, to keep the work off the consensus task.
            let held = written
                .map(|positions| (positions.first().copied(), LoadedBatch::new(batch, decoded)));
            let outcome = held.map(|(position, held)| match held {
                Ok(held) => {
                    let position = position.unwrap_or(Position {
                        segment: 0,
                        offset: 0,
                    });
                    let payload = Journal::payload_offset(position, digest.0.len());
                    let place = BatchPosition {
                        segment: position.segment,
                        payload_offset: payload,
                        length,
                    };
                    // The consensus engine inspects the batch next, and then decides whether it stays cached.
                    lock(&table).insert(digest, BatchEntry::new(place, Some(Arc::new(held))));
                }
                Err(error) => tracing::error!(
                    name: "a_batch_that_was_checked_can_t_be_read",
                    %error,
                    "cannot decode a batch that was already verified"
                ),
            });

            lock(&table).finish_write(newest);
            done(outcome);
        });
    }

    fn newest_segment(&self) -> u64 {
        self.journal.segments().last().copied().unwrap_or(0)
    }

    /// Whether a batch is on disk.
    pub(crate) fn has_batch(&self, digest: &Digest) -> bool {
        lock(&self.table).stored.contains_key(digest)
    }

    /// Returns a stored batch with its transactions, from the cache or from disk.
    pub(crate) fn get(&self, digest: &Digest) -> Option<Arc<LoadedBatch>> {
        let BatchEntry { place, content, .. } = self.index_entry(digest)?;
        // The transactions were verified on receipt.
        content.or_else(|| {
            LoadedBatch::new(self.read(digest, place)?, None)
                .ok()
                .map(Arc::new)
        })
    }

    /// Returns a stored batch, encoded as a message for a peer. May read from disk.
    pub(crate) fn batch_as_peer_message(&self, digest: &Digest) -> Option<Bytes> {
        let from_disk = || {
            Some(self.encode_shared_message(
                digest,
                &self.read(digest, self.index_entry(digest)?.place)?,
            ))
        };
        self.cached_batch_as_peer_message(digest).or_else(from_disk)
    }

    /// Like [`Self::batch_as_peer_message`], but returns `None` instead of reading from disk.
    pub(crate) fn cached_batch_as_peer_message(&self, digest: &Digest) -> Option<Bytes> {
        let BatchEntry {
            content, message, ..
        } = self.index_entry(digest)?;
        message
            .upgrade()
            .map(SharedMessage::bytes)
            .or_else(|| Some(self.encode_shared_message(digest, &content?.batch)))
    }

    /// Encodes a batch as a message. All peers share the one copy for as long as a send is in flight.
    fn encode_shared_message(&self, digest: &Digest, batch: &Batch) -> Bytes {
        let message = Arc::new(Message::encode_batch(batch));
        if let Some(stored) = lock(&self.table).stored.get_mut(digest) {
            stored.message = Arc::downgrade(&message);
        }
        SharedMessage::bytes(message)
    }

    /// Returns the size of a batch on disk, in bytes.
    pub(crate) fn batch_size_on_disk(&self, digest: &Digest) -> Option<usize> {
        Some(self.index_entry(digest)?.place.length)
    }

    fn index_entry(&self, digest: &Digest) -> Option<BatchEntry> {
        lock(&self.table).stored.get(digest).cloned()
    }

    fn read(
        &self,
        digest: &Digest,
        BatchPosition {
            segment,
            payload_offset: payload,
            length,
        }: BatchPosition,
    ) -> Option<Batch> {
        let read = self
            .journal
            .read_vec(segment, payload, length)
            .map_err(|e| e.to_string());
        let batch = read.and_then(|bytes| decode::<Batch>(&bytes).map_err(|e| e.to_string()));
        let batch = batch.and_then(|batch| match batch.digest() == *digest {
            true => Ok(batch),
            false => Err("the stored batch does not match its digest".into()),
        });

        batch
            .inspect_err(|error| {
                tracing::error!(
                    name: "a_batch_can_t_be_read",
                    error, batch = %digest,
                    "cannot read a batch from the batch log"
                )
            })
            .ok()
    }

    /// Returns the digests of all batches on disk.
    pub(crate) fn all_digests(&self) -> Vec<Digest> {
        lock(&self.table).stored.keys().copied().collect()
    }

    /// Returns the digests of the open batches: those with a transaction that may still take effect.
    pub(crate) fn digests_of_open_batches(&self) -> Vec<Digest> {
        lock(&self.table)
            .stored
            .iter()
            .filter(|(_, stored)| stored.is_open)
            .map(|(digest, _)| *digest)
            .collect()
    }

    /// Searches for a transaction in the open batches, which are those with a transaction that may
    /// still take effect.
    pub(crate) fn find_transaction_in_open_batches(&self, id: &TransactionId) -> Option<Unsigned> {
        let prefix = |id: &TransactionId| {
            id.0.first_chunk()
                .map_or(0, |bytes| u64::from_le_bytes(*bytes))
        };

        self.digests_of_open_batches()
            .into_iter()
            .find_map(|digest| {
                let prefixes = self.index_entry(&digest)?.id_prefixes.or_else(|| {
                    let held = self.get(&digest)?;
                    let prefixes: Arc<[u64]> =
                        held.transactions.iter().map(|(_, id)| prefix(id)).collect();
                    let mut table = lock(&self.table);
                    table
                        .stored
                        .get_mut(&digest)
                        .filter(|stored| stored.is_open)?
                        .id_prefixes = Some(prefixes.clone());
                    Some(prefixes)
                })?;

                let held = prefixes
                    .contains(&prefix(id))
                    .then(|| self.get(&digest))??;
                held.transactions
                    .iter()
                    .find(|(_, found)| found == id)
                    .map(|(transaction, _)| transaction.unsigned.clone())
            })
    }

    /// Marks a batch as open, meaning that one of its transactions may still take effect. Caches
    /// its content if the cache has room.
    pub(crate) fn mark_open_and_cache(&self, digest: &Digest, held: Arc<LoadedBatch>) {
        lock(&self.table).set_content(digest, Some(held));
    }

    /// Closes batches and evicts them from the cache, because none of their transactions can take effect any
    /// more.
    pub(crate) fn mark_closed_and_evict(&self, digests: &[Digest]) {
        let mut table = lock(&self.table);
        digests
            .iter()
            .for_each(|digest| table.set_content(digest, None));
    }

    /// Removes batches, and deletes the old journal segments that no longer hold a live batch.
    pub(crate) fn remove(&self, digests: &[Digest]) {
        let mut table = lock(&self.table);
        digests.iter().for_each(|digest| table.remove(digest));

        let newest = self.newest_segment();
        // Keep every segment that a write in flight may still land in.
        let newest = table
            .writes_in_flight
            .first_key_value()
            .map_or(newest, |(oldest, _)| newest.min(*oldest));
        let empty = table.segments.extract_if(.., |segment, live_batches| {
            *live_batches == 0 && *segment < newest
        });

        for (segment, _) in empty.collect::<Vec<_>>() {
            if let Err(error) = self.journal.retire(segment) {
                tracing::warn!(
                    name: "old_batches_can_t_be_removed",
                    %error,
                    "cannot delete an old segment of the batch log"
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use wmall_chain_api::KeyFile;
    use wmall_chain_runtime::records::Record as UserRecord;
    use wmall_journal::sim::SimDisk;
    use wmall_ledger::{Unsigned, join_batch};

    use super::*;

    #[test]
    fn open_batches_over_memory_limit_are_not_cached() {
        let chain = ChainId(Digest([3; 32]));
        let key = KeyFile::generate().unwrap();
        let log = BatchLog::open(Arc::new(SimDisk::new()), &chain).unwrap();
        let add = |nonce| {
            let body = wmall_ledger::Body {
                module: 9,
                payload: vec![7; MAX_CACHED_BATCH_BYTES / 4 - 1000],
            };
            let payload =
                join_batch(&[key.sign(Unsigned::new(&chain, key.account(), nonce, 1000, body))]);
            let batch = Batch::sign(&chain, key.public(), payload, &key.signer());
            let digest = batch.digest();

            let (sender, stored) = std::sync::mpsc::channel();
            log.store(digest, batch, move |written| {
                sender.send(written.is_ok()).unwrap()
            });
            assert!(stored.recv().unwrap());

            log.mark_open_and_cache(&digest, log.get(&digest).unwrap());
            digest
        };
        let is_in_memory = |digest| log.cached_batch_as_peer_message(&digest).is_some();

        let all = [0, 1, 2, 3, 4].map(add);
        assert_eq!(
            (all.map(is_in_memory), log.digests_of_open_batches().len()),
            ([true, true, true, true, false], 5)
        );
        assert_eq!(
            log.get(&all[4]).unwrap().transactions[0].0.unsigned.nonce,
            4
        );

        let first = log.batch_as_peer_message(&all[4]).unwrap();
        let second = log.cached_batch_as_peer_message(&all[4]).unwrap();
        assert_eq!(first.as_ptr(), second.as_ptr(), "two peers share one copy");
        drop((first, second));
        assert!(!is_in_memory(all[4]), "the copy goes with the last of them");

        log.mark_closed_and_evict(&all[..1]);
        log.remove(&all[1..2]);
        assert_eq!([5, 6, 7].map(add).map(is_in_memory), [true, true, false]);
    }

    #[test]
    fn closed_batch_is_not_cached_but_stays_readable() {
        let disk = SimDisk::new();
        let chain = ChainId(Digest([3; 32]));
        let key = KeyFile::generate().unwrap();
        let body = UserRecord {
            topic: "t".into(),
            data: vec![7; 1000],
        }
        .body();
        let transaction = key.sign(Unsigned::new(&chain, key.account(), 0, 1000, body));
        let payload = join_batch(std::slice::from_ref(&transaction));
        let batch = Batch::sign(&chain, key.public(), payload, &key.signer());
        let digest = batch.digest();

        let log = BatchLog::open(Arc::new(disk.clone()), &chain).unwrap();
        let (sender, stored) = std::sync::mpsc::channel();
        log.store(digest, batch.clone(), move |written| {
            sender.send(written.is_ok()).unwrap()
        });
        assert!(stored.recv().unwrap());
        assert_eq!(log.digests_of_open_batches().len(), 1);

        log.mark_closed_and_evict(&[digest]);
        assert!(log.digests_of_open_batches().is_empty());
        let is_whole = |log: &BatchLog| {
            let held = log.get(&digest).unwrap();
            held.batch == batch
                && held.transactions == [(transaction.clone(), transaction.unsigned.id())]
        };
        assert!(
            is_whole(&log) && log.digests_of_open_batches().is_empty(),
            "whoever reads it keeps nothing in memory"
        );

        drop(log);
        let log = BatchLog::open(Arc::new(disk), &chain).unwrap();
        assert_eq!(
            (log.all_digests(), log.digests_of_open_batches().len()),
            (vec![digest], 0)
        );
        assert!(is_whole(&log));

        log.mark_open_and_cache(&digest, log.get(&digest).unwrap());
        assert_eq!(log.digests_of_open_batches().len(), 1);

        log.remove(&[digest]);
        assert!(!log.has_batch(&digest) && log.get(&digest).is_none());
    }
}
