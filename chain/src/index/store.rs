//! An index of the transactions in recent blocks, by id, account and topic. It is derived from the block log,
//! and lags slightly behind it.
//!
//! `rpc.index_blocks` enables the index and sets how many blocks it covers. A lost or corrupt index is
//! rebuilt. Consensus and execution never depend on it.

mod keys;
mod migrate;

use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};

use bincode::{Decode, Encode};
use tokio::sync::watch;
use wmall_archive::StoredBlock;
use wmall_chain_api::{Feed, PlaceView, Subject};
use wmall_kv::{Changes, Store};
use wmall_ledger::{
    AccountId, AssetId, LedgerEvent, StateError, Transaction, TransactionId, decode, encode,
    read_batch,
};
use wmall_rbft::Sequence;
use wmall_runtime::view::{Buffered, LsmStore, OnDisk};

use self::keys::{
    BLOCK_RANGE_KEY, RECIPIENTS_FIRST_BLOCK_KEY, RECIPIENTS_PREFIX, account_or_topic_key_prefix,
    position_from_key, position_key, recipients_key, transaction_key,
};
use self::migrate::migrate_legacy_account_keys;
use super::feeds::{self, BalanceDeltas, SORT_AFTER_SCHEDULED_ACTIONS_BIT};
use crate::storage::block_log::BlockLog;

/// The position of a transaction's receipt in the chain, with its result code and fee.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ReceiptPosition {
    pub(crate) height: u64,
    /// Position among the block's receipts.
    pub(crate) index: u32,
    pub(crate) code: u16,
    pub(crate) fee: u64,
}

/// Maximum number of blocks that are indexed in one write.
const MAX_BLOCKS_PER_INDEX_WRITE: u64 = 32;

/// The transaction index.
pub(crate) struct TransactionIndex {
    store: Box<dyn Store>,
    /// Maximum number of blocks that the index covers.
    pub(crate) max_blocks: u64,
    /// Why the index cannot reach back as far as it should.
    gap: Mutex<Option<String>>,
    /// The indexed range: the first indexed block, and the next block to index.
    range: watch::Sender<(u64, u64)>,
    /// Held while the range of blocks changes, at either end.
    writing: Mutex<()>,
    /// The first block for which the index lists the accounts that received each asset.
    /// `refill_index` indexes earlier blocks again to add them.
    recipients_from: AtomicU64,
}

fn index_error(error: &dyn std::fmt::Display) -> StateError {
    StateError(format!("transaction index error: {error}"))
}

/// Returns the transactions of a block that have a receipt, in block order. The block lists the
/// receipts of these transactions first, then the receipts of scheduled actions.
pub(crate) fn executed_transactions(block: &StoredBlock) -> Result<Vec<Transaction>, StateError> {
    let mut all = Vec::new();
    for batch in &block.batches {
        all.extend(read_batch(&batch.payload).map_err(|e| index_error(&e))?);
    }

    // Skipped transactions have no receipt. Most blocks skip none, and then no ids need to be computed.
    let scheduled = block
        .receipts
        .iter()
        .rev()
        .take_while(|receipt| receipt.scheduled_by().is_some())
        .count();
    if all.len() > block.receipts.len() - scheduled {
        let mut receipts = block.receipts.iter().peekable();
        all.retain(|transaction| {
            receipts
                .next_if(|r| r.id == transaction.unsigned.id())
                .is_some()
        });
    }
    Ok(all)
}

/// A key with its value.
type IndexKeyValue = (Vec<u8>, Vec<u8>);

fn recipient_entry(event: LedgerEvent) -> Option<IndexKeyValue> {
    let (LedgerEvent::Transfer { asset, to, .. } | LedgerEvent::Issue { asset, to, .. }) = event
    else {
        return None;
    };
    Some((recipients_key(asset, &to.0), Vec::new()))
}

/// Returns the index entries for a block.
fn block_index_entries(block: &StoredBlock) -> Result<Vec<IndexKeyValue>, StateError> {
    let height = block.header.sequence.0;
    let mut all = Vec::new();
    let mut transactions = executed_transactions(block)?.into_iter();
    for (index, receipt) in (0..).zip(&block.receipts) {
        let place = ReceiptPosition {
            height,
            index,
            code: receipt.code,
            fee: receipt.fee,
        };
        all.push((transaction_key(&receipt.id), encode(&place)));

        let named = transactions
            .next()
            .map(|transaction| wmall_chain_runtime::accounts(&transaction.unsigned));
        let subject = if named.is_some() {
            Subject::Account
        } else {
            Subject::Scheduled
        };
        let rank = PlaceView {
            height,
            index: if named.is_some() {
                index | SORT_AFTER_SCHEDULED_ACTIONS_BIT
            } else {
                index
            },
        };

        let mut accounts = named.unwrap_or_default();
        accounts.extend(receipt.ledger_events().flat_map(|event| event.accounts()));
        all.extend(feeds::feed_entries_for_receipt(
            receipt,
            accounts.iter(),
            rank,
        ));
        all.extend(receipt.ledger_events().filter_map(recipient_entry));

        let accounts = accounts.into_iter().map(|account| subject(account.into()));
        let topics = wmall_chain_runtime::topics(receipt)
            .cloned()
            .map(Subject::Topic);
        let at = PlaceView { height, index };
        all.extend(
            accounts
                .chain(topics)
                .map(|subject| (position_key(&subject, at), Vec::new())),
        );
    }
    Ok(all)
}

impl TransactionIndex {
    /// Opens the index, or creates an empty one if it is missing or cannot be trusted.
    pub(crate) fn open(directory: &Path, max: u64) -> Result<Self, StateError> {
        let path = directory.join("transactions");
        let store = LsmStore::open_trusted(&path).map_or_else(|| LsmStore::create_anew(&path), Ok);
        let store = Buffered::new(store.map_err(|e| index_error(&e))?);
        migrate_legacy_account_keys(&store).map_err(|e| index_error(&e))?;

        let known = store.get(BLOCK_RANGE_KEY).map_err(|e| index_error(&e))?;
        let blocks = known
            .and_then(|bytes| decode(&bytes).ok())
            .filter(|(first, next)| first <= next);
        let blocks = blocks.unwrap_or((1, 1));
        let recipients_from = store
            .get(RECIPIENTS_FIRST_BLOCK_KEY)
            .map_err(|e| index_error(&e))?
            .and_then(|bytes| decode(&bytes).ok());

        Ok(Self {
            recipients_from: recipients_from.unwrap_or(blocks.1).into(),
            store: Box::new(store),
            max_blocks: max,
            gap: Mutex::default(),
            range: watch::Sender::new(blocks),
            writing: Mutex::default(),
        })
    }

    /// Returns the first indexed block.
    pub(crate) fn first_block(&self) -> u64 {
        self.range.borrow().0
    }

    /// Returns the next block to index.
    pub(crate) fn next_block(&self) -> u64 {
        self.range.borrow().1
    }

    /// Returns the next blocks to drop from the index because they are too old. The caller must read them and
    /// pass them to [`Self::index_next_blocks`], which derives their keys from them.
    pub(crate) fn expiring_blocks(&self, executed: u64) -> Range<u64> {
        let (first, next) = *self.range.borrow();
        let oldest = (executed + 1).saturating_sub(self.max_blocks);
        first
            ..oldest.clamp(
                first,
                next.min(first.saturating_add(2 * MAX_BLOCKS_PER_INDEX_WRITE)),
            )
    }

    /// Indexes the next blocks, and removes the entries of the `leaving` blocks.
    ///
    /// The published range shrinks before entries are removed, and grows only after entries are written. A
    /// reader therefore never misses an entry without getting an error.
    pub(crate) fn index_next_blocks(
        &self,
        blocks: &BlockLog,
        executed: u64,
        leaving: &[StoredBlock],
    ) -> Result<(), StateError> {
        let _writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        let (mut first, mut next) = *self.range.borrow();
        let oldest = (executed + 1)
            .saturating_sub(self.max_blocks)
            .max(blocks.first_retained_height().0);

        let mut changes = Changes::new();
        if next < oldest {
            // Start again with an empty index. Either all indexed blocks are too old to keep, or a
            // snapshot restore has skipped the blocks that follow them.
            first = oldest;
            next = oldest;
            self.range.send_replace((first, next));
            self.store.clear().map_err(|e| index_error(&e))?;
        } else {
            // Drop blocks only if they are at the start of the indexed range. `refill_index` may
            // have added older blocks since the caller chose which ones to drop.
            let expected = first..;
            for (block, _) in leaving
                .iter()
                .zip(expected)
                .take_while(|(b, height)| b.header.sequence.0 == *height)
            {
                let keys = block_index_entries(block)?.into_iter().map(|(key, _)| key);
                changes.extend(
                    keys.filter(|key| !key.starts_with(&[RECIPIENTS_PREFIX]))
                        .map(|key| (key, None)),
                );
                first = block.header.sequence.0 + 1;
            }
        }

        // After a snapshot restore, `next` can be ahead of the caller's `executed`.
        let end = (executed + 1)
            .min(next.saturating_add(MAX_BLOCKS_PER_INDEX_WRITE))
            .max(next);
        for height in next..end {
            let block = blocks.read(Sequence(height))?;
            let block = block
                .ok_or_else(|| index_error(&format!("block {height} is not in the block log")))?;
            changes.extend(
                block_index_entries(&block)?
                    .into_iter()
                    .map(|(key, value)| (key, Some(value))),
            );
        }

        changes.insert(BLOCK_RANGE_KEY.to_vec(), Some(encode(&(first, end))));
        changes.insert(
            RECIPIENTS_FIRST_BLOCK_KEY.to_vec(),
            Some(encode(&self.recipients_from.load(Relaxed))),
        );

        self.range.send_replace((first, next));
        self.store.apply(&changes).map_err(|e| index_error(&e))?;
        self.range.send_replace((first, end));
        Ok(())
    }

    fn first_fully_indexed_block(&self) -> u64 {
        self.first_block().max(self.recipients_from.load(Relaxed))
    }

    /// Returns the blocks that the index should cover, but that precede its first completely
    /// indexed block.
    pub(crate) fn missing_blocks(&self, executed: u64) -> Range<u64> {
        self.oldest_wanted(executed)..self.first_fully_indexed_block()
    }

    /// Returns the first block that the index should cover.
    pub(crate) fn oldest_wanted(&self, executed: u64) -> u64 {
        (executed + 1).saturating_sub(self.max_blocks).max(1)
    }

    /// Sets or clears the description of the blocks that cannot be added, and logs a new gap.
    pub(crate) fn report_gap(&self, gap: Option<String>) {
        let mut known = self.gap.lock().unwrap_or_else(PoisonError::into_inner);
        if let (None, Some(gap)) = (&*known, &gap) {
            tracing::warn!(gap, "cannot refill the index; retrying");
        }
        *known = gap;
    }

    pub(crate) fn gap(&self) -> Option<String> {
        let known = self.gap.lock().unwrap_or_else(PoisonError::into_inner);
        known.clone()
    }

    /// Indexes the consecutive blocks of `heights`, which end where [`Self::missing_blocks`] does. Readers see
    /// none of them until all are indexed.
    pub(crate) fn prepend_older_blocks(
        &self,
        heights: Range<u64>,
        mut blocks: impl Iterator<Item = Result<StoredBlock, StateError>>,
    ) -> Result<(), StateError> {
        let _writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        let (first, next) = *self.range.borrow();
        if heights.end != self.first_fully_indexed_block() {
            return Ok(());
        }

        for height in heights.clone() {
            let block = blocks
                .next()
                .transpose()?
                .filter(|block| block.header.sequence.0 == height);
            let block = block.ok_or_else(|| index_error(&format!("block {height} is missing")))?;
            let changes = block_index_entries(&block)?
                .into_iter()
                .map(|(key, value)| (key, Some(value)));
            self.store
                .apply(&changes.collect())
                .map_err(|e| index_error(&e))?;
        }

        let first = first.min(heights.start);
        let range = Changes::from([
            (BLOCK_RANGE_KEY.to_vec(), Some(encode(&(first, next)))),
            (
                RECIPIENTS_FIRST_BLOCK_KEY.to_vec(),
                Some(encode(&heights.start)),
            ),
        ]);
        self.store.apply(&range).map_err(|e| index_error(&e))?;

        self.recipients_from.store(heights.start, Relaxed);
        self.range.send_replace((first, next));
        Ok(())
    }

    /// Returns the position of a transaction's receipt, if its block is indexed.
    pub(crate) fn receipt_position(&self, id: &TransactionId) -> Option<ReceiptPosition> {
        let bytes = self.store.get(&transaction_key(id)).ok()??;
        decode(&bytes).ok()
    }

    /// Finds up to `max` transactions of an account or topic, from position `from` through block
    /// `up_to`. Returns the position (block height and receipt index) of each, and the position at
    /// which the next page starts.
    pub(crate) fn transaction_positions(
        &self,
        subject: &Subject,
        from: PlaceView,
        up_to: u64,
        max: usize,
    ) -> Result<(Vec<PlaceView>, PlaceView), StateError> {
        let up_to = up_to.min(self.next_block().saturating_sub(1));
        let prefix = account_or_topic_key_prefix(subject);

        // The scan's start is exclusive, so use the position just before `from`.
        let before = match (from.height, from.index) {
            (0, 0) => None,
            (height, 0) => Some(PlaceView {
                height: height - 1,
                index: u32::MAX,
            }),
            (height, index) => Some(PlaceView {
                height,
                index: index - 1,
            }),
        };

        let after = before.map(|place| position_key(subject, place));
        let found = self
            .store
            .scan(&prefix, after.as_deref(), max)
            .map_err(|e| index_error(&e))?;

        // Check after the scan, because blocks may have been dropped during it.
        let first = self.first_block();
        if from.height < first && first > 1 {
            return Err(StateError(format!(
                "this validator's transaction index starts at block {first}"
            )));
        }

        let is_full = found.len() == max;
        let places = found.iter().filter_map(|(key, _)| position_from_key(key));
        let places: Vec<PlaceView> = places.take_while(|place| place.height <= up_to).collect();
        let past_end = PlaceView {
            height: up_to + 1,
            index: 0,
        }
        .max(from);
        let next = match places.last() {
            Some(last) if is_full && places.len() == max => PlaceView {
                index: last.index.saturating_add(1),
                ..*last
            },
            _ => past_end,
        };
        Ok((places, next))
    }

    /// Returns up to `max` accounts that have received an asset, in the order of their ids.
    pub(super) fn list_asset_recipients(
        &self,
        asset: AssetId,
        after: Option<AccountId>,
        max: usize,
    ) -> Result<Vec<AccountId>, StateError> {
        let after = after.map(|account| recipients_key(asset, &account.0));
        let found = self
            .store
            .scan(&recipients_key(asset, &[]), after.as_deref(), max)
            .map_err(|e| index_error(&e))?;
        Ok(found
            .iter()
            .filter_map(|(key, _)| Some(AccountId(*key.last_chunk()?)))
            .collect())
    }

    /// Iterates over the entries of a feed that precede `before`, newest first.
    pub(super) fn feed_entries_before(
        &self,
        of: Feed,
        before: PlaceView,
    ) -> impl Iterator<Item = Result<(PlaceView, BalanceDeltas), StateError>> {
        const SCAN_PAGE_SIZE: usize = 128;
        let prefix = feeds::feed_key_prefix(of);
        let mut after = feeds::feed_entry_key(&prefix, before);
        let mut page = Vec::new().into_iter();

        let entries = std::iter::from_fn(move || {
            if page.len() == 0 {
                match self.store.scan(&prefix, Some(&after), SCAN_PAGE_SIZE) {
                    Ok(found) => page = found.into_iter(),
                    Err(error) => return Some(Err(index_error(&error))),
                }
            }

            let (key, value) = page.next()?;
            let inverted = position_from_key(&key)?;
            after = key;
            let rank = PlaceView {
                height: !inverted.height,
                index: !inverted.index,
            };
            Some(
                decode(&value)
                    .map(|deltas| (rank, deltas))
                    .map_err(|error| index_error(&error)),
            )
        });

        // Blocks below the range may be indexed only in part.
        entries.take_while(|entry| {
            !entry
                .as_ref()
                .is_ok_and(|(rank, _)| rank.height < self.first_block())
        })
    }

    /// Returns a receiver that wakes when the indexed range changes.
    pub(crate) fn subscribe_to_indexed_range(&self) -> watch::Receiver<(u64, u64)> {
        self.range.subscribe()
    }

    /// Flushes the index, so that the next start has fewer blocks to index.
    pub(crate) fn flush(&self) {
        self.store.flush();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use wmall_archive::StoredBatch;
    use wmall_chain_api::{Hex, KeyFile};
    use wmall_chain_runtime::records::Record;
    use wmall_journal::sim::SimDisk;
    use wmall_ledger::{Event, Header, Receipt, Unsigned};
    use wmall_rbft::{ChainId, Digest, Epoch, Time};

    use super::*;

    /// Builds a block with one record. The sender rotates through `keys`, and the topic is `even` or `odd`.
    fn block_with_one_record(chain: &ChainId, keys: &[KeyFile], height: u64) -> StoredBlock {
        let key = &keys[height as usize % keys.len()];
        let topic = if height.is_multiple_of(2) {
            "even"
        } else {
            "odd"
        };
        let body = Record {
            topic: topic.into(),
            data: Vec::new(),
        }
        .body();
        let transaction = key.sign(Unsigned::new(chain, key.account(), height, 1000, body));
        let id = transaction.unsigned.id();

        let events = vec![Event {
            module: 2,
            topic: topic.into(),
            data: Vec::new(),
        }];

        let none = Digest([0; 32]);
        StoredBlock {
            proposed_ms: 1,
            header: Header {
                sequence: Sequence(height),
                epoch: Epoch(0),
                time: Time(height),
                parent: none,
                proposal: none,
                count: 1,
                transactions: none,
                receipts: none,
                writes: none,
            },
            batches: vec![StoredBatch {
                origin: key.public(),
                payload: encode(&vec![encode(&transaction)]),
            }],
            receipts: vec![Receipt {
                id,
                code: 0,
                fee: 0,
                events,
            }],
        }
    }

    #[test]
    fn format_2_index_migrates_to_account_prefixes() {
        let directory = tempfile::tempdir().unwrap();
        let id = [5; 32];
        let mut alias = [5; 32];
        alias[31] = 0;
        let key =
            |id: [u8; 32], height: u64| [&b"a"[..], &id, &height.to_be_bytes(), &[0; 4]].concat();

        let store =
            Buffered::new(LsmStore::create_anew(&directory.path().join("transactions")).unwrap());
        let former = [
            (key(id, 3), Vec::new()),
            (key(alias, 7), Vec::new()),
            (b"b".to_vec(), encode(&(1u64, 10u64))),
        ];
        store
            .apply(
                &former
                    .into_iter()
                    .map(|(key, value)| (key, Some(value)))
                    .collect(),
            )
            .unwrap();
        store.flush();
        drop(store);

        let index = TransactionIndex::open(directory.path(), 100).unwrap();
        let (places, _) = index
            .transaction_positions(&Subject::Account(Hex(id)), PlaceView::default(), 9, 10)
            .unwrap();
        assert_eq!(
            places.iter().map(|place| place.height).collect::<Vec<_>>(),
            [3, 7]
        );

        let feed = index.feed_entries_before(
            Feed::Account(Hex(id)),
            PlaceView {
                height: 10,
                index: 0,
            },
        );
        assert_eq!(
            Vec::from_iter(feed.map(|entry| entry.unwrap().0.height)),
            [7, 3]
        );

        assert_eq!(
            (
                index.first_block(),
                index.next_block(),
                index.store.scan(b"a", None, 1).unwrap().len()
            ),
            (1, 10, 0)
        );
    }

    #[test]
    fn recent_blocks_are_indexed_by_id_and_subject() {
        let directory = tempfile::tempdir().unwrap();
        let chain = ChainId(Digest([7; 32]));
        let keys: Vec<KeyFile> = (0..3).map(|_| KeyFile::generate().unwrap()).collect();
        let blocks = BlockLog::open(directory.path(), Arc::new(SimDisk::new()), &chain, || {
            None::<std::iter::Empty<_>>
        })
        .unwrap();
        let all: Vec<StoredBlock> = (1..=300)
            .map(|height| block_with_one_record(&chain, &keys, height))
            .collect();

        let catch_up = |index: &TransactionIndex, to: u64| {
            while index.range.borrow().1 <= to {
                let leaving = index
                    .expiring_blocks(to)
                    .map(|height| blocks.read(Sequence(height)).unwrap().unwrap());
                index
                    .index_next_blocks(&blocks, to, &leaving.collect::<Vec<_>>())
                    .unwrap();
            }
        };

        let heights = |index: &TransactionIndex, subject: &Subject, from: u64| -> Vec<u64> {
            let mut found = Vec::new();
            let mut next = PlaceView {
                height: from,
                index: 0,
            };
            while next.height <= 290 {
                let (places, after) = index.transaction_positions(subject, next, 290, 7).unwrap();
                assert!(after > next, "it goes on");
                found.extend(places.iter().map(|place| place.height));
                next = after;
            }
            found
        };

        all.iter().for_each(|block| {
            blocks
                .finish_append(blocks.begin_append(block).unwrap())
                .unwrap()
        });
        let account = Subject::Account(Hex::from(keys[1].account()));
        let even: Vec<u64> = (201..=290).filter(|h| h % 2 == 0).collect();
        let mine: Vec<u64> = (201..=290).filter(|h| h % 3 == 1).collect();

        for steps in [vec![50, 60, 180, 300], vec![300]] {
            let _ = std::fs::remove_dir_all(directory.path().join("transactions"));
            let index = TransactionIndex::open(directory.path(), 100).unwrap();
            steps.iter().for_each(|to| catch_up(&index, *to));
            assert_eq!(heights(&index, &Subject::Topic("even".into()), 201), even);
            assert_eq!(heights(&index, &account, 201), mine);
            assert!(
                index
                    .transaction_positions(&account, PlaceView::default(), 290, 7)
                    .is_err(),
                "the first are gone"
            );

            assert_eq!(
                index
                    .receipt_position(&all[250].receipts[0].id)
                    .map(|place| place.height),
                Some(251)
            );
            assert_eq!(index.receipt_position(&all[150].receipts[0].id), None);

            // Each block's transaction has four index entries: by id, account, feed and topic. Two
            // more keys record which blocks are indexed.
            assert_eq!(
                index.store.scan(&[], None, usize::MAX).unwrap().len(),
                4 * 100 + 2
            );
            assert!(index.missing_blocks(300).is_empty());

            // If the index lacks the entries for asset recipients, its blocks are indexed again.
            // The range of readable blocks does not shrink meanwhile.
            index.recipients_from.store(301, Relaxed);
            index
                .prepend_older_blocks(291..301, all[290..].iter().cloned().map(Ok))
                .unwrap();
            assert_eq!(
                (index.missing_blocks(300), index.first_block()),
                (201..291, 201)
            );
        }

        // Simulate a snapshot restore while the index lags: the log starts far beyond the height that the
        // indexing task last saw.
        std::fs::remove_dir_all(directory.path().join("transactions")).unwrap();
        let index = TransactionIndex::open(directory.path(), 100).unwrap();
        catch_up(&index, 50);
        blocks.prune(Sequence(250)).unwrap();
        index.index_next_blocks(&blocks, 60, &[]).unwrap();
        assert!(index.expiring_blocks(60).is_empty());

        catch_up(&index, 300);
        assert_eq!(
            heights(&index, &account, 251),
            mine.into_iter().filter(|h| *h > 250).collect::<Vec<_>>()
        );

        // The index is cleared and then fails before it has indexed a block. A reader must get an error for
        // the dropped blocks.
        index.index_next_blocks(&blocks, 1000, &[]).unwrap_err();
        assert!(
            index
                .transaction_positions(
                    &account,
                    PlaceView {
                        height: 260,
                        index: 0
                    },
                    290,
                    7
                )
                .is_err()
        );
    }
}
