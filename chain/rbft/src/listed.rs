//! Proposals by sequence, with a reverse index from batch to sequence. A full window lists thousands of
//! batches, and every incoming batch is looked up among them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds;

use crate::ids::{Digest, Sequence};
use crate::message::{Committed, Prepared};
use crate::proposal::Proposal;
use crate::vote::SignedVote;

/// Index from a batch digest to the sequences whose proposals list it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct BatchIndex(BTreeSet<(Digest, Sequence)>);

impl BatchIndex {
    pub(crate) fn add(&mut self, proposal: &Proposal, at: Sequence) {
        self.0
            .extend(proposal.batches.iter().map(|digest| (*digest, at)));
    }

    pub(crate) fn remove(&mut self, proposal: &Proposal, at: Sequence) {
        for digest in &proposal.batches {
            self.0.remove(&(*digest, at));
        }
    }

    /// Returns the sequences that list a batch, in ascending order.
    pub(crate) fn sequences_listing_batch(
        &self,
        digest: &Digest,
    ) -> impl Iterator<Item = Sequence> + '_ {
        let digest = *digest;
        let from = self.0.range((digest, Sequence(0))..);
        from.take_while(move |(listed, _)| *listed == digest)
            .map(|(_, sequence)| *sequence)
    }

    pub(crate) fn contains_batch(&self, digest: &Digest) -> bool {
        self.sequences_listing_batch(digest).next().is_some()
    }
}

/// A value that contains a proposal.
pub trait Proposed {
    /// Returns the contained proposal.
    fn proposal(&self) -> &Proposal;
}

impl Proposed for (Proposal, SignedVote) {
    fn proposal(&self) -> &Proposal {
        &self.0
    }
}

impl Proposed for (Prepared, SignedVote) {
    fn proposal(&self) -> &Proposal {
        &self.0.proposal
    }
}

impl Proposed for Committed {
    fn proposal(&self) -> &Proposal {
        &self.proposal
    }
}

/// A map from sequence to a value that contains a proposal, also indexed by batch digest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SequenceMap<T> {
    entries: BTreeMap<Sequence, T>,
    batch_index: BatchIndex,
}

impl<T> Default for SequenceMap<T> {
    fn default() -> Self {
        Self {
            entries: BTreeMap::new(),
            batch_index: BatchIndex::default(),
        }
    }
}

impl<T: Proposed> SequenceMap<T> {
    /// Returns the value at `sequence`.
    pub fn get(&self, sequence: &Sequence) -> Option<&T> {
        self.entries.get(sequence)
    }

    /// Whether there is a value at `sequence`.
    pub fn contains(&self, sequence: &Sequence) -> bool {
        self.entries.contains_key(sequence)
    }

    /// Iterates over all values in order of sequence.
    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.entries.values()
    }

    /// Iterates over the entries in `range` in order of sequence.
    pub fn range(
        &self,
        range: impl RangeBounds<Sequence>,
    ) -> impl Iterator<Item = (&Sequence, &T)> {
        self.entries.range(range)
    }

    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether the map has no entries.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Whether any proposal in the map lists the batch.
    pub fn lists(&self, digest: &Digest) -> bool {
        self.batch_index.contains_batch(digest)
    }

    /// Checks that the batch index matches a full recomputation.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn is_index_consistent(&self) -> bool {
        let mut listed = BatchIndex::default();
        self.entries
            .iter()
            .for_each(|(sequence, value)| listed.add(value.proposal(), *sequence));
        listed == self.batch_index
    }

    /// Inserts a value at its proposal's sequence, replacing any previous value.
    pub(crate) fn insert(&mut self, new: T) {
        let sequence = new.proposal().sequence;
        self.batch_index.add(new.proposal(), sequence);
        let Some(old) = self.entries.insert(sequence, new) else {
            return;
        };

        let new = self.entries.get(&sequence).map(Proposed::proposal);
        if new != Some(old.proposal()) {
            self.batch_index.remove(old.proposal(), sequence);
            // Removing the old proposal from the batch index also removed the batches that it
            // shares with the new proposal. Index the new proposal again to restore them.
            new.into_iter()
                .for_each(|new| self.batch_index.add(new, sequence));
        }
    }

    /// Removes all entries at or below `up_to`.
    pub(crate) fn prune(&mut self, up_to: Sequence) {
        while let Some(first) = self.entries.first_entry()
            && *first.key() <= up_to
        {
            let (sequence, gone) = first.remove_entry();
            self.batch_index.remove(gone.proposal(), sequence);
        }
    }

    /// Removes all entries.
    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Epoch, Seat};
    use crate::vote::VoteKind;
    use crate::vote::tests::sample_vote;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn batch_index_matches_a_full_scan(
            steps in prop::collection::vec((0u8..6, prop::collection::vec(0u8..6, 0..5), any::<bool>()), 1..40)
        ) {
            let signed = SignedVote { vote: sample_vote(VoteKind::Prepare), seat: Seat(0), signature: [0; 64] };
            let mut places = SequenceMap::default();
            for (sequence, batches, forgets) in steps {
                let sequence = Sequence(u64::from(sequence));
                if forgets {
                    places.prune(sequence);
                } else {
                    let batches = batches.into_iter().map(|b| Digest([b; 32])).collect();
                    places.insert((Proposal { batches, ..Proposal::null(Epoch(0), sequence) }, signed));
                }

                prop_assert!(places.is_index_consistent(), "{places:?}");
                for digest in (0..6).map(|b| Digest([b; 32])) {
                    let found = places.values().any(|(proposal, _)| proposal.batches.contains(&digest));
                    prop_assert_eq!(places.lists(&digest), found);
                }
            }
        }
    }
}
