//! The block log: stores every block in the form in which it will be archived, with an index.
//!
//! The journal is the source of truth. The index is derived from it. It maps heights to blocks, and holds the
//! complete subtrees of the history tree (the Merkle tree over all block hashes), from which a proof for any
//! block can be built. Certificates and view numbers are not stored, because they differ between validators.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, channel};

use bincode::{Decode, Encode};
use bytes::Bytes;
use wmall_archive::StoredBlock;
use wmall_journal::{AppendError, Disk, Found, Journal, Options, Position, Record};
use wmall_kv::{Changes, Store, StoreError};
use wmall_ledger::{
    Frontier, StateError, SubtreeId, Subtrees, TreeBuilder, decode, encode, frontier_at, grow, leaf,
};
use wmall_rbft::{ChainId, Digest, Sequence};
use wmall_runtime::folder::write_durably;
use wmall_runtime::view::OnDisk;
use wmall_runtime::view::{Buffered, LsmStore};

use crate::error::RunError;

/// Journal record kind of a block. The record's metadata is the block's height and hash.
const BLOCK_RECORD_KIND: u8 = 1;
const RECORD_METADATA_BYTES: usize = 8 + 32;
const JOURNAL_SEGMENT_BYTES: u64 = 128 << 20;
const MAX_WRITE_QUEUE_BYTES: usize = 256 << 20;
/// Key prefix of the index entries that map a block's height to its position in the journal.
const POSITION_KEY_PREFIX: u8 = b'b';
/// Key prefix of the index entries that hold the roots of the history tree's complete subtrees.
const SUBTREE_KEY_PREFIX: u8 = b's';
/// Index key of the journal position at which the next start begins to replay.
const REPLAY_POSITION_KEY: &[u8] = b"r";
/// Key of a marker in the block index. The marker is written once the index has loaded the history
/// tree's leaves for old blocks, which the journal may no longer contain. An index without the
/// marker is rebuilt.
const HISTORY_LOADED_KEY: &[u8] = b"w";
/// Name of the file that records the height of the first retained block.
const FIRST_BLOCK_FILE: &str = "first-block";
/// Maximum number of index keys in one scan or write.
const KEYS_PER_BATCH: usize = 10_000;

/// Location of a block in the journal, with the block's hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
struct BlockPosition {
    segment: u64,
    payload: u64,
    length: u32,
    hash: Digest,
}

/// A block append in flight. Complete it with [`BlockLog::finish_append`].
pub(crate) struct PendingAppend {
    height: u64,
    hash: Digest,
    length: u32,
    written: WriteState,
}

/// State of a block's journal write.
enum WriteState {
    /// The log already had the block, so nothing was written.
    Known,
    Awaited(Receiver<Result<Vec<Position>, AppendError>>),
    Ended(Result<Vec<Position>, AppendError>),
}

impl PendingAppend {
    /// Whether the write has completed, so that [`BlockLog::finish_append`] will not wait for it.
    pub(crate) fn is_written(&mut self) -> bool {
        if let WriteState::Awaited(written) = &self.written
            && let Ok(outcome) = written.try_recv()
        {
            self.written = WriteState::Ended(outcome);
        }
        !matches!(self.written, WriteState::Awaited(_))
    }
}

/// Durable storage for blocks, with lookup by height and Merkle proofs.
pub(crate) struct BlockLog {
    directory: PathBuf,
    journal: Journal,
    index: Box<dyn Store>,
    /// Height of the first retained block. Older blocks may still be in the journal.
    first: AtomicU64,
}

fn position_key(height: u64) -> Vec<u8> {
    [&[POSITION_KEY_PREFIX][..], &height.to_be_bytes()].concat()
}

fn height_from_position_key(place_key: &[u8]) -> Option<Sequence> {
    let (_, height) = place_key.split_last_chunk()?;
    Some(Sequence(u64::from_be_bytes(*height)))
}

/// Builds the history tree over `leaves`, starting at leaf 0, and writes its complete subtrees to the index.
fn write_history_tree_to_index(
    index: &dyn Store,
    leaves: impl Iterator<Item = Digest>,
) -> Result<(), StoreError> {
    let mut builder = TreeBuilder::default();
    let mut changes = Changes::new();
    for leaf in leaves {
        builder.push(leaf, |id, root| {
            changes.insert(subtree_key(id), Some(root.0.to_vec()));
        });
        if changes.len() >= KEYS_PER_BATCH {
            index.apply(&std::mem::take(&mut changes))?;
        }
    }

    index.apply(&changes)
}

fn subtree_key((level, index): SubtreeId) -> Vec<u8> {
    [&[SUBTREE_KEY_PREFIX, level][..], &index.to_be_bytes()].concat()
}

struct IndexSubtrees<'a> {
    index: &'a dyn Store,
    /// Pending changes, which take precedence over the index.
    changes: &'a Changes,
}

impl Subtrees for IndexSubtrees<'_> {
    fn subtree(&self, id: SubtreeId) -> Result<Digest, StateError> {
        let key = subtree_key(id);
        let bytes = match self.changes.get(&key) {
            Some(changed) => changed.clone(),
            None => self
                .index
                .get(&key)
                .map_err(|e| StateError(e.to_string()))?,
        };

        let root = bytes.and_then(|bytes| <[u8; 32]>::try_from(bytes).ok());
        root.map(Digest).ok_or_else(|| {
            StateError("a subtree of the history tree is missing from the block index".into())
        })
    }
}

/// Adds a block to the index, and makes it the starting point of the next replay. Idempotent.
fn index_block(
    index: &dyn Store,
    height: u64,
    place: BlockPosition,
    position: Position,
) -> Result<(), StoreError> {
    let mut changes = Changes::new();
    let add = |changes: &mut Changes, count: u64, hash: &Digest| {
        let subtrees = IndexSubtrees { index, changes };
        let full = grow(&subtrees, count, hash).map_err(|e| StoreError(e.to_string()))?;
        changes.extend(
            full.into_iter()
                .map(|(id, root)| (subtree_key(id), Some(root.0.to_vec()))),
        );
        Ok::<(), StoreError>(())
    };

    add(&mut changes, height, &place.hash)?;
    changes.insert(position_key(height), Some(encode(&place)));
    changes.insert(
        REPLAY_POSITION_KEY.to_vec(),
        Some(encode(&(position.segment, position.offset))),
    );
    index.apply(&changes)
}

impl BlockLog {
    /// Opens the log and brings its index, which is in the data directory, up to date.
    ///
    /// If the index must be rebuilt, it starts from the leaves that `history` returns. These cover blocks
    /// that may have been pruned from the log.
    pub(crate) fn open<I: Iterator<Item = Digest>>(
        directory: &Path,
        disk: Arc<dyn Disk>,
        chain: &ChainId,
        history: impl Fn() -> Option<I>,
    ) -> Result<Self, RunError> {
        let unreadable =
            |e| RunError::Folders(format!("{}/{FIRST_BLOCK_FILE}: {e}", directory.display()));
        let first = match std::fs::read_to_string(directory.join(FIRST_BLOCK_FILE)) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => 1,
            read => read
                .map_err(unreadable)?
                .trim()
                .parse()
                .map_err(std::io::Error::other)
                .map_err(unreadable)?,
        };

        let index_path = directory.join("index");
        let store = match LsmStore::open_trusted(&index_path) {
            Some(store) => store,
            None => LsmStore::create_anew(&index_path)?,
        };
        let index: Box<dyn Store> = Box::new(Buffered::new(store));

        if index.get(HISTORY_LOADED_KEY)?.is_none() {
            index.clear()?;
            history().map_or(Ok(()), |leaves| {
                write_history_tree_to_index(&*index, leaves)
            })?;
            index.apply(&Changes::from([(
                HISTORY_LOADED_KEY.to_vec(),
                Some(Vec::new()),
            )]))?;
            index.flush();
        }

        // The chain id is leaf 0 of the history tree.
        let root = grow(
            &IndexSubtrees {
                index: &*index,
                changes: &Changes::new(),
            },
            0,
            &chain.0,
        )?;
        index.apply(
            &root
                .into_iter()
                .map(|(id, root)| (subtree_key(id), Some(root.0.to_vec())))
                .collect(),
        )?;

        let from: Option<(u64, u64)> = index
            .get(REPLAY_POSITION_KEY)?
            .and_then(|bytes| decode(&bytes).ok());
        let options = Options {
            replay_from: from.map(|(segment, offset)| Position { segment, offset }),
            ..journal_options(
                chain,
                "blocks",
                JOURNAL_SEGMENT_BYTES,
                MAX_WRITE_QUEUE_BYTES,
            )
        };
        let mut has_replayed = false;
        let journal = Journal::open(disk.clone(), options, |found| {
            has_replayed = true;
            let (height, place) =
                block_position_of_record(&found).ok_or("record is not a block")?;

            // If the previous block is missing, its write failed for lack of space while this
            // block's write succeeded. Skip this block: both will be appended again, in order.
            let before = index
                .get(&subtree_key((0, height.saturating_sub(1))))
                .map_err(|e| e.to_string())?;
            if before.is_none() {
                return Ok(());
            }
            index_block(&*index, height, place, found.position).map_err(|e| e.to_string())
        });
        let journal = journal.map_err(|e| log_error("blocks", e))?;

        if !has_replayed
            && from.is_some_and(|(segment, _)| journal.segments().first() <= Some(&segment))
        {
            tracing::error!(name: "index_ahead_of_journal", "the block log has lost its last records; rebuilding the index");
            index.clear()?;
            drop((journal, index));
            return Self::open(directory, disk, chain, history);
        }

        Ok(Self {
            directory: directory.to_path_buf(),
            journal,
            index,
            first: AtomicU64::new(first),
        })
    }

    /// Makes the log continue at the block after `last`, as is needed after restoring a snapshot.
    /// The log does not have block `last` itself. `leaves` are the leaves of the history tree up to
    /// that block.
    ///
    /// Drops all older blocks, because the log must not have gaps.
    pub(crate) fn restart_after_block(
        &self,
        last: Sequence,
        leaves: impl Iterator<Item = Digest>,
    ) -> Result<(), RunError> {
        write_history_tree_to_index(&*self.index, leaves)?;
        // The next block builds on these subtrees. They must be durable before it is, or replay after a crash
        // would not find them.
        self.index.flush();
        self.index.failed().map_or(Ok(()), Err)?;
        self.set_first_retained_block(last.next())
    }

    /// Durably records the first retained block, and removes the positions of older blocks from the index.
    fn set_first_retained_block(&self, first: Sequence) -> Result<(), RunError> {
        let text = format!("{}\n", first.0);
        let noted = write_durably(&self.directory, FIRST_BLOCK_FILE, text.as_bytes(), 0o644);
        noted.map_err(|e| {
            RunError::Folders(format!(
                "{}/{FIRST_BLOCK_FILE}: {e}",
                self.directory.display()
            ))
        })?;
        self.first.store(first.0, Ordering::Relaxed);

        loop {
            let page = self
                .index
                .scan(&[POSITION_KEY_PREFIX], None, KEYS_PER_BATCH)?
                .into_iter()
                .map(|(key, _)| key);
            let gone = page.take_while(|key| {
                height_from_position_key(key).is_some_and(|height| height < first)
            });
            let gone: Changes = gone.map(|key| (key, None)).collect();
            if gone.is_empty() {
                return Ok(());
            }
            self.index.apply(&gone)?;
        }
    }

    /// Passes the leaves of the history tree to `take`, in order: the chain id, then blocks 1 to `last`.
    pub(crate) fn for_each_history_leaf(
        &self,
        last: Sequence,
        mut take: impl FnMut(Digest) -> std::io::Result<()>,
    ) -> std::io::Result<()> {
        let mut after = None;
        let mut left = last.0 + 1;
        while left > 0 {
            let page = self.index.scan(
                &[SUBTREE_KEY_PREFIX, 0],
                after.as_deref(),
                left.min(KEYS_PER_BATCH as u64) as usize,
            );
            let page = page.map_err(std::io::Error::other)?;
            after = page.last().map(|(key, _)| key.clone());

            for (_, leaf) in &page {
                let leaf = leaf.as_slice().try_into().map_err(std::io::Error::other)?;
                take(Digest(leaf))?;
            }

            left -= page.len() as u64;
            if page.is_empty() {
                return Err(std::io::Error::other(format!(
                    "{left} history leaves are missing from the block index"
                )));
            }
        }

        Ok(())
    }

    /// Whether `hash` is the hash of the block at `height`. Also works for pruned blocks.
    pub(crate) fn block_hash_matches(
        &self,
        height: Sequence,
        hash: &Digest,
    ) -> Result<bool, StateError> {
        Ok(self.history_leaf_at(height)? == leaf(hash))
    }

    /// Returns a block's leaf in the history tree, even if the block has been pruned.
    pub(crate) fn history_leaf_at(&self, height: Sequence) -> Result<Digest, StateError> {
        IndexSubtrees {
            index: &*self.index,
            changes: &Changes::new(),
        }
        .subtree((0, height.0))
    }

    /// Returns the height of the first retained block. The log has no gaps from there on.
    pub(crate) fn first_retained_height(&self) -> Sequence {
        Sequence(self.first.load(Ordering::Relaxed))
    }

    /// Whether the log extends to `height`: it either has that block or starts after it.
    pub(crate) fn extends_to_height(&self, height: Sequence) -> Result<bool, StoreError> {
        Ok(height < self.first_retained_height() || self.journal_position_at(height.0)?.is_some())
    }

    /// Prunes the blocks below `before`. Their leaves stay in the history tree, so they can still be proven.
    pub(crate) fn prune(&self, before: Sequence) -> Result<(), RunError> {
        let Some(place) = self.journal_position_at(before.0)? else {
            return Ok(());
        };

        self.set_first_retained_block(before)?;
        // Flush first: the next start cannot recover the hashes of pruned blocks from the journal.
        self.index.flush();
        self.index.failed().map_or(Ok(()), Err)?;
        let retired = self.journal.retire_below(place.segment);
        retired.map_err(|e| RunError::Write {
            log: "blocks",
            why: e.to_string(),
        })
    }

    fn journal_position_at(&self, height: u64) -> Result<Option<BlockPosition>, StoreError> {
        if height < self.first_retained_height().0 {
            return Ok(None);
        }
        Ok(self
            .index
            .get(&position_key(height))?
            .and_then(|bytes| decode(&bytes).ok()))
    }

    /// Returns the hash of the block at `height`, or `None` if the log does not have that block.
    pub(crate) fn block_hash_at(&self, height: u64) -> Result<Option<Digest>, StoreError> {
        Ok(self.journal_position_at(height)?.map(|place| place.hash))
    }

    /// Starts appending the next block, which becomes part of the log with [`Self::finish_append`]. Writes nothing
    /// if the log already has the block, as happens after a restart.
    pub(crate) fn begin_append(&self, block: &StoredBlock) -> Result<PendingAppend, RunError> {
        let height = block.header.sequence.0;
        let hash = block.header.hash();
        if self.block_hash_at(height)? == Some(hash) {
            return Ok(PendingAppend {
                height,
                hash,
                length: 0,
                written: WriteState::Known,
            });
        }

        let payload = Bytes::from(encode(block));
        let length = payload.len() as u32;
        let meta = [&height.to_le_bytes()[..], &hash.0].concat();
        let record = Record {
            kind: BLOCK_RECORD_KIND,
            meta,
            payload: vec![payload],
            ..Record::default()
        };

        let (sender, written) = channel();
        self.journal.append(vec![record], move |outcome| {
            // A send fails only if the caller no longer waits for the result.
            let _ = sender.send(outcome);
        });

        Ok(PendingAppend {
            height,
            hash,
            length,
            written: WriteState::Awaited(written),
        })
    }

    /// Waits until a block is durable, then adds it to the index. Blocks must be finished in order of height.
    pub(crate) fn finish_append(&self, appending: PendingAppend) -> Result<(), RunError> {
        let PendingAppend {
            height,
            hash,
            length,
            written,
        } = appending;
        let outcome = match written {
            WriteState::Known => return Ok(()),
            WriteState::Awaited(written) => written.recv().unwrap_or(Err(AppendError::Closed)),
            WriteState::Ended(outcome) => outcome,
        };
        let positions = outcome.map_err(|e| write_error("blocks", &e))?;
        let Some(&position) = positions.first() else {
            return Ok(());
        };

        let payload = Journal::payload_offset(position, RECORD_METADATA_BYTES);
        let place = BlockPosition {
            segment: position.segment,
            payload,
            length,
            hash,
        };
        Ok(index_block(&*self.index, height, place, position)?)
    }

    /// Reads the block at `height`. Returns `None` if it has been pruned or has not been appended yet.
    pub(crate) fn read(&self, height: Sequence) -> Result<Option<StoredBlock>, StateError> {
        let failed =
            |e: &dyn std::fmt::Display| StateError(format!("cannot read block {height}: {e}"));
        let Some(place) = self.journal_position_at(height.0).map_err(|e| failed(&e))? else {
            return Ok(None);
        };

        let bytes = self
            .journal
            .read_vec(place.segment, place.payload, place.length as usize);
        let block: StoredBlock = decode(&bytes.map_err(|e| failed(&e))?).map_err(|e| failed(&e))?;

        if block.header.hash() != place.hash {
            return Err(failed(&"the stored header does not match its hash"));
        }
        Ok(Some(block))
    }

    /// Returns the right edge of the history tree over the chain's id and all blocks before `height`.
    pub(crate) fn history_frontier_before(&self, height: Sequence) -> Result<Frontier, StateError> {
        frontier_at(
            &IndexSubtrees {
                index: &*self.index,
                changes: &Changes::new(),
            },
            height.0,
        )
    }

    /// Returns the Merkle path from the block at `height` to the history root of `checkpoint`.
    pub(crate) fn prove_block_inclusion(
        &self,
        height: u64,
        checkpoint: Sequence,
    ) -> Result<Vec<Digest>, StateError> {
        let subtrees = IndexSubtrees {
            index: &*self.index,
            changes: &Changes::new(),
        };
        wmall_ledger::prove_block(&subtrees, height, checkpoint.0 + 1)
    }

    /// Flushes the index, so that the next start has less to replay.
    pub(crate) fn flush(&self) {
        self.index.flush();
    }
}

/// Returns the height and position of a replayed record, or `None` if it is not a block.
fn block_position_of_record(found: &Found<'_>) -> Option<(u64, BlockPosition)> {
    let (height, hash) = found.meta.split_first_chunk::<8>()?;
    let hash = Digest(hash.try_into().ok()?);
    let segment = found.position.segment;
    let payload = found.payload_offset;
    let length = found.payload_length;
    (found.kind == BLOCK_RECORD_KIND).then_some((
        u64::from_le_bytes(*height),
        BlockPosition {
            segment,
            payload,
            length,
            hash,
        },
    ))
}

/// Returns the journal options for the vote, batch or block log.
pub(crate) fn journal_options(
    chain: &ChainId,
    log: &str,
    segment_bytes: u64,
    queue_bytes: usize,
) -> Options {
    let identity = blake3::hash(&[&chain.0.0[..], log.as_bytes()].concat());
    let identity = identity
        .as_bytes()
        .first_chunk()
        .copied()
        .unwrap_or_default();

    Options {
        identity,
        nonce: |_| wmall_runtime::random::bytes(),
        segment_bytes,
        max_bytes: u64::MAX,
        reserve_bytes: 0,
        queue_bytes,
        replay_from: None,
        name: format!("{log}-log"),
    }
}

pub(crate) fn log_error(log: &'static str, source: wmall_journal::OpenError) -> RunError {
    RunError::Log { log, source }
}

pub(crate) fn write_error(log: &'static str, error: &AppendError) -> RunError {
    RunError::Write {
        log,
        why: error.to_string(),
    }
}

#[cfg(test)]
mod tests {

    use wmall_journal::sim::SimDisk;
    use wmall_ledger::Header;

    use wmall_rbft::{Epoch, Time};

    use super::*;

    fn empty_block(height: u64) -> StoredBlock {
        let none = Digest([0; 32]);
        let header = Header {
            sequence: Sequence(height),
            epoch: Epoch(0),
            time: Time(height),
            parent: none,
            proposal: none,
            count: 0,
            transactions: none,
            receipts: none,
            writes: none,
        };
        StoredBlock {
            proposed_ms: height,
            header,
            batches: Vec::new(),
            receipts: Vec::new(),
        }
    }

    #[test]
    fn blocks_after_failed_write_are_appended_again() {
        let directory = tempfile::tempdir().unwrap();
        let chain = ChainId(Digest([7; 32]));
        let disk = SimDisk::new();
        let open = || {
            BlockLog::open(directory.path(), Arc::new(disk.clone()), &chain, || {
                None::<std::iter::Empty<_>>
            })
            .unwrap()
        };
        let write = |log: &BlockLog, height| {
            log.finish_append(log.begin_append(&empty_block(height)).unwrap())
                .unwrap()
        };

        let blocks = open();
        (1..=2).for_each(|height| write(&blocks, height));

        // Simulate a failed write of block 3: the process stops when it sees the error, with later blocks
        // already on disk.
        (4..=7).for_each(|height| drop(blocks.begin_append(&empty_block(height)).unwrap()));
        drop(blocks);

        let blocks = open();
        assert_eq!(
            [2, 3, 4].map(|height| blocks.block_hash_at(height).unwrap().is_some()),
            [true, false, false]
        );

        (3..=8).for_each(|height| write(&blocks, height));
        drop(blocks);
        assert_eq!(open().read(Sequence(8)).unwrap(), Some(empty_block(8)));
    }

    #[test]
    fn index_ahead_of_journal_is_rebuilt() {
        let chain = ChainId(Digest([7; 32]));
        let open = |directory: &Path, disk: &SimDisk| {
            BlockLog::open(directory, Arc::new(disk.clone()), &chain, || {
                None::<std::iter::Empty<_>>
            })
            .unwrap()
        };

        let [(_, short_journal), (long_index, _)] = [2, 5].map(|last| {
            let directory = tempfile::tempdir().unwrap();
            let disk = SimDisk::new();
            let log = open(directory.path(), &disk);
            (1..=last).for_each(|height| {
                log.finish_append(log.begin_append(&empty_block(height)).unwrap())
                    .unwrap()
            });
            (directory, disk)
        });

        let log = open(long_index.path(), &short_journal);
        assert_eq!(
            [2, 3].map(|height| log.read(Sequence(height)).unwrap()),
            [Some(empty_block(2)), None]
        );
    }
}
