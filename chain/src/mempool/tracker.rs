//! Tracks transactions for clients' status queries: those that this validator admitted and that are not in a
//! block yet, those in recent blocks, and those that were recently dropped.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::time::{Duration, Instant};

use wmall_chain_api::Stage;
use wmall_ledger::{Receipt, Skipped, Transaction, TransactionId, Unsigned};
use wmall_rbft::Time;

use super::reservations::{BalanceReservation, OverdrawnError, ReservedBalances};
use crate::index::ReceiptPosition;
use crate::storage::ledger::NonceLane;

/// Maximum number of executed transactions that are remembered. Older ones can be found only through the
/// index or their block.
const MAX_TRACKED_EXECUTED_TRANSACTIONS: usize = 200_000;
/// Maximum number of dropped transactions that are remembered.
const MAX_TRACKED_DROPPED_TRANSACTIONS: usize = 50_000;

/// Why a transaction will not execute unless it is submitted again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DropReason {
    #[error("it expired before it was executed")]
    Expired,
    #[error("another transaction used its nonce")]
    Replaced,
    #[error("it was evicted from the full mempool while waiting for an earlier nonce")]
    Evicted,
    #[error("{0}")]
    Skipped(Skipped),
}

impl From<Skipped> for DropReason {
    fn from(why: Skipped) -> Self {
        match why {
            Skipped::Expired => Self::Expired,
            Skipped::Used => Self::Replaced,
            why => Self::Skipped(why),
        }
    }
}

/// A transaction that this validator admitted and that is not in a block yet.
#[derive(Debug)]
struct PendingTransaction {
    /// [`Stage::Pending`] or [`Stage::Stored`].
    stage: Stage,
    valid_until_ms: u64,
    lane: NonceLane,
    nonce: u64,
    claims: Vec<BalanceReservation>,
    /// Whether this node has installed a snapshot since it admitted the transaction. If so, the
    /// transaction may have executed in a block that this node never saw.
    has_missed_blocks: bool,
    /// The relay time and a copy of the transaction, kept while another validator is expected to
    /// propose it.
    relayed: Option<Box<(Instant, Transaction)>>,
}

/// The status of pending, recently executed and recently dropped transactions.
#[derive(Debug, Default)]
pub(crate) struct TransactionTracker {
    pending: HashMap<TransactionId, PendingTransaction>,
    /// The transactions in `pending`, ordered by expiry time.
    by_expiry: BTreeSet<(u64, TransactionId)>,
    reservations: ReservedBalances,
    /// The pending transactions that have reserved funds, ordered by lane and nonce.
    claimants: BTreeSet<(NonceLane, u64, TransactionId)>,
    /// The reason and the expiry time of each dropped transaction.
    dropped: HashMap<TransactionId, (DropReason, u64)>,
    /// Keys of `dropped`, oldest first.
    drop_order: VecDeque<TransactionId>,
    executed: HashMap<TransactionId, ReceiptPosition>,
    /// Keys of `executed`, oldest first.
    execution_order: VecDeque<TransactionId>,
    /// Transactions of the blocks that are executed but not durable yet, with each block's height.
    writing: VecDeque<(u64, Vec<TransactionId>)>,
}

impl TransactionTracker {
    /// Records that a transaction is in one of this validator's batches on disk.
    pub(crate) fn record_stored_in_batch(&mut self, transaction: &Unsigned, id: TransactionId) {
        if !self.pending.contains_key(&id) && !self.is_executed(&id) {
            self.insert_pending(id, transaction, Vec::new());
        }
        self.pending
            .entry(id)
            .and_modify(|waiting| waiting.stage = Stage::Stored);
    }

    fn insert_pending(
        &mut self,
        id: TransactionId,
        transaction: &Unsigned,
        claims: Vec<BalanceReservation>,
    ) {
        let &Unsigned {
            sender,
            lane,
            nonce,
            valid_until_ms,
            ..
        } = transaction;
        let stage = Stage::Pending;
        let lane = (sender, lane);

        if !claims.is_empty() {
            self.claimants.insert((lane, nonce, id));
        }
        self.pending.insert(
            id,
            PendingTransaction {
                stage,
                valid_until_ms,
                lane,
                nonce,
                claims,
                has_missed_blocks: false,
                relayed: None,
            },
        );
        self.by_expiry.insert((valid_until_ms, id));
    }

    /// Records a new transaction as pending and reserves its claims. Returns false if it is pending already.
    pub(crate) fn track_and_reserve_funds(
        &mut self,
        transaction: &Unsigned,
        id: &TransactionId,
        claims: Vec<BalanceReservation>,
    ) -> Result<bool, OverdrawnError> {
        if self.pending.contains_key(id) {
            return Ok(false);
        }

        self.reservations.reserve(&claims)?;
        self.dropped.remove(id);
        self.insert_pending(*id, transaction, claims);
        Ok(true)
    }

    fn remove(&mut self, id: &TransactionId) -> Option<PendingTransaction> {
        let waiting = self.pending.remove(id)?;
        self.by_expiry.remove(&(waiting.valid_until_ms, *id));
        self.claimants.remove(&(waiting.lane, waiting.nonce, *id));
        self.reservations.release(&waiting.claims);
        Some(waiting)
    }

    /// Keeps a copy of a pending transaction that was relayed to another validator, so that it can
    /// be sent again if that validator loses it.
    pub(crate) fn record_relayed(&mut self, transaction: &Transaction) {
        if let Some(waiting) = self.pending.get_mut(&transaction.unsigned.id()) {
            waiting.relayed = Some(Box::new((Instant::now(), transaction.clone())));
        }
    }

    /// Returns the transactions that are still pending `delay` after they were relayed.
    pub(crate) fn take_overdue_relayed(&mut self, delay: Duration) -> Vec<Transaction> {
        let overdue = self.pending.values_mut().filter_map(|waiting| {
            waiting
                .relayed
                .take_if(|relayed| relayed.0.elapsed() >= delay)
        });
        overdue.map(|relayed| relayed.1).collect()
    }

    /// Forgets a pending transaction without recording a reason.
    pub(crate) fn forget_pending_transaction(&mut self, id: &TransactionId) {
        self.remove(id);
    }

    /// Drops a pending transaction and remembers why.
    pub(crate) fn drop_pending(&mut self, id: &TransactionId, why: DropReason) {
        if let Some(waiting) = self.remove(id).filter(|waiting| !waiting.has_missed_blocks) {
            self.record_dropped(*id, why, waiting.valid_until_ms);
        }
    }

    /// Drops a transaction that left the pool because it expired before `now` or its nonce was used.
    pub(crate) fn drop_expired_or_replaced(&mut self, id: &TransactionId, now: Time) {
        let has_expired = self
            .pending
            .get(id)
            .is_some_and(|waiting| waiting.valid_until_ms < now.0);
        self.drop_pending(
            id,
            if has_expired {
                DropReason::Expired
            } else {
                DropReason::Replaced
            },
        );
    }

    /// Drops a lane's transactions whose nonces other transactions have used, and releases their claims. This
    /// cannot wait for a block to skip them, because their batches may never be proposed.
    pub(crate) fn drop_replaced(&mut self, lane: NonceLane, next_nonce: u64) {
        let lowest = TransactionId([0; 32]);
        let passed = self
            .claimants
            .range((lane, 0, lowest)..(lane, next_nonce, lowest));
        let replaced: Vec<TransactionId> = passed
            .map(|(.., id)| *id)
            .filter(|id| !self.is_executed(id))
            .collect();
        replaced
            .iter()
            .for_each(|id| self.drop_pending(id, DropReason::Replaced));
    }

    /// Remembers why a transaction had no effect.
    pub(crate) fn record_dropped(
        &mut self,
        id: TransactionId,
        why: DropReason,
        valid_until_ms: u64,
    ) {
        if self.dropped.insert(id, (why, valid_until_ms)).is_none() {
            self.drop_order.push_back(id);
        }

        if self.drop_order.len() > MAX_TRACKED_DROPPED_TRANSACTIONS
            && let Some(oldest) = self.drop_order.pop_front()
        {
            self.dropped.remove(&oldest);
        }
    }

    /// Records that a snapshot replaced the state, so that pending transactions may have executed unseen.
    pub(crate) fn record_snapshot_installed(&mut self) {
        self.pending
            .values_mut()
            .for_each(|waiting| waiting.has_missed_blocks = true);
    }

    /// Returns the reason and the expiry time of a dropped transaction.
    pub(crate) fn drop_reason_and_expiry(&self, id: &TransactionId) -> Option<(DropReason, u64)> {
        self.dropped.get(id).copied()
    }

    /// Returns the lane, nonce and expiry time of a pending transaction.
    pub(crate) fn pending_lane_nonce_and_expiry(
        &self,
        id: &TransactionId,
    ) -> Option<(NonceLane, u64, u64)> {
        self.pending
            .get(id)
            .map(|waiting| (waiting.lane, waiting.nonce, waiting.valid_until_ms))
    }

    /// Records the transactions of a block that is executed but not durable yet.
    pub(crate) fn begin_block(&mut self, height: u64, transactions: Vec<TransactionId>) {
        self.writing.push_back((height, transactions));
    }

    /// Whether this transaction was executed in a recent block, durable or not.
    pub(crate) fn is_executed(&self, id: &TransactionId) -> bool {
        self.executed.contains_key(id)
            || self.writing.iter().any(|(_, writing)| writing.contains(id))
    }

    /// Records the receipts of a durable block, and drops the pending transactions that expired before its
    /// time.
    pub(crate) fn record_durable_block(&mut self, height: u64, time: Time, receipts: &[Receipt]) {
        while self
            .writing
            .pop_front_if(|(writing, _)| *writing <= height)
            .is_some()
        {}

        let valid = self.by_expiry.split_off(&(time.0, TransactionId([0; 32])));
        for (_, id) in std::mem::replace(&mut self.by_expiry, valid) {
            self.drop_pending(&id, DropReason::Expired);
        }

        for (index, receipt) in (0..).zip(receipts) {
            self.forget_pending_transaction(&receipt.id);
            self.dropped.remove(&receipt.id);
            let place = ReceiptPosition {
                height,
                index,
                code: receipt.code,
                fee: receipt.fee,
            };
            if self.executed.insert(receipt.id, place).is_none() {
                self.execution_order.push_back(receipt.id);
            }
        }

        while self.execution_order.len() > MAX_TRACKED_EXECUTED_TRANSACTIONS {
            if let Some(oldest) = self.execution_order.pop_front() {
                self.executed.remove(&oldest);
            }
        }
    }

    /// Returns a transaction's position in the chain, if it is in a recent durable block.
    pub(crate) fn receipt_position(&self, id: &TransactionId) -> Option<ReceiptPosition> {
        self.executed.get(id).copied()
    }

    /// Returns the stage of a transaction that this validator admitted and that is not in a block yet.
    pub(crate) fn pending_stage(&self, id: &TransactionId) -> Option<Stage> {
        self.pending.get(id).map(|waiting| waiting.stage)
    }
}
