//! Assigns sequence numbers to proposals while this replica is the primary.

use crate::config::Config;
use crate::ids::{Sequence, Time};
use crate::proposal::Proposal;

/// The next sequence to propose, and the time of the last proposal.
#[derive(Debug)]
pub(crate) struct Proposer {
    next: Sequence,
    last_at: Time,
    /// The proposal whose signature is awaited. It must not change meanwhile, or no signature would ever fit.
    draft: Option<Proposal>,
}

impl Proposer {
    /// Creates a proposer whose first proposal is for `next`.
    pub(crate) fn new(next: Sequence) -> Self {
        Self {
            next,
            last_at: Time(0),
            draft: None,
        }
    }

    /// Returns the sequence of the next proposal.
    pub(crate) fn next(&self) -> Sequence {
        self.next
    }

    /// Whether every proposal so far has been executed.
    pub(crate) fn are_all_proposals_executed(&self, executed: Sequence) -> bool {
        executed.next() >= self.next
    }

    /// Returns the earliest time at which an idle primary may propose an empty block.
    pub(crate) fn earliest_empty_block_time(&self, config: &Config) -> Time {
        self.last_at.plus(config.idle_ms)
    }

    /// Skips ahead to `sequence`, because lower sequences are decided.
    pub(crate) fn skip_to(&mut self, sequence: Sequence) {
        self.next = self.next.max(sequence);
    }

    /// Sets the sequence of the first new proposal in a view or epoch.
    pub(crate) fn set_next_sequence(&mut self, sequence: Sequence) {
        self.next = sequence;
    }

    /// Moves on to the next sequence after resending a proposal that was made before a restart.
    pub(crate) fn record_resent_proposal(&mut self) {
        self.next = self.next.next();
    }

    pub(crate) fn keep_draft(&mut self, proposal: Proposal) {
        self.draft = Some(proposal);
    }

    pub(crate) fn take_draft(&mut self) -> Option<Proposal> {
        self.draft.take()
    }

    /// Advances past a new proposal, and records its time.
    pub(crate) fn record_new_proposal(&mut self, now: Time) {
        self.last_at = now;
        self.next = self.next.next();
    }
}
