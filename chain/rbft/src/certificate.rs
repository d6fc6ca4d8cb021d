//! Quorum certificates: one vote with a quorum of signatures. A certificate can be verified offline with the
//! validators' keys.
//!
//! A bitmap lists the signers, and the signatures follow in order of validator index. The encoding is
//! therefore canonical, and no validator can be counted twice.

use bincode::{Decode, Encode};

use crate::ids::{ChainId, Seat};
use crate::signature::{Checker, Signature};
use crate::validators::{MAX_VALIDATORS, ValidatorSet};
use crate::vote::{BadVote, SignedVote, Vote};

/// Proof that a quorum cast the same vote.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Certificate {
    /// The vote that every signer signed.
    pub vote: Vote,
    /// Bitmap of the signers: validator `i` is bit `i % 8` (least significant first) of byte `i / 8`. It has
    /// ⌈N ÷ 8⌉ bytes, and bits beyond the last validator are 0.
    pub signers: Vec<u8>,
    /// One signature per set bit, in order of validator index.
    pub signatures: Vec<Signature>,
}

/// Why a certificate is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadCertificate {
    /// The vote is not valid for this validator set.
    #[error(transparent)]
    Vote(#[from] BadVote),
    /// The bitmap does not fit the validator set, or does not match the number of signatures.
    #[error("the certificate's list of signers is malformed")]
    Malformed,
    /// There are fewer signatures than a quorum.
    #[error("the certificate has {found} signatures, but a quorum needs {wanted}")]
    TooFew {
        /// Number of signatures in the certificate.
        found: usize,
        /// Quorum size.
        wanted: usize,
    },
    /// The signature of the validator with this index is invalid.
    #[error("the signature of validator {0} is invalid")]
    Signature(Seat),
}

impl Certificate {
    /// Builds a certificate for `vote` with `wanted` signatures, for a set of `size` validators. `votes` must
    /// already be verified.
    ///
    /// Ignores other votes and duplicates, and returns `None` if too few remain. Takes the signers with the
    /// lowest indexes, so that the same votes always give the same certificate.
    pub fn gather(wanted: usize, size: usize, vote: Vote, votes: &[SignedVote]) -> Option<Self> {
        let mut cast: Vec<Option<&Signature>> = vec![None; size];
        for signed in votes.iter().filter(|v| v.vote == vote) {
            if let Some(place) = cast.get_mut(usize::from(signed.seat.0)) {
                place.get_or_insert(&signed.signature);
            }
        }

        let mut signers = vec![0u8; size.div_ceil(8)];
        let mut signatures = Vec::with_capacity(wanted);
        let by_seat = cast
            .into_iter()
            .enumerate()
            .filter_map(|(seat, cast)| Some((seat, cast?)));
        for (seat, signature) in by_seat.take(wanted) {
            *signers.get_mut(seat / 8)? |= 1 << (seat % 8);
            signatures.push(*signature);
        }

        (signatures.len() == wanted).then_some(Self {
            vote,
            signers,
            signatures,
        })
    }

    /// Returns the validator indexes of the signers.
    pub fn seats(&self) -> impl Iterator<Item = Seat> + '_ {
        let bits = self
            .signers
            .iter()
            .flat_map(|byte| (0..8).map(move |bit| byte >> bit & 1 == 1));
        let set = bits
            .take(MAX_VALIDATORS)
            .enumerate()
            .filter(|(_, is_set)| *is_set);
        set.map(|(seat, _)| Seat(seat as u16))
    }

    /// Verifies that a quorum of `set` signed the vote.
    pub fn verify(
        &self,
        chain: &ChainId,
        set: &ValidatorSet,
        checker: &dyn Checker,
    ) -> Result<(), BadCertificate> {
        self.vote.check_epoch_and_view(set)?;
        // Check the sizes first, so that an oversized certificate costs no signature checks.
        if self.signers.len() != set.size().div_ceil(8)
            || self.seats().count() != self.signatures.len()
        {
            return Err(BadCertificate::Malformed);
        }
        if self.seats().any(|seat| set.key(seat).is_none()) {
            return Err(BadCertificate::Malformed);
        }

        let found = self.signatures.len();
        let wanted = set.quorum();
        if found < wanted {
            return Err(BadCertificate::TooFew { found, wanted });
        }

        let bytes = self.vote.signing_bytes(chain);
        for (seat, signature) in self.seats().zip(&self.signatures) {
            let is_valid = set
                .key(seat)
                .is_some_and(|key| checker.check(key, &bytes, signature));
            if !is_valid {
                return Err(BadCertificate::Signature(seat));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Epoch, View};
    use crate::signature::Zip215;
    use crate::validators::tests::{test_signer, test_validator_set};
    use crate::vote::VoteKind;
    use crate::vote::tests::{TEST_CHAIN_ID, sample_vote};
    use proptest::prelude::*;

    fn signed_votes_from(kind: VoteKind, seats: &[u16]) -> Vec<SignedVote> {
        seats
            .iter()
            .map(|&seat| sample_vote(kind).sign(&TEST_CHAIN_ID, Seat(seat), &test_signer(seat)))
            .collect()
    }

    #[test]
    fn certificate_needs_quorum_of_distinct_votes() {
        for (size, quorum) in [(4u16, 3usize), (5, 4), (7, 5), (21, 14)] {
            let set = test_validator_set(size);
            let all: Vec<u16> = (0..size).rev().collect();
            let cast = signed_votes_from(VoteKind::Commit, &all);
            let certificate = Certificate::gather(
                set.quorum(),
                set.size(),
                sample_vote(VoteKind::Commit),
                &cast,
            )
            .unwrap();
            assert_eq!(certificate.verify(&TEST_CHAIN_ID, &set, &Zip215), Ok(()));
            assert_eq!(
                certificate
                    .seats()
                    .map(|s| usize::from(s.0))
                    .collect::<Vec<_>>(),
                (0..quorum).collect::<Vec<_>>()
            );

            let few = &cast[..quorum - 1];
            assert_eq!(
                Certificate::gather(set.quorum(), set.size(), sample_vote(VoteKind::Commit), few),
                None
            );

            // Repeated votes from one validator count once.
            let same = vec![cast[0]; usize::from(size)];
            assert_eq!(
                Certificate::gather(
                    set.quorum(),
                    set.size(),
                    sample_vote(VoteKind::Commit),
                    &same
                ),
                None
            );

            assert_eq!(
                Certificate::gather(
                    set.quorum(),
                    set.size(),
                    sample_vote(VoteKind::Prepare),
                    &cast
                ),
                None,
                "votes for something else"
            );
        }
    }

    #[test]
    fn tampered_certificate_is_rejected() {
        let set = test_validator_set(7);
        let cast = signed_votes_from(VoteKind::Checkpoint, &[0, 1, 3, 4, 6]);
        let good = Certificate::gather(
            set.quorum(),
            set.size(),
            sample_vote(VoteKind::Checkpoint),
            &cast,
        )
        .unwrap();
        assert_eq!(good.signers, [0b0101_1011]);

        type CertificateMutation = fn(&mut Certificate);
        let changes: [(CertificateMutation, BadCertificate); 9] = [
            (
                |c| c.vote.epoch = Epoch(4),
                BadCertificate::Vote(BadVote::Epoch {
                    found: Epoch(4),
                    wanted: Epoch(3),
                }),
            ),
            (
                |c| c.vote.view = View(1),
                BadCertificate::Vote(BadVote::View),
            ),
            (
                |c| c.vote.sequence.0 += 1,
                BadCertificate::Signature(Seat(0)),
            ),
            (|c| c.signers.push(0), BadCertificate::Malformed),
            (|c| c.signers[0] |= 1 << 2, BadCertificate::Malformed),
            (
                |c| c.signers[0] ^= 1 << 6 | 1 << 7,
                BadCertificate::Malformed,
            ),
            (
                |c| c.signers[0] ^= 1 << 6 | 1 << 5,
                BadCertificate::Signature(Seat(5)),
            ),
            (|c| c.signatures.truncate(4), BadCertificate::Malformed),
            (
                |c| c.signatures.swap(0, 1),
                BadCertificate::Signature(Seat(0)),
            ),
        ];
        for (change, wanted) in changes {
            let mut tampered = good.clone();
            change(&mut tampered);
            assert_eq!(tampered.verify(&TEST_CHAIN_ID, &set, &Zip215), Err(wanted));
        }

        let mut few = good.clone();
        few.signatures.pop();
        few.signers[0] &= !(1 << 6);
        assert_eq!(
            few.verify(&TEST_CHAIN_ID, &set, &Zip215),
            Err(BadCertificate::TooFew {
                found: 4,
                wanted: 5
            })
        );
    }

    proptest! {
        /// An arbitrary bitmap and signature count are rejected without a panic.
        #[test]
        fn arbitrary_certificate_is_rejected(
            signers in proptest::collection::vec(any::<u8>(), 0..200),
            count in 0usize..300,
        ) {
            let certificate = Certificate {
                vote: sample_vote(VoteKind::Commit),
                signers,
                signatures: vec![[0; 64]; count],
            };
            prop_assert!(certificate.verify(&TEST_CHAIN_ID, &test_validator_set(4), &Zip215).is_err());
        }
    }
}
