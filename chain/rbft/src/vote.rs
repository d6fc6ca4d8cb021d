//! Prepare, commit and checkpoint votes. All kinds share one hand-written byte layout, so a signature is
//! valid for only one kind, chain, epoch, view and sequence.
//!
//! A pre-prepare is a proposal with the primary's own prepare vote. A quorum of prepare votes therefore
//! equals PBFT's *prepared* predicate: a pre-prepare and Q − 1 prepares. The signature covers the view but
//! the proposal's digest does not, so a block keeps its identity when a new view proposes it again.

use bincode::{Decode, Encode};

use crate::ids::{ChainId, Digest, Epoch, Seat, Sequence, View};
use crate::signature::{Checker, Signature, Signer};
use crate::validators::ValidatorSet;

/// The protocol phase that a vote belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[repr(u8)]
pub enum VoteKind {
    /// The voter has the proposal and all its batches on disk, and has accepted no other proposal for this
    /// sequence in this view (PBFT section 4.2).
    Prepare = 1,
    /// The voter has seen a quorum of prepare votes for the proposal.
    Commit = 2,
    /// The voter's state after this sequence has this digest (PBFT section 4.3). The view is always 0,
    /// because the state does not depend on it.
    Checkpoint = 3,
}

impl VoteKind {
    /// Every kind of vote.
    pub const ALL: [Self; 3] = [Self::Prepare, Self::Commit, Self::Checkpoint];

    /// Returns the name used in logs and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Prepare => "prepare",
            Self::Commit => "commit",
            Self::Checkpoint => "checkpoint",
        }
    }
}

/// The content of a vote, without voter or signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct Vote {
    /// Epoch in which the vote is cast.
    pub epoch: Epoch,
    /// Whether this is a prepare, commit or checkpoint vote.
    pub kind: VoteKind,
    /// View in which the vote is cast. Always 0 for a checkpoint.
    pub view: View,
    /// Sequence that the vote is for.
    pub sequence: Sequence,
    /// Digest of the proposal, or of the state for a checkpoint vote.
    pub digest: Digest,
}

/// A vote with its voter and signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct SignedVote {
    /// The content that was signed.
    pub vote: Vote,
    /// Validator index of the voter.
    pub seat: Seat,
    /// The voter's signature over [`Vote::signing_bytes`].
    pub signature: Signature,
}

/// Why a vote is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadVote {
    /// The vote and the validator set are from different epochs.
    #[error("the vote is for epoch {found}, expected epoch {wanted}")]
    Epoch {
        /// Epoch of the vote.
        found: Epoch,
        /// Epoch of the validator set.
        wanted: Epoch,
    },
    /// The validator index is out of range.
    #[error("there is no validator with index {0}")]
    Seat(Seat),
    /// A checkpoint vote has a nonzero view.
    #[error("a checkpoint vote must have view 0")]
    View,
    /// The signature of the validator with this index is invalid.
    #[error("the signature of validator {0} is invalid")]
    Signature(Seat),
}

impl Vote {
    /// Returns the bytes to sign: domain tag (16 bytes), chain (32), epoch (8), kind (1), view (8), sequence
    /// (8), digest (32). Integers are little-endian.
    pub fn signing_bytes(&self, chain: &ChainId) -> [u8; 105] {
        let mut bytes = [0u8; 105];
        bytes[..16].copy_from_slice(b"wmall.rbftvote.1");
        bytes[16..48].copy_from_slice(&chain.0.0);
        bytes[48..56].copy_from_slice(&self.epoch.0.to_le_bytes());
        bytes[56] = self.kind as u8;
        bytes[57..65].copy_from_slice(&self.view.0.to_le_bytes());
        bytes[65..73].copy_from_slice(&self.sequence.0.to_le_bytes());
        bytes[73..].copy_from_slice(&self.digest.0);
        bytes
    }

    /// Signs the vote as the validator with index `seat`.
    pub fn sign(self, chain: &ChainId, seat: Seat, signer: &dyn Signer) -> SignedVote {
        SignedVote {
            vote: self,
            seat,
            signature: signer.sign(&self.signing_bytes(chain)),
        }
    }

    /// Checks the epoch and the view, but no signature.
    pub(crate) fn check_epoch_and_view(&self, set: &ValidatorSet) -> Result<(), BadVote> {
        if self.epoch != set.epoch() {
            return Err(BadVote::Epoch {
                found: self.epoch,
                wanted: set.epoch(),
            });
        }
        if self.kind == VoteKind::Checkpoint && self.view != View(0) {
            return Err(BadVote::View);
        }
        Ok(())
    }
}

impl SignedVote {
    /// Verifies that a member of `set` signed this vote.
    pub fn verify(
        &self,
        chain: &ChainId,
        set: &ValidatorSet,
        checker: &dyn Checker,
    ) -> Result<(), BadVote> {
        self.vote.check_epoch_and_view(set)?;
        let key = set.key(self.seat).ok_or(BadVote::Seat(self.seat))?;
        if checker.check(key, &self.vote.signing_bytes(chain), &self.signature) {
            Ok(())
        } else {
            Err(BadVote::Signature(self.seat))
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::signature::Zip215;
    use crate::validators::tests::{test_signer, test_validator_set};

    pub(crate) const TEST_CHAIN_ID: ChainId = ChainId(Digest([9; 32]));

    pub(crate) fn sample_vote(kind: VoteKind) -> Vote {
        let view = if kind == VoteKind::Checkpoint {
            View(0)
        } else {
            View(5)
        };
        Vote {
            epoch: Epoch(3),
            kind,
            view,
            sequence: Sequence(70),
            digest: Digest([8; 32]),
        }
    }

    #[test]
    fn signature_covers_every_field() {
        let set = test_validator_set(4);
        for kind in VoteKind::ALL {
            let signed = sample_vote(kind).sign(&TEST_CHAIN_ID, Seat(2), &test_signer(2));
            let verify = |signed: &SignedVote, chain| signed.verify(&chain, &set, &Zip215);
            assert_eq!(verify(&signed, TEST_CHAIN_ID), Ok(()));
            assert_eq!(
                verify(&signed, ChainId(Digest([1; 32]))),
                Err(BadVote::Signature(Seat(2)))
            );

            let changes: [fn(&mut SignedVote); 5] = [
                |s| s.vote.sequence.0 += 1,
                |s| s.vote.digest.0[31] ^= 1,
                |s| s.seat = Seat(1),
                |s| s.signature[40] ^= 1,
                |s| {
                    (s.vote.kind, s.vote.view) = match s.vote.kind {
                        VoteKind::Prepare => (VoteKind::Commit, s.vote.view),
                        VoteKind::Commit => (VoteKind::Prepare, s.vote.view),
                        VoteKind::Checkpoint => (VoteKind::Prepare, View(0)),
                    };
                },
            ];
            for change in changes {
                let mut forged = signed;
                change(&mut forged);
                assert!(
                    matches!(verify(&forged, TEST_CHAIN_ID), Err(BadVote::Signature(_))),
                    "{forged:?}"
                );
            }

            let mut wrong_view = signed;
            wrong_view.vote.view.0 += 1;
            let wanted = if kind == VoteKind::Checkpoint {
                BadVote::View
            } else {
                BadVote::Signature(Seat(2))
            };
            assert_eq!(verify(&wrong_view, TEST_CHAIN_ID), Err(wanted));
        }
    }

    #[test]
    fn unknown_seat_or_wrong_epoch_is_rejected() {
        let set = test_validator_set(4);
        let signed = sample_vote(VoteKind::Commit).sign(&TEST_CHAIN_ID, Seat(4), &test_signer(4));
        assert_eq!(
            signed.verify(&TEST_CHAIN_ID, &set, &Zip215),
            Err(BadVote::Seat(Seat(4)))
        );

        let late = Vote {
            epoch: Epoch(4),
            ..sample_vote(VoteKind::Commit)
        }
        .sign(&TEST_CHAIN_ID, Seat(1), &test_signer(1));
        let wanted = BadVote::Epoch {
            found: Epoch(4),
            wanted: Epoch(3),
        };
        assert_eq!(late.verify(&TEST_CHAIN_ID, &set, &Zip215), Err(wanted));
    }
}
