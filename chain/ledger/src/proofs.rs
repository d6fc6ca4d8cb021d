//! Bounds the zero-knowledge proofs of a block, and verifies them before its transactions run.
//!
//! Only a transaction that pays its fee counts towards the bound, so skipped transactions cannot
//! crowd out others. It is not known in advance which transactions will pay. The first proofs up to
//! the bound are therefore verified as a batch, and any later proof that still gets admitted is
//! verified individually. Verification thus costs at most twice the bound per block.

use std::collections::BTreeMap;

use crate::ids::TransactionId;
use crate::runtime::Runtime;
use crate::transaction::{Body, Transaction, Unsigned};

/// Maximum total [weight](Runtime::proof_weight) of the proofs in a block. Transactions beyond it
/// wait for a later block.
pub const BLOCK_PROOF_WEIGHT: u32 = 8192;

/// A function that returns, for each transaction, whether its zero-knowledge proof is valid, as
/// [`Runtime::verify_proofs`] does.
pub type VerifyProofs<'a> = &'a dyn Fn(&[&Unsigned]) -> Vec<bool>;

/// Returns the cost of verifying the zero-knowledge proof in `body`. It is 0 if there is no proof,
/// or if the body's module does not exist yet under `protocol`.
pub(crate) fn proof_weight_of((runtime, protocol): (&dyn Runtime, u16), body: &Body) -> u32 {
    Some(runtime.proof_weight(body))
        .filter(|weight| *weight > 0 && runtime.since(body.module) <= protocol)
        .unwrap_or(0)
}

/// Tracks the zero-knowledge proofs of the block that is being executed: which are valid, and how
/// much of the block's verification budget they have used.
pub(crate) struct BlockProofs {
    /// Whether the proof of each batch-verified transaction is valid. `None` in a simulation, which
    /// assumes that every proof is valid.
    results: Option<BTreeMap<TransactionId, bool>>,
    admitted_weight: u32,
}

impl BlockProofs {
    pub(crate) fn assume_valid() -> Self {
        Self {
            results: None,
            admitted_weight: 0,
        }
    }

    /// Verifies the block's first proofs as a batch, up to `BLOCK_PROOF_WEIGHT`.
    pub(crate) fn verify_batch(
        rules: (&dyn Runtime, u16),
        transactions: &[Transaction],
        verify: VerifyProofs<'_>,
    ) -> Self {
        let mut batch = Vec::new();
        let mut total = 0u32;
        for Transaction { unsigned, .. } in transactions {
            let weight = proof_weight_of(rules, &unsigned.body);
            total = total.saturating_add(weight);
            if total > BLOCK_PROOF_WEIGHT {
                break;
            }
            batch.extend((weight > 0).then_some(unsigned));
        }

        let results = if batch.is_empty() {
            Vec::new()
        } else {
            verify(&batch)
        };
        Self {
            results: Some(
                batch
                    .iter()
                    .map(|unsigned| unsigned.id())
                    .zip(results)
                    .collect(),
            ),
            admitted_weight: 0,
        }
    }

    pub(crate) fn has_budget_for_proof(&self, weight: u32) -> bool {
        self.admitted_weight.saturating_add(weight) <= BLOCK_PROOF_WEIGHT
    }

    /// Adds a proof's weight to the block's total, and returns whether the proof is valid.
    pub(crate) fn count_and_verify_proof(
        &mut self,
        runtime: &dyn Runtime,
        unsigned: &Unsigned,
        id: &TransactionId,
        weight: u32,
    ) -> bool {
        self.admitted_weight = self.admitted_weight.saturating_add(weight);
        let alone = || runtime.verify_proofs(&[unsigned]) == [true];
        self.results
            .as_ref()
            .is_none_or(|results| results.get(id).copied().unwrap_or_else(alone))
    }
}
