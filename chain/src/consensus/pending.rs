//! Batches on disk whose transactions may still take effect. Consensus asks no longer for a batch once each
//! of its transactions has been executed, in whatever batch it was, or has expired.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use wmall_ledger::Transaction;
use wmall_rbft::{Digest, Time};

use crate::storage::ledger::Lane;

/// A transaction of a batch, by its number in it.
type Entry = (Digest, usize);

/// The batches.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    /// By batch, its transactions that may take effect, with where else they are listed.
    open: HashMap<Digest, BTreeMap<usize, (Lane, u64, u64)>>,
    /// By lane and nonce.
    lanes: HashMap<Lane, BTreeSet<(u64, Entry)>>,
    /// By the last block time at which they are valid.
    ends: BTreeSet<(u64, Entry)>,
    /// Next nonces that the state was asked for, as executed blocks have left them: it takes long to ask.
    nonces: HashMap<Lane, u64>,
}

/// Lanes whose nonces are remembered.
const MOST_NONCES: usize = 100_000;

impl Pending {
    /// Adds a batch. `next` asks the state for a lane's next nonce. Returns true if none of its transactions
    /// can take effect any more.
    pub(crate) fn insert(
        &mut self,
        digest: Digest,
        transactions: &[Transaction],
        now: Time,
        next: impl Fn(&Lane) -> u64,
    ) -> bool {
        let mut open = BTreeMap::new();
        for (number, transaction) in transactions.iter().enumerate() {
            let unsigned = &transaction.unsigned;
            let (lane, nonce, end) =
                ((unsigned.sender, unsigned.lane), unsigned.nonce, unsigned.valid_until_ms);
            let executed = *self.nonces.entry(lane).or_insert_with(|| next(&lane));
            if nonce < executed || end < now.0 {
                continue;
            }
            self.lanes.entry(lane).or_default().insert((nonce, (digest, number)));
            self.ends.insert((end, (digest, number)));
            open.insert(number, (lane, nonce, end));
        }
        if self.nonces.len() > MOST_NONCES {
            self.nonces.clear();
        }
        let done = open.is_empty();
        if !done {
            self.open.insert(digest, open);
        }
        done
    }

    /// A lane has come to this next nonce. Returns the batches of which nothing is left.
    pub(crate) fn advance(&mut self, lane: &Lane, next: u64) -> Vec<Digest> {
        if let Some(known) = self.nonces.get_mut(lane) {
            *known = next.max(*known);
        }
        let Some(entries) = self.lanes.get_mut(lane) else { return Vec::new() };
        let later = entries.split_off(&(next, (Digest([0; 32]), 0)));
        let used = std::mem::replace(entries, later);
        if entries.is_empty() {
            self.lanes.remove(lane);
        }
        used.into_iter().filter_map(|(_, entry)| self.close(entry)).collect()
    }

    /// The chain has come to this time. Returns the batches of which nothing is left.
    pub(crate) fn expire(&mut self, now: Time) -> Vec<Digest> {
        let later = self.ends.split_off(&(now.0, (Digest([0; 32]), 0)));
        let over = std::mem::replace(&mut self.ends, later);
        over.into_iter().filter_map(|(_, entry)| self.close(entry)).collect()
    }

    /// A transaction takes no effect any more. Returns its batch if it was the last one.
    fn close(&mut self, (digest, number): Entry) -> Option<Digest> {
        let open = self.open.get_mut(&digest)?;
        let (lane, nonce, end) = open.remove(&number)?;
        self.ends.remove(&(end, (digest, number)));
        if let Some(entries) = self.lanes.get_mut(&lane) {
            entries.remove(&(nonce, (digest, number)));
            if entries.is_empty() {
                self.lanes.remove(&lane);
            }
        }
        if !open.is_empty() {
            return None;
        }
        self.open.remove(&digest);
        Some(digest)
    }

    /// A batch is gone.
    pub(crate) fn remove(&mut self, digest: &Digest) {
        let numbers: Vec<usize> = self.open.get(digest).into_iter().flat_map(|o| o.keys().copied()).collect();
        for number in numbers {
            self.close((*digest, number));
        }
    }
}

#[cfg(test)]
mod tests {
    use wmall_ledger::{Body, Unsigned};
    use wmall_rbft::ChainId;

    use wmall_ledger::AccountId;

    use super::*;

    fn transaction(sender: u8, nonce: u64, end: u64) -> Transaction {
        let chain = ChainId(Digest([9; 32]));
        let body = Body { module: 2, payload: Vec::new() };
        let unsigned = Unsigned::new(&chain, AccountId([sender; 32]), nonce, end, body);
        Transaction { unsigned, signatures: Vec::new() }
    }

    #[test]
    fn a_batch_is_done_when_each_of_its_transactions_is_used_or_over() {
        let (one, other, third) = (Digest([1; 32]), Digest([2; 32]), Digest([3; 32]));
        let lane = |sender: u8| (AccountId([sender; 32]), 0);
        let next = |lane: &Lane| if lane.0.0[0] == 1 { 5 } else { 0 };
        let mut pending = Pending::default();
        let now = Time(100);
        assert!(pending.insert(third, &[transaction(1, 4, 200), transaction(2, 0, 99)], now, next));
        assert!(!pending.insert(one, &[transaction(1, 5, 200), transaction(2, 0, 150)], now, next));
        assert!(!pending.insert(other, &[transaction(1, 5, 200), transaction(1, 6, 300)], now, next));
        assert!(pending.advance(&lane(1), 6).is_empty());
        assert!(pending.expire(Time(150)).is_empty(), "it is valid at that time");
        assert_eq!(pending.expire(Time(151)), [one]);
        assert_eq!(pending.advance(&lane(1), 7), [other]);
        assert!(pending.open.is_empty() && pending.lanes.is_empty() && pending.ends.is_empty());
        pending.insert(one, &[transaction(1, 5, 200), transaction(2, 0, 150)], now, next);
        pending.remove(&one);
        assert!(pending.open.is_empty() && pending.ends.is_empty());
    }
}
