//! Where transactions are, for those who wait for them: this validator's own until they are in a block, and
//! those of the last blocks.

use std::collections::{BTreeSet, HashMap, VecDeque};

use bincode::{Decode, Encode};
use wmall_chain_api::Stage;
use wmall_ledger::{Receipt, TransactionId, Unsigned};
use wmall_rbft::Time;

/// Transactions of blocks that are remembered. Older ones are found by their block only.
const MOST: usize = 200_000;

/// The place of a transaction that has a receipt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ReceiptPosition {
    pub(crate) height: u64,
    /// Its number among the receipts of the block.
    pub(crate) index: u32,
    pub(crate) code: u16,
    pub(crate) fee: u64,
}

/// The table.
#[derive(Debug, Default)]
pub(crate) struct Tracker {
    /// Of this validator's users, and not in a block yet: [`Stage::Pending`] or [`Stage::Stored`], and the
    /// last block time at which they are valid.
    own: HashMap<TransactionId, (Stage, u64)>,
    /// By that time.
    ends: BTreeSet<(u64, TransactionId)>,
    placed: HashMap<TransactionId, ReceiptPosition>,
    /// The oldest first.
    order: VecDeque<TransactionId>,
    /// Those of blocks that are executed and not durable yet, by height.
    writing: VecDeque<(u64, Vec<TransactionId>)>,
}

impl Tracker {
    /// A transaction of a user has come so far.
    pub(crate) fn record(&mut self, transaction: &Unsigned, stage: Stage) {
        self.enter(transaction.id(), transaction.valid_until_ms, stage);
    }

    fn enter(&mut self, id: TransactionId, end: u64, stage: Stage) {
        self.own.insert(id, (stage, end));
        self.ends.insert((end, id));
    }

    /// Notes a new transaction of a user as pending. Returns false if it is known already.
    pub(crate) fn admit(&mut self, transaction: &Unsigned, id: &TransactionId) -> bool {
        let is_new = !self.own.contains_key(id);
        if is_new {
            self.enter(*id, transaction.valid_until_ms, Stage::Pending);
        }
        is_new
    }

    /// A transaction is in the pool no more, or in a block.
    pub(crate) fn forget(&mut self, id: &TransactionId) {
        if let Some((_, end)) = self.own.remove(id) {
            self.ends.remove(&(end, *id));
        }
    }

    /// A block with these transactions is executed, and on its way to the disk.
    pub(crate) fn begin(&mut self, height: u64, transactions: Vec<TransactionId>) {
        self.writing.push_back((height, transactions));
    }

    /// Whether a transaction has used its nonce in one of the last blocks.
    pub(crate) fn is_used(&self, id: &TransactionId) -> bool {
        self.placed.contains_key(id) || self.writing.iter().any(|(_, writing)| writing.contains(id))
    }

    /// A block of this time is durable. Transactions that are over are forgotten.
    pub(crate) fn add(&mut self, (height, time): (u64, Time), receipts: &[Receipt]) {
        while self.writing.pop_front_if(|(writing, _)| *writing <= height).is_some() {}
        let valid = self.ends.split_off(&(time.0, TransactionId([0; 32])));
        for (_, id) in std::mem::replace(&mut self.ends, valid) {
            self.own.remove(&id);
        }
        for (index, receipt) in (0..).zip(receipts) {
            self.forget(&receipt.id);
            let place = ReceiptPosition { height, index, code: receipt.code, fee: receipt.fee };
            if self.placed.insert(receipt.id, place).is_none() {
                self.order.push_back(receipt.id);
            }
        }
        while self.order.len() > MOST {
            if let Some(oldest) = self.order.pop_front() {
                self.placed.remove(&oldest);
            }
        }
    }

    /// Its place in the chain, if it has one and is remembered.
    pub(crate) fn place(&self, id: &TransactionId) -> Option<ReceiptPosition> {
        self.placed.get(id).copied()
    }

    /// How far a transaction of a user has come that is in no block yet.
    pub(crate) fn own(&self, id: &TransactionId) -> Option<Stage> {
        self.own.get(id).map(|(stage, _)| *stage)
    }
}
