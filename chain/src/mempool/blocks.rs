//! Keeps the mempool in step with executed blocks.

use std::collections::BTreeSet;
use std::time::Duration;

use wmall_chain_runtime::Modules;
use wmall_ledger::{AccountId, Receipt, Skipped, Transaction, TransactionId, Unsigned, would_skip};
use wmall_rbft::{PublicKey, Sequence, Time};

use super::Mempool;
use crate::storage::ledger::NonceLane;
use crate::storage::view::NextRules;

/// Time after which a relayed transaction is relayed again, if it is still pending.
const RELAY_RETRY_DELAY: Duration = Duration::from_secs(5);

/// A transaction that a block skipped. It had no effect and did not use its nonce.
#[derive(Debug)]
pub(crate) struct SkippedTransaction {
    /// Key of the validator whose batch contained the transaction.
    pub(crate) origin: PublicKey,
    pub(crate) transaction: Transaction,
    pub(crate) id: TransactionId,
    pub(crate) why: Skipped,
}

impl SkippedTransaction {
    /// Whether the transaction was skipped for a missing earlier nonce or a full block, so that it can execute later.
    pub(crate) fn can_execute_later(&self) -> bool {
        matches!(self.why, Skipped::Gap { .. } | Skipped::BlockFull)
    }
}

impl Mempool {
    /// Records the transactions of a block. Call it before the state shows their nonces as used.
    pub(crate) fn begin_block(&self, height: Sequence, receipts: &[Receipt]) {
        self.lock_tracker().begin_block(
            height.0,
            receipts.iter().map(|receipt| receipt.id).collect(),
        );
    }

    /// Records the receipts of a block that is durable.
    pub(crate) fn record_block(&self, height: Sequence, time: Time, receipts: &[Receipt]) {
        self.lock_tracker()
            .record_durable_block(height.0, time, receipts);
    }

    /// Records that a snapshot has replaced the state, so that the receipts of some blocks are unknown.
    pub(crate) fn record_snapshot_installed(&self) {
        self.lock_tracker().record_snapshot_installed();
    }

    /// Removes the transactions whose nonces a block has used, and requeues this validator's
    /// skipped transactions that can still execute. `own` is this validator's key, and `lanes` has
    /// the next nonce of each lane that advanced.
    pub(crate) fn apply_block(
        &self,
        own: &PublicKey,
        time: Time,
        lanes: &[(NonceLane, u64)],
        skipped: Vec<SkippedTransaction>,
    ) {
        self.record_dropped(own, &skipped);

        // Only the validator that admitted a transaction retries it.
        let own_skipped: Vec<SkippedTransaction> = skipped
            .into_iter()
            .filter(|entry| entry.origin == *own)
            .collect();
        // Read errors are ignored here: an unreadable state stops the executor.
        let free = |entry: &SkippedTransaction| {
            let unsigned = &entry.transaction.unsigned;
            let lane = (unsigned.sender, unsigned.lane);
            let next = self.ledger.next_nonce(&lane).ok();
            next.filter(|next| *next <= unsigned.nonce)
                .map(|next| (lane, unsigned.nonce, next))
        };
        let free: Vec<(NonceLane, u64, u64)> = own_skipped.iter().filter_map(free).collect();

        let mut pool = self.lock_pool();
        pool.resume_deferred_lanes();
        lanes
            .iter()
            .for_each(|(lane, next)| pool.advance_lane(lane, *next));
        free.iter()
            .for_each(|(lane, nonce, next)| pool.rewind_lane(lane, *nonce, *next));
        for SkippedTransaction { transaction, .. } in own_skipped
            .into_iter()
            .filter(|entry| entry.can_execute_later())
        {
            if transaction.unsigned.valid_until_ms > time.0 {
                pool.requeue_transaction(transaction);
            }
        }
        if pool.has_ready_transactions() {
            self.wake_batch_builder();
        }
        drop(pool);

        let mut tracker = self.lock_tracker();
        lanes
            .iter()
            .for_each(|(lane, next)| tracker.drop_replaced(*lane, *next));
        drop(tracker);

        self.recheck_accounts(lanes.iter().map(|((sender, _), _)| *sender), time);
    }

    /// Tells the tracker which transactions a block has skipped permanently.
    fn record_dropped(&self, own: &PublicKey, skipped: &[SkippedTransaction]) {
        for passed in skipped.iter().filter(|passed| !passed.can_execute_later()) {
            if passed.origin == *own {
                self.lock_tracker()
                    .drop_pending(&passed.id, passed.why.into());
            }

            let unsigned = &passed.transaction.unsigned;
            // Record the transaction as dropped only if its nonce is unused. Otherwise it may be a
            // duplicate of a transaction that executed long ago.
            if self
                .ledger
                .next_nonce(&(unsigned.sender, unsigned.lane))
                .is_ok_and(|next| next <= unsigned.nonce)
            {
                self.lock_tracker().record_dropped(
                    passed.id,
                    passed.why.into(),
                    unsigned.valid_until_ms,
                );
            }
        }
    }

    /// Rechecks the first waiting transaction in each lane of these accounts, because a block may have spent
    /// their funds or changed their keys. Drops those that a block would now skip.
    fn recheck_accounts(&self, senders: impl Iterator<Item = AccountId>, now: Time) {
        // Release each lock before taking the next.
        let pool = self.lock_pool();
        let waiting: BTreeSet<AccountId> = senders
            .filter(|sender| pool.first_transaction_per_lane(*sender).next().is_some())
            .collect();
        let heads: Vec<Transaction> = waiting
            .into_iter()
            .flat_map(|sender| pool.first_transaction_per_lane(sender))
            .cloned()
            .collect();
        drop(pool);

        let state = self.ledger.state();
        let skipped = |waiting: Transaction| {
            let why = state
                .with_next_rules(|state| would_skip(&Modules, state, &waiting, now))
                .ok()??;
            Some((waiting.unsigned, why))
        };
        let unexecutable: Vec<(Unsigned, Skipped)> =
            heads.into_iter().filter_map(skipped).collect();
        drop(state);

        for (unsigned, why) in unexecutable {
            self.lock_pool()
                .remove(&(unsigned.sender, unsigned.lane), unsigned.nonce);
            self.lock_tracker().drop_pending(&unsigned.id(), why.into());
        }
    }

    /// Requeues the relayed transactions that no block has included in time, and drops those that cannot execute
    /// any more.
    /// Returns whether there were any.
    pub(crate) fn requeue_overdue_relayed_transactions(&self) -> bool {
        let overdue = self.lock_tracker().take_overdue_relayed(RELAY_RETRY_DELAY);
        if overdue.is_empty() {
            return false;
        }

        let senders = Vec::from_iter(
            overdue
                .iter()
                .map(|transaction| transaction.unsigned.sender),
        );
        self.requeue_transactions(overdue);
        self.reload_nonces();

        let now = self.ledger.state().head().time;
        self.recheck_accounts(senders.into_iter(), now);
        self.wake_batch_builder();
        true
    }

    /// Reads the nonce of every lane again, after a snapshot has replaced the state.
    pub(crate) fn reload_nonces(&self) {
        let lanes = self.lock_pool().lanes();
        // Read errors are ignored here: an unreadable state stops the executor.
        let next = |lane: NonceLane| Some((lane, self.ledger.next_nonce(&lane).ok()?));
        let used: Vec<(NonceLane, u64)> = lanes.into_iter().filter_map(next).collect();
        let mut pool = self.lock_pool();
        used.iter()
            .for_each(|(lane, next)| pool.advance_lane(lane, *next));
    }
}
