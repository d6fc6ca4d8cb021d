//! Bounds the zero-knowledge proofs of a block, and verifies them before its transactions run.
//!
//! Only a transaction that pays its fee counts towards the bound, so skipped ones cannot keep others out. Which ones
//! pay is unknown in advance. The first proofs up to the bound are therefore verified together, and any later one that
//! is admitted after all is verified alone. A block costs at most twice the bound.

use std::collections::BTreeMap;

use crate::ids::TransactionId;
use crate::runtime::Runtime;
use crate::transaction::{Body, Transaction, Unsigned};

/// Maximum total [weight](Runtime::proof_weight) of the proofs that a block executes. Further ones wait for the next.
pub const BLOCK_PROOF_WEIGHT: u32 = 8192;

/// A function like [`Runtime::verify_proofs`].
pub type VerifyProofs<'a> = &'a dyn Fn(&[&Unsigned]) -> Vec<bool>;

/// Returns the weight of a body's proof under a protocol version.
pub(crate) fn weight_of((runtime, protocol): (&dyn Runtime, u16), body: &Body) -> u32 {
    Some(runtime.proof_weight(body))
        .filter(|weight| *weight > 0 && runtime.since(body.module) <= protocol)
        .unwrap_or(0)
}

/// The proofs of the block that is being executed.
pub(crate) struct Proofs {
    /// `None` in a simulation, which assumes that a proof is valid.
    results: Option<BTreeMap<TransactionId, bool>>,
    admitted: u32,
}

impl Proofs {
    pub(crate) fn assumed() -> Self {
        Self {
            results: None,
            admitted: 0,
        }
    }

    pub(crate) fn verified(
        rules: (&dyn Runtime, u16),
        all: &[Transaction],
        verify: VerifyProofs<'_>,
    ) -> Self {
        let mut first = Vec::new();
        let mut total = 0u32;
        for Transaction { unsigned, .. } in all {
            let weight = weight_of(rules, &unsigned.body);
            total = total.saturating_add(weight);
            if total > BLOCK_PROOF_WEIGHT {
                break;
            }
            first.extend((weight > 0).then_some(unsigned));
        }
        let results = if first.is_empty() {
            Vec::new()
        } else {
            verify(&first)
        };
        Self {
            results: Some(
                first
                    .iter()
                    .map(|unsigned| unsigned.id())
                    .zip(results)
                    .collect(),
            ),
            admitted: 0,
        }
    }

    pub(crate) fn has_room(&self, weight: u32) -> bool {
        self.admitted.saturating_add(weight) <= BLOCK_PROOF_WEIGHT
    }

    /// Counts a proof, and returns whether it is valid.
    pub(crate) fn admit(
        &mut self,
        runtime: &dyn Runtime,
        (unsigned, id): (&Unsigned, &TransactionId),
        weight: u32,
    ) -> bool {
        self.admitted = self.admitted.saturating_add(weight);
        let alone = || runtime.verify_proofs(&[unsigned]) == [true];
        self.results
            .as_ref()
            .is_none_or(|results| results.get(id).copied().unwrap_or_else(alone))
    }
}
