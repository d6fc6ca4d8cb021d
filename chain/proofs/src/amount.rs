//! Pedersen commitments to amounts, and aggregated Bulletproofs+ range proofs that each amount fits
//! in 64 bits.
//!
//! The order of the Ristretto group has 253 bits, so a sum of a few 64-bit amounts cannot wrap
//! around.

use std::sync::OnceLock;

use chacha20::ChaCha20Rng;
use chacha20::rand_core::SeedableRng;
use curve25519_dalek_5::ristretto::CompressedRistretto;
use curve25519_dalek_5::traits::IsIdentity;
use curve25519_dalek_5::{RistrettoPoint, Scalar};
use tari_bulletproofs_plus::commitment_opening::CommitmentOpening;
use tari_bulletproofs_plus::generators::pedersen_gens::ExtensionDegree;
use tari_bulletproofs_plus::range_parameters::RangeParameters;
use tari_bulletproofs_plus::range_proof::VerifyAction;
use tari_bulletproofs_plus::range_statement::RangeStatement;
use tari_bulletproofs_plus::range_witness::RangeWitness;
use tari_bulletproofs_plus::ristretto::{
    RistrettoRangeProof, create_pedersen_gens_with_extension_degree,
};
use tari_bulletproofs_plus::{PedersenGens, Transcript};

use crate::{Binding, ProofError};

/// Maximum number of commitments in one proof.
pub const MAX_COMMITMENTS: usize = 4;
const AMOUNT_BITS: usize = 64;
/// Maximum number of proofs that the library verifies in one batch.
const MAX_PROOFS_PER_BATCH: usize = 256;

/// A compressed Ristretto point.
pub type Commitment = [u8; 32];

fn pedersen_generators() -> &'static PedersenGens<RistrettoPoint> {
    static GENERATORS: OnceLock<PedersenGens<RistrettoPoint>> = OnceLock::new();
    GENERATORS.get_or_init(|| {
        create_pedersen_gens_with_extension_degree(ExtensionDegree::DefaultPedersen)
    })
}

/// Returns the parameters for a proof over `count` commitments, if a proof can have that many.
fn range_proof_parameters(count: usize) -> Option<&'static RangeParameters<RistrettoPoint>> {
    static ALL: [OnceLock<Option<RangeParameters<RistrettoPoint>>>; 3] =
        [const { OnceLock::new() }; 3];
    let width = (1..=MAX_COMMITMENTS)
        .contains(&count)
        .then(|| count.next_power_of_two())?;
    ALL.get(width.ilog2() as usize)?
        .get_or_init(|| {
            RangeParameters::init(AMOUNT_BITS, width, pedersen_generators().clone()).ok()
        })
        .as_ref()
}

fn pedersen_commitment(units: Scalar, blinding: Scalar) -> RistrettoPoint {
    // Cannot fail: the generators expect exactly one blinding factor.
    pedersen_generators()
        .commit(&units, &[blinding])
        .unwrap_or_default()
}

/// Decompresses a commitment. Rejects invalid encodings and the identity.
fn decompress_commitment(commitment: &Commitment) -> Option<RistrettoPoint> {
    CompressedRistretto(*commitment)
        .decompress()
        .filter(|point| !point.is_identity())
}

/// The opening of a commitment: the hidden amount, and the seed of its blinding factor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Opening {
    /// The amount.
    pub units: u64,
    /// Random bytes, from which the blinding factor is derived.
    pub seed: [u8; 32],
}

impl Opening {
    fn blinding_factor(&self) -> Scalar {
        let mut wide = [0; 64];
        blake3::Hasher::new_derive_key("wmall 2026 blinding v1")
            .update(&self.seed)
            .finalize_xof()
            .fill(&mut wide);
        Scalar::from_bytes_mod_order_wide(&wide)
    }

    /// Returns the commitment.
    pub fn commitment(&self) -> Commitment {
        pedersen_commitment(self.units.into(), self.blinding_factor())
            .compress()
            .0
    }
}

/// Returns the difference between the blinding factors of inputs and outputs, for [`balances`].
pub fn offset(inputs: &[Opening], outputs: &[Opening]) -> [u8; 32] {
    let sum = |all: &[Opening]| all.iter().map(Opening::blinding_factor).sum::<Scalar>();
    (sum(inputs) - sum(outputs)).to_bytes()
}

/// Whether the inputs and the outputs have the same total. Each side is a list of commitments to
/// hidden amounts, plus one public amount. `offset` is the difference between the two sides'
/// blinding factors.
pub fn balances(
    inputs: (&[Commitment], u64),
    outputs: (&[Commitment], u64),
    offset: &[u8; 32],
) -> bool {
    let check = || {
        let sum = |all: &[Commitment]| {
            all.iter()
                .map(decompress_commitment)
                .sum::<Option<RistrettoPoint>>()
        };
        let public = Scalar::from(outputs.1) - Scalar::from(inputs.1);
        Some(
            sum(inputs.0)? - sum(outputs.0)?
                == pedersen_commitment(
                    public,
                    Scalar::from_canonical_bytes(*offset).into_option()?,
                ),
        )
    };
    check().unwrap_or(false)
}

/// Returns the length in bytes of a proof over `count` commitments, or 0 if there are none.
pub fn proof_length(count: usize) -> usize {
    match count {
        0 => 0,
        _ => {
            1 + 32
                * (6 + 2
                    * (AMOUNT_BITS * count.min(MAX_COMMITMENTS).next_power_of_two()).ilog2()
                        as usize)
        }
    }
}

fn range_proof_transcript(binding: &Binding) -> Transcript {
    let mut transcript = Transcript::new(b"wmall 2026 range proof v1");
    transcript.append_message(b"binding", binding);
    transcript
}

/// Pads a list to a power of two, as the library requires, by repeating its last item.
fn pad_to_power_of_two<T: Clone>(mut all: Vec<T>) -> Vec<T> {
    if let Some(last) = all.last().cloned() {
        all.resize(all.len().next_power_of_two(), last);
    }
    all
}

fn range_statement(commitments: &[Commitment]) -> Option<RangeStatement<RistrettoPoint>> {
    let parameters = range_proof_parameters(commitments.len())?.clone();
    let points = pad_to_power_of_two(
        commitments
            .iter()
            .map(decompress_commitment)
            .collect::<Option<_>>()?,
    );
    let minimums = vec![None; points.len()];
    RangeStatement::init(parameters, points, minimums, None).ok()
}

/// Proves that the commitments of `openings` hide amounts of 64 bits.
///
/// # Errors
///
/// Fails unless there are 1 to [`MAX_COMMITMENTS`] openings.
pub fn prove(
    binding: &Binding,
    openings: &[Opening],
    entropy: [u8; 32],
) -> Result<Vec<u8>, ProofError> {
    let statement = range_statement(&Vec::from_iter(openings.iter().map(Opening::commitment)));
    let statement =
        statement.ok_or_else(|| ProofError::from_reason("a range proof covers 1 to 4 amounts"))?;

    let secrets = openings
        .iter()
        .map(|opening| CommitmentOpening::new(opening.units, vec![opening.blinding_factor()]));
    let witness = RangeWitness::init(pad_to_power_of_two(secrets.collect()))
        .map_err(ProofError::from_reason)?;

    let mut random = ChaCha20Rng::from_seed(entropy);
    let proof = RistrettoRangeProof::prove_with_rng(
        &mut range_proof_transcript(binding),
        &statement,
        &witness,
        &mut random,
    );
    Ok(proof.map_err(ProofError::from_reason)?.to_bytes())
}

/// A range proof, with the commitments and the transaction that it applies to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RangeClaim {
    /// The hash of the transaction to which the proof is bound.
    pub binding: Binding,
    /// The commitments that the transaction creates.
    pub commitments: Vec<Commitment>,
    /// The proof.
    pub proof: Vec<u8>,
}

/// Verifies proofs, and returns a result for each. The library verifies a batch as a whole, so the proofs of a batch
/// that fails are verified again one by one.
pub fn verify(claims: &[RangeClaim]) -> Vec<bool> {
    let mut valid = vec![false; claims.len()];
    // Proofs of one size share their parameters.
    for width in [1, 2, 4] {
        let mut places = Vec::new();
        let mut statements = Vec::new();
        let mut proofs = Vec::new();
        for (claim, valid) in claims.iter().zip(&mut valid) {
            let count = claim.commitments.len();
            let fits =
                count.next_power_of_two() == width && claim.proof.len() == proof_length(count);
            if fits
                && claim.proof.first() == Some(&(ExtensionDegree::DefaultPedersen as u8))
                && let Some((statement, proof)) = range_statement(&claim.commitments)
                    .zip(RistrettoRangeProof::from_bytes(&claim.proof).ok())
            {
                places.push((&claim.binding, valid));
                statements.push(statement);
                proofs.push(proof);
            }
        }

        let batches = places.chunks_mut(MAX_PROOFS_PER_BATCH).zip(
            statements
                .chunks(MAX_PROOFS_PER_BATCH)
                .zip(proofs.chunks(MAX_PROOFS_PER_BATCH)),
        );
        for (places, (statements, proofs)) in batches {
            if !verify_batch(places, statements, proofs) && places.len() > 1 {
                for (place, (statement, proof)) in places
                    .chunks_mut(1)
                    .zip(statements.chunks(1).zip(proofs.chunks(1)))
                {
                    verify_batch(place, statement, proof);
                }
            }
        }
    }
    valid
}

/// Verifies proofs as one batch, and writes the batch's result to every flag in `places`.
fn verify_batch(
    places: &mut [(&Binding, &mut bool)],
    statements: &[RangeStatement<RistrettoPoint>],
    proofs: &[RistrettoRangeProof],
) -> bool {
    let mut transcripts: Vec<_> = places
        .iter()
        .map(|(binding, _)| range_proof_transcript(binding))
        .collect();
    let holds = RistrettoRangeProof::verify_batch(
        &mut transcripts,
        statements,
        proofs,
        VerifyAction::VerifyOnly,
    )
    .is_ok();

    places.iter_mut().for_each(|(_, valid)| **valid = holds);
    holds
}

#[cfg(test)]
mod tests {
    use super::*;

    fn opening_for_amount(units: u64, seed: u8) -> Opening {
        Opening {
            units,
            seed: [seed; 32],
        }
    }

    fn proven_range_claim(binding: u8, amounts: &[u64]) -> RangeClaim {
        let openings: Vec<_> = amounts
            .iter()
            .zip(binding..)
            .map(|(units, seed)| opening_for_amount(*units, seed))
            .collect();
        let proof = prove(&[binding; 32], &openings, [9; 32]).unwrap();
        RangeClaim {
            binding: [binding; 32],
            commitments: openings.iter().map(Opening::commitment).collect(),
            proof,
        }
    }

    #[test]
    fn forged_proofs_do_not_affect_their_batch() {
        let good = [
            proven_range_claim(1, &[0]),
            proven_range_claim(2, &[u64::MAX, 5]),
            proven_range_claim(3, &[1, 2]),
            proven_range_claim(4, &[1, 2, 3]),
            proven_range_claim(5, &[7; 4]),
        ];
        let [_, one, other, three, _] = &good;
        let with = |proof: Vec<u8>| RangeClaim {
            proof,
            ..one.clone()
        };

        let mut forged: Vec<_> = (0..one.proof.len() + 70)
            .filter(|length| *length != one.proof.len())
            .map(|length| with(one.proof.iter().copied().cycle().take(length).collect()))
            .collect();

        for at in (1..one.proof.len()).step_by(32) {
            for field in [&other.proof[at..at + 32], &[0; 32], &[255; 32]] {
                forged.push(with(
                    [&one.proof[..at], field, &one.proof[at + 32..]].concat(),
                ));
            }
        }
        forged.extend([0, 2, 3, 255].map(|degree| with([&[degree], &one.proof[1..]].concat())));

        forged.push(RangeClaim {
            binding: other.binding,
            ..one.clone()
        });

        let [first, second] = one.commitments[..] else {
            panic!()
        };
        let lists = [
            vec![],
            vec![second, first],
            vec![first, [0; 32]],
            vec![first, [255; 32]],
            vec![first; 5],
        ];
        forged.extend(lists.map(|commitments| RangeClaim {
            commitments,
            ..one.clone()
        }));
        forged.push(RangeClaim {
            commitments: vec![],
            proof: vec![],
            ..one.clone()
        });
        forged.push(RangeClaim {
            commitments: [&three.commitments[..], &[first]].concat(),
            ..three.clone()
        });

        let results = verify(&[&good[..], &forged, &good].concat());
        assert_eq!(
            results,
            [vec![true; 5], vec![false; forged.len()], vec![true; 5]].concat()
        );
    }

    #[test]
    fn only_equal_sums_balance() {
        let inputs = [opening_for_amount(7, 1), opening_for_amount(3, 2)];
        let outputs = [opening_for_amount(6, 3), opening_for_amount(1, 4)];
        let [from, to] = [inputs, outputs].map(|all| all.map(|opening| opening.commitment()));
        let offset = offset(&inputs, &outputs);

        assert!(balances((&from, 0), (&to, 3), &offset) && balances((&from, 2), (&to, 5), &offset));
        assert!(
            !balances((&from, 0), (&to, 4), &offset) && !balances((&from, 0), (&to, 3), &[255; 32])
        );
        assert!(
            !balances((&[[0; 32]], 0), (&[], 0), &[0; 32]),
            "the identity is no commitment"
        );
    }

    /// Overflow cannot create money. With an input of 1, outputs that sum to 2^64 + 1 fail the
    /// check that inputs equal outputs. Outputs of 2 and -1 pass that check, but -1 has no valid
    /// range proof.
    #[test]
    fn sums_do_not_wrap() {
        let input = opening_for_amount(1, 1);
        let outputs = [opening_for_amount(u64::MAX, 2), opening_for_amount(2, 3)];
        let from = [input.commitment()];
        let offset = offset(&[input], &outputs);
        assert!(!balances(
            (&from, 0),
            (&outputs.map(|opening| opening.commitment()), 0),
            &offset
        ));

        let commitments = vec![
            pedersen_commitment(-Scalar::ONE, outputs[0].blinding_factor())
                .compress()
                .0,
            outputs[1].commitment(),
        ];
        assert!(balances((&from, 0), (&commitments, 0), &offset));

        let proof = prove(&[0; 32], &outputs, [0; 32]).unwrap();
        assert_eq!(
            verify(&[RangeClaim {
                binding: [0; 32],
                commitments,
                proof
            }]),
            [false]
        );
    }

    /// The first multiples of the base point, from appendix A.1 of RFC 9496.
    #[test]
    fn amounts_use_the_base_point_of_ristretto255() {
        let multiple = |units: u64| {
            data_encoding::HEXLOWER
                .encode(&pedersen_commitment(units.into(), Scalar::ZERO).compress().0)
        };
        assert_eq!(
            multiple(1),
            "e2f2ae0a6abc4e71a884a961c500515f58e30b6aa582dd8db6a65945e08d2d76"
        );
        assert_eq!(
            multiple(2),
            "6a493210f7499cd17fecb510ae0cea23a110e8d5b901f8acadd3095c73a3b919"
        );
    }
}
