//! Proof that a transaction is ordered, available as soon as a quorum has committed its block. It does not
//! prove that the transaction succeeded; only the receipt does.

use bincode::{Decode, Encode};
use wmall_rbft::{Batch, Checker, Committed, PublicKey, VoteKind};

use crate::codec::{Malformed, decode, decode_borrowed, encode};
use crate::ids::TransactionId;
use crate::light::{LightClient, NotProven};
use crate::transaction::Transaction;

/// Encodes transactions as a batch payload: a list of byte strings, one per transaction.
pub fn join_batch(transactions: &[Transaction]) -> Vec<u8> {
    encode(&transactions.iter().map(encode).collect::<Vec<Vec<u8>>>())
}

/// Splits a batch payload into its encoded transactions, without decoding them.
///
/// # Errors
///
/// Returns [`Malformed`] if the payload is not a list of byte strings.
pub fn split_batch(payload: &[u8]) -> Result<Vec<&[u8]>, Malformed> {
    decode_borrowed(payload)
}

/// Decodes the transactions of a batch payload. Does not verify their signatures.
///
/// # Errors
///
/// Returns [`Malformed`] if the payload or any transaction in it cannot be decoded.
pub fn read_batch(payload: &[u8]) -> Result<Vec<Transaction>, Malformed> {
    split_batch(payload)?.into_iter().map(decode).collect()
}

/// Proof that a transaction is in a committed block: its batch, and the block's commit certificate.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct OrderedTransaction {
    /// The committed proposal, with its commit certificate.
    pub block: Committed,
    /// Key of the validator that created the batch.
    pub origin: PublicKey,
    /// Payload of the batch that contains the transaction (see [`join_batch`]).
    pub payload: Vec<u8>,
}

impl LightClient {
    /// Verifies that a quorum committed a block that contains the transaction `id`.
    ///
    /// # Errors
    ///
    /// - [`NotProven::OtherBlock`] if the certificate is not a commit certificate for the proposal.
    /// - [`NotProven::UnknownEpoch`] or [`NotProven::OldEpoch`], as in [`LightClient::check`].
    /// - [`NotProven::Certificate`] if the certificate is invalid.
    /// - [`NotProven::Transaction`] if the batch is not in the block, or the transaction is not in the batch.
    pub fn check_ordered(
        &self,
        id: &TransactionId,
        found: &OrderedTransaction,
        checker: &dyn Checker,
    ) -> Result<(), NotProven> {
        let Committed {
            proposal,
            certificate,
        } = &found.block;
        let vote = &certificate.vote;
        let vote_matches = vote.kind == VoteKind::Commit
            && (vote.epoch, vote.sequence) == (proposal.epoch, proposal.sequence)
            && vote.digest == proposal.digest(self.chain());
        if !vote_matches {
            return Err(NotProven::OtherBlock);
        }

        certificate.verify(
            self.chain(),
            self.trusted_validator_set(vote.epoch)?,
            checker,
        )?;

        let is_in_block = proposal
            .batches
            .contains(&Batch::digest_of(&found.origin, &found.payload));
        let transactions = split_batch(&found.payload).unwrap_or_default();
        let has_id = |bytes: &[u8]| Transaction::read(bytes).is_ok_and(|(_, found)| found == *id);
        if is_in_block && transactions.into_iter().any(has_id) {
            Ok(())
        } else {
            Err(NotProven::Transaction)
        }
    }
}
