//! The way of users' transactions: from the pool into batches, and back where a block has passed them over.

use std::time::{Duration, Instant};

use wmall_ledger::{Reader, Transaction, join_batch};
use wmall_rbft::{Batch, Digest, Input, Sequence};

use super::Engine;
use crate::event::Own;
use crate::extend::{ExecutedBlock, PassedOver};
use crate::peers::MAX_SUBMITTED;
use crate::pending::{Lane, Pending};
use crate::relay;
use crate::submission::has_room;

/// Between looks at a disk that is nearly full.
const FULL_FOR: Duration = Duration::from_secs(1);

impl Engine {
    /// Makes a batch of what waits in the pool, or has a validator with a seat do so.
    pub(super) fn submit(&mut self) {
        let has_seat = self.replica.set().seat_of(&self.parts.key.public()).is_some();
        let (shared, key) = (&self.parts.shared, &self.parts.key);
        if !has_room(&shared.folder) {
            // Votes and the blocks of others need what is left.
            self.gather_from = Instant::now() + FULL_FOR;
            return;
        }
        let most = Reader(&*shared.state()).parameters().map_or(0, |p| p.max_batch_bytes as usize);
        let stable = Sequence(shared.heights.borrow().stable);
        // The others refuse longer ones.
        let most = most.min(self.bounds.made_bytes(stable));
        let (transactions, more) = {
            // No lock is held while another is waited for.
            let now = shared.state().head().time;
            let mut pool = shared.pool();
            let most = if has_seat { most } else { most.min(MAX_SUBMITTED) };
            (pool.take(most, now), pool.has_ready())
        };
        if more {
            shared.ready.notify_one();
        }
        if transactions.is_empty() {
            return;
        }
        if !has_seat {
            return self.relay(transactions);
        }
        let batch = Batch::sign(&shared.chain, key.public(), join_batch(&transactions), &key.signer());
        let digest = batch.digest();
        self.under_way.insert(digest, Instant::now());
        self.submitted.insert(digest, transactions);
        self.step(Input::Submit(batch));
    }

    /// Lets go of transactions that a block has used up, and has those wait again that it has passed over.
    /// Returns the batches of which nothing is left.
    pub(super) fn release(&mut self, block: ExecutedBlock) -> Vec<Digest> {
        let ExecutedBlock { time, batches, lanes, passed_over, .. } = block;
        self.under_way.retain(|batch, _| !batches.contains(batch));
        let origins = passed_over.iter().filter(|passed| !passed.is_early()).map(|passed| &passed.origin);
        origins
            .filter_map(|key| self.replica.set().seat_of(key))
            .for_each(|seat| self.parts.metrics.skip(seat));
        // Only this validator knows that its own users' transactions are to be sent again.
        let own = self.parts.key.public();
        self.record_dropped(&passed_over);
        let again: Vec<PassedOver> = passed_over.into_iter().filter(|passed| passed.origin == own).collect();
        // A state that can't be read stops the executor. No lock is held while another is waited for.
        let free = |passed: &PassedOver| {
            let unsigned = &passed.transaction.unsigned;
            let lane = (unsigned.sender, unsigned.lane);
            let next = self.parts.shared.next_nonce(&lane).ok();
            next.filter(|next| *next <= unsigned.nonce).map(|next| (lane, unsigned.nonce, next))
        };
        let free: Vec<(Lane, u64, u64)> = again.iter().filter_map(free).collect();
        let mut done = self.pending.expire(time);
        let mut pool = self.parts.shared.pool();
        for (lane, next) in &lanes {
            done.extend(self.pending.advance(lane, *next));
            pool.advance(lane, *next);
        }
        free.iter().for_each(|(lane, nonce, next)| pool.fall_back(lane, *nonce, *next));
        for PassedOver { transaction, .. } in again.into_iter().filter(|passed| passed.is_early()) {
            if transaction.unsigned.valid_until_ms > time.0 {
                pool.put_back(transaction);
            }
        }
        if pool.has_ready() {
            self.parts.shared.ready.notify_one();
        }
        drop(pool);
        let mut tracker = self.parts.shared.tracker();
        lanes.iter().for_each(|(lane, next)| tracker.drop_replaced(*lane, *next));
        drop(tracker);
        self.parts.shared.check_again(lanes.iter().map(|((sender, _), _)| *sender), time);
        done
    }

    /// Tells the tracker which transactions a block has skipped for good.
    fn record_dropped(&self, passed_over: &[PassedOver]) {
        let (own, shared) = (self.parts.key.public(), &self.parts.shared);
        for passed in passed_over.iter().filter(|passed| !passed.is_early()) {
            if passed.origin == own {
                shared.tracker().drop_pending(&passed.id, passed.why.into());
            }
            let unsigned = &passed.transaction.unsigned;
            // If the nonce is used, this may be a copy of a transaction that executed long ago.
            if shared.next_nonce(&(unsigned.sender, unsigned.lane)).is_ok_and(|next| next <= unsigned.nonce) {
                shared.tracker().record_dropped(passed.id, passed.why.into(), unsigned.valid_until_ms);
            }
        }
    }

    /// Keeps batches on disk alone of which nothing is left. Those of this validator are under way no more,
    /// though no block may ever name them: others can have brought their transactions in.
    pub(super) fn let_go(&mut self, done: &[Digest]) {
        self.under_way.retain(|batch, _| !done.contains(batch));
        self.parts.shared.batches.unload(done);
    }

    /// Forgets batches and nonces of before: a state has come as a whole, without the blocks that led there.
    pub(super) fn forget_nonces(&mut self) {
        self.pending = Pending::default();
        self.under_way.clear();
        let shared = &self.parts.shared;
        // A state that can't be read stops the executor. No lock is held while another is waited for.
        let lanes = shared.pool().lanes();
        let next = |lane: Lane| Some((lane, shared.next_nonce(&lane).ok()?));
        let used: Vec<(Lane, u64)> = lanes.into_iter().filter_map(next).collect();
        let mut pool = shared.pool();
        used.iter().for_each(|(lane, next)| pool.advance(lane, *next));
    }

    /// Without a seat no batch of this validator is proposed any more: its users' transactions go another
    /// way.
    pub(super) fn take_back_batches(&mut self) {
        let own = self.parts.key.public();
        if self.replica.set().seat_of(&own).is_some() {
            return;
        }
        let now = self.parts.shared.state().head().time;
        let batches = &self.parts.shared.batches;
        let open = batches.open_ones().into_iter().filter_map(|digest| batches.get(&digest));
        let stored = open.filter(|held| held.batch.origin == own).flat_map(|held| held.transactions.clone());
        // Some of its batches are on their way to the disk.
        let submitted = std::mem::take(&mut self.submitted).into_values().flatten();
        for transaction in stored.chain(submitted) {
            let unsigned = &transaction.unsigned;
            let lane = (unsigned.sender, unsigned.lane);
            // A state that can't be read stops the executor.
            let is_used = self.parts.shared.next_nonce(&lane).is_ok_and(|next| unsigned.nonce < next);
            if !is_used && unsigned.valid_until_ms >= now.0 {
                self.parts.shared.pool().put_back(transaction);
            }
        }
        self.under_way.clear();
        self.parts.shared.ready.notify_one();
    }

    /// Has a validator with a seat take transactions. Until it has, no more are gathered.
    pub(super) fn relay(&mut self, transactions: Vec<Transaction>) {
        for Transaction { unsigned, .. } in &transactions {
            self.parts.shared.pool().hand_over(&(unsigned.sender, unsigned.lane), unsigned.nonce);
        }
        self.gather_from = Instant::now() + 2 * relay::LIMIT;
        let (peers, own) = (self.parts.peers.clone(), self.parts.own.clone());
        self.tasks.spawn(async move {
            let _ = own.send(Own::Relayed(relay::relay(peers, transactions).await));
        });
    }
}
