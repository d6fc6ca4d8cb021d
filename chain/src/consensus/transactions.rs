//! Moves client transactions from the mempool into batches, and back when a block skips them.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use wmall_ledger::{Reader, Transaction, join_batch};
use wmall_rbft::{Batch, Digest, Input, Sequence};
use wmall_tasks::SpawnBoxed;

use super::event::LocalEvent;
use super::pending::PendingTransactions;
use super::{BUSY_BACKOFF, Engine, relay};
use crate::execution::ExecutedBlock;
use crate::network::MAX_SUBMIT_REQUEST_BYTES;

/// Interval between checks of free space while the disk is nearly full.
const DISK_FULL_BACKOFF: Duration = Duration::from_secs(1);
/// After submitting a small batch, the engine waits this long for each of its earlier batches still
/// in flight, so that the next batch grows. Every batch costs each validator a disk sync and
/// several signatures, so a busy chain needs larger batches.
const DELAY_PER_BATCH_IN_FLIGHT: Duration = Duration::from_millis(20);

impl Engine {
    /// Builds a batch from the mempool and submits it to consensus. A follower relays the transactions
    /// instead, and so does a validator whose key is unavailable.
    pub(super) fn submit_batch(&mut self) {
        let seat = self.replica.set().seat_of(&self.parts.key.public());
        let builds_batches = seat.is_some() && self.parts.key.key.problem().is_none();
        let ledger = &self.parts.ledger;
        let mempool = &self.parts.mempool;
        let key = &self.parts.key;

        if !mempool.has_disk_space() {
            // Keep the remaining space for votes and for blocks with other validators' batches.
            self.next_batch_at = Instant::now() + DISK_FULL_BACKOFF;
            return;
        }

        let max = Reader(&*ledger.state())
            .parameters()
            .map_or(0, |p| p.max_batch_bytes as usize);
        let stable = Sequence(ledger.heights().stable);
        // Peers reject larger batches.
        let max = max.min(self.bounds.max_own_batch_bytes(stable));
        let transactions = mempool.take_batch(if builds_batches {
            max
        } else {
            max.min(MAX_SUBMIT_REQUEST_BYTES)
        });

        if transactions.is_empty() {
            return;
        }
        if !builds_batches {
            return self.spawn_transaction_relay(transactions);
        }

        let batch = Batch {
            origin: key.public(),
            payload: join_batch(&transactions),
            signature: [0; 64],
        };
        if batch.payload.len() < max / 4 {
            self.next_batch_at =
                Instant::now() + DELAY_PER_BATCH_IN_FLIGHT * self.in_flight.len() as u32;
        }

        let digest = batch.digest();
        self.in_flight.insert(digest, Instant::now());
        self.submitted.insert(digest, transactions);
        self.unsigned.push_back((digest, batch));
        self.submit_signed_batches();
    }

    /// Has the waiting batches signed concurrently, and submits them in order, because a later batch may have an
    /// account's next nonces. If the key fails, their transactions return to the mempool.
    pub(super) fn submit_signed_batches(&mut self) {
        let mut waiting = VecDeque::new();
        for (digest, batch) in std::mem::take(&mut self.unsigned) {
            // A restore or the loss of the seat has requeued the transactions.
            if !self.submitted.contains_key(&digest) {
                continue;
            }

            let bytes = Batch::signing_bytes(&self.parts.ledger.chain, &digest);
            let has_key_failed = self.parts.key.key.problem().is_some();
            match self.parts.key.try_sign_batch(&bytes) {
                Some(signature) if waiting.is_empty() => {
                    self.step(Input::Submit(Batch { signature, ..batch }))
                }
                None if has_key_failed => self.withdraw_batch(digest),
                _ => waiting.push_back((digest, batch)),
            }
        }
        self.unsigned = waiting;
    }

    /// Returns the transactions of a batch that consensus has not accepted to the mempool.
    pub(super) fn withdraw_batch(&mut self, digest: Digest) {
        self.next_batch_at = Instant::now() + BUSY_BACKOFF;
        self.in_flight.remove(&digest);

        let transactions = self.submitted.remove(&digest).into_iter().flatten();
        self.parts.mempool.requeue_transactions(transactions);
        self.parts.mempool.wake_batch_builder();
    }

    /// Removes the transactions whose nonces a block has used, and requeues those it skipped for a missing
    /// nonce. Returns the batches that have no executable transactions left.
    pub(super) fn release_transactions(&mut self, block: ExecutedBlock) -> Vec<Digest> {
        let ExecutedBlock {
            time,
            batches,
            lanes,
            skipped,
            ..
        } = block;
        self.in_flight.retain(|batch, _| !batches.contains(batch));

        let origins = skipped
            .iter()
            .filter(|transaction| !transaction.can_execute_later())
            .map(|transaction| &transaction.origin);
        origins
            .filter_map(|key| self.replica.set().seat_of(key))
            .for_each(|seat| self.parts.metrics.count_skipped_transaction(seat));

        let mut done = self.pending.expire(time);
        for (lane, next) in &lanes {
            done.extend(self.pending.advance_lane(lane, *next));
        }

        self.parts
            .mempool
            .apply_block(&self.parts.key.public(), time, &lanes, skipped);
        done
    }

    /// Evicts from memory the `done` batches, none of whose transactions can still execute. They
    /// stay on disk.
    ///
    /// This validator's own batches among them stop counting as in flight. No block may ever
    /// include them, because their transactions may have executed in other batches.
    pub(super) fn unload_done_batches(&mut self, done: &[Digest]) {
        self.in_flight.retain(|batch, _| !done.contains(batch));
        self.parts.batches.mark_closed_and_evict(done);
    }

    /// Resets the tracked batches and nonces after a snapshot has replaced the state, skipping the blocks in
    /// between.
    pub(super) fn forget_nonces(&mut self) {
        self.pending = PendingTransactions::default();
        self.in_flight.clear();
        self.parts.mempool.reload_nonces();
    }

    /// Returns the transactions of this node's batches to the mempool if it is no longer in the validator
    /// set. Its batches will not be proposed any more, so the transactions have to be relayed.
    pub(super) fn requeue_own_batches(&mut self) {
        let own = self.parts.key.public();
        if self.replica.set().seat_of(&own).is_some() {
            return;
        }

        let now = self.parts.ledger.state().head().time;
        let batches = &self.parts.batches;
        let open = batches
            .digests_of_open_batches()
            .into_iter()
            .filter_map(|digest| batches.get(&digest));
        let stored = open
            .filter(|held| held.batch.origin == own)
            .flat_map(|held| held.transactions.clone())
            .map(|(transaction, _)| transaction);
        // Include the batches that are still being written.
        let submitted = std::mem::take(&mut self.submitted).into_values().flatten();

        for transaction in stored.chain(submitted) {
            let unsigned = &transaction.unsigned;
            let lane = (unsigned.sender, unsigned.lane);
            // Read errors are ignored here: an unreadable state stops the executor.
            let is_used = self
                .parts
                .ledger
                .next_nonce(&lane)
                .is_ok_and(|next| unsigned.nonce < next);
            if !is_used && unsigned.valid_until_ms >= now.0 {
                self.parts.mempool.requeue_transactions([transaction]);
            }
        }

        self.in_flight.clear();
        self.parts.mempool.wake_batch_builder();
    }

    /// Relays transactions to a validator in the background. No further batch is built until that finishes.
    pub(super) fn spawn_transaction_relay(&mut self, transactions: Vec<Transaction>) {
        self.parts.mempool.record_relayed(&transactions);
        self.next_batch_at = Instant::now() + 2 * relay::RELAY_TIMEOUT;
        let peers = self.parts.peers.clone();
        let turn = self.relay_turn;
        let own = self.parts.local_events.clone();
        self.tasks.spawn_boxed(async move {
            let _ = own.send(LocalEvent::Relayed(
                relay::relay_transactions(peers, turn, transactions).await,
            ));
        });
    }
}
