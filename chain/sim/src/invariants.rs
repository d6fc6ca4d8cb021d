//! Invariants checked during a run. The checks observe what nodes send, store and execute, and do not rely on
//! the core's internals.

use std::collections::BTreeMap;

use wmall_rbft::{
    Batch, ChainId, Checker, Committed, Digest, Message, PublicKey, Sequence, SignedVote,
    ValidatorSet, VoteKind,
};

use crate::node::Node;

/// Identifies a vote that a validator may cast only once: key, epoch, kind, view and sequence.
type VoteSlot = (PublicKey, u64, VoteKind, u64, u64);

/// The invariant checker.
pub struct InvariantChecker {
    checker: &'static dyn Checker,
    /// Digest of the block executed at each sequence.
    blocks: BTreeMap<Sequence, Digest>,
    /// State digest after each sequence.
    states: BTreeMap<Sequence, Digest>,
    /// Digest that each correct validator voted for in each slot.
    votes: BTreeMap<VoteSlot, Digest>,
    /// Digest of each epoch's validator set.
    epochs: BTreeMap<u64, Digest>,
    /// The first invariant violation, if any.
    pub violation: Option<String>,
}

impl InvariantChecker {
    /// Creates a checker with no history.
    pub fn new(checker: &'static dyn Checker) -> Self {
        let (blocks, states, votes, epochs) = Default::default();
        Self {
            checker,
            blocks,
            states,
            votes,
            epochs,
            violation: None,
        }
    }

    /// Records a violation, unless one is already recorded.
    pub fn record_violation(&mut self, what: String) {
        if self.violation.is_none() {
            self.violation = Some(what);
        }
    }

    /// Checks a message from a correct validator: it must not equivocate, and may propose only batches that
    /// it has stored.
    pub fn check_sent_message(&mut self, node: &Node, message: &Message) {
        self.check_persisted_before_sending(node, message);
        match message {
            Message::PrePrepare { vote, .. } | Message::Prepare(vote) | Message::Commit(vote) => {
                self.check_no_equivocation(node, vote);
            }
            Message::Checkpoint { vote, .. } => self.check_no_equivocation(node, vote),
            Message::Pqc(entries) => {
                for vote in entries.iter().flat_map(|entry| &entry.votes) {
                    self.check_no_equivocation(node, vote);
                }
            }
            _ => {}
        }

        if let Message::PrePrepare { proposal, .. } = message
            && let Some(missing) = proposal
                .batches
                .iter()
                .find(|digest| !node.batches.contains_key(*digest))
        {
            let sequence = proposal.sequence;
            self.record_violation(format!(
                "node {} proposed sequence {sequence} without storing batch {missing:?}",
                node.index
            ));
        }
    }

    /// Checks that a vote or view is on disk before it is sent.
    fn check_persisted_before_sending(&mut self, node: &Node, message: &Message) {
        let disk = &node.disk;
        let is_persisted = |vote: &wmall_rbft::Vote, found: Option<&SignedVote>| {
            let past = vote.epoch < disk.set.epoch() || vote.sequence <= disk.stable_sequence();
            past || found.is_some_and(|f| f.vote == *vote || f.vote.view > vote.view)
        };
        let accepted = |vote: &SignedVote| disk.accepted.get(&vote.vote.sequence).map(|(_, v)| v);
        let prepared = |vote: &SignedVote| disk.prepared.get(&vote.vote.sequence).map(|(_, v)| v);

        let on_disk = match message {
            Message::PrePrepare { vote, .. } | Message::Prepare(vote) => {
                let known = disk.accepted.get(&vote.vote.sequence);
                if known.is_some_and(|(proposal, v)| v == vote && proposal.epoch != vote.vote.epoch)
                {
                    self.record_violation(format!(
                        "node {} voted for a proposal from another epoch",
                        node.index
                    ));
                }
                is_persisted(&vote.vote, accepted(vote))
            }
            Message::Commit(vote) => is_persisted(&vote.vote, prepared(vote)),
            // A validator that lost its vote log may learn its old votes from peers, and relay them.
            Message::Pqc(_) if disk.amnesia.is_some() => true,
            Message::Pqc(entries) => entries.iter().flat_map(|entry| &entry.votes).all(|vote| {
                let prepare = vote.vote.kind == VoteKind::Prepare;
                is_persisted(
                    &vote.vote,
                    if prepare {
                        accepted(vote)
                    } else {
                        prepared(vote)
                    },
                )
            }),
            Message::ViewChange(change) => {
                change.epoch < disk.set.epoch() || change.view <= disk.view
            }
            Message::NewView(new_view) => {
                new_view.epoch < disk.set.epoch() || new_view.view <= disk.view
            }
            _ => true,
        };

        if !on_disk {
            self.record_violation(format!(
                "node {} sent a message before persisting it: {}",
                node.index,
                message.kind()
            ));
        }
    }

    fn check_no_equivocation(&mut self, node: &Node, vote: &SignedVote) {
        let v = vote.vote;
        let slot = (node.key, v.epoch.0, v.kind, v.view.0, v.sequence.0);
        let first = *self.votes.entry(slot).or_insert(v.digest);
        if first != v.digest {
            self.record_violation(format!(
                "node {} cast conflicting {:?} votes at {:?}",
                node.index, v.kind, slot
            ));
        }
    }

    /// Checks that a node executes no block beyond `bound`, the limit derived from the true
    /// archived height. False heights that adversaries report must not raise this limit.
    pub fn check_archive_bound(&mut self, node: usize, sequence: Sequence, bound: u64) {
        if sequence.0 > bound {
            self.record_violation(format!(
                "node {node} executed block {sequence}, beyond the archive bound at {bound}"
            ));
        }
    }

    /// Checks a block that a correct validator executes: agreement, stored batches and a valid commit
    /// certificate.
    pub fn check_executed(
        &mut self,
        node: &Node,
        block: &Committed,
        chain: &ChainId,
        batches: &BTreeMap<Digest, Batch>,
    ) {
        let proposal = &block.proposal;
        let certificate = &block.certificate;
        let digest = proposal.digest(chain);
        let first = *self.blocks.entry(proposal.sequence).or_insert(digest);
        if first != digest {
            self.record_violation(format!(
                "node {} executed a conflicting block at sequence {}",
                node.index, proposal.sequence
            ));
        }

        for digest in &proposal.batches {
            match batches.get(digest) {
                None => self.record_violation(format!(
                    "node {} executed block {} without its batches",
                    node.index, proposal.sequence
                )),
                Some(batch) if batch.digest() != *digest => {
                    self.record_violation("a batch is stored under the wrong digest".into())
                }
                Some(_) => {}
            }
        }

        let vote = certificate.vote;
        let about = (vote.kind, vote.sequence, vote.digest, vote.epoch);
        if about != (VoteKind::Commit, proposal.sequence, digest, proposal.epoch) {
            self.record_violation(format!(
                "node {} executed a block whose certificate does not match it",
                node.index
            ));
        }

        match node.sets.get(vote.epoch) {
            None => self.record_violation(format!(
                "node {} executed a block certified by an unknown validator set",
                node.index
            )),
            Some(set) => {
                if let Err(error) = certificate.verify(chain, set, self.checker) {
                    self.record_violation(format!(
                        "node {} executed block {} with an invalid certificate: {error}",
                        node.index, proposal.sequence
                    ));
                }
            }
        }
    }

    /// Checks that correct validators agree on the state after `sequence`.
    pub fn check_state(&mut self, node: usize, sequence: Sequence, state: Digest) {
        let first = *self.states.entry(sequence).or_insert(state);
        if first != state {
            self.record_violation(format!(
                "node {node} has a different state at sequence {sequence}"
            ));
        }
    }

    /// Checks that correct validators agree on the validator set of a new epoch.
    pub fn check_new_epoch(&mut self, node: usize, set: &ValidatorSet) {
        let first = *self.epochs.entry(set.epoch().0).or_insert(set.digest());
        if first != set.digest() {
            self.record_violation(format!(
                "node {node} has a different validator set in epoch {}",
                set.epoch()
            ));
        }
    }

    /// Checks a correct validator after each step: its view never decreases, and its execution and memory
    /// stay within bounds.
    pub fn check_step(&mut self, node: &mut Node, window: u64, bound: usize) {
        let Some(replica) = &node.replica else { return };
        let place = (replica.epoch().0, replica.view().0);
        if place < node.highest_view {
            self.record_violation(format!(
                "node {} went back from (epoch, view) {:?} to {place:?}",
                node.index, node.highest_view
            ));
        }
        node.highest_view = place;

        if replica.executed().0 > replica.stable().0 + window {
            self.record_violation(format!(
                "node {} executed beyond the high water mark",
                node.index
            ));
        }

        // The log may hold one entry per sequence in the window, one checkpoint for each of those
        // sequences, and one checkpoint beyond the window from each validator.
        let max_log_size = 2 * window as usize + 4 + replica.set().size();
        if replica.log_size() > max_log_size {
            self.record_violation(format!(
                "node {} holds votes for {} sequences, above the memory bound",
                node.index,
                replica.log_size()
            ));
        }
        if replica.size() > bound {
            self.record_violation(format!(
                "node {} holds {} entries, above the memory bound",
                node.index,
                replica.size()
            ));
        }
    }

    /// Returns the highest sequence that a correct validator has executed.
    pub fn highest_executed_sequence(&self) -> Sequence {
        self.blocks.keys().next_back().copied().unwrap_or_default()
    }
}
