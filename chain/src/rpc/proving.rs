//! Builds the proofs of transactions and blocks.

use jsonrpsee::core::RpcResult;
use wmall_archive::{FinalBlock, StoredBatch, StoredBlock};
use wmall_chain_api::{ApiCode, Bytes, ProofView};
use wmall_ledger::{
    FinalReceipt, OrderedTransaction, StateError, Transaction, TransactionId, encode,
    prove_inclusion,
};
use wmall_rbft::Sequence;

use super::{Api, rpc_error, state_unavailable_error};
use crate::index::ReceiptPosition;
use crate::storage::state::LedgerState;

impl Api {
    /// Returns the encoded proof that the receipt at `place` is final.
    pub(super) async fn prove_receipt(&self, place: ReceiptPosition) -> Result<Bytes, StateError> {
        let missing = || {
            StateError(format!(
                "block {} is not available on this validator",
                place.height
            ))
        };

        let stable = self
            .node
            .ledger
            .state()
            .stable_checkpoint()
            .cloned()
            .ok_or_else(missing)?;
        let block = self
            .node
            .reader
            .read_block(Sequence(place.height))
            .await?
            .ok_or_else(missing)?;

        let hashes: Vec<_> = block
            .receipts
            .iter()
            .map(wmall_ledger::Receipt::hash)
            .collect();
        let in_block = prove_inclusion(&hashes, place.index as usize).ok_or_else(missing)?;
        let in_history = self
            .node
            .ledger
            .blocks
            .prove_block_inclusion(place.height, stable.checkpoint.sequence)?;

        let StoredBlock {
            header,
            mut receipts,
            ..
        } = block;
        let receipt = receipts.swap_remove(place.index as usize);
        let index = place.index;
        let proof = FinalReceipt {
            receipt,
            index,
            in_block,
            header,
            in_history,
            checkpoint: stable,
        };
        Ok(Bytes(encode(&proof)))
    }

    /// Proves that a transaction is in a committed block.
    ///
    /// Returns `None` once a stable checkpoint covers the block, since that gives a stronger proof, and if
    /// the block was obtained by catching up.
    pub(super) fn prove_transaction_ordered(
        &self,
        id: &TransactionId,
    ) -> Result<Option<Bytes>, StateError> {
        let place = self
            .node
            .mempool
            .find_transaction(id)
            .and_then(|(_, place)| place);
        let committed = place.and_then(|place| self.node.recent.commit_certificate(place.height));
        let Some((place, committed)) = place.zip(committed) else {
            return Ok(None);
        };
        let Some(block) = self.node.ledger.blocks.read(Sequence(place.height))? else {
            return Ok(None);
        };

        let contains_transaction = |payload: &[u8]| {
            let all = wmall_ledger::split_batch(payload).unwrap_or_default();
            all.iter()
                .any(|bytes| Transaction::read(bytes).is_ok_and(|(_, found)| found == *id))
        };
        let batch = block
            .batches
            .into_iter()
            .find(|batch| contains_transaction(&batch.payload));

        let proof = batch.map(|StoredBatch { origin, payload }| OrderedTransaction {
            block: committed,
            origin,
            payload,
        });
        Ok(proof.map(|proof| Bytes(encode(&proof))))
    }

    /// Returns a block with its proof of finality, or `None` if it is above the stable checkpoint.
    pub(super) async fn prove_block(&self, height: u64) -> Result<Option<Bytes>, StateError> {
        let stable = self.node.ledger.state().stable_checkpoint().cloned();
        let Some(checkpoint) =
            stable.filter(|stable| (1..=stable.checkpoint.sequence.0).contains(&height))
        else {
            return Ok(None);
        };
        let Some(block) = self.node.reader.read_block(Sequence(height)).await? else {
            return Ok(None);
        };

        let path = self
            .node
            .ledger
            .blocks
            .prove_block_inclusion(height, checkpoint.checkpoint.sequence)?;
        Ok(Some(Bytes(encode(&FinalBlock {
            block,
            path,
            checkpoint,
        }))))
    }

    /// Runs `prove` on the state, and returns the proof with the stable checkpoint that it refers to.
    pub(super) fn prove_with_checkpoint(
        &self,
        prove: impl FnOnce(&LedgerState) -> RpcResult<Vec<u8>>,
    ) -> RpcResult<ProofView> {
        self.check_not_forked_or_diverged()
            .map_err(state_unavailable_error)?;
        let state = self.node.ledger.state();
        if state.is_database_past_stable_checkpoint() {
            let why = "this validator is catching up; use another validator";
            return Err(rpc_error(ApiCode::Unavailable, why));
        }

        let stable = state
            .stable_checkpoint()
            .ok_or_else(|| rpc_error(ApiCode::NotFound, "no checkpoint is stable yet"))?;
        Ok(ProofView {
            proof: Bytes(prove(&state)?),
            checkpoint: Bytes(encode(stable)),
        })
    }
}
