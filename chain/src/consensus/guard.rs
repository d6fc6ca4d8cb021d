//! Detects votes by this validator that are missing from its vote log. Either the log was restored from an
//! older copy, or another process signs with the same key. The validator must then stop voting, or it could
//! vote twice.

use wmall_ledger::CertifiedCheckpoint;
use wmall_rbft::{
    Certificate, Durable, Epoch, Message, PublicKey, Seat, SignedVote, View, ViewChange, Vote,
    VoteKind,
};

/// A vote or view change that this validator's key has signed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum OwnVote {
    #[error("this validator voted on block {} in view {}", .0.sequence, .0.view)]
    Vote(Vote),
    #[error("this validator requested a change to view {1}")]
    View(Epoch, View),
}

impl OwnVote {
    /// Whether this proves that the vote log is out of date.
    ///
    /// The log keeps only the latest vote for each sequence above the stable checkpoint, and nothing of earlier epochs.
    /// Older votes cannot be checked, and no longer matter.
    pub(super) fn is_missing_from(&self, durable: &Durable) -> bool {
        let vote = match self {
            Self::View(epoch, view) => {
                return (*epoch, *view) > (durable.set.epoch(), durable.view);
            }
            Self::Vote(vote) => vote,
        };
        if vote.epoch != durable.set.epoch() || vote.sequence <= durable.low() {
            return vote.epoch > durable.set.epoch();
        }

        let last = match vote.kind {
            VoteKind::Prepare => durable.accepted.get(&vote.sequence).map(|(_, vote)| vote),
            VoteKind::Commit => durable.prepared.get(&vote.sequence).map(|(_, vote)| vote),
            // A validator signs a checkpoint only after its log has recorded the block as committed.
            VoteKind::Checkpoint => return durable.committed.get(&vote.sequence).is_none(),
        };
        !last.is_some_and(|last| last.vote.view > vote.view || last.vote == *vote)
    }
}

/// Searches a verified message for a vote or view change by this validator that its vote log lacks.
pub(crate) fn find_unlogged_vote(
    durable: &Durable,
    key: &PublicKey,
    message: &Message,
) -> Option<OwnVote> {
    // Skip the check if this validator already knows that it lost its vote log. It does not vote
    // until it rejoins, and rejoining voids its old votes.
    let own = durable
        .set
        .seat_of(key)
        .filter(|_| durable.amnesia.is_none())?;

    let guard = VoteGuard {
        durable,
        own_seat: own,
    };
    let vote = match message {
        Message::Pqc(entries) => entries.iter().find_map(|entry| {
            let certified = entry
                .committed
                .as_ref()
                .and_then(|certificate| guard.unlogged_in_certificate(certificate));
            certified.or_else(|| {
                entry
                    .proposed
                    .iter()
                    .chain(&entry.votes)
                    .find_map(|vote| guard.unlogged_in_vote(vote))
            })
        }),
        Message::PrePrepare { vote, .. } | Message::Prepare(vote) | Message::Commit(vote) => {
            guard.unlogged_in_vote(vote)
        }
        Message::ViewChange(change) => return guard.unlogged_in_view_change(change),
        Message::NewView(new_view)
        | Message::Negotiated {
            new_view: Some(new_view),
            ..
        } => {
            return new_view
                .changes
                .iter()
                .find_map(|change| guard.unlogged_in_view_change(change));
        }
        _ => None,
    };
    vote.map(OwnVote::Vote)
}

/// Whether a verified checkpoint proves that the vote log is out of date.
///
/// A validator signs a checkpoint only after its log has recorded the checkpoint's block as committed, or the
/// checkpoint as stable. A signature without either record was made after the log ended.
pub(crate) fn proves_log_stale(
    durable: &Durable,
    key: &PublicKey,
    certified: &CertifiedCheckpoint,
) -> bool {
    let CertifiedCheckpoint {
        checkpoint,
        certificate,
    } = certified;
    let has_signed = certificate
        .seats()
        .any(|seat| checkpoint.validators.get(usize::from(seat.0)) == Some(key));
    has_signed
        && checkpoint.sequence > durable.low()
        && durable.committed.get(&checkpoint.sequence).is_none()
}

/// Checks this validator's signatures in received messages against its vote log.
struct VoteGuard<'a> {
    durable: &'a Durable,
    own_seat: Seat,
}

impl VoteGuard<'_> {
    fn unlogged_in_view_change(&self, change: &ViewChange) -> Option<OwnVote> {
        let Durable { set, view, .. } = self.durable;
        if change.seat == self.own_seat && change.epoch == set.epoch() && change.view > *view {
            return Some(OwnVote::View(change.epoch, change.view));
        }
        let mut prepared = change.prepared.iter();
        prepared
            .find_map(|prepared| self.unlogged_in_certificate(&prepared.certificate))
            .map(OwnVote::Vote)
    }

    fn unlogged_in_certificate(&self, certificate: &Certificate) -> Option<Vote> {
        let signed = certificate.seats().any(|seat| seat == self.own_seat);
        (signed && !self.is_accounted_for(&certificate.vote)).then_some(certificate.vote)
    }

    fn unlogged_in_vote(&self, vote: &SignedVote) -> Option<Vote> {
        (vote.seat == self.own_seat && !self.is_accounted_for(&vote.vote)).then_some(vote.vote)
    }

    /// Whether `vote`, which has this validator's index, is consistent with the vote log. In another epoch, the index may
    /// have been another validator's.
    fn is_accounted_for(&self, vote: &Vote) -> bool {
        vote.epoch != self.durable.set.epoch()
            || vote.kind == VoteKind::Checkpoint
            || !OwnVote::Vote(*vote).is_missing_from(self.durable)
    }
}

#[cfg(test)]
mod tests {
    use wmall_chain_api::KeyFile;
    use wmall_rbft::{ChainId, Digest, Sequence, ValidatorSet};

    use super::*;

    /// Only this validator's own vote, above the stable checkpoint and missing from its log, proves a
    /// duplicate key or a stale log.
    #[test]
    fn unlogged_own_vote_is_detected() {
        let keys: Vec<KeyFile> = (0..4).map(|_| KeyFile::generate().unwrap()).collect();
        let set = ValidatorSet::new(Epoch(0), keys.iter().map(KeyFile::public).collect()).unwrap();
        let durable = Durable::new(set.clone());
        let chain = ChainId(Digest([1; 32]));

        let commit = |who: usize, epoch: u64, sequence: u64| {
            let epoch = Epoch(epoch);
            let digest = Digest([2; 32]);
            let kind = VoteKind::Commit;
            let vote = Vote {
                epoch,
                kind,
                view: View(0),
                sequence: Sequence(sequence),
                digest,
            };
            let seat = set.seat_of(&keys[who].public()).unwrap();
            Message::Commit(vote.sign(&chain, seat, &keys[who].signer()))
        };

        let found = |durable: &Durable, message: &Message| match find_unlogged_vote(
            durable,
            &keys[0].public(),
            message,
        ) {
            Some(OwnVote::Vote(vote)) => Some(vote.sequence),
            other => other.map(|_| Sequence(0)),
        };

        assert_eq!(found(&durable, &commit(0, 0, 3)), Some(Sequence(3)));
        assert_eq!(
            found(&durable, &commit(1, 0, 3)),
            None,
            "a vote of another validator"
        );
        assert_eq!(
            found(&durable, &commit(0, 1, 3)),
            None,
            "a vote of another epoch"
        );
        assert_eq!(
            found(&durable, &commit(0, 0, 0)),
            None,
            "it is final, and can't be contradicted"
        );

        let change = |who: usize, view: u64| {
            let seat = set.seat_of(&keys[who].public()).unwrap();
            let signature = [0; 64];
            let epoch = Epoch(0);
            let view = View(view);
            let change = ViewChange {
                epoch,
                view,
                stable: None,
                prepared: Vec::new(),
                seat,
                signature,
            };
            find_unlogged_vote(&durable, &keys[0].public(), &Message::ViewChange(change))
        };
        assert_eq!(
            change(0, 2),
            Some(OwnVote::View(Epoch(0), View(2))),
            "the log says that it may vote in view 0"
        );
        assert_eq!((change(0, 0), change(1, 2)), (None, None));

        let lost_log = Durable {
            amnesia: Some(wmall_rbft::Nonce(1)),
            ..durable
        };
        assert_eq!(
            found(&lost_log, &commit(0, 0, 3)),
            None,
            "one that has lost its memory knows that"
        );
    }
}
