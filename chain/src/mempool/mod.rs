//! The mempool: admits transactions, keeps them until they are in a batch, and tracks their outcome.
//!
//! `admission.rs` decides which transactions enter, `pool.rs` orders the waiting ones, and `tracker.rs`
//! serves clients' status queries. The pool's lock, the tracker's lock and the state's lock are never held
//! together.

mod admission;
mod blocks;
mod lookup;
mod pool;
mod reservations;
mod tracker;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;
use tokio::sync::futures::Notified;
use wmall_ledger::Transaction;
use wmall_rbft::Time;

use crate::clock::Clock;
use crate::index::TransactionIndex;
use crate::signatures::TransactionWithId;
use crate::status::ConsensusStatus;
use crate::storage::batch_log::BatchLog;
use crate::storage::ledger::Ledger;
use pool::TransactionPool;
use tracker::TransactionTracker;

pub(crate) use self::admission::RESERVED_DISK_BYTES;
pub(crate) use self::blocks::SkippedTransaction;
pub(crate) use self::pool::TransactionSource;

pub(crate) struct Mempool {
    pool: Mutex<TransactionPool>,
    tracker: Mutex<TransactionTracker>,
    /// Notified when the pool has transactions for a batch.
    ready: Notify,
    /// Notified when admitted transactions have become durable in a batch.
    stored: Notify,
    index: Option<Arc<TransactionIndex>>,
    batches: Arc<BatchLog>,
    ledger: Arc<Ledger>,
    consensus: Arc<ConsensusStatus>,
    clock: Arc<Clock>,
}

impl Mempool {
    /// Creates an empty mempool for at most `capacity` transactions.
    pub(crate) fn new(
        capacity: usize,
        ledger: Arc<Ledger>,
        batches: Arc<BatchLog>,
        index: Option<Arc<TransactionIndex>>,
        consensus: Arc<ConsensusStatus>,
        clock: Arc<Clock>,
    ) -> Self {
        let (tracker, ready, stored) = Default::default();
        let pool = Mutex::new(TransactionPool::new(capacity));
        Self {
            pool,
            tracker,
            ready,
            stored,
            index,
            batches,
            ledger,
            consensus,
            clock,
        }
    }

    fn lock_pool(&self) -> MutexGuard<'_, TransactionPool> {
        self.pool.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_tracker(&self) -> MutexGuard<'_, TransactionTracker> {
        self.tracker.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the number of waiting transactions.
    pub(crate) fn len(&self) -> usize {
        self.lock_pool().len()
    }

    /// Returns the number of waiting transactions and the capacity.
    pub(crate) fn count_and_capacity(&self) -> (u64, u64) {
        self.lock_pool().count_and_capacity()
    }

    /// Whether any waiting transaction is ready for a batch. Those after a missing nonce are not ready.
    pub(crate) fn has_ready_transactions(&self) -> bool {
        self.lock_pool().has_ready_transactions()
    }

    /// Waits until transactions may have become ready for a batch.
    pub(crate) async fn wait_for_ready_transactions(&self) {
        self.ready.notified().await;
    }

    /// Wakes the task that waits in [`Self::wait_for_ready_transactions`].
    pub(crate) fn wake_batch_builder(&self) {
        self.ready.notify_one();
    }

    /// Completes when the next batch of this validator is durable.
    pub(crate) fn wait_for_stored_batch(&self) -> Notified<'_> {
        self.stored.notified()
    }

    /// Removes and returns ready transactions for a batch of at most `max_bytes`.
    pub(crate) fn take_batch(&self, max_bytes: usize) -> Vec<Transaction> {
        let now = self.ledger.state().head().time;
        let mut pool = self.lock_pool();
        let transactions = pool.take_for_batch(max_bytes, now);
        if pool.has_ready_transactions() {
            self.wake_batch_builder();
        }
        transactions
    }

    /// Requeues transactions that were taken for a batch but did not get into a block.
    pub(crate) fn requeue_transactions(&self, transactions: impl IntoIterator<Item = Transaction>) {
        let mut pool = self.lock_pool();
        transactions
            .into_iter()
            .for_each(|transaction| pool.requeue_transaction(transaction));
    }

    /// Records that transactions were relayed to another validator.
    pub(crate) fn record_relayed(&self, transactions: &[Transaction]) {
        let mut pool = self.lock_pool();
        for Transaction { unsigned, .. } in transactions {
            pool.forget_relayed_nonce(&(unsigned.sender, unsigned.lane), unsigned.nonce);
        }
        drop(pool);

        let mut tracker = self.lock_tracker();
        transactions
            .iter()
            .for_each(|transaction| tracker.record_relayed(transaction));
    }

    /// Adds a system transaction of this validator, without the checks of admission.
    pub(crate) fn add_system_transaction(&self, transaction: Transaction, next_nonce: u64) {
        self.lock_pool()
            .add_system_transaction(transaction, next_nonce);
        self.wake_batch_builder();
    }

    /// Records that a batch with these admitted transactions is durable.
    pub(crate) fn record_batch_stored(&self, transactions: &[TransactionWithId]) {
        let mut tracker = self.lock_tracker();
        transactions.iter().for_each(|(transaction, id)| {
            tracker.record_stored_in_batch(&transaction.unsigned, *id)
        });
        drop(tracker);
        self.stored.notify_waiters();
    }

    /// Drops the transactions that expired before `cutoff`.
    pub(crate) fn drop_expired_transactions(&self, cutoff: Time, now: Time) {
        let expired = self.lock_pool().remove_expired_transactions(cutoff);
        if self.lock_pool().has_ready_transactions() {
            self.wake_batch_builder();
        }
        expired
            .iter()
            .for_each(|id| self.lock_tracker().drop_expired_or_replaced(id, now));
    }
}
