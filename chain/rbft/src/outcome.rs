//! Computes the set O from a quorum of `ViewChange` messages (PBFT section 4.4): where the new view starts,
//! and which proposals it repeats. The result depends only on the messages, so each replica computes it
//! locally.

use std::collections::BTreeMap;

use crate::certificate::Certificate;
use crate::ids::{Epoch, Sequence, View};
use crate::message::{Prepared, ViewChange};
use crate::proposal::Proposal;

/// The checkpoint and the pre-prepares that a new view starts with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewViewPlan {
    /// The highest stable checkpoint in the `ViewChange` messages, if any has one.
    pub stable: Option<Certificate>,
    /// Sequence of that checkpoint (min-s in PBFT), or the epoch's base if there is none.
    pub from: Sequence,
    /// One proposal for each sequence after `from`, up to the highest prepared one (max-s): the proposal
    /// prepared in the highest view, or a null proposal if none was prepared.
    pub proposals: BTreeMap<Sequence, Proposal>,
}

impl NewViewPlan {
    /// Injected bug: picks the proposal prepared in the lowest view instead of the highest.
    #[cfg(feature = "testing")]
    pub(crate) fn of_the_lowest(epoch: Epoch, base: Sequence, changes: &[ViewChange]) -> Self {
        let mut outcome = Self::of(epoch, base, changes);
        let mut lowest: BTreeMap<Sequence, (View, Proposal)> = BTreeMap::new();
        for prepared in changes.iter().flat_map(|c| &c.prepared) {
            let sequence = prepared.proposal.sequence;
            let view = prepared.certificate.vote.view;
            if lowest.get(&sequence).is_none_or(|(known, _)| view < *known) {
                lowest.insert(sequence, (view, prepared.proposal.clone()));
            }
        }

        for (sequence, proposal) in &mut outcome.proposals {
            if let Some((_, found)) = lowest.remove(sequence) {
                *proposal = found;
            }
        }
        outcome
    }

    #[cfg(not(feature = "testing"))]
    pub(crate) fn of_the_lowest(epoch: Epoch, base: Sequence, changes: &[ViewChange]) -> Self {
        Self::of(epoch, base, changes)
    }

    /// Computes the plan from verified `ViewChange` messages. `base` is the last sequence before the epoch.
    pub fn of(epoch: Epoch, base: Sequence, changes: &[ViewChange]) -> Self {
        let stables = changes.iter().filter_map(|c| c.stable.as_ref());
        let stable = stables.max_by_key(|c| c.vote.sequence).cloned();
        let from = stable.as_ref().map_or(base, |c| c.vote.sequence);

        let mut best: BTreeMap<Sequence, (View, &Prepared)> = BTreeMap::new();
        for prepared in changes.iter().flat_map(|c| &c.prepared) {
            let sequence = prepared.proposal.sequence;
            let view = prepared.certificate.vote.view;
            let known = best.get(&sequence).map(|(view, _)| *view);
            if sequence > from && known.is_none_or(|known| view > known) {
                best.insert(sequence, (view, prepared));
            }
        }

        let last = best.keys().next_back().copied().unwrap_or(from);
        let proposal = |sequence: Sequence| {
            let found = best
                .get(&sequence)
                .map(|(_, prepared)| prepared.proposal.clone());
            (
                sequence,
                found.unwrap_or_else(|| Proposal::null(epoch, sequence)),
            )
        };
        let proposals = (from.0..last.0)
            .map(|n| proposal(Sequence(n).next()))
            .collect();

        Self {
            stable,
            from,
            proposals,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Digest, Seat};
    use crate::vote::{Vote, VoteKind};

    const TEST_EPOCH: Epoch = Epoch(3);

    fn empty_proposal(sequence: u64, time_ms: u64) -> Proposal {
        Proposal {
            epoch: TEST_EPOCH,
            sequence: Sequence(sequence),
            time_ms,
            batches: Vec::new(),
        }
    }

    fn unsigned_certificate(kind: VoteKind, view: u64, sequence: u64) -> Certificate {
        let vote = Vote {
            epoch: TEST_EPOCH,
            kind,
            view: View(view),
            sequence: Sequence(sequence),
            digest: Digest([0; 32]),
        };
        Certificate {
            vote,
            signers: Vec::new(),
            signatures: Vec::new(),
        }
    }

    fn unsigned_view_change(
        seat: u16,
        stable: Option<u64>,
        prepared: &[(u64, u64, u64)],
    ) -> ViewChange {
        let prepared = prepared.iter().map(|&(view, sequence, time)| Prepared {
            proposal: empty_proposal(sequence, time),
            certificate: unsigned_certificate(VoteKind::Prepare, view, sequence),
        });
        let stable = stable.map(|sequence| unsigned_certificate(VoteKind::Checkpoint, 0, sequence));
        let prepared = prepared.collect();
        ViewChange {
            epoch: TEST_EPOCH,
            view: View(9),
            stable,
            prepared,
            seat: Seat(seat),
            signature: [0; 64],
        }
    }

    /// The new view starts from the highest checkpoint in the `ViewChange` messages. At each later
    /// sequence it repeats the proposal that was prepared in the highest view, or a null proposal
    /// if none was prepared.
    #[test]
    fn new_view_repeats_possibly_committed_proposals() {
        let changes = [
            unsigned_view_change(0, Some(10), &[(4, 11, 1), (2, 12, 2), (5, 15, 3)]),
            unsigned_view_change(1, None, &[(1, 9, 4), (3, 12, 5)]),
            unsigned_view_change(2, Some(5), &[(6, 7, 6), (1, 11, 7)]),
        ];

        let outcome = NewViewPlan::of(TEST_EPOCH, Sequence(0), &changes);
        assert_eq!(outcome.stable, changes[0].stable);
        assert_eq!(outcome.from, Sequence(10));
        let null = |n| Proposal::null(TEST_EPOCH, Sequence(n));
        let wanted = [
            empty_proposal(11, 1),
            empty_proposal(12, 5),
            null(13),
            null(14),
            empty_proposal(15, 3),
        ];
        assert_eq!(outcome.proposals.into_values().collect::<Vec<_>>(), wanted);
    }

    #[test]
    fn view_without_checkpoint_starts_at_epoch_base() {
        let changes = [
            unsigned_view_change(0, None, &[]),
            unsigned_view_change(1, None, &[]),
            unsigned_view_change(3, None, &[]),
        ];
        let outcome = NewViewPlan::of(TEST_EPOCH, Sequence(40), &changes);
        assert_eq!(
            (outcome.stable, outcome.from, outcome.proposals.len()),
            (None, Sequence(40), 0)
        );
    }
}
