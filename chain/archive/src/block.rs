//! The form in which validators and the archive store a block.

use bincode::{Decode, Encode};
use wmall_ledger::{Header, NotProven, Receipt, ReceiptRoots};
use wmall_rbft::{Batch, ChainId, Epoch, Proposal, PublicKey, Sequence};

/// A stored batch. It omits the origin's signature, because many signatures are valid for the same batch.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StoredBatch {
    /// Public key of the validator that created the batch.
    pub origin: PublicKey,
    /// The encoded transactions; see [`wmall_ledger::join_batch`].
    pub payload: Vec<u8>,
}

/// A complete block: its header, batches and receipts.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StoredBlock {
    /// Timestamp of the block's proposal, in milliseconds since the Unix epoch.
    pub proposed_ms: u64,
    /// The block's header.
    pub header: Header,
    /// The block's batches, in order.
    pub batches: Vec<StoredBatch>,
    /// Receipts of the executed transactions in order, then those of scheduled actions. Skipped transactions have none.
    pub receipts: Vec<Receipt>,
}

impl StoredBlock {
    /// Reconstructs the proposal that consensus agreed on. The header contains its digest.
    pub fn proposal(&self) -> Proposal {
        let Header {
            epoch, sequence, ..
        } = self.header;
        build_proposal(epoch, sequence, self.proposed_ms, &self.batches)
    }

    /// Verifies that the batches and the receipts match the header. Internal and unstable.
    #[doc(hidden)]
    pub fn check_body(&self, chain: &ChainId) -> Result<(), NotProven> {
        let header = &self.header;
        if self.proposal().digest(chain) != header.proposal {
            return Err(NotProven::OtherBlock);
        }

        let ReceiptRoots {
            count,
            transactions,
            receipts,
        } = ReceiptRoots::of(self.receipts.iter());
        match (count, transactions, receipts)
            == (header.count, header.transactions, header.receipts)
        {
            true => Ok(()),
            false => Err(NotProven::Receipt),
        }
    }

    /// Returns the total size of the batch payloads in bytes.
    pub fn payload_bytes(&self) -> usize {
        self.batches.iter().map(|batch| batch.payload.len()).sum()
    }
}

/// Builds the proposal for `batches` with the given epoch, sequence and time.
pub(crate) fn build_proposal(
    epoch: Epoch,
    sequence: Sequence,
    time_ms: u64,
    batches: &[StoredBatch],
) -> Proposal {
    let digest = |batch: &StoredBatch| Batch::digest_of(&batch.origin, &batch.payload);
    Proposal {
        epoch,
        sequence,
        time_ms,
        batches: batches.iter().map(digest).collect(),
    }
}
