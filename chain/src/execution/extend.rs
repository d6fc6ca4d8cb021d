//! Extends the chain by one block: executes it on the current state, appends it to the block log, and reports
//! it once it is durable.
//!
//! The in-memory state is updated immediately, so that the next block can execute during the write. Nothing
//! visible or durable may get ahead of the block log: consensus, clients and the state database wait for
//! [`ChainExtender::finish_block`].

use std::sync::Arc;

use wmall_archive::{StoredBatch, StoredBlock};
use wmall_chain_runtime::Modules;
use wmall_ledger::{
    Block, Executed, Outcome, Reader, Receipt, State, execute_with_ids, has_extra_checkpoint,
};
use wmall_rbft::{Digest, Proposal, PublicKey, Sequence, SetChange, Time};

use super::recent::RecentBlocks;
use crate::error::RunError;
use crate::mempool::{Mempool, SkippedTransaction};
use crate::signatures::TransactionWithId;
use crate::storage::block_log::PendingAppend;
use crate::storage::decoded_batches::decode_batch;
use crate::storage::ledger::{Ledger, NonceLane};

/// The result of executing a block, as reported to the engine.
#[derive(Debug)]
pub(crate) struct ExecutedBlock {
    pub(crate) sequence: Sequence,
    /// Digest of the state after the block.
    pub(crate) state: Digest,
    pub(crate) has_checkpoint: bool,
    pub(crate) change: Option<SetChange>,
    /// When the next scheduled operation needs a block, if there is one.
    pub(crate) wake_at: Option<Time>,
    pub(crate) time: Time,
    pub(crate) batches: Vec<Digest>,
    /// Lanes whose nonce advanced, each with its next nonce.
    pub(crate) lanes: Vec<(NonceLane, u64)>,
    /// Whether the block was replayed instead of committed by local consensus. Consensus is then told only of
    /// the checkpoint at the end of the catch-up.
    pub(crate) is_fetched: bool,
    /// Transactions that the block skipped.
    pub(crate) skipped: Vec<SkippedTransaction>,
}

/// Number of checkpoints whose changes may accumulate in memory while blocks are replayed.
const MAX_UNFLUSHED_CHECKPOINTS: usize = 64;
/// Bytes of state changes that may accumulate in memory while blocks are replayed. They add up
/// quickly in a large state, where each changed key touches a different page.
const MAX_UNFLUSHED_BYTES: usize = 64 << 20;

/// A decoded batch: the key of the validator that created it, and its transactions.
pub(crate) type DecodedBatch = (PublicKey, Vec<TransactionWithId>);

/// A block that is executed and is being written to the block log.
pub(crate) struct AddedBlock {
    appending: PendingAppend,
    receipts: Vec<Receipt>,
    block: ExecutedBlock,
}

impl AddedBlock {
    /// Whether the write has finished, so that `ChainExtender::finish_block` will not block.
    pub(crate) fn is_written(&mut self) -> bool {
        self.appending.is_written()
    }
}

/// Appends blocks to the ledger, and tells the mempool about them.
#[derive(Clone)]
pub(crate) struct ChainExtender {
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) mempool: Arc<Mempool>,
    pub(crate) recent: Arc<RecentBlocks>,
}

impl ChainExtender {
    /// Whether the state must be written to the database after the last replayed block is durable, to bound
    /// memory.
    pub(crate) fn must_flush_state(&self) -> bool {
        let state = self.ledger.state();
        state.unflushed_checkpoint_count() >= MAX_UNFLUSHED_CHECKPOINTS
            || state.bytes_in_older_layers() >= MAX_UNFLUSHED_BYTES
    }

    /// Whether the next block has a checkpoint.
    fn has_checkpoint(&self, block: &Block) -> Result<bool, RunError> {
        let state = self.ledger.state();
        let (protocol, _) = Reader(&*state).protocol()?;
        Ok(block
            .sequence
            .0
            .is_multiple_of(self.ledger.config.checkpoint_interval)
            || has_extra_checkpoint(
                protocol,
                block.transactions.len(),
                block.time.0 - state.head().time.0,
            ))
    }

    /// Waits until a block is durable, then makes it visible to clients. Must be called in block order.
    pub(crate) fn finish_block(&self, added: AddedBlock) -> Result<ExecutedBlock, RunError> {
        let AddedBlock {
            appending,
            receipts,
            block,
        } = added;
        self.ledger.blocks.finish_append(appending)?;

        self.mempool
            .record_block(block.sequence, block.time, &receipts);
        self.ledger
            .update_heights(|heights| heights.executed = block.sequence.0);
        Ok(block)
    }

    /// Executes a block whose header is proven to be part of the chain, and fails if the result differs from
    /// that header.
    pub(crate) fn replay_block(&self, block: StoredBlock) -> Result<AddedBlock, RunError> {
        let proposal = block.proposal();
        let open = |batch: &StoredBatch| {
            Ok::<DecodedBatch, wmall_ledger::Malformed>((
                batch.origin,
                decode_batch(&batch.payload)?,
            ))
        };
        let decoded = block
            .batches
            .iter()
            .map(open)
            .collect::<Result<Vec<_>, _>>();
        let decoded = decoded.map_err(|e| {
            RunError::Folders(format!(
                "cannot decode a batch of block {}: {e}",
                block.header.sequence
            ))
        })?;

        let wanted = block.header.hash();
        let mut added = self.add_block(&proposal, decoded, block.batches, Some(wanted))?;
        added.block.is_fetched = true;
        Ok(added)
    }

    /// Executes the next block, starts writing it to the block log, and applies it to the in-memory state.
    /// Fails if `wanted` is given and differs from the resulting block hash.
    pub(crate) fn add_block(
        &self,
        proposal: &Proposal,
        decoded: Vec<DecodedBatch>,
        batches: Vec<StoredBatch>,
        wanted: Option<Digest>,
    ) -> Result<AddedBlock, RunError> {
        let (origins, (transactions, ids)): (Vec<PublicKey>, (Vec<_>, Vec<_>)) = decoded
            .into_iter()
            .flat_map(|(origin, transactions)| transactions.into_iter().map(move |t| (origin, t)))
            .unzip();

        let (
            block,
            Executed {
                header,
                outcomes,
                writes,
                change,
                wake_at,
            },
        ) = {
            let state = self.ledger.state();
            let head = state.head();
            let block = Block {
                sequence: proposal.sequence,
                epoch: proposal.epoch,
                time: Time(proposal.time_ms.max(head.time.0 + 1)),
                parent: head.hash,
                proposal: proposal.digest(&self.ledger.chain),
                transactions,
            };
            let below: &dyn State = &*state;
            let executed = execute_with_ids(
                &Modules,
                below,
                &block,
                &ids,
                &crate::proofs::verify_proofs_in_parallel,
            )?;
            (block, executed)
        };

        let has_checkpoint = self.has_checkpoint(&block)?;
        if wanted.is_some_and(|wanted| wanted != header.hash()) {
            let why = format!(
                "the local result of block {} differs from the one that a quorum certified",
                header.sequence
            );
            return Err(RunError::Folders(why));
        }

        let mut lanes = Vec::new();
        let mut skipped = Vec::new();
        let mut receipts = Vec::new();
        let mut outcomes = outcomes.into_iter();
        for ((origin, transaction), outcome) in origins
            .into_iter()
            .zip(block.transactions)
            .zip(&mut outcomes)
        {
            let unsigned = &transaction.unsigned;
            match outcome {
                Outcome::Done(receipt) => {
                    lanes.push(((unsigned.sender, unsigned.lane), unsigned.nonce + 1));
                    receipts.push(receipt);
                }
                Outcome::Skipped(id, why) => {
                    let skipped_transaction = SkippedTransaction {
                        origin,
                        transaction,
                        id,
                        why,
                    };
                    // Count a skipped transaction against the validator that batched it only if it
                    // cannot execute later. That validator is not to blame for a full block, nor
                    // for a nonce gap, since the missing transaction may be in another validator's
                    // batch.
                    if !skipped_transaction.can_execute_later() {
                        self.recent.record_skipped(origin);
                    }
                    skipped.push(skipped_transaction);
                }
            }
        }

        // The remaining outcomes are those of scheduled actions.
        receipts.extend(outcomes.filter_map(|outcome| {
            if let Outcome::Done(receipt) = outcome {
                Some(receipt)
            } else {
                None
            }
        }));

        let stored = StoredBlock {
            proposed_ms: proposal.time_ms,
            header,
            batches,
            receipts,
        };
        let appending = self.ledger.blocks.begin_append(&stored)?;
        let StoredBlock {
            header, receipts, ..
        } = stored;
        let sequence = header.sequence;
        let time = header.time;
        let batches = proposal.batches.clone();

        // The mempool must learn of these transactions before the state shows their nonces as used.
        self.mempool.begin_block(sequence, &receipts);
        self.ledger.state_mut().apply_writes(&header, writes);
        let state = if has_checkpoint {
            // Admission and consensus keep reading meanwhile. Only this thread writes.
            let layer = self.ledger.state().compute_checkpoint(&header)?;
            self.ledger.state_mut().add_checkpoint(layer)
        } else {
            header.hash()
        };

        let is_fetched = false;
        let block = ExecutedBlock {
            sequence,
            state,
            has_checkpoint,
            change,
            wake_at,
            time,
            batches,
            lanes,
            is_fetched,
            skipped,
        };
        Ok(AddedBlock {
            appending,
            receipts,
            block,
        })
    }
}
