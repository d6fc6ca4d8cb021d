//! The encoding of a block in a segment. It omits everything that can be derived from the block's batches and
//! from earlier blocks.

use bincode::config::{Configuration, Limit, LittleEndian, Varint};
use bincode::{Decode, Encode};
use wmall_ledger::{Event, Receipt, Transaction, TransactionId, split_batch};
use wmall_rbft::{Digest, Sequence};

use crate::block::{StoredBatch, StoredBlock};
use crate::error::BadSegment;

/// Maximum size of an encoded block in bytes. Its batches take at most 32 MiB, and its receipts less than
/// that.
pub(crate) const MAX_ENTRY_BYTES: usize = 128 << 20;

/// A receipt without the transaction's id.
#[derive(Debug, Encode, Decode)]
struct ReceiptWithoutId {
    code: u16,
    fee: u64,
    events: Vec<Event>,
}

/// A block as stored in a segment. An idle block, whose only state change is to the block history,
/// takes at most 24 bytes, including its length prefix and its offset in the segment's table.
#[derive(Debug, Encode, Decode)]
pub(crate) struct BlockEntry {
    epoch: u64,
    /// Proposal time relative to the segment's start time, in milliseconds.
    since_ms: i64,
    /// Hash of the block's state writes. `None` for an idle block, which only updates the block history.
    writes: Option<Digest>,
    batches: Vec<StoredBatch>,
    /// Indexes of the transactions that have no receipt.
    skipped: Vec<u32>,
    receipts: Vec<ReceiptWithoutId>,
}

/// The contents of an entry, with the transaction ids restored in the receipts.
pub(crate) struct ExpandedEntry {
    pub(crate) epoch: u64,
    pub(crate) proposed_ms: u64,
    pub(crate) writes: Option<Digest>,
    pub(crate) batches: Vec<StoredBatch>,
    pub(crate) receipts: Vec<Receipt>,
}

fn bincode_config() -> Configuration<LittleEndian, Varint, Limit<MAX_ENTRY_BYTES>> {
    bincode::config::standard().with_limit::<MAX_ENTRY_BYTES>()
}

fn transaction_ids(
    sequence: Sequence,
    batches: &[StoredBatch],
) -> Result<Vec<TransactionId>, BadSegment> {
    let mut all = Vec::new();
    for batch in batches {
        let bad_batch = |e| BadSegment::Batch(sequence, e);
        for bytes in split_batch(&batch.payload).map_err(bad_batch)? {
            all.push(Transaction::read(bytes).map_err(bad_batch)?.1);
        }
    }
    Ok(all)
}

impl BlockEntry {
    /// Converts a block to an entry. `is_idle` means that the block only updated the block history.
    pub(crate) fn from_block(
        block: StoredBlock,
        start_ms: u64,
        is_idle: bool,
    ) -> Result<Self, BadSegment> {
        let StoredBlock {
            proposed_ms,
            header,
            batches,
            receipts,
        } = block;

        let mut receipt_ids = receipts.iter().map(|receipt| receipt.id).peekable();
        let ids = transaction_ids(header.sequence, &batches)?;
        // Receipts are in the order of the transactions.
        let skipped = (0..)
            .zip(&ids)
            .filter(|(_, id)| receipt_ids.next_if_eq(id).is_none());
        let skipped = skipped.map(|(number, _)| number).collect();

        let bare = |Receipt {
                        code, fee, events, ..
                    }| ReceiptWithoutId { code, fee, events };
        Ok(Self {
            epoch: header.epoch.0,
            since_ms: proposed_ms.wrapping_sub(start_ms).cast_signed(),
            writes: (!is_idle).then_some(header.writes),
            batches,
            skipped,
            receipts: receipts.into_iter().map(bare).collect(),
        })
    }

    pub(crate) fn encode(&self, sequence: Sequence) -> Result<Vec<u8>, BadSegment> {
        bincode::encode_to_vec(self, bincode_config())
            .map_err(|e| BadSegment::Block(sequence, e.to_string()))
    }

    pub(crate) fn decode(bytes: &[u8], sequence: Sequence) -> Result<Self, BadSegment> {
        let bad_block = |why: String| BadSegment::Block(sequence, why);
        let (entry, used) = bincode::decode_from_slice(bytes, bincode_config())
            .map_err(|e| bad_block(wmall_rbft::describe_decode_error(e)))?;

        if used == bytes.len() {
            Ok(entry)
        } else {
            Err(bad_block("unexpected trailing bytes".into()))
        }
    }

    /// Expands the entry, restoring the transaction id of each receipt.
    pub(crate) fn expand(
        self,
        start_ms: u64,
        sequence: Sequence,
    ) -> Result<ExpandedEntry, BadSegment> {
        let Self {
            epoch,
            since_ms,
            writes,
            batches,
            skipped,
            receipts,
        } = self;

        let ids = transaction_ids(sequence, &batches)?;
        let mut skipped = skipped.into_iter().peekable();
        let executed: Vec<_> = (0..)
            .zip(ids)
            .filter(|(number, _)| skipped.next_if_eq(number).is_none())
            .collect();

        let mismatch = || {
            BadSegment::Block(
                sequence,
                "the receipts do not match the transactions".into(),
            )
        };
        if executed.len() > receipts.len() || skipped.peek().is_some() {
            return Err(mismatch());
        }

        // The receipts of scheduled actions come last. They have no transaction, so their ids are
        // computed from their events.
        let mut ids = executed.into_iter().map(|(_, id)| id);
        let with_id = |ReceiptWithoutId { code, fee, events }| {
            Some(Receipt {
                id: ids.next().or_else(|| Receipt::id_of_scheduled(&events))?,
                code,
                fee,
                events,
            })
        };

        Ok(ExpandedEntry {
            epoch,
            proposed_ms: start_ms.wrapping_add_signed(since_ms),
            writes,
            batches,
            receipts: receipts
                .into_iter()
                .map(with_id)
                .collect::<Option<_>>()
                .ok_or_else(mismatch)?,
        })
    }
}
