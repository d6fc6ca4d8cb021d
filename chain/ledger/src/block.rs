//! Blocks: what goes into their execution, and what comes of it.

use bincode::{Decode, Encode};
use wmall_rbft::{Digest, Epoch, Sequence, Time};

use crate::codec::encode;
use crate::history::root;
use crate::ids::TransactionId;
use crate::transaction::Transaction;

/// A block as consensus has agreed on it, with its transactions in order. All were checked by
/// [`Transaction::check`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Block {
    /// Its place in the chain.
    pub sequence: Sequence,
    /// The epoch that it was agreed on in.
    pub epoch: Epoch,
    /// Its time, later than its parent's.
    pub time: Time,
    /// Hash of the block before it.
    pub parent: Digest,
    /// Digest of the proposal that was agreed on.
    pub proposal: Digest,
    /// Its transactions.
    pub transactions: Vec<Transaction>,
}

/// A block's header: its hash covers all of it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Header {
    /// Its place in the chain.
    pub sequence: Sequence,
    /// Its epoch.
    pub epoch: Epoch,
    /// Its time.
    pub time: Time,
    /// Hash of the block before it.
    pub parent: Digest,
    /// Digest of the proposal.
    pub proposal: Digest,
    /// How many transactions have a receipt.
    pub count: u32,
    /// Root of the tree over the ids of these (`history.rs` has the rules).
    pub transactions: Digest,
    /// Root of the tree over the hashes of its receipts.
    pub receipts: Digest,
    /// Hash of the keys that it changed, with their new values.
    pub writes: Digest,
}

impl Header {
    /// The block's hash.
    pub fn hash(&self) -> Digest {
        Digest(blake3::derive_key("wmall 2026 block v1", &encode(self)))
    }

    /// Whether `ids` are exactly the transactions that have a receipt in this block, in order.
    pub fn lists(&self, ids: &[Digest]) -> bool {
        ids.len() as u64 == u64::from(self.count) && root(ids) == self.transactions
    }
}

/// Something that happened, for those who follow a topic.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Event {
    /// The module that tells of it.
    pub module: u16,
    /// The topic.
    pub topic: String,
    /// Details, as its module encodes them.
    pub data: Vec<u8>,
}

/// The effect of a transaction that used its nonce.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Receipt {
    /// The transaction.
    pub id: TransactionId,
    /// 0 if it had its effect; else the reason, by its module's numbers. Those below 16 are this crate's.
    pub code: u16,
    /// Units paid.
    pub fee: u64,
    /// Its events; none unless the code is 0.
    pub events: Vec<Event>,
}

impl Receipt {
    /// Its hash, as a leaf of the block's tree.
    pub fn hash(&self) -> Digest {
        Digest(blake3::derive_key("wmall 2026 receipt v1", &encode(self)))
    }
}

/// The part of a header that follows from the block's receipts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReceiptRoots {
    /// See [`Header::count`].
    pub count: u32,
    /// See [`Header::transactions`].
    pub transactions: Digest,
    /// See [`Header::receipts`].
    pub receipts: Digest,
}

impl ReceiptRoots {
    /// Those of these receipts, in order.
    pub fn of<'a>(receipts: impl Iterator<Item = &'a Receipt>) -> Self {
        let (ids, hashes): (Vec<Digest>, Vec<Digest>) =
            receipts.map(|receipt| (Digest(receipt.id.0), receipt.hash())).unzip();
        Self { count: ids.len() as u32, transactions: root(&ids), receipts: root(&hashes) }
    }
}

/// Why a transaction is passed over: it has no effect, no receipt and no cost, and may come again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Skipped {
    /// Its nonce was used before.
    #[error("the nonce was already used")]
    Used,
    /// Transactions of the lane are missing before it.
    #[error("the nonce is too high; the lane's next nonce is {next}")]
    Gap {
        /// The next one.
        next: u64,
    },
    /// Its time is over, or lies more than a day ahead.
    #[error("the transaction has expired, or expires more than a day after the block time")]
    Expired,
    /// Those who signed it may not act for the sender, or for the payer.
    #[error("the signers are not authorized for the sender's or the fee payer's account")]
    NotAllowed,
    /// It allows too low a fee, or its payer has too little.
    #[error("the fee of {fee} units exceeds the transaction's limit or the payer's balance")]
    CannotPay {
        /// The least that it costs.
        fee: u64,
    },
}

/// The fate of a transaction in a block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// It is part of the chain.
    Done(Receipt),
    /// It is not.
    Skipped(TransactionId, Skipped),
}
