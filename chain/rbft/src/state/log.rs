//! The message log of the current view: the proposal and the votes at each sequence.
//!
//! The log tracks which sequences have changed, so the cost of an input depends on what it changes and not on
//! the size of the window.

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::{Digest, Seat, Sequence};
use crate::listed::BatchIndex;
use crate::proposal::Proposal;
use crate::vote::{SignedVote, VoteKind};

/// The proposal and votes at one sequence in the current view.
#[derive(Debug, Default)]
pub(crate) struct ProposalAndVotes {
    /// The proposal from the primary's pre-prepare or from the `NewView`, with its digest.
    pub(crate) proposal: Option<(Digest, Proposal)>,
    pub(crate) prepares: BTreeMap<Seat, SignedVote>,
    pub(crate) commits: BTreeMap<Seat, SignedVote>,
    pub(crate) prepared: bool,
    pub(crate) committed: bool,
}

/// The message log of the current view.
#[derive(Debug, Default)]
pub(crate) struct ConsensusMessageLog {
    slots: BTreeMap<Sequence, ProposalAndVotes>,
    /// Index from each batch to the sequences whose proposals list it.
    listed: BatchIndex,
    /// Sequences that have changed and may be able to advance.
    touched: BTreeSet<Sequence>,
}

impl ConsensusMessageLog {
    pub(crate) fn get(&self, sequence: Sequence) -> Option<&ProposalAndVotes> {
        self.slots.get(&sequence)
    }

    /// Iterates over the sequences and their slots in ascending order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Sequence, &ProposalAndVotes)> {
        self.slots.iter().map(|(sequence, slot)| (*sequence, slot))
    }

    /// Iterates over the slots in order of sequence.
    pub(crate) fn slots(&self) -> impl Iterator<Item = &ProposalAndVotes> {
        self.slots.values()
    }

    /// Iterates over the proposals in order of sequence.
    pub(crate) fn proposals(&self) -> impl Iterator<Item = &Proposal> {
        self.slots()
            .filter_map(|slot| slot.proposal.as_ref())
            .map(|(_, proposal)| proposal)
    }

    pub(crate) fn len(&self) -> usize {
        self.slots.len()
    }

    /// Whether any proposal in the log lists the batch.
    pub(crate) fn lists_batch(&self, digest: &Digest) -> bool {
        self.listed.contains_batch(digest)
    }

    /// Whether the log has a proposal at `sequence`.
    pub(crate) fn has_proposal(&self, sequence: Sequence) -> bool {
        self.get(sequence)
            .is_some_and(|slot| slot.proposal.is_some())
    }

    /// Stores a proposal at its sequence, and returns the proposal that it replaces, if any. The
    /// sequence can already be taken if a second process that uses this replica's key has sent a
    /// proposal.
    pub(crate) fn set_proposal(&mut self, digest: Digest, proposal: Proposal) -> Option<Proposal> {
        let sequence = proposal.sequence;
        let slot = self.slots.entry(sequence).or_default();
        let before = slot.proposal.take().map(|(_, before)| before);
        before
            .iter()
            .for_each(|before| self.listed.remove(before, sequence));

        self.listed.add(&proposal, sequence);
        slot.proposal = Some((digest, proposal));
        self.touched.insert(sequence);
        before
    }

    /// Adds a vote. Returns the first vote of that kind from the same validator at that sequence.
    pub(crate) fn add_vote(&mut self, vote: SignedVote) -> SignedVote {
        let sequence = vote.vote.sequence;
        let slot = self.slots.entry(sequence).or_default();
        let votes = if vote.vote.kind == VoteKind::Commit {
            &mut slot.commits
        } else {
            &mut slot.prepares
        };

        self.touched.insert(sequence);
        *votes.entry(vote.seat).or_insert(vote)
    }

    /// Marks a sequence as prepared, once this replica has cast its commit vote.
    pub(crate) fn mark_prepared(&mut self, sequence: Sequence) {
        if let Some(slot) = self.slots.get_mut(&sequence) {
            slot.prepared = true;
        }
    }

    /// Marks a sequence as committed, possibly with a different proposal than the one logged.
    pub(crate) fn mark_committed(&mut self, sequence: Sequence) {
        if let Some(slot) = self.slots.get_mut(&sequence) {
            slot.committed = true;
            self.touched.insert(sequence);
        }
    }

    /// Queues the sequences that list a newly stored batch, since they may have been waiting for it.
    pub(crate) fn on_batch_stored(&mut self, digest: &Digest) {
        self.touched
            .extend(self.listed.sequences_listing_batch(digest));
    }

    /// Queues every sequence for processing.
    pub(crate) fn mark_all_sequences_changed(&mut self) {
        self.touched.extend(self.slots.keys());
    }

    /// Whether a sequence is queued for processing.
    #[cfg(feature = "testing")]
    pub(crate) fn is_sequence_marked_changed(&self, sequence: Sequence) -> bool {
        self.touched.contains(&sequence)
    }

    /// Checks that the batch index matches a full recomputation.
    #[cfg(feature = "testing")]
    pub(crate) fn is_index_consistent(&self) -> bool {
        let mut listed = BatchIndex::default();
        self.proposals()
            .for_each(|proposal| listed.add(proposal, proposal.sequence));
        listed == self.listed
    }

    /// Removes and returns the sequences that have changed since the last call.
    pub(crate) fn take_changed_sequences(&mut self) -> BTreeSet<Sequence> {
        std::mem::take(&mut self.touched)
    }

    /// Removes the slots at or below `up_to`, and returns the batches that they listed.
    pub(crate) fn prune(&mut self, up_to: Sequence) -> Vec<Digest> {
        let mut freed = Vec::new();
        while let Some(first) = self.slots.first_entry()
            && *first.key() <= up_to
        {
            let (sequence, slot) = first.remove_entry();
            if let Some((_, proposal)) = slot.proposal {
                self.listed.remove(&proposal, sequence);
                freed.extend(proposal.batches);
            }
        }
        freed
    }
}
