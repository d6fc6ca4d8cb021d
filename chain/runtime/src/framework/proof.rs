//! What the zero-knowledge proofs of actions claim, and what verifying them costs.

use wmall_proofs::amount::{self, MAX_COMMITMENTS, RangeClaim};
use wmall_proofs::credential::Showing;

/// The cost of verifying a range proof, for each hidden amount, measured in signature checks. Part
/// of the protocol.
const RANGE_PROOF_WEIGHT_PER_AMOUNT: u32 = 16;
/// The cost of verifying the presentation of an anonymous credential, measured in signature checks.
/// Part of the protocol.
const CREDENTIAL_PROOF_WEIGHT: u32 = 256;

/// The statement that an action's zero-knowledge proof must prove.
pub(crate) enum ProofClaim {
    Range(RangeClaim),
    Showing(Showing),
}

impl ProofClaim {
    /// Returns the cost of verifying the proof, measured in signature checks; see
    /// [`wmall_ledger::Runtime::proof_weight`].
    pub(crate) fn weight(&self) -> u32 {
        match self {
            Self::Range(claim) => RANGE_PROOF_WEIGHT_PER_AMOUNT.saturating_mul(
                claim
                    .commitments
                    .len()
                    .min(MAX_COMMITMENTS)
                    .next_power_of_two() as u32,
            ),
            Self::Showing(_) => CREDENTIAL_PROOF_WEIGHT,
        }
    }
}

/// Returns for each claim whether it holds. Range proofs are verified together.
pub(crate) fn verify(claims: impl Iterator<Item = Option<ProofClaim>>) -> Vec<bool> {
    let mut ranges = Vec::new();
    let verify_or_defer = |claim| match claim {
        Some(ProofClaim::Range(claim)) => {
            ranges.push(claim);
            None
        }
        Some(ProofClaim::Showing(showing)) => Some(showing.is_valid()),
        None => Some(false),
    };
    let results: Vec<Option<bool>> = claims.map(verify_or_defer).collect();

    let mut range_results = amount::verify(&ranges).into_iter();
    results
        .into_iter()
        .map(|result| result.or_else(|| range_results.next()).unwrap_or(false))
        .collect()
}
