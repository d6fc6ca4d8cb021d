//! Tracks the stored batches whose transactions can still execute. A batch is done, and no longer needs to be
//! proposed, once each of its transactions has expired or had its nonce used, in whichever batch.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use wmall_ledger::Transaction;
use wmall_rbft::{Digest, Time};

use crate::storage::ledger::NonceLane;

/// A transaction, identified by its batch and its index in that batch.
type TransactionRef = (Digest, usize);

/// Index of the stored transactions that can still execute.
#[derive(Debug, Default)]
pub(crate) struct PendingTransactions {
    /// Lane, nonce and expiry time of each transaction, by batch and index. These are its keys in `by_lane` and
    /// `by_expiry`.
    by_batch: HashMap<Digest, BTreeMap<usize, (NonceLane, u64, u64)>>,
    /// The same transactions by lane and nonce.
    by_lane: HashMap<NonceLane, BTreeSet<(u64, TransactionRef)>>,
    /// The same transactions by expiry time, the last block time at which they are valid.
    by_expiry: BTreeSet<(u64, TransactionRef)>,
    /// Cache of each lane's next nonce, kept up to date as blocks execute. Reading it from the state is slow.
    nonces: HashMap<NonceLane, u64>,
}

/// Number of lanes above which the nonce cache is cleared.
const MAX_CACHED_NONCES: usize = 100_000;

impl PendingTransactions {
    /// Adds a batch. `next` reads a lane's next nonce from the state. Returns true if none of the batch's
    /// transactions can execute any more.
    pub(crate) fn insert<'a>(
        &mut self,
        digest: Digest,
        transactions: impl IntoIterator<Item = &'a Transaction>,
        now: Time,
        next: impl Fn(&NonceLane) -> u64,
    ) -> bool {
        let mut open = BTreeMap::new();
        for (number, transaction) in transactions.into_iter().enumerate() {
            let unsigned = &transaction.unsigned;
            let lane = (unsigned.sender, unsigned.lane);
            let nonce = unsigned.nonce;
            let end = unsigned.valid_until_ms;
            let executed = *self.nonces.entry(lane).or_insert_with(|| next(&lane));
            if nonce < executed || end < now.0 {
                continue;
            }

            self.by_lane
                .entry(lane)
                .or_default()
                .insert((nonce, (digest, number)));
            self.by_expiry.insert((end, (digest, number)));
            open.insert(number, (lane, nonce, end));
        }

        if self.nonces.len() > MAX_CACHED_NONCES {
            self.nonces.clear();
        }

        let done = open.is_empty();
        if !done {
            self.by_batch.insert(digest, open);
        }
        done
    }

    /// Advances a lane to nonce `next`. Returns the batches that this leaves without executable transactions.
    pub(crate) fn advance_lane(&mut self, lane: &NonceLane, next: u64) -> Vec<Digest> {
        if let Some(known) = self.nonces.get_mut(lane) {
            *known = next.max(*known);
        }

        let Some(entries) = self.by_lane.get_mut(lane) else {
            return Vec::new();
        };
        let later = entries.split_off(&(next, (Digest([0; 32]), 0)));
        let used = std::mem::replace(entries, later);
        if entries.is_empty() {
            self.by_lane.remove(lane);
        }

        used.into_iter()
            .filter_map(|(_, entry)| self.remove_transaction(entry))
            .collect()
    }

    /// Removes the transactions that expired before block time `now`. Returns the batches that this leaves
    /// without executable transactions.
    pub(crate) fn expire(&mut self, now: Time) -> Vec<Digest> {
        let later = self.by_expiry.split_off(&(now.0, (Digest([0; 32]), 0)));
        let expired = std::mem::replace(&mut self.by_expiry, later);
        expired
            .into_iter()
            .filter_map(|(_, entry)| self.remove_transaction(entry))
            .collect()
    }

    /// Removes a transaction that can no longer execute. Returns its batch if it was the last one in that
    /// batch.
    fn remove_transaction(&mut self, (digest, number): TransactionRef) -> Option<Digest> {
        let open = self.by_batch.get_mut(&digest)?;
        let (lane, nonce, end) = open.remove(&number)?;

        self.by_expiry.remove(&(end, (digest, number)));
        if let Some(entries) = self.by_lane.get_mut(&lane) {
            entries.remove(&(nonce, (digest, number)));
            if entries.is_empty() {
                self.by_lane.remove(&lane);
            }
        }

        if !open.is_empty() {
            return None;
        }
        self.by_batch.remove(&digest);
        Some(digest)
    }

    /// Stops tracking a batch.
    pub(crate) fn remove_batch(&mut self, digest: &Digest) {
        let numbers: Vec<usize> = self
            .by_batch
            .get(digest)
            .into_iter()
            .flat_map(|o| o.keys().copied())
            .collect();
        for number in numbers {
            self.remove_transaction((*digest, number));
        }
    }
}

#[cfg(test)]
mod tests {
    use wmall_ledger::{Body, Unsigned};
    use wmall_rbft::ChainId;

    use wmall_ledger::AccountId;

    use super::*;

    fn unsigned_test_transaction(sender: u8, nonce: u64, end: u64) -> Transaction {
        let chain = ChainId(Digest([9; 32]));
        let body = Body {
            module: 2,
            payload: Vec::new(),
        };
        let unsigned = Unsigned::new(&chain, AccountId([sender; 32]), nonce, end, body);
        Transaction {
            unsigned,
            signatures: Vec::new(),
        }
    }

    #[test]
    fn batch_is_done_when_no_transaction_can_execute() {
        let one = Digest([1; 32]);
        let other = Digest([2; 32]);
        let third = Digest([3; 32]);
        let lane = |sender: u8| (AccountId([sender; 32]), 0);
        let next = |lane: &NonceLane| if lane.0.0[0] == 1 { 5 } else { 0 };
        let mut pending = PendingTransactions::default();
        let now = Time(100);

        assert!(pending.insert(
            third,
            &[
                unsigned_test_transaction(1, 4, 200),
                unsigned_test_transaction(2, 0, 99)
            ],
            now,
            next
        ));
        assert!(!pending.insert(
            one,
            &[
                unsigned_test_transaction(1, 5, 200),
                unsigned_test_transaction(2, 0, 150)
            ],
            now,
            next
        ));
        assert!(!pending.insert(
            other,
            &[
                unsigned_test_transaction(1, 5, 200),
                unsigned_test_transaction(1, 6, 300)
            ],
            now,
            next
        ));

        assert!(pending.advance_lane(&lane(1), 6).is_empty());
        assert!(
            pending.expire(Time(150)).is_empty(),
            "it is valid at that time"
        );
        assert_eq!(pending.expire(Time(151)), [one]);
        assert_eq!(pending.advance_lane(&lane(1), 7), [other]);
        assert!(
            pending.by_batch.is_empty()
                && pending.by_lane.is_empty()
                && pending.by_expiry.is_empty()
        );

        pending.insert(
            one,
            &[
                unsigned_test_transaction(1, 5, 200),
                unsigned_test_transaction(2, 0, 150),
            ],
            now,
            next,
        );
        pending.remove_batch(&one);
        assert!(pending.by_batch.is_empty() && pending.by_expiry.is_empty());
    }
}
