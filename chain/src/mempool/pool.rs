//! Transactions of this validator's users, from their arrival until they are in a batch.
//!
//! A lane's transactions leave in the order of their nonces, and none before the one that comes before it.
//! Bounds: transactions in all, [`MOST_BYTES`] of them, [`AHEAD`] of one lane, and half of the room for those
//! who come with one token. Where there is no room, one that can go into the next batch takes the place of
//! one that waits for others before it. Deliberately absent: gossip. The user's client sends to another
//! validator if this one is full.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use wmall_ledger::{AccountId, Transaction, TransactionId, encode};
use wmall_rbft::Time;

use crate::storage::ledger::Lane;

/// The token that a user has shown, by its name; none for those on this machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Source(pub(crate) Option<Arc<str>>);

/// Nonces that a lane's transactions may be ahead of the state.
pub(crate) const AHEAD: u64 = 64;
/// Bytes of all transactions that wait.
const MOST_BYTES: usize = 64 << 20;

/// Why a transaction is not taken.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refused {
    /// The pool has no room.
    #[error("the mempool is full")]
    Full,
    /// Those who show one token have half of it.
    #[error("transactions sent with this token already fill half of the mempool")]
    TooMany,
    /// Its nonce was used, or another transaction waits with it.
    #[error("nonce {nonce} is already used; the lane's next nonce is {next}")]
    Used {
        /// Its nonce.
        nonce: u64,
        /// The next one.
        next: u64,
    },
    /// Too many before it are missing.
    #[error("nonce {nonce} is {AHEAD} or more ahead of the lane's next nonce, {next}")]
    TooFarAhead {
        /// Its nonce.
        nonce: u64,
        /// The next one.
        next: u64,
    },
}

/// A transaction that waits.
#[derive(Debug)]
struct Entry {
    transaction: Transaction,
    bytes: usize,
    source: Source,
}

/// Transactions of one lane.
#[derive(Debug, Default)]
struct Waiting {
    /// By nonce.
    transactions: BTreeMap<u64, Entry>,
    /// The nonce behind the last one that left.
    next: u64,
    /// The next nonce by the state.
    executed: u64,
    /// Nonces that have left, and whose fate is not known. Blocks may have their batches in another order.
    under_way: BTreeSet<u64>,
    /// Until when what has left may still be executed.
    left_until: u64,
    /// Whether the lane stands in the queue.
    queued: bool,
}

/// The pool.
#[derive(Debug)]
pub(crate) struct Pool {
    max: usize,
    count: usize,
    bytes: usize,
    /// Transactions that have come with each token, and their bytes.
    sources: BTreeMap<Source, (usize, usize)>,
    lanes: BTreeMap<Lane, Waiting>,
    /// Lanes with something to send, each once.
    queue: VecDeque<Lane>,
    /// Lanes whose next transaction is neither here nor under way, with later ones that wait for it.
    gapped: BTreeSet<Lane>,
    /// Transactions that were over when a batch was made, or became void, until [`Self::expire`] tells of
    /// them.
    over: Vec<TransactionId>,
}

impl Pool {
    /// An empty pool with room for so many.
    pub(crate) fn new(max: usize) -> Self {
        let (sources, lanes) = (BTreeMap::new(), BTreeMap::new());
        let (queue, gapped) = (VecDeque::new(), BTreeSet::new());
        Self { max, count: 0, bytes: 0, sources, lanes, queue, gapped, over: Vec::new() }
    }

    /// How many transactions wait, and how many may.
    pub(crate) fn room(&self) -> (u64, u64) {
        (self.count as u64, self.max as u64)
    }

    /// Transactions that wait.
    pub(crate) fn len(&self) -> usize {
        self.count
    }

    fn enter(&mut self, lane: Lane, entry: Entry) {
        (self.count, self.bytes) = (self.count + 1, self.bytes + entry.bytes);
        let (count, bytes) = self.sources.entry(entry.source.clone()).or_default();
        (*count, *bytes) = (*count + 1, *bytes + entry.bytes);
        let nonce = entry.transaction.unsigned.nonce;
        let waiting = self.lanes.entry(lane).or_default();
        waiting.under_way.remove(&nonce);
        let before = waiting.transactions.insert(nonce, entry);
        before.iter().for_each(|before| self.left(before));
    }

    /// An entry is in its lane no more.
    fn left(&mut self, entry: &Entry) {
        (self.count, self.bytes) = (self.count - 1, self.bytes - entry.bytes);
        if let Some((count, bytes)) = self.sources.get_mut(&entry.source) {
            (*count, *bytes) = (*count - 1, *bytes - entry.bytes);
            if *count == 0 {
                self.sources.remove(&entry.source);
            }
        }
    }

    /// Takes a transaction whose signatures were checked. `next` is the lane's next nonce by the state.
    /// Returns those that went in its favour.
    pub(crate) fn add(
        &mut self,
        transaction: Transaction,
        next: u64,
        source: &Source,
    ) -> Result<Vec<TransactionId>, Refused> {
        let unsigned = &transaction.unsigned;
        let (lane, nonce) = ((unsigned.sender, unsigned.lane), unsigned.nonce);
        let bytes = encode(&transaction).len();
        let (count, held) = self.sources.get(source).copied().unwrap_or_default();
        if source.0.is_some() && (count >= self.max.div_ceil(2) || held + bytes > MOST_BYTES / 2) {
            return Err(Refused::TooMany);
        }
        if nonce >= next.saturating_add(AHEAD) {
            return Err(Refused::TooFarAhead { nonce, next });
        }
        let known = self.lanes.get(&lane);
        let first = known.map_or(next, |l| l.next.max(next));
        let is_taken = known.is_some_and(|l| nonce < l.next || l.transactions.contains_key(&nonce));
        if nonce < next || is_taken {
            return Err(Refused::Used { nonce, next: first });
        }
        let can_go = (first..nonce).all(|n| known.is_some_and(|l| l.transactions.contains_key(&n)));
        let mut dropped = Vec::new();
        while self.count >= self.max || self.bytes + bytes > MOST_BYTES {
            // Else a few users could fill it for a day with transactions that can't be executed.
            if let Some(gone) = can_go.then(|| self.drop_gapped()).flatten() {
                dropped.push(gone);
                continue;
            }
            for (lane, entry) in dropped {
                self.enter(lane, entry);
                self.enqueue(lane);
            }
            return Err(Refused::Full);
        }
        let waiting = self.lanes.entry(lane).or_default();
        waiting.next = waiting.next.max(next);
        waiting.executed = waiting.executed.max(next);
        self.enter(lane, Entry { transaction, bytes, source: source.clone() });
        self.enqueue(lane);
        Ok(dropped.iter().map(|(_, entry)| entry.transaction.unsigned.id()).collect())
    }

    /// Takes an act of this validator, also where users have filled the pool. One that waits already is as
    /// good.
    pub(crate) fn add_duty(&mut self, transaction: Transaction, next: u64) {
        if self.add(transaction.clone(), next, &Source::default()) == Err(Refused::Full) {
            self.put_back(transaction);
        }
    }

    /// The first transaction that waits in each lane of an account.
    pub(crate) fn firsts_of(&self, sender: AccountId) -> impl Iterator<Item = &Transaction> {
        let lanes = self.lanes.range((sender, 0)..=(sender, u8::MAX));
        lanes.filter_map(|(_, waiting)| Some(&waiting.transactions.first_key_value()?.1.transaction))
    }

    /// Takes out a transaction that can have no effect any more. Later ones of its lane wait for its nonce.
    pub(crate) fn remove(&mut self, lane: &Lane, nonce: u64) {
        if let Some(entry) = self.lanes.get_mut(lane).and_then(|waiting| waiting.transactions.remove(&nonce))
        {
            self.left(&entry);
            self.enqueue(*lane);
        }
    }

    /// Takes out the last transaction of a lane that lacks one before it, if there is such a lane.
    fn drop_gapped(&mut self) -> Option<(Lane, Entry)> {
        let lane = *self.gapped.first()?;
        let (_, entry) = self.lanes.get_mut(&lane)?.transactions.pop_last()?;
        self.left(&entry);
        self.enqueue(lane);
        Some((lane, entry))
    }

    /// Has a lane stand in the queue if it has something to send. To be called after each change of a lane.
    fn enqueue(&mut self, lane: Lane) {
        self.gapped.remove(&lane);
        let Some(waiting) = self.lanes.get_mut(&lane) else { return };
        let is_ready = waiting.transactions.contains_key(&waiting.next);
        if is_ready && !waiting.queued {
            waiting.queued = true;
            self.queue.push_back(lane);
        } else if !is_ready && !waiting.transactions.is_empty() && !waiting.under_way.contains(&waiting.next)
        {
            self.gapped.insert(lane);
        }
    }

    /// A transaction of a batch took no effect for want of one before it, or its batch was not taken: it
    /// waits again.
    pub(crate) fn put_back(&mut self, transaction: Transaction) {
        let unsigned = &transaction.unsigned;
        let (lane, nonce) = ((unsigned.sender, unsigned.lane), unsigned.nonce);
        if self.has(&lane, nonce) {
            // Its sender has sent another one in its place.
            return;
        }
        // A lane that was let go meanwhile begins here.
        let new = || Waiting { next: nonce, executed: nonce, ..Waiting::default() };
        let waiting = self.lanes.entry(lane).or_insert_with(new);
        waiting.next = waiting.next.min(nonce);
        waiting.executed = waiting.executed.min(nonce);
        let bytes = encode(&transaction).len();
        self.enter(lane, Entry { transaction, bytes, source: Source::default() });
        self.enqueue(lane);
    }

    /// A block has passed over the transaction with this nonce. The lane waits for `next` again.
    pub(crate) fn fall_back(&mut self, lane: &Lane, nonce: u64, next: u64) {
        let waiting = self.lanes.entry(*lane).or_default();
        waiting.under_way.remove(&nonce);
        (waiting.next, waiting.executed) = (next, next);
        self.enqueue(*lane);
    }

    /// Stops counting a transaction as under way: another validator gets it, and tells nothing of its fate.
    pub(crate) fn hand_over(&mut self, lane: &Lane, nonce: u64) {
        if self.lanes.get_mut(lane).is_some_and(|waiting| waiting.under_way.remove(&nonce)) {
            self.enqueue(*lane);
        }
    }

    /// Whether a transaction waits here.
    pub(crate) fn has(&self, lane: &Lane, nonce: u64) -> bool {
        self.lanes.get(lane).is_some_and(|waiting| waiting.transactions.contains_key(&nonce))
    }

    /// A lane has come to this next nonce in the state. Transactions before it are void.
    pub(crate) fn advance(&mut self, lane: &Lane, next: u64) {
        let Some(waiting) = self.lanes.get_mut(lane) else { return };
        let later = waiting.transactions.split_off(&next);
        let void = std::mem::replace(&mut waiting.transactions, later);
        waiting.next = waiting.next.max(next);
        waiting.executed = waiting.executed.max(next);
        waiting.under_way.retain(|nonce| *nonce >= next);
        if waiting.transactions.is_empty() && !waiting.queued {
            // A sender may replace those that are under way: another validator may have lost them.
            waiting.next = waiting.executed;
            if waiting.under_way.is_empty() {
                self.lanes.remove(lane);
            }
        }
        self.enqueue(*lane);
        void.values().for_each(|entry| self.left(entry));
        self.over.extend(void.values().map(|entry| entry.transaction.unsigned.id()));
    }

    /// The lanes that it knows.
    pub(crate) fn lanes(&self) -> Vec<Lane> {
        self.lanes.keys().copied().collect()
    }

    /// Takes out as many as a batch has room for, of each lane in turn.
    pub(crate) fn take(&mut self, max_bytes: usize, now: Time) -> Vec<Transaction> {
        // The payload's own count, and a length before each transaction.
        let (mut taken, mut bytes, mut is_full) = (Vec::new(), 8, false);
        while !is_full && let Some(lane) = self.queue.pop_front() {
            let Some(waiting) = self.lanes.get_mut(&lane) else { continue };
            waiting.queued = false;
            let mut gone = Vec::new();
            while let Some(entry) = waiting.transactions.remove(&waiting.next) {
                // The first one always goes: a batch may be as long as its longest transaction.
                if bytes + entry.bytes + 8 > max_bytes && !(taken.is_empty() && gone.is_empty()) {
                    waiting.transactions.insert(waiting.next, entry);
                    waiting.queued = true;
                    self.queue.push_front(lane);
                    is_full = true;
                    break;
                }
                let end = entry.transaction.unsigned.valid_until_ms;
                let is_over = end < now.0;
                if !is_over {
                    waiting.under_way.insert(waiting.next);
                    waiting.next += 1;
                    waiting.left_until = waiting.left_until.max(end);
                    bytes += entry.bytes + 8;
                }
                gone.push((entry, is_over));
                // One that is over stops its lane, until its sender signs anew.
                if is_over {
                    break;
                }
            }
            for (entry, is_over) in gone {
                self.left(&entry);
                match is_over {
                    true => self.over.push(entry.transaction.unsigned.id()),
                    false => taken.push(entry.transaction),
                }
            }
            if !is_full {
                self.enqueue(lane);
            }
        }
        taken
    }

    /// Lets go of what is over. A lane whose last transactions were never executed begins again where the
    /// state is. Returns all that has gone since the last time for being over or void.
    pub(crate) fn expire(&mut self, now: Time) -> Vec<TransactionId> {
        let mut over = Vec::new();
        self.lanes.retain(|_, waiting| {
            let is_over = |_: &u64, entry: &mut Entry| entry.transaction.unsigned.valid_until_ms < now.0;
            over.extend(waiting.transactions.extract_if(.., is_over).map(|(_, entry)| entry));
            if waiting.left_until < now.0 {
                waiting.next = waiting.executed;
                waiting.under_way.clear();
            }
            waiting.queued || !waiting.transactions.is_empty() || waiting.left_until >= now.0
        });
        over.iter().for_each(|entry| self.left(entry));
        self.gapped.retain(|lane| self.lanes.contains_key(lane));
        let lanes: Vec<Lane> = self.lanes.keys().copied().collect();
        lanes.into_iter().for_each(|lane| self.enqueue(lane));
        let mut gone = std::mem::take(&mut self.over);
        gone.extend(over.iter().map(|entry| entry.transaction.unsigned.id()));
        gone
    }

    /// True if a batch would have something in it.
    pub(crate) fn has_ready(&self) -> bool {
        !self.queue.is_empty()
    }
}

#[cfg(test)]
mod tests;
