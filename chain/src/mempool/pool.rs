//! Queues the transactions submitted to this validator until they are taken for a batch.
//!
//! The transactions of a nonce lane leave in nonce order, without gaps. The pool limits the number of
//! transactions, their total size ([`MAX_POOL_BYTES`]) and how far a lane may run ahead of the state ([`MAX_NONCES_AHEAD`]).
//! Clients that share one access token may use half of the capacity. When the pool is full, a transaction
//! that is ready for the next batch evicts one that waits for a missing nonce.
//!
//! Transactions are not gossiped. If this pool is full, the client tries another validator.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use wmall_chain_runtime::Modules;
use wmall_ledger::{
    AccountId, BLOCK_PROOF_WEIGHT, Runtime, Transaction, TransactionId, encoded_len,
};
use wmall_rbft::Time;

use crate::storage::ledger::NonceLane;

/// Who submitted a transaction: the name of an access token, or one shared name for all followers. `None` for
/// local clients, which have no quota.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TransactionSource(pub(crate) Option<Arc<str>>);

/// Maximum number of nonces per lane that the pool accepts, counted from the lane's next nonce in the state.
pub(crate) const MAX_NONCES_AHEAD: u64 = 64;
/// Maximum total size of the waiting transactions, in bytes.
const MAX_POOL_BYTES: usize = 64 << 20;

/// Limit on the proof weight (the cost of verifying proofs) that this validator puts into batches
/// between two blocks. Once it is reached, further transactions with proof weight wait for the next
/// block.
///
/// A block verifies only a limited weight of proofs, so without this limit every block would skip
/// the same excess transactions.
const MAX_BATCHED_PROOF_WEIGHT_PER_BLOCK: u32 = BLOCK_PROOF_WEIGHT / 4;

/// Returns the cost of executing a transaction body, in units of proof weight.
///
/// A block has one budget for verifying proofs and another for the computation ("work") that
/// transactions declare. Declared work is added as the proof weight that would use the same
/// fraction of its budget.
fn execution_cost_as_proof_weight(body: &wmall_ledger::Body) -> u32 {
    let work =
        Modules.declared_work(body) * u64::from(BLOCK_PROOF_WEIGHT) / wmall_ledger::BLOCK_WORK;
    Modules.proof_weight(body) + work as u32
}

/// Why the pool rejected a transaction.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PoolRejection {
    /// The pool has reached its count or size limit.
    #[error("the mempool is full")]
    Full,
    /// The transaction's source already uses half of the pool's capacity.
    #[error("transactions sent with this token already fill half of the mempool")]
    TooMany,
    /// The nonce was already used, or another pending transaction has it.
    #[error("nonce {nonce} is already used; the lane's next nonce is {next}")]
    Used {
        /// Nonce of the rejected transaction.
        nonce: u64,
        /// Next nonce of the lane, counting transactions that are already in batches.
        next: u64,
    },
    /// The nonce is too far ahead of the lane's next nonce.
    #[error("nonce {nonce} is {MAX_NONCES_AHEAD} or more ahead of the lane's next nonce, {next}")]
    TooFarAhead {
        /// Nonce of the rejected transaction.
        nonce: u64,
        /// Next nonce of the lane in the state.
        next: u64,
    },
}

/// A waiting transaction, with its encoded size and its source.
#[derive(Debug)]
struct WaitingTransaction {
    transaction: Transaction,
    bytes: usize,
    source: TransactionSource,
}

/// The waiting transactions and the nonce counters of one lane.
#[derive(Debug, Default)]
struct LaneQueue {
    /// Waiting transactions by nonce.
    transactions: BTreeMap<u64, WaitingTransaction>,
    /// Nonce of the next transaction to take for a batch.
    next: u64,
    /// Next nonce of the lane in the state.
    executed: u64,
    /// Nonces that were taken for a batch and whose outcome is unknown. Blocks may include the batches out of
    /// order.
    in_flight: BTreeSet<u64>,
    /// Latest expiry time of the transactions that were taken for a batch, in Unix milliseconds.
    in_flight_until_ms: u64,
    /// Whether the lane is in the pool's `queue`.
    queued: bool,
}

/// The transactions that wait for a batch, grouped by nonce lane.
#[derive(Debug)]
pub(crate) struct TransactionPool {
    capacity: usize,
    count: usize,
    bytes: usize,
    /// Number and total bytes of the waiting transactions from each source.
    sources: BTreeMap<TransactionSource, (usize, usize)>,
    lanes: BTreeMap<NonceLane, LaneQueue>,
    /// Lanes that have a transaction ready for a batch. Each lane appears at most once.
    queue: VecDeque<NonceLane>,
    /// Lanes with a nonce gap: later transactions wait for one that is neither in the pool nor in flight.
    gapped: BTreeSet<NonceLane>,
    /// Transactions that were removed because they expired or their nonce was used. The next [`Self::remove_expired_transactions`]
    /// returns them.
    discarded: Vec<TransactionId>,
    /// Total proof weight of the transactions taken for batches since the last block.
    proof_weight: u32,
    /// Lanes that wait for the next block, because their next transaction has proof weight and
    /// `MAX_BATCHED_PROOF_WEIGHT_PER_BLOCK` is used up. Their `queued` flag stays set, although they are not in
    /// `queue`.
    deferred: Vec<NonceLane>,
}

impl TransactionPool {
    /// Creates an empty pool for at most `max` transactions.
    pub(crate) fn new(max: usize) -> Self {
        let sources = BTreeMap::new();
        let lanes = BTreeMap::new();
        let queue = VecDeque::new();
        let gapped = BTreeSet::new();
        let deferred = Vec::new();
        Self {
            capacity: max,
            count: 0,
            bytes: 0,
            sources,
            lanes,
            queue,
            gapped,
            discarded: Vec::new(),
            proof_weight: 0,
            deferred,
        }
    }

    /// Returns the number of waiting transactions and the capacity.
    pub(crate) fn count_and_capacity(&self) -> (u64, u64) {
        (self.count as u64, self.capacity as u64)
    }

    /// Returns the number of waiting transactions.
    pub(crate) fn len(&self) -> usize {
        self.count
    }

    /// Inserts an entry into its lane and updates the totals. Replaces any entry with the same
    /// nonce.
    fn insert_entry(&mut self, lane: NonceLane, entry: WaitingTransaction) {
        self.count += 1;
        self.bytes += entry.bytes;
        let (count, bytes) = self.sources.entry(entry.source.clone()).or_default();
        *count += 1;
        *bytes += entry.bytes;

        let nonce = entry.transaction.unsigned.nonce;
        let waiting = self.lanes.entry(lane).or_default();
        waiting.in_flight.remove(&nonce);
        let before = waiting.transactions.insert(nonce, entry);
        before
            .iter()
            .for_each(|before| self.subtract_from_totals(before));
    }

    /// Updates the totals after an entry was removed from its lane.
    fn subtract_from_totals(&mut self, entry: &WaitingTransaction) {
        self.count -= 1;
        self.bytes -= entry.bytes;
        if let Some((count, bytes)) = self.sources.get_mut(&entry.source) {
            *count -= 1;
            *bytes -= entry.bytes;
            if *count == 0 {
                self.sources.remove(&entry.source);
            }
        }
    }

    /// Adds a transaction whose signatures are verified. `next` is the lane's next nonce in the state.
    /// Returns the transactions that were evicted to make space.
    pub(crate) fn add(
        &mut self,
        transaction: Transaction,
        next: u64,
        source: &TransactionSource,
    ) -> Result<Vec<TransactionId>, PoolRejection> {
        let unsigned = &transaction.unsigned;
        let lane = (unsigned.sender, unsigned.lane);
        let nonce = unsigned.nonce;
        let bytes = encoded_len(&transaction);

        let (count, held) = self.sources.get(source).copied().unwrap_or_default();
        if source.0.is_some()
            && (count >= self.capacity.div_ceil(2) || held + bytes > MAX_POOL_BYTES / 2)
        {
            return Err(PoolRejection::TooMany);
        }
        if nonce >= next.saturating_add(MAX_NONCES_AHEAD) {
            return Err(PoolRejection::TooFarAhead { nonce, next });
        }

        let known = self.lanes.get(&lane);
        let first = known.map_or(next, |l| l.next.max(next));
        let is_taken = known.is_some_and(|l| nonce < l.next || l.transactions.contains_key(&nonce));
        if nonce < next || is_taken {
            return Err(PoolRejection::Used { nonce, next: first });
        }

        let is_ready =
            (first..nonce).all(|n| known.is_some_and(|l| l.transactions.contains_key(&n)));
        let mut dropped = Vec::new();
        while self.count >= self.capacity || self.bytes + bytes > MAX_POOL_BYTES {
            // Without eviction, a few clients could fill the pool for a day with transactions that cannot
            // execute.
            if let Some(gone) = is_ready.then(|| self.evict_from_gapped_lane()).flatten() {
                dropped.push(gone);
                continue;
            }

            // There is still no space, so undo the evictions.
            for (lane, entry) in dropped {
                self.insert_entry(lane, entry);
                self.update_lane_readiness(lane);
            }
            return Err(PoolRejection::Full);
        }

        let waiting = self.lanes.entry(lane).or_default();
        waiting.next = waiting.next.max(next);
        waiting.executed = waiting.executed.max(next);
        self.insert_entry(
            lane,
            WaitingTransaction {
                transaction,
                bytes,
                source: source.clone(),
            },
        );
        self.update_lane_readiness(lane);

        Ok(dropped
            .iter()
            .map(|(_, entry)| entry.transaction.unsigned.id())
            .collect())
    }

    /// Adds a system transaction of this validator, even if the pool is full. Does nothing if a transaction
    /// with the same nonce is already pending.
    pub(crate) fn add_system_transaction(&mut self, transaction: Transaction, next: u64) {
        if self.add(transaction.clone(), next, &TransactionSource::default())
            == Err(PoolRejection::Full)
        {
            self.requeue_transaction(transaction);
        }
    }

    /// Returns the first waiting transaction in each lane of an account.
    pub(crate) fn first_transaction_per_lane(
        &self,
        sender: AccountId,
    ) -> impl Iterator<Item = &Transaction> {
        let lanes = self.lanes.range((sender, 0)..=(sender, u8::MAX));
        lanes
            .filter_map(|(_, waiting)| Some(&waiting.transactions.first_key_value()?.1.transaction))
    }

    /// Removes a transaction that can no longer execute. Later ones in its lane wait until the nonce is
    /// filled.
    pub(crate) fn remove(&mut self, lane: &NonceLane, nonce: u64) {
        if let Some(entry) = self
            .lanes
            .get_mut(lane)
            .and_then(|waiting| waiting.transactions.remove(&nonce))
        {
            self.subtract_from_totals(&entry);
            self.update_lane_readiness(*lane);
        }
    }

    /// Evicts the last transaction of a lane that has a nonce gap, if there is such a lane.
    fn evict_from_gapped_lane(&mut self) -> Option<(NonceLane, WaitingTransaction)> {
        let lane = *self.gapped.first()?;
        let (_, entry) = self.lanes.get_mut(&lane)?.transactions.pop_last()?;
        self.subtract_from_totals(&entry);
        self.update_lane_readiness(lane);
        Some((lane, entry))
    }

    /// Adds a lane to `queue` if it has a ready transaction, or to `gapped` if it has a nonce gap. Must be
    /// called after every change to a lane.
    fn update_lane_readiness(&mut self, lane: NonceLane) {
        self.gapped.remove(&lane);
        let Some(waiting) = self.lanes.get_mut(&lane) else {
            return;
        };

        let is_ready = waiting.transactions.contains_key(&waiting.next);
        if is_ready && !waiting.queued {
            waiting.queued = true;
            self.queue.push_back(lane);
        } else if !is_ready
            && !waiting.transactions.is_empty()
            && !waiting.in_flight.contains(&waiting.next)
        {
            self.gapped.insert(lane);
        }
    }

    /// Requeues a transaction that a block skipped for a missing nonce, or whose batch was not accepted.
    /// Ignores the capacity limits.
    pub(crate) fn requeue_transaction(&mut self, transaction: Transaction) {
        let unsigned = &transaction.unsigned;
        let lane = (unsigned.sender, unsigned.lane);
        let nonce = unsigned.nonce;
        if self.has_waiting_transaction(&lane, nonce) {
            // The sender has already submitted a replacement.
            return;
        }

        // If the lane was removed in the meantime, it restarts at this nonce.
        let new = || LaneQueue {
            next: nonce,
            executed: nonce,
            ..LaneQueue::default()
        };
        let waiting = self.lanes.entry(lane).or_insert_with(new);
        waiting.next = waiting.next.min(nonce);
        waiting.executed = waiting.executed.min(nonce);

        let bytes = encoded_len(&transaction);
        self.insert_entry(
            lane,
            WaitingTransaction {
                transaction,
                bytes,
                source: TransactionSource::default(),
            },
        );
        self.update_lane_readiness(lane);
    }

    /// Rewinds a lane to `next`, its next nonce in the state, after a block skipped the transaction with
    /// `nonce`.
    pub(crate) fn rewind_lane(&mut self, lane: &NonceLane, nonce: u64, next: u64) {
        let waiting = self.lanes.entry(*lane).or_default();
        waiting.in_flight.remove(&nonce);
        waiting.next = next;
        waiting.executed = next;
        self.update_lane_readiness(*lane);
    }

    /// Stops counting a relayed transaction as in flight. The validator that receives it does not report its
    /// outcome.
    pub(crate) fn forget_relayed_nonce(&mut self, lane: &NonceLane, nonce: u64) {
        if self
            .lanes
            .get_mut(lane)
            .is_some_and(|waiting| waiting.in_flight.remove(&nonce))
        {
            self.update_lane_readiness(*lane);
        }
    }

    /// Whether a transaction with this lane and nonce is waiting in the pool.
    pub(crate) fn has_waiting_transaction(&self, lane: &NonceLane, nonce: u64) -> bool {
        self.lanes
            .get(lane)
            .is_some_and(|waiting| waiting.transactions.contains_key(&nonce))
    }

    /// Advances a lane to `next`, its next nonce in the state, and drops the transactions with lower nonces.
    pub(crate) fn advance_lane(&mut self, lane: &NonceLane, next: u64) {
        let Some(waiting) = self.lanes.get_mut(lane) else {
            return;
        };

        let later = waiting.transactions.split_off(&next);
        let stale = std::mem::replace(&mut waiting.transactions, later);
        waiting.next = waiting.next.max(next);
        waiting.executed = waiting.executed.max(next);
        waiting.in_flight.retain(|nonce| *nonce >= next);

        if waiting.transactions.is_empty() && !waiting.queued {
            // Let the sender replace transactions that are in flight: another validator may have lost them.
            waiting.next = waiting.executed;
            if waiting.in_flight.is_empty() {
                self.lanes.remove(lane);
            }
        }

        self.update_lane_readiness(*lane);
        stale
            .values()
            .for_each(|entry| self.subtract_from_totals(entry));
        self.discarded
            .extend(stale.values().map(|entry| entry.transaction.unsigned.id()));
    }

    /// Returns all lanes that the pool tracks.
    pub(crate) fn lanes(&self) -> Vec<NonceLane> {
        self.lanes.keys().copied().collect()
    }

    /// Removes and returns ready transactions, lane by lane, until the batch reaches `max_bytes`.
    pub(crate) fn take_for_batch(&mut self, max_bytes: usize, now: Time) -> Vec<Transaction> {
        // The payload has an 8-byte count, and an 8-byte length before each transaction.
        let mut taken = Vec::new();
        let mut bytes = 8;
        let mut is_full = false;
        // Lanes that reach the proof weight limit after adding a transaction to this batch. They go
        // to the end of `deferred`, so that the lanes that added nothing get the next turn.
        let mut served = Vec::new();

        while !is_full && let Some(lane) = self.queue.pop_front() {
            let Some(waiting) = self.lanes.get_mut(&lane) else {
                continue;
            };
            waiting.queued = false;

            let mut removed = Vec::new();
            while let Some(entry) = waiting.transactions.remove(&waiting.next) {
                // Always take the first transaction, even if it exceeds the limit by itself.
                if bytes + entry.bytes + 8 > max_bytes && !(taken.is_empty() && removed.is_empty())
                {
                    waiting.transactions.insert(waiting.next, entry);
                    waiting.queued = true;
                    self.queue.push_front(lane);
                    is_full = true;
                    break;
                }

                let weight = execution_cost_as_proof_weight(&entry.transaction.unsigned.body);
                if weight > 0 && self.proof_weight >= MAX_BATCHED_PROOF_WEIGHT_PER_BLOCK {
                    waiting.transactions.insert(waiting.next, entry);
                    waiting.queued = true;
                    if removed.is_empty() {
                        &mut self.deferred
                    } else {
                        &mut served
                    }
                    .push(lane);
                    break;
                }

                let end = entry.transaction.unsigned.valid_until_ms;
                let is_expired = end < now.0;
                if !is_expired {
                    waiting.in_flight.insert(waiting.next);
                    waiting.next += 1;
                    waiting.in_flight_until_ms = waiting.in_flight_until_ms.max(end);
                    bytes += entry.bytes + 8;
                    self.proof_weight += weight;
                }
                removed.push((entry, is_expired));
                // An expired transaction blocks its lane until the sender submits a new one with that nonce.
                if is_expired {
                    break;
                }
            }

            for (entry, is_expired) in removed {
                self.subtract_from_totals(&entry);
                match is_expired {
                    true => self.discarded.push(entry.transaction.unsigned.id()),
                    false => taken.push(entry.transaction),
                }
            }
            if !is_full {
                self.update_lane_readiness(lane);
            }
        }

        self.deferred.append(&mut served);
        taken
    }

    /// Resets the proof weight and requeues the deferred lanes.
    pub(crate) fn resume_deferred_lanes(&mut self) {
        self.proof_weight = 0;
        self.queue.extend(self.deferred.drain(..));
    }

    /// Removes expired transactions, and rewinds a lane to the state's nonce if all its in-flight
    /// transactions have expired. Returns every transaction that expired or lost its nonce since
    /// the last call.
    pub(crate) fn remove_expired_transactions(&mut self, now: Time) -> Vec<TransactionId> {
        // If the last batch was lost, there may be no next block to resume the deferred lanes.
        self.resume_deferred_lanes();

        let mut expired = Vec::new();
        self.lanes.retain(|_, waiting| {
            let is_expired = |_: &u64, entry: &mut WaitingTransaction| {
                entry.transaction.unsigned.valid_until_ms < now.0
            };
            expired.extend(
                waiting
                    .transactions
                    .extract_if(.., is_expired)
                    .map(|(_, entry)| entry),
            );
            if waiting.in_flight_until_ms < now.0 {
                waiting.next = waiting.executed;
                waiting.in_flight.clear();
            }
            waiting.queued
                || !waiting.transactions.is_empty()
                || waiting.in_flight_until_ms >= now.0
        });
        expired
            .iter()
            .for_each(|entry| self.subtract_from_totals(entry));

        self.gapped.retain(|lane| self.lanes.contains_key(lane));
        let lanes: Vec<NonceLane> = self.lanes.keys().copied().collect();
        lanes
            .into_iter()
            .for_each(|lane| self.update_lane_readiness(lane));

        let mut gone = std::mem::take(&mut self.discarded);
        gone.extend(expired.iter().map(|entry| entry.transaction.unsigned.id()));
        gone
    }

    /// Whether any transaction is ready for a batch.
    pub(crate) fn has_ready_transactions(&self) -> bool {
        !self.queue.is_empty()
    }
}

#[cfg(test)]
mod tests;
