//! Blocks, and the results of executing them: headers, receipts and events.

use bincode::{Decode, Encode};
use wmall_rbft::{Digest, Epoch, Sequence, Time};

use crate::codec::encode;
use crate::fault::Fault;
use crate::history::merkle_root;
use crate::ids::TransactionId;
use crate::transaction::Transaction;

/// A block that consensus has committed, ready for execution. Every transaction must have passed
/// [`Transaction::check`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Block {
    /// Height of the block.
    pub sequence: Sequence,
    /// Epoch in which the block was committed.
    pub epoch: Epoch,
    /// Block time, which is later than the parent block's.
    pub time: Time,
    /// Hash of the parent block.
    pub parent: Digest,
    /// Digest of the committed proposal.
    pub proposal: Digest,
    /// Transactions in execution order.
    pub transactions: Vec<Transaction>,
}

/// The header of an executed block. The block hash covers every field.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Header {
    /// Height of the block.
    pub sequence: Sequence,
    /// Epoch in which the block was committed.
    pub epoch: Epoch,
    /// Block time, in milliseconds since the Unix epoch.
    pub time: Time,
    /// Hash of the parent block.
    pub parent: Digest,
    /// Digest of the committed proposal.
    pub proposal: Digest,
    /// Number of receipts: those of the transactions that were not skipped, then those of scheduled actions.
    pub count: u32,
    /// Merkle root over the ids of the transactions that have a receipt (RFC 9162, with BLAKE3).
    pub transactions: Digest,
    /// Merkle root over the hashes of the receipts.
    pub receipts: Digest,
    /// Hash of the state keys that the block changed, with their new values.
    pub writes: Digest,
}

impl Header {
    /// Returns the block hash.
    pub fn hash(&self) -> Digest {
        Digest(blake3::derive_key("wmall 2026 block v1", &encode(self)))
    }

    /// Whether `ids` are exactly the transactions that have a receipt in this block, in order.
    pub fn lists(&self, ids: &[Digest]) -> bool {
        ids.len() as u64 == u64::from(self.count) && merkle_root(ids) == self.transactions
    }
}

/// An event emitted by a transaction, for subscribers to its topic.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Event {
    /// Number of the module that emitted the event.
    pub module: u16,
    /// The topic that subscribers filter by.
    pub topic: String,
    /// Event data, in a format that the module defines.
    pub data: Vec<u8>,
}

/// The result of a transaction that was included in a block and consumed its nonce.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Receipt {
    /// Id of the transaction.
    pub id: TransactionId,
    /// Result code: 0 for success, otherwise the reason for the failure. Codes below 16 belong to this crate,
    /// and the rest to the modules.
    pub code: u16,
    /// Fee paid, in units of the fee asset.
    pub fee: u64,
    /// Events that the transaction emitted. A failed transaction has at most its fee event.
    pub events: Vec<Event>,
}

impl Receipt {
    /// Returns the receipt's hash, which is its entry in the block's receipt tree.
    pub fn hash(&self) -> Digest {
        Digest(blake3::derive_key("wmall 2026 receipt v1", &encode(self)))
    }
}

/// The header fields that are derived from a block's receipts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReceiptRoots {
    /// The number of receipts in the block; see [`Header::count`].
    pub count: u32,
    /// The Merkle root over the transaction ids; see [`Header::transactions`].
    pub transactions: Digest,
    /// The Merkle root over the receipts' hashes; see [`Header::receipts`].
    pub receipts: Digest,
}

impl ReceiptRoots {
    /// Computes the count and the roots from a block's receipts, which must be in execution order.
    pub fn of<'a>(receipts: impl Iterator<Item = &'a Receipt>) -> Self {
        let (ids, hashes): (Vec<Digest>, Vec<Digest>) = receipts
            .map(|receipt| (Digest(receipt.id.0), receipt.hash()))
            .unzip();
        Self {
            count: ids.len() as u32,
            transactions: merkle_root(&ids),
            receipts: merkle_root(&hashes),
        }
    }
}

/// Why a block skipped a transaction. A skipped transaction has no effect, receipt or fee, and may be
/// included again later.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Skipped {
    /// The nonce was already used.
    #[error("the nonce was already used")]
    Used,
    /// The nonce is too high: earlier transactions in its lane are missing.
    #[error("the nonce is too high; the lane's next nonce is {next}")]
    Gap {
        /// The nonce that the lane expects next.
        next: u64,
    },
    /// The transaction has expired, or its expiry is more than a day after the block time.
    #[error("the transaction has expired, or expires more than a day after the block time")]
    Expired,
    /// The signers are not authorized for the sender's or the fee payer's account.
    #[error(
        "the signers are not authorized for the sender's or the fee payer's account; a key may have been replaced, \
         or may not apply yet (`wmall chain recovery show ACCOUNT`)"
    )]
    NotAllowed,
    /// The minimum fee exceeds the transaction's `max_fee` or the payer's balance.
    #[error("the fee of {fee} units exceeds the transaction's limit or the payer's balance")]
    CannotPay {
        /// The minimum fee of the transaction, in units of the fee asset.
        fee: u64,
    },
    /// The chain is restricted, and the transaction would add an account, asset or record for free.
    #[error("{}", Fault::NotPermitted)]
    NotPermitted,
    /// Earlier transactions had used up the block's execution budget. The transaction can execute
    /// in a later block.
    #[error("the block had no work left")]
    BlockFull,
    /// The sender or the fee payer is suspended.
    #[error("{}", Fault::Suspended)]
    Suspended,
}

/// The outcome of a transaction in a block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The transaction was included. Its receipt shows whether it succeeded.
    Done(Receipt),
    /// The transaction was skipped, and is not part of the chain.
    Skipped(TransactionId, Skipped),
}
