//! Transactions of this validator's users, from their arrival until they are in a batch.
//!
//! A lane's transactions leave in the order of their nonces, and none before the one that comes before it.
//! Bounds: transactions in all, [`MOST_BYTES`] of them, [`AHEAD`] of one lane, and half of the room for those
//! who come with one token. Where there is no room, one that can go into the next batch takes the place of
//! one that waits for others before it. Deliberately absent: gossip. The user's client sends to another
//! validator if this one is full.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use wmall_ledger::{Transaction, TransactionId, encode};
use wmall_rbft::Time;

use crate::pending::Lane;
use crate::rpc::Source;

/// Nonces that a lane's transactions may be ahead of the state.
pub(crate) const AHEAD: u64 = 64;
/// Bytes of all transactions that wait.
const MOST_BYTES: usize = 64 << 20;

/// Why a transaction is not taken.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refused {
    /// The pool has no room.
    #[error("the pool is full")]
    Full,
    /// Those who show one token have half of it.
    #[error("half of the pool has come with this token")]
    TooMany,
    /// Its nonce was used, or another transaction waits with it.
    #[error("nonce {nonce} is used; the lane's next one is {next}")]
    Used {
        /// Its nonce.
        nonce: u64,
        /// The next one.
        next: u64,
    },
    /// Too many before it are missing.
    #[error("nonce {nonce} is more than {AHEAD} ahead of the lane's next one, {next}")]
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
    /// Until when what has left may still be executed.
    left_until: u64,
    /// Whether the lane stands in the queue.
    queued: bool,
}

/// The pool.
#[derive(Debug)]
pub(crate) struct Pool {
    most: usize,
    count: usize,
    bytes: usize,
    /// Transactions that have come with each token.
    sources: BTreeMap<Source, usize>,
    lanes: BTreeMap<Lane, Waiting>,
    /// Lanes with something to send, each once.
    queue: VecDeque<Lane>,
    /// Lanes whose next transaction is missing, with later ones that wait for it.
    gapped: BTreeSet<Lane>,
    /// Transactions that were over when a batch was made, until [`Self::expire`] tells of them.
    over: Vec<TransactionId>,
}

impl Pool {
    /// An empty pool with room for so many.
    pub(crate) fn new(most: usize) -> Self {
        let (sources, lanes) = (BTreeMap::new(), BTreeMap::new());
        let (queue, gapped) = (VecDeque::new(), BTreeSet::new());
        Self { most, count: 0, bytes: 0, sources, lanes, queue, gapped, over: Vec::new() }
    }

    /// How many transactions wait, and how many may.
    pub(crate) fn room(&self) -> (u64, u64) {
        (self.count as u64, self.most as u64)
    }

    /// Transactions that wait.
    pub(crate) fn len(&self) -> usize {
        self.count
    }

    fn enter(&mut self, lane: Lane, entry: Entry) {
        (self.count, self.bytes) = (self.count + 1, self.bytes + entry.bytes);
        *self.sources.entry(entry.source.clone()).or_default() += 1;
        let nonce = entry.transaction.unsigned.nonce;
        let before = self.lanes.entry(lane).or_default().transactions.insert(nonce, entry);
        before.iter().for_each(|before| self.left(before));
    }

    /// An entry is in its lane no more.
    fn left(&mut self, entry: &Entry) {
        (self.count, self.bytes) = (self.count - 1, self.bytes - entry.bytes);
        if let Some(count) = self.sources.get_mut(&entry.source) {
            *count -= 1;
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
        if source.0.is_some() && self.sources.get(source).is_some_and(|count| *count >= self.most.div_ceil(2))
        {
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
        while self.count >= self.most || self.bytes + bytes > MOST_BYTES {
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
        } else if !is_ready && !waiting.transactions.is_empty() {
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

    /// A block has passed over a transaction of this lane, whose nonce is free again: later ones wait for it.
    pub(crate) fn fall_back(&mut self, lane: &Lane, next: u64) {
        let waiting = self.lanes.entry(*lane).or_default();
        (waiting.next, waiting.executed) = (next, next);
        self.enqueue(*lane);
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
        if waiting.transactions.is_empty() && !waiting.queued {
            self.lanes.remove(lane);
        }
        self.enqueue(*lane);
        void.values().for_each(|entry| self.left(entry));
    }

    /// The lanes that it knows.
    pub(crate) fn lanes(&self) -> Vec<Lane> {
        self.lanes.keys().copied().collect()
    }

    /// Takes out as many as a batch has room for, of each lane in turn.
    pub(crate) fn take(&mut self, most_bytes: usize, now: Time) -> Vec<Transaction> {
        // The payload's own count, and a length before each transaction.
        let (mut taken, mut bytes, mut is_full) = (Vec::new(), 8, false);
        while !is_full && let Some(lane) = self.queue.pop_front() {
            let Some(waiting) = self.lanes.get_mut(&lane) else { continue };
            waiting.queued = false;
            let mut gone = Vec::new();
            while let Some(entry) = waiting.transactions.remove(&waiting.next) {
                // The first one always goes: a batch may be as long as its longest transaction.
                if bytes + entry.bytes + 8 > most_bytes && !(taken.is_empty() && gone.is_empty()) {
                    waiting.transactions.insert(waiting.next, entry);
                    waiting.queued = true;
                    self.queue.push_front(lane);
                    is_full = true;
                    break;
                }
                let end = entry.transaction.unsigned.valid_until_ms;
                let is_over = end < now.0;
                if !is_over {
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
    /// state is. Returns all that has gone since the last time for being over.
    pub(crate) fn expire(&mut self, now: Time) -> Vec<TransactionId> {
        let mut over = Vec::new();
        self.lanes.retain(|_, waiting| {
            let is_over = |_: &u64, entry: &mut Entry| entry.transaction.unsigned.valid_until_ms < now.0;
            over.extend(waiting.transactions.extract_if(.., is_over).map(|(_, entry)| entry));
            if waiting.left_until < now.0 {
                waiting.next = waiting.executed;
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
mod tests {
    use wmall_ledger::{AccountId, Body, Unsigned};
    use wmall_rbft::{ChainId, Digest};

    use super::*;

    fn transaction(sender: u8, nonce: u64) -> Transaction {
        let chain = ChainId(Digest([9; 32]));
        let body = Body { module: 2, payload: vec![0; 100] };
        let unsigned = Unsigned::new(&chain, AccountId([sender; 32]), nonce, 1000, body);
        Transaction { unsigned, signatures: Vec::new() }
    }

    fn add(pool: &mut Pool, transaction: Transaction, next: u64) -> Result<(), Refused> {
        pool.add(transaction, next, &Source::default()).map(drop)
    }

    fn taken(pool: &mut Pool, bytes: usize) -> Vec<(u8, u64)> {
        let name = |t: &Transaction| (t.unsigned.sender.0[0], t.unsigned.nonce);
        pool.take(bytes, Time(500)).iter().map(name).collect()
    }

    #[test]
    fn a_lane_leaves_in_order_and_waits_for_what_is_missing() {
        let mut pool = Pool::new(10);
        for nonce in [7, 5, 8] {
            add(&mut pool, transaction(1, nonce), 5).unwrap();
        }
        add(&mut pool, transaction(2, 0), 0).unwrap();
        assert_eq!(add(&mut pool, transaction(1, 7), 5), Err(Refused::Used { nonce: 7, next: 5 }));
        assert_eq!(add(&mut pool, transaction(1, 4), 5), Err(Refused::Used { nonce: 4, next: 5 }));
        assert_eq!(add(&mut pool, transaction(1, 69), 5), Err(Refused::TooFarAhead { nonce: 69, next: 5 }));
        assert_eq!(taken(&mut pool, 1 << 20), [(1, 5), (2, 0)]);
        assert!(!pool.has_ready(), "6 is missing");
        add(&mut pool, transaction(1, 6), 5).unwrap();
        assert_eq!(taken(&mut pool, 1 << 20), [(1, 6), (1, 7), (1, 8)]);
        assert_eq!(pool.len(), 0);
        // A batch that was not taken comes back, and those that were executed elsewhere are void.
        for nonce in 6..9 {
            pool.put_back(transaction(1, nonce));
        }
        pool.advance(&(AccountId([1; 32]), 0), 8);
        assert_eq!(taken(&mut pool, 1 << 20), [(1, 8)]);
        // Also once nothing else of the lane is left.
        pool.advance(&(AccountId([1; 32]), 0), 9);
        pool.put_back(transaction(1, 10));
        pool.put_back(transaction(1, 9));
        assert_eq!(taken(&mut pool, 1 << 20), [(1, 9), (1, 10)]);
    }

    /// The first of a lane could not pay. The later ones must not fill block after block.
    #[test]
    fn a_lane_waits_for_a_nonce_that_is_free_again() {
        let mut pool = Pool::new(10);
        (0..3).for_each(|nonce| add(&mut pool, transaction(1, nonce), 0).unwrap());
        assert_eq!(taken(&mut pool, 1 << 20), [(1, 0), (1, 1), (1, 2)]);
        pool.fall_back(&(AccountId([1; 32]), 0), 0);
        (1..3).for_each(|nonce| pool.put_back(transaction(1, nonce)));
        assert!(!pool.has_ready() && pool.len() == 2);
        add(&mut pool, transaction(1, 0), 0).unwrap();
        assert_eq!(taken(&mut pool, 1 << 20), [(1, 0), (1, 1), (1, 2)]);
    }

    #[test]
    fn what_is_over_makes_room_and_its_lane_begins_again() {
        let mut pool = Pool::new(3);
        add(&mut pool, transaction(1, 0), 0).unwrap();
        assert_eq!(taken(&mut pool, 1 << 20), [(1, 0)]);
        assert!(add(&mut pool, transaction(1, 0), 0).is_err(), "it is on its way");
        (0..3).for_each(|sender| add(&mut pool, transaction(10 + sender, 5), 0).unwrap());
        pool.expire(Time(1000));
        assert_eq!(add(&mut pool, transaction(1, 0), 0), Err(Refused::Used { nonce: 0, next: 1 }));
        assert_eq!(add(&mut pool, transaction(1, 2), 0), Err(Refused::Full));
        let over: Vec<TransactionId> = (10..13).map(|sender| transaction(sender, 5).unsigned.id()).collect();
        assert_eq!(pool.expire(Time(1001)), over, "others may forget them as well");
        assert_eq!((pool.count, pool.bytes, pool.lanes.len()), (0, 0, 0));
        add(&mut pool, transaction(1, 0), 0).unwrap();
    }

    #[test]
    fn a_batch_and_the_pool_have_room_for_so_many() {
        let mut pool = Pool::new(4);
        for sender in 0..4 {
            add(&mut pool, transaction(sender, 0), 0).unwrap();
        }
        assert_eq!(add(&mut pool, transaction(9, 0), 0), Err(Refused::Full));
        let one = encode(&transaction(0, 0)).len() + 8;
        assert_eq!(taken(&mut pool, 8 + 2 * one), [(0, 0), (1, 0)]);
        assert_eq!(taken(&mut pool, 8 + 2 * one), [(2, 0), (3, 0)]);
        assert_eq!(taken(&mut pool, 8 + 2 * one), []);
        assert_eq!((pool.count, pool.bytes), (0, 0));
    }

    #[test]
    fn a_transaction_that_can_be_executed_takes_the_place_of_one_that_waits_for_others() {
        let mut pool = Pool::new(4);
        for (sender, nonce) in [(1, 0), (2, 5), (2, 6), (3, 9)] {
            add(&mut pool, transaction(sender, nonce), 0).unwrap();
        }
        assert_eq!(add(&mut pool, transaction(4, 1), 0), Err(Refused::Full), "it would wait as well");
        add(&mut pool, transaction(4, 0), 0).unwrap();
        let second = (AccountId([2; 32]), 0);
        assert!(pool.has(&second, 5) && !pool.has(&second, 6), "the last of its lane went");
        let gone = pool.add(transaction(5, 0), 0, &Source::default());
        assert_eq!(gone, Ok(vec![transaction(2, 5).unsigned.id()]));
        add(&mut pool, transaction(5, 1), 0).unwrap();
        assert_eq!(add(&mut pool, transaction(7, 0), 0), Err(Refused::Full), "all can be executed");
        assert_eq!(taken(&mut pool, 1 << 20), [(1, 0), (4, 0), (5, 0), (5, 1)]);
        assert_eq!((pool.len(), pool.gapped.len()), (0, 0));
        // A lane of which a part has left may lack one as well.
        for (sender, nonce) in [(2, 0), (2, 2), (3, 1), (3, 2)] {
            add(&mut pool, transaction(sender, nonce), 0).unwrap();
        }
        assert_eq!((taken(&mut pool, 1 << 20), pool.gapped.len()), (vec![(2, 0)], 2));
    }

    #[test]
    fn those_with_one_token_have_half_of_the_pool() {
        let mut pool = Pool::new(4);
        let (shop, wallet) = (Source(Some("shop".into())), Source(Some("wallet".into())));
        (0..2).for_each(|sender| drop(pool.add(transaction(sender, 0), 0, &shop).unwrap()));
        assert_eq!(pool.add(transaction(2, 0), 0, &shop), Err(Refused::TooMany));
        (2..4).for_each(|sender| drop(pool.add(transaction(sender, 0), 0, &wallet).unwrap()));
        assert_eq!(taken(&mut pool, 1 << 20).len(), 4);
        pool.add(transaction(4, 0), 0, &shop).unwrap();
        assert_eq!(pool.sources, [(shop, 1)].into());
    }
}
