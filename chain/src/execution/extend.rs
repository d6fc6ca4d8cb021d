//! Extending the chain by a block: it is executed over the state before it, written to the block log, and
//! reported once it is durable there.
//!
//! The state in memory has it at once, so that the next block can be executed while the disk is at work.
//! Nothing that is written down may be ahead of the log: consensus, users and the state on disk wait for
//! [`Extender::conclude`].

use std::sync::Arc;

use wmall_archive::{StoredBatch, StoredBlock};
use wmall_chain_runtime::Modules;
use wmall_ledger::{Block, Executed, Outcome, Receipt, State, Transaction, execute, read_batch};
use wmall_rbft::{Digest, Proposal, PublicKey, Sequence, SetChange, Time};

use super::recent::RecentBlocks;
use crate::error::RunError;
use crate::mempool::{Mempool, SkippedTransaction};
use crate::storage::block_log::Appending;
use crate::storage::ledger::{Lane, Ledger};

/// An executed block, as the engine wants to know of it.
#[derive(Debug)]
pub(crate) struct ExecutedBlock {
    pub(crate) sequence: Sequence,
    /// The digest that stands for the state behind it.
    pub(crate) state: Digest,
    pub(crate) change: Option<SetChange>,
    /// When the state needs a block next.
    pub(crate) wake_at: Option<Time>,
    pub(crate) time: Time,
    pub(crate) batches: Vec<Digest>,
    /// Lanes that went on, with their next nonces.
    pub(crate) lanes: Vec<(Lane, u64)>,
    /// Whether it came from a peer: consensus hears of the state at its end, and not of each block.
    pub(crate) is_fetched: bool,
    /// Transactions that it has passed over.
    pub(crate) skipped: Vec<SkippedTransaction>,
}

/// Certified checkpoints whose changes may wait in memory while blocks are replayed.
const LAYERS: u64 = 64;

/// A batch with its origin and its transactions.
pub(crate) type Opened = (PublicKey, Vec<Transaction>);

/// A block that is executed, and on its way to the disk.
pub(crate) struct AddedBlock {
    appending: Appending,
    receipts: Vec<Receipt>,
    block: ExecutedBlock,
}

impl AddedBlock {
    /// Whether it need not be waited for.
    pub(crate) fn is_written(&mut self) -> bool {
        self.appending.is_written()
    }
}

/// Appends blocks to the ledger, and tells the mempool about them.
#[derive(Clone)]
pub(crate) struct Extender {
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) mempool: Arc<Mempool>,
    pub(crate) recent: Arc<RecentBlocks>,
}

impl Extender {
    /// Whether the state has to be written out behind a replayed block, once that is durable.
    pub(crate) fn must_settle(&self, block: Sequence) -> bool {
        block.0.is_multiple_of(self.ledger.config.checkpoint_interval * LAYERS)
    }

    /// Waits until a block is durable, and tells users of it. Blocks have to be concluded in their order.
    pub(crate) fn conclude(&self, added: AddedBlock) -> Result<ExecutedBlock, RunError> {
        let AddedBlock { appending, receipts, block } = added;
        self.ledger.blocks.finish(appending)?;
        self.mempool.record_block(block.sequence, block.time, &receipts);
        self.ledger.announce(|heights| heights.executed = block.sequence.0);
        Ok(block)
    }

    /// Executes a block whose header is known to be part of the chain.
    pub(crate) fn replay_block(&self, block: StoredBlock) -> Result<AddedBlock, RunError> {
        let proposal = block.proposal();
        let open = |batch: &StoredBatch| {
            Ok::<Opened, wmall_ledger::Malformed>((batch.origin, read_batch(&batch.payload)?))
        };
        let opened = block.batches.iter().map(open).collect::<Result<Vec<_>, _>>();
        let opened = opened.map_err(|e| {
            RunError::Folders(format!("cannot decode a batch of block {}: {e}", block.header.sequence))
        })?;
        let wanted = block.header.hash();
        let mut added = self.add_block(&proposal, opened, block.batches, Some(wanted))?;
        added.block.is_fetched = true;
        Ok(added)
    }

    /// Executes the next block, has it written, and makes it part of the state in memory.
    pub(crate) fn add_block(
        &self,
        proposal: &Proposal,
        opened: Vec<Opened>,
        batches: Vec<StoredBatch>,
        wanted: Option<Digest>,
    ) -> Result<AddedBlock, RunError> {
        let (origins, transactions): (Vec<PublicKey>, Vec<Transaction>) = opened
            .into_iter()
            .flat_map(|(origin, transactions)| transactions.into_iter().map(move |t| (origin, t)))
            .unzip();
        let (block, Executed { header, outcomes, writes, change, wake_at }) = {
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
            let executed = execute(&Modules, below, &block)?;
            (block, executed)
        };
        if wanted.is_some_and(|wanted| wanted != header.hash()) {
            let why = format!(
                "the local result of block {} differs from the one that a quorum certified",
                header.sequence
            );
            return Err(RunError::Folders(why));
        }
        let (mut lanes, mut skipped, mut receipts) = (Vec::new(), Vec::new(), Vec::new());
        for ((origin, transaction), outcome) in origins.into_iter().zip(block.transactions).zip(outcomes) {
            let unsigned = &transaction.unsigned;
            match outcome {
                Outcome::Done(receipt) => {
                    lanes.push(((unsigned.sender, unsigned.lane), unsigned.nonce + 1));
                    receipts.push(receipt);
                }
                Outcome::Skipped(id, why) => {
                    let passed = SkippedTransaction { origin, transaction, id, why };
                    // The one before it may come later, in a batch of another validator: no fault of this one.
                    if !passed.is_early() {
                        self.recent.record_skipped(origin);
                    }
                    skipped.push(passed);
                }
            }
        }
        let stored = StoredBlock { proposed_ms: proposal.time_ms, header, batches, receipts };
        let appending = self.ledger.blocks.begin(&stored)?;
        let StoredBlock { header, receipts, .. } = stored;
        let (sequence, time, batches) = (header.sequence, header.time, proposal.batches.clone());
        let boundary = sequence.0.is_multiple_of(self.ledger.config.checkpoint_interval);
        // Before the state says that their nonces are used.
        self.mempool.begin_block(sequence, &receipts);
        let state = self.ledger.state_mut().add(&header, writes, boundary)?;
        let is_fetched = false;
        let block =
            ExecutedBlock { sequence, state, change, wake_at, time, batches, lanes, is_fetched, skipped };
        Ok(AddedBlock { appending, receipts, block })
    }
}
