//! The way of users' transactions: from the pool into batches, and back where a block has passed them over.

use std::time::{Duration, Instant};

use wmall_ledger::{Reader, Transaction, join_batch};
use wmall_rbft::{Batch, Digest, Input, Sequence};

use super::event::LocalEvent;
use super::pending::Pending;
use super::{Engine, relay};
use crate::execution::ExecutedBlock;
use crate::network::MAX_SUBMITTED;

/// Between looks at a disk that is nearly full.
const FULL_FOR: Duration = Duration::from_secs(1);

impl Engine {
    /// Makes a batch of what waits in the pool, or has a validator with a seat do so.
    pub(super) fn submit(&mut self) {
        let has_seat = self.replica.set().seat_of(&self.parts.key.public()).is_some();
        let (ledger, mempool, key) = (&self.parts.ledger, &self.parts.mempool, &self.parts.key);
        if !mempool.has_disk_space() {
            // Votes and the blocks of others need what is left.
            self.gather_from = Instant::now() + FULL_FOR;
            return;
        }
        let max = Reader(&*ledger.state()).parameters().map_or(0, |p| p.max_batch_bytes as usize);
        let stable = Sequence(ledger.heights().stable);
        // The others refuse longer ones.
        let max = max.min(self.bounds.made_bytes(stable));
        let transactions = mempool.take_batch(if has_seat { max } else { max.min(MAX_SUBMITTED) });
        if transactions.is_empty() {
            return;
        }
        if !has_seat {
            return self.relay(transactions);
        }
        let batch = Batch::sign(&ledger.chain, key.public(), join_batch(&transactions), &key.signer());
        let digest = batch.digest();
        self.under_way.insert(digest, Instant::now());
        self.submitted.insert(digest, transactions);
        self.step(Input::Submit(batch));
    }

    /// Lets go of transactions that a block has used up, and has those wait again that it has passed over.
    /// Returns the batches of which nothing is left.
    pub(super) fn release(&mut self, block: ExecutedBlock) -> Vec<Digest> {
        let ExecutedBlock { time, batches, lanes, skipped, .. } = block;
        self.under_way.retain(|batch, _| !batches.contains(batch));
        let origins = skipped.iter().filter(|passed| !passed.is_early()).map(|passed| &passed.origin);
        origins
            .filter_map(|key| self.replica.set().seat_of(key))
            .for_each(|seat| self.parts.metrics.skip(seat));
        let mut done = self.pending.expire(time);
        for (lane, next) in &lanes {
            done.extend(self.pending.advance(lane, *next));
        }
        self.parts.mempool.apply_block(&self.parts.key.public(), time, &lanes, skipped);
        done
    }

    /// Keeps batches on disk alone of which nothing is left. Those of this validator are under way no more,
    /// though no block may ever name them: others can have brought their transactions in.
    pub(super) fn let_go(&mut self, done: &[Digest]) {
        self.under_way.retain(|batch, _| !done.contains(batch));
        self.parts.batches.unload(done);
    }

    /// Forgets batches and nonces of before: a state has come as a whole, without the blocks that led there.
    pub(super) fn forget_nonces(&mut self) {
        self.pending = Pending::default();
        self.under_way.clear();
        self.parts.mempool.reload_nonces();
    }

    /// Without a seat no batch of this validator is proposed any more: its users' transactions go another
    /// way.
    pub(super) fn take_back_batches(&mut self) {
        let own = self.parts.key.public();
        if self.replica.set().seat_of(&own).is_some() {
            return;
        }
        let now = self.parts.ledger.state().head().time;
        let batches = &self.parts.batches;
        let open = batches.open_ones().into_iter().filter_map(|digest| batches.get(&digest));
        let stored = open.filter(|held| held.batch.origin == own).flat_map(|held| held.transactions.clone());
        // Some of its batches are on their way to the disk.
        let submitted = std::mem::take(&mut self.submitted).into_values().flatten();
        for transaction in stored.chain(submitted) {
            let unsigned = &transaction.unsigned;
            let lane = (unsigned.sender, unsigned.lane);
            // A state that can't be read stops the executor.
            let is_used = self.parts.ledger.next_nonce(&lane).is_ok_and(|next| unsigned.nonce < next);
            if !is_used && unsigned.valid_until_ms >= now.0 {
                self.parts.mempool.put_back([transaction]);
            }
        }
        self.under_way.clear();
        self.parts.mempool.wake();
    }

    /// Has a validator with a seat take transactions. Until it has, no more are gathered.
    pub(super) fn relay(&mut self, transactions: Vec<Transaction>) {
        self.parts.mempool.hand_over(&transactions);
        self.gather_from = Instant::now() + 2 * relay::LIMIT;
        let (peers, own) = (self.parts.peers.clone(), self.parts.own.clone());
        self.tasks.spawn(async move {
            let _ = own.send(LocalEvent::Relayed(relay::relay(peers, transactions).await));
        });
    }
}
