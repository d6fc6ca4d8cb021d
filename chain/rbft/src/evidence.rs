//! Evidence of equivocation: a validator signed two conflicting votes. It can be verified with only the
//! validator set of that epoch.

use bincode::{Decode, Encode};

use crate::codec::{CodecError, decode_versioned, encode_versioned};
use crate::ids::{ChainId, Digest, Seat};
use crate::signature::Checker;
use crate::validators::ValidatorSet;
use crate::vote::{BadVote, SignedVote, Vote};

/// Two votes from one validator that differ only in their digest. A correct validator never signs both.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Evidence {
    /// Index of the accused validator.
    pub seat: Seat,
    /// The first of the conflicting votes.
    pub first: SignedVote,
    /// The second of the conflicting votes.
    pub second: SignedVote,
}

/// Why evidence is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadEvidence {
    /// One of the votes is invalid.
    #[error(transparent)]
    Vote(#[from] BadVote),
    /// The votes do not conflict, or are not both from the accused validator.
    #[error("the two votes do not contradict each other")]
    NoConflict,
}

impl Evidence {
    /// Version of the evidence encoding.
    const VERSION: u8 = 1;

    /// Encodes the evidence for a transaction: a version byte, then bincode as for messages.
    pub fn encode(&self) -> Vec<u8> {
        encode_versioned(Self::VERSION, self)
    }

    /// Decodes evidence and rejects trailing bytes. Use [`Evidence::verify`] to check that it is valid.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        decode_versioned(Self::VERSION, bytes)
    }

    /// Verifies that the accused validator signed both votes, and that they have different digests for the
    /// same epoch, kind, view and sequence.
    pub fn verify(
        &self,
        chain: &ChainId,
        set: &ValidatorSet,
        checker: &dyn Checker,
    ) -> Result<(), BadEvidence> {
        let Self {
            seat,
            first,
            second,
        } = self;

        let place = |vote: Vote| Vote {
            digest: Digest([0; 32]),
            ..vote
        };
        let one_seat = first.seat == *seat && second.seat == *seat;
        if !one_seat
            || place(first.vote) != place(second.vote)
            || first.vote.digest == second.vote.digest
        {
            return Err(BadEvidence::NoConflict);
        }

        first.verify(chain, set, checker)?;
        Ok(second.verify(chain, set, checker)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::View;
    use crate::signature::Zip215;
    use crate::validators::tests::{test_signer, test_validator_set};
    use crate::vote::VoteKind;
    use crate::vote::tests::{TEST_CHAIN_ID, sample_vote};

    #[test]
    fn conflicting_votes_convict_only_their_signer() {
        let first = sample_vote(VoteKind::Prepare);
        let second = Vote {
            digest: Digest([1; 32]),
            ..first
        };
        let cast =
            |vote: Vote, seat: u16| vote.sign(&TEST_CHAIN_ID, Seat(seat), &test_signer(seat));
        let check = |seat, first, second| {
            let evidence = Evidence {
                seat: Seat(seat),
                first,
                second,
            };
            assert_eq!(Evidence::decode(&evidence.encode()), Ok(evidence));
            evidence.verify(&TEST_CHAIN_ID, &test_validator_set(4), &Zip215)
        };

        assert_eq!(check(1, cast(first, 1), cast(second, 1)), Ok(()));

        let harmless = [
            (1, cast(first, 1), cast(first, 1)),
            (1, cast(first, 1), cast(second, 2)),
            (2, cast(first, 1), cast(second, 1)),
            (
                1,
                cast(first, 1),
                cast(
                    Vote {
                        view: View(9),
                        ..second
                    },
                    1,
                ),
            ),
            (
                1,
                cast(first, 1),
                cast(
                    Vote {
                        kind: VoteKind::Commit,
                        ..second
                    },
                    1,
                ),
            ),
        ];
        for (seat, first, second) in harmless {
            assert_eq!(check(seat, first, second), Err(BadEvidence::NoConflict));
        }

        let forged = SignedVote {
            seat: Seat(1),
            ..cast(second, 2)
        };
        assert_eq!(
            check(1, cast(first, 1), forged),
            Err(BadVote::Signature(Seat(1)).into())
        );
    }
}
