//! Checkpoints above the stable one (PBFT section 4.3): the votes for them, the local state digests, and the
//! highest certified checkpoint that execution has not reached.

use std::collections::{BTreeMap, BTreeSet};

use crate::certificate::Certificate;
use crate::ids::{Digest, Seat, Sequence};
use crate::vote::SignedVote;

/// State of the checkpoints that are not yet stable.
#[derive(Debug, Default)]
pub(crate) struct PendingCheckpoints {
    votes: BTreeMap<Sequence, BTreeMap<Seat, SignedVote>>,
    states: BTreeMap<Sequence, Digest>,
    /// The heights at which the ledger has requested an extra checkpoint, between two multiples of
    /// `checkpoint_interval`.
    requested: BTreeSet<Sequence>,
    /// The highest certified checkpoint that execution has not reached.
    ahead: Option<Certificate>,
    diverged: bool,
}

impl PendingCheckpoints {
    /// Records that the ledger takes a checkpoint at `sequence`.
    pub(crate) fn request(&mut self, sequence: Sequence) {
        self.requested.insert(sequence);
    }

    /// Whether the ledger has requested a checkpoint at `sequence`.
    pub(crate) fn is_requested(&self, sequence: Sequence) -> bool {
        self.requested.contains(&sequence)
    }

    /// Adds a vote, and returns the first vote from that validator at that sequence.
    ///
    /// Keeps all votes up to `high`. Above it, keeps only each validator's latest vote, which is enough to
    /// detect that this replica is lagging, and returns `None` for an older one.
    pub(crate) fn add_vote(
        &mut self,
        vote: SignedVote,
        high: Option<Sequence>,
    ) -> Option<SignedVote> {
        let sequence = vote.vote.sequence;
        let seat = vote.seat;
        if let Some(high) = high.filter(|high| sequence > *high) {
            self.votes.retain(|at, votes| {
                if *at > high && *at < sequence {
                    votes.remove(&seat);
                }
                !votes.is_empty()
            });

            if self
                .votes
                .range(sequence.next()..)
                .any(|(_, votes)| votes.contains_key(&seat))
            {
                return None;
            }
        }

        Some(
            *self
                .votes
                .entry(sequence)
                .or_default()
                .entry(seat)
                .or_insert(vote),
        )
    }

    /// Adds this replica's own vote, replacing an earlier one at the same sequence.
    pub(crate) fn add_own_vote(&mut self, vote: SignedVote) {
        self.votes
            .entry(vote.vote.sequence)
            .or_default()
            .insert(vote.seat, vote);
    }

    /// Builds a certificate from `quorum` matching votes at `sequence`, for a set of `size` validators.
    pub(crate) fn certificate(
        &self,
        sequence: Sequence,
        quorum: usize,
        size: usize,
    ) -> Option<Certificate> {
        let all: Vec<SignedVote> = self.votes.get(&sequence)?.values().copied().collect();
        all.iter().find_map(|vote| {
            let matching = all.iter().filter(|other| other.vote == vote.vote).count();
            if matching >= quorum {
                Certificate::gather(quorum, size, vote.vote, &all)
            } else {
                None
            }
        })
    }

    /// Iterates over the votes, grouped by sequence.
    pub(crate) fn votes(&self) -> impl Iterator<Item = &BTreeMap<Seat, SignedVote>> {
        self.votes.values()
    }

    /// Records the local state digest at a checkpoint boundary.
    pub(crate) fn record_state_digest(&mut self, sequence: Sequence, state: Digest) {
        self.states.insert(sequence, state);
    }

    /// Returns the local state digest at a boundary above the stable checkpoint.
    pub(crate) fn state_digest_at(&self, sequence: Sequence) -> Option<Digest> {
        self.states.get(&sequence).copied()
    }

    /// Returns the latest recorded state digest and its sequence.
    pub(crate) fn newest_state_digest(&self) -> Option<(Sequence, Digest)> {
        self.states
            .last_key_value()
            .map(|(sequence, state)| (*sequence, *state))
    }

    /// Whether there are no votes or state digests above the stable checkpoint.
    pub(crate) fn is_empty(&self) -> bool {
        self.votes.is_empty() && self.states.is_empty()
    }

    /// Records a certified checkpoint that execution has not reached. Keeps only the highest.
    pub(crate) fn record_certificate_ahead(&mut self, certificate: Certificate) {
        let sequence = certificate.vote.sequence;
        if self
            .ahead
            .as_ref()
            .is_none_or(|known| known.vote.sequence < sequence)
        {
            self.ahead = Some(certificate);
        }
    }

    /// Returns the highest certified checkpoint that execution has not reached.
    pub(crate) fn certificate_ahead_of_execution(&self) -> Option<&Certificate> {
        self.ahead.as_ref()
    }

    /// Removes and returns the pending certificate if execution has reached it.
    pub(crate) fn take_certificate_if_executed(
        &mut self,
        executed: Sequence,
    ) -> Option<Certificate> {
        self.ahead
            .take_if(|certificate| certificate.vote.sequence <= executed)
    }

    /// Discards the votes and state digests at or below a stable checkpoint.
    pub(crate) fn prune(&mut self, stable: Sequence) {
        self.votes = self.votes.split_off(&stable.next());
        self.requested = self.requested.split_off(&stable.next());
        self.states = self.states.split_off(&stable.next());
    }

    /// Discards all votes at the end of an epoch.
    pub(crate) fn forget_votes(&mut self) {
        self.votes.clear();
    }

    /// Records that a quorum certified a state that differs from the local one. Returns true on the first
    /// call.
    pub(crate) fn mark_diverged(&mut self) -> bool {
        !std::mem::replace(&mut self.diverged, true)
    }

    /// Whether a quorum has certified a state that differs from the local one.
    pub(crate) fn has_diverged(&self) -> bool {
        self.diverged
    }
}
